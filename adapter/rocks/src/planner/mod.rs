//! Names the data that commands will read, from their arguments or an earlier miss, so that a storage can load it ahead.
//!
//! Every answer is a guess that only fills caches. Commands then read as they always do, so it cannot change a result.
//!
//! | question | asked by |
//! |---|---|
//! | [`Call::parts`] | the engine, to [load from a slow disk](crate::embedded::cold) |
//! | [`likely_key`] | the engine, to load records into the CPU caches |
//! | [`Call::value_count`] | Kiwi's adapter, to choose the writes that get a dry run |
//! | [`Call::possible_keys`] | Kiwi's adapter, once a script has stopped at a missing value twice |
//! | [`Call::whole_key`] | Kiwi's adapter, to fetch a large key before its command's turn in the log |
//! | [`KeySeries::predict`] | Kiwi's adapter, after a miss in a command, a run or a client's sequence of commands |

mod key_series;

use adapter_api::batch::Commands;
use adapter_api::usage::Usage;
use adapter_commands::command::{self, Group, Spec, attribution, named_data, revision, scripting};

pub(crate) use adapter_commands::command::named_data::Part;
pub(crate) use key_series::KeySeries;

/// The keys or values that are read ahead at first, and their growth per round.
pub(crate) const FIRST_WINDOW: u64 = 16;
pub(crate) const GROWTH: u64 = 8;
/// Longer arguments are assumed not to be keys.
pub(crate) const MAX_KEY: usize = 1024;
/// The value count of a call whose arguments do not limit what it reads.
pub(crate) const MANY_VALUES: usize = 64;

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
    pub(crate) fn value_count(&self) -> Option<(usize, &'b [u8])> {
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

/// The argument that is usually a command's first key. This runs for every write, so it does not look the command up.
pub(crate) fn likely_key<'a>(args: &[&'a [u8]]) -> Option<&'a [u8]> {
    let called = scripting::called(args);
    // A script and the number of its keys precede them.
    called.get(if called.len() < args.len() { 3 } else { 1 }).copied()
}
