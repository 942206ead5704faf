//! Detects reads whose CPU time is not proportional to the data that they read.

use super::arg::parse_i64;
use super::{Group, Spec, json};

/// The largest count of random picks that is still treated as a short read.
const FEW_PICKS: u64 = 1024;
/// The largest number of keys for which PFCOUNT is still treated as a short read.
const FEW_SKETCHES: usize = 4;

/// Whether a call may run long on little data, so that a storage cannot bound it by counting what it reads.
pub fn computes_long(spec: &Spec, args: &[&[u8]]) -> bool {
    match spec.name {
        "lcs" | "sort_ro" => true,
        "pfcount" => args.len() > 1 + FEW_SKETCHES,
        "hrandfield" | "srandmember" | "zrandmember" => args
            .get(2)
            .and_then(|count| parse_i64(count))
            .is_some_and(|count| count.unsigned_abs() > FEW_PICKS),
        _ if spec.group == Group::Json => json::may_search(args),
        _ => spec.group == Group::Scripting,
    }
}
