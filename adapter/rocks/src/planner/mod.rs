//! Decides what is read ahead, from the arguments of commands or an earlier miss. The storages scan, load and fetch it.
//!
//! Every answer is a guess that only fills caches. Commands then read as they always do, so it cannot change a result.
//!
//! | question | asked by |
//! |---|---|
//! | [`Call::parts`] | the engine, to [load from a slow disk](crate::embedded::cold) |
//! | [`signature`] | Kiwi's adapter, to choose the writes that get a dry run |
//! | [`Call::possible_keys`] | Kiwi's adapter, once a script has stopped at a missing value twice |
//! | [`Call::whole_key`] | Kiwi's adapter, to fetch a large key before its command's turn in the log |
//! | [`KeySeries::predict`] | Kiwi's adapter, after a miss in a command, a run or a client's sequence of commands |
//! | [`MissedRows`] | Kiwi's adapter, after a miss in a list or a hash |
//! | [`for_pops`], [`for_walk`] | the engine, while a run drains a list or a walk visits all content |
//! | [`Window`] | both, for the count and the bytes of each kind of read-ahead |

mod key_series;
mod rows;
mod window;

use adapter_api::batch::{CommandBuffer, Commands};
use adapter_api::usage::Usage;
use adapter_commands::command::{self, Group, Spec, attribution, named_data, revision, scripting};
use xxhash_rust::xxh3::xxh3_64;

pub(crate) use adapter_commands::command::named_data::Part;
pub(crate) use key_series::KeySeries;
pub(crate) use rows::*;
pub(crate) use window::*;

/// Longer arguments are assumed not to be keys.
pub(crate) const MAX_KEY: usize = 1024;
/// The value count of a call whose arguments do not limit what it reads.
pub(crate) const MANY_VALUES: usize = 64;
/// Larger writes get no dry run: they would be copied, and sent to every peer twice.
const MAX_COMMAND_BYTES: usize = 2 << 20;

/// A command without its wrappers, such as `RAFT.ONCE`.
pub(crate) struct Call<'a, 'b> {
    pub(crate) database: u8,
    pub(crate) spec: &'static Spec,
    args: &'a [&'b [u8]],
}

/// Visits the commands of a batch, each with its limits. An invalid one is skipped, and reported when it is applied.
pub(crate) fn visit_calls<'b>(mut commands: Commands<'b>, mut visit: impl FnMut(Call<'_, 'b>, Usage)) {
    let mut args = Vec::new();
    while let Ok(true) = commands.next_into(&mut args) {
        if let Some(call) = Call::of(commands.database().unwrap_or(0), &args) {
            visit(call, commands.limits());
        }
    }
}

impl<'a, 'b> Call<'a, 'b> {
    pub(crate) fn of(database: u8, mut args: &'a [&'b [u8]]) -> Option<Self> {
        loop {
            args = scripting::called(attribution::called(args));
            let spec = command::resolve(args).ok()?;
            match command::nested_call(spec, args) {
                Ok(Some((_, inner))) => args = inner,
                _ => return Some(Self { database, spec, args }),
            }
        }
    }

    /// Visits the parts of keys that the arguments name, until the visitor returns `None`.
    pub(crate) fn parts(&self, visitor: &mut named_data::Visitor<'_>) {
        named_data::visit(self.database, self.args, visitor);
    }

    /// The arguments that may be keys. A script need not declare its own.
    pub(crate) fn possible_keys(&self) -> impl Iterator<Item = &'b [u8]> {
        self.args.iter().skip(1).copied().filter(|arg| arg.len() <= MAX_KEY)
    }

    /// The key whose values are all moved or copied.
    pub(crate) fn whole_key(&self) -> Option<&'b [u8]> {
        self.args
            .get(1)
            .copied()
            .filter(|_| matches!(self.spec.name, "copy" | "move" | "rename" | "renamenx"))
    }

    /// About how many values of strings, hashes and lists are read, and the script or command name that reads them.
    fn value_count(&self) -> Option<(usize, &'b [u8])> {
        let Spec { name, group, .. } = *self.spec;
        let has_values =
            matches!(group, Group::String | Group::Hash | Group::List | Group::Bitmap | Group::HyperLogLog);
        let count = match name {
            _ if scripting::is_run(name) || scripting::is_reading_run(name) => {
                return Some((MANY_VALUES, self.args.get(1)?));
            }
            revision::EXEC | "sort" | "sort_ro" => MANY_VALUES,
            "lrem" | "linsert" | "lpos" | "lrange" | "hgetall" | "hvals" => MANY_VALUES,
            // These read no value, at least without options.
            "set" | "setex" | "psetex" | "setnx" | "mset" => return None,
            "hset" | "hmset" | "hdel" | "lpush" | "rpush" => return None,
            _ if has_values => self.args.len() / 2,
            _ => return None,
        };
        Some((count, name.as_bytes()))
    }
}

/// A hash of the script or command for which a write deserves a dry run, if there is one. A few values are fetched in one
/// short round at apply time instead, together with those of other clients.
pub(crate) fn signature(commands: &CommandBuffer) -> Option<u64> {
    if commands.bytes().len() > MAX_COMMAND_BYTES {
        return None;
    }
    let (mut values, mut reader) = (0, None);
    visit_calls(commands.commands(), |call, _| {
        if let Some((more, name)) = call.value_count().filter(|_| values < MANY_VALUES) {
            (values, reader) = (values + more, Some(name));
        }
    });
    reader.filter(|_| values >= MANY_VALUES).map(xxh3_64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    fn signature_of(line: &str, times: usize) -> Option<u64> {
        let (mut commands, args) =
            (CommandBuffer::default(), line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
        (0..times).for_each(|_| commands.push(&args));
        signature(&commands)
    }

    #[test]
    fn only_writes_that_may_read_many_values_get_a_dry_run() {
        assert_eq!(
            around(MANY_VALUES).map(|times| signature_of("APPEND k v", times).is_some()),
            [false, true, true]
        );
        for line in ["SET k v", "ZADD k 1 m", "DEL k", "RAFT.IF k 1 SET k v", "nonsense"] {
            assert_eq!(signature_of(line, 1000), None, "{line}");
        }
        for line in ["SORT k", "raft.script 0 EVAL s 0", "RAFT.IF k 1 LREM k 0 v"] {
            assert!(signature_of(line, 1).is_some(), "{line}");
        }
        assert_ne!(signature_of("EVAL one 0", 1), signature_of("EVAL other 0", 1));
        assert_eq!(signature_of("SORT k", MAX_COMMAND_BYTES / 4), None);
    }
}
