//! Detects writes that are slow enough to be executed speculatively, concurrently with other writes.
//!
//! A command qualifies only if it depends on nothing but its arguments and a few keys, and not on time or randomness.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind, Meta};
use adapter_api::usage::{Measured, Usage};

use super::meter::{Budget, Limited, Metering};
use super::{Call, Handler, attribution, legacy, nested_call, resolve};

/// A command is long if it has at least this many arguments or source elements.
pub(super) const ELEMENTS: u64 = 1 << 16;
/// The number of string bytes that cost as much as one element.
const STRING_BYTES: u64 = 256;

/// The quantity that determines a command's running time.
#[derive(Clone, Copy)]
enum Cost {
    Arguments,
    /// The size of the key at this position among its keys.
    Key(usize),
    /// The total size of its sources: all keys but the first.
    AllSources,
    SmallestSource,
}

const COMMANDS: &[(&str, Cost)] = &[
    ("copy", Cost::Key(0)),
    ("bitop", Cost::AllSources),
    ("sunionstore", Cost::AllSources),
    ("zunionstore", Cost::AllSources),
    ("sinterstore", Cost::SmallestSource),
    ("zinterstore", Cost::SmallestSource),
    ("sdiffstore", Cost::Key(1)),
    ("zdiffstore", Cost::Key(1)),
];

const LONG_BY_ARGUMENTS: &[&str] = &[
    "hset", "hmset", "hdel", "sadd", "srem", "zadd", "zrem", "geoadd", "lpush", "rpush", "lpushx", "rpushx",
];

fn cost(args: &[&[u8]]) -> Option<Cost> {
    let is_named = |name: &str| args.first().is_some_and(|own| own.eq_ignore_ascii_case(name.as_bytes()));
    if args.len() as u64 >= ELEMENTS {
        return LONG_BY_ARGUMENTS.iter().any(|name| is_named(name)).then_some(Cost::Arguments);
    }
    COMMANDS.iter().find(|(name, _)| is_named(name)).map(|(_, cost)| *cost)
}

/// Unwraps a logged command from wrappers such as `RAFT.ONCE`.
pub fn innermost<'a, 'b>(args: &'a [&'b [u8]]) -> Option<&'a [&'b [u8]]> {
    let mut args = attribution::called(args);
    while args.first()?.get(..5).is_some_and(|prefix| prefix.eq_ignore_ascii_case(b"raft.")) {
        (_, args) = nested_call(resolve(args).ok()?, args).ok()??;
    }
    Some(args)
}

/// The unwrapped command, if it may be long. This check is cheap enough to run on every command.
pub fn candidate<'a, 'b>(args: &'a [&'b [u8]]) -> Option<&'a [&'b [u8]]> {
    innermost(args).filter(|call| is_candidate(call))
}

/// Whether an unwrapped command may be long.
pub(super) fn is_candidate(args: &[&[u8]]) -> bool {
    cost(args).is_some()
}

/// Whether a [`candidate`] is long, given the current sizes of its keys.
pub fn is_long(keyspace: &dyn Keyspace, args: &[&[u8]]) -> Outcome<bool> {
    let size = |meta: Meta| if meta.kind == Kind::String { meta.len / STRING_BYTES } else { meta.len };
    let keys = resolve(args)?.key_indices(args);
    let mut sizes = keys.iter().map(|at| keyspace.meta(args[*at]).map(|meta| meta.map_or(0, size)));
    let elements = match cost(args) {
        None => 0,
        Some(Cost::Arguments) => args.len() as u64,
        Some(Cost::Key(at)) => sizes.nth(at).transpose()?.unwrap_or(0),
        Some(Cost::AllSources) => sizes.skip(1).sum::<Outcome<u64>>()?,
        Some(Cost::SmallestSource) => {
            sizes.skip(1).collect::<Outcome<Vec<_>>>()?.into_iter().min().unwrap_or(0)
        }
    };
    Ok(elements >= ELEMENTS)
}

fn run(keyspace: &mut dyn KeyspaceMut, args: &[&[u8]]) -> Outcome<Reply> {
    match resolve(args)?.handler {
        Handler::Write(run) => run(keyspace, &Call { args, seed: 0 }),
        Handler::Read(_) | Handler::Nested(_) | Handler::Front => Err(Stop::Pending),
    }
}

/// Runs only the handler of a [`candidate`], which is the step that [`KeyspaceMut::adopt_speculated`] replaces, and
/// measures its usage. After an error, the keyspace must be discarded.
pub fn run_within(
    limits: Usage,
    keyspace: &mut dyn KeyspaceMut,
    args: &[&[u8]],
) -> Outcome<(Reply, Measured)> {
    let version = keyspace.cluster_version();
    if legacy::is_unmetered(version) || Metering::of(resolve(args)?, args, version) != Metering::Full {
        return Ok((run(keyspace, args)?, Measured::default()));
    }
    let meter = Budget::new(limits).meter(args);
    let reply = meter.end_call(run(&mut Limited::new(keyspace, &meter), args), true)?;
    Ok((reply, meter.measured()))
}
