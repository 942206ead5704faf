//! The gate for the commands and options of Redis 7.4, Redis 8 and Valkey 9 that came with cluster version 5.
//!
//! An earlier log entry may hold such an option, and was rejected for it. Handlers therefore accept the options only
//! where the running entry allows it, and otherwise behave exactly as before. The proxy refuses a write that needs them
//! with a clearer error. Reads outside the log can use them at any version.

use super::arg::is;
use super::{Spec, bitmap, geo, hash, stream, string, zset};
use adapter_api::keyspace::Keyspace;
pub use adapter_api::version::WITH_REDIS_8 as VERSION;

/// Whether the running command may accept the options of cluster version 5.
pub(super) fn enabled(keyspace: &(impl Keyspace + ?Sized)) -> bool {
    keyspace.cluster_version() >= VERSION
}

/// The cluster version that a client's call needs, its options included.
///
/// Scripts check [`version_of`](super::version_of) instead: there, an unknown option is the handler's own error.
pub fn required_version(spec: &Spec, args: &[&[u8]]) -> u16 {
    let options = args.get(2..).unwrap_or_default();
    let is_recent = match spec.name {
        // A stuck cluster cannot be finalized, so the version of `RAFT.NODE VOID` gates only ACL rules and scripts.
        "void" => return 1,
        "set" => options.iter().skip(1).any(|word| string::is_comparison(word)),
        "bitop" => args.get(1).is_some_and(|name| bitmap::is_recent_operation(name)),
        "geosearchstore" => geo::searches_polygon(options.get(1..).unwrap_or_default()),
        "hexpire" | "hpexpire" | "hexpireat" | "hpexpireat" => hash::has_recent_conditions(args),
        "hsetex" => {
            let mut before_fields = options.iter().take_while(|word| !is(word, "fields"));
            before_fields.any(|word| is(word, "nx") || is(word, "xx"))
        }
        "xadd" | "xtrim" => stream::has_recent_options(spec.name == "xadd", options),
        "xreadgroup" => stream::ReadArgs::parse(args, true).is_ok_and(|read| read.claims.is_some()),
        "zinterstore" | "zunionstore" => zset::aggregates_counts(options),
        _ => false,
    };
    super::version_of(spec, args).max(if is_recent { VERSION } else { 1 })
}
