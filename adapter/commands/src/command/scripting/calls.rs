//! Records the commands that scripts call, for command statistics and `MONITOR`.
//!
//! Every node runs a script, but only the process that proposed it (`ScriptContext::origin`) reports its calls. Other nodes
//! neither count nor time them. Calls are reported once the script can no longer be rolled back.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, PoisonError, RwLock};
use std::time::{Duration, Instant};

use adapter_api::Stop;
use adapter_api::events::Report;
use bytes::Bytes;

use crate::acl::{Called, Denied, User};
use crate::command::Spec;
use crate::command::{dry_run, shard};

/// Once a run has recorded this many argument bytes for `MONITOR`, further calls are only counted.
const MAX_MONITOR_BYTES: usize = 8 << 20;

/// The maximum number of distinct error codes, and of ACL denials, recorded per run.
const MAX_ERRORS: usize = 32;

/// The calls made by one run of a script.
#[derive(Clone, Debug, Default)]
pub struct Calls {
    /// Statistics per command.
    pub counted: Vec<CallStats>,
    /// The database and arguments of each call; empty unless the observer is monitoring.
    pub shown: Vec<(u8, Vec<Bytes>)>,
    /// Error replies by error code, excluding an error that became the script's own reply.
    pub errors: BTreeMap<String, u64>,
    /// The calls that the user's ACL denied.
    pub denials: Vec<Denial>,
    /// The ID of the calling client; 0 for none.
    pub client: u64,
    /// Why a shard would refuse the run; `None` unless the observer is monitoring.
    pub shard_error: Option<Stop>,
    /// The error of the last call, if it has failed.
    last_error: Option<String>,
    bytes: usize,
    shows: bool,
}

/// An ACL denial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// The denied part of the call.
    pub denied: Denied,
    /// The command, the key or the channel.
    pub object: Bytes,
    /// The user's name.
    pub user: Bytes,
}

/// Call statistics for one command.
#[derive(Clone, Copy, Debug)]
pub struct CallStats {
    /// The command, or the subcommand.
    pub spec: &'static Spec,
    /// Calls executed.
    pub times: u64,
    /// Executed calls that returned an error.
    pub failed: u64,
    /// Calls rejected before execution.
    pub refused: u64,
    /// How long all calls took.
    pub took: Duration,
}

/// Receives the calls that scripts make.
pub trait Observer: Send + Sync {
    /// Whether the arguments of each call are needed. Checked before each run.
    fn watches(&self) -> bool;
    /// Receives the calls of one run. Must return quickly, because it may hold up applying the log.
    fn hear(&self, calls: &Calls);
}

static OBSERVER: RwLock<Option<Arc<dyn Observer>>> = RwLock::new(None);

/// A random nonzero ID of this process, in the upper 32 bits.
static PROCESS: LazyLock<u64> = LazyLock::new(|| u64::from(rand::random::<u32>() >> 1 | 1) << 32);

/// The origin of a script that this process proposes: the process ID combined with the client ID (0 for none).
pub fn origin_of(client: u64) -> u64 {
    *PROCESS | client & u64::from(u32::MAX)
}

/// Installs the process-wide observer of script calls, replacing any previous one.
pub fn observe(observer: Arc<dyn Observer>) {
    *OBSERVER.write().unwrap_or_else(PoisonError::into_inner) = Some(observer);
}

/// Passes the calls of a run to the observer.
pub(crate) fn report(calls: &Calls) {
    if let Some(observer) = &*OBSERVER.read().unwrap_or_else(PoisonError::into_inner) {
        observer.hear(calls);
    }
}

impl Report for Calls {
    fn deliver(&self) {
        report(self);
    }
}

impl Calls {
    /// Finishes the run. The last call's error is counted only if the script's own reply is not an error.
    pub(super) fn end(&mut self, is_error: bool) {
        if !is_error {
            self.count_last_error();
        }
    }

    /// Finds out whether a shard would refuse the run.
    pub(super) fn check_slots(&mut self, flags: script::Flags, keys: &[&[u8]]) {
        if self.shows {
            self.shard_error = shard::script_error(flags, keys, &self.shown);
        }
    }

    fn count_last_error(&mut self) {
        if let Some(word) = self.last_error.take()
            && (self.errors.len() < MAX_ERRORS || self.errors.contains_key(&word))
        {
            *self.errors.entry(word).or_default() += 1;
        }
    }

    /// Starts recording a run. Returns `None` if another process proposed it or there is no observer.
    pub(super) fn of_run(origin: u64) -> Option<Self> {
        if (origin ^ *PROCESS) >> 32 != 0 || dry_run::is_active() {
            return None;
        }
        let client = origin & u64::from(u32::MAX);
        let observer = OBSERVER.read().unwrap_or_else(PoisonError::into_inner);
        observer.as_ref().map(|observer| Self { shows: observer.watches(), client, ..Self::default() })
    }

    /// Records an ACL denial.
    pub(super) fn deny(&mut self, user: &User, denied: Denied, called: Called<'_, '_>) {
        if self.denials.len() < MAX_ERRORS {
            let object = Bytes::copy_from_slice(&denied.object(called));
            self.denials.push(Denial { denied, object, user: user.name.clone() });
        }
    }

    /// Records a call that was rejected before execution.
    pub(super) fn refuse(&mut self, spec: &'static Spec, why: &str) {
        self.answered(Some(why));
        self.tally(spec).refused += 1;
    }

    fn tally(&mut self, spec: &'static Spec) -> &mut CallStats {
        let known = self.counted.iter().rposition(|tally| std::ptr::eq(tally.spec, spec));
        let place = known.unwrap_or_else(|| {
            self.counted.push(CallStats { spec, times: 0, failed: 0, refused: 0, took: Duration::ZERO });
            self.counted.len() - 1
        });
        &mut self.counted[place]
    }

    fn answered(&mut self, error: Option<&str>) {
        self.count_last_error();
        self.last_error = error.map(|text| text.split_once(' ').map_or("ERR", |(word, _)| word).to_owned());
    }

    /// Records an executed call.
    pub(super) fn add(
        &mut self,
        spec: &'static Spec,
        database: u8,
        args: &[&[u8]],
        began: Instant,
        error: Option<&str>,
    ) {
        self.answered(error);
        let tally = self.tally(spec);
        tally.times += 1;
        tally.failed += u64::from(error.is_some());
        tally.took += began.elapsed();
        if self.shows && self.bytes < MAX_MONITOR_BYTES {
            self.bytes += args.iter().map(|arg| arg.len() + size_of::<Bytes>()).sum::<usize>();
            self.shown.push((database, args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::lookup;

    #[test]
    fn error_codes_and_denials_are_recorded_up_to_the_limit() {
        let (get, user) = (lookup(b"get").unwrap(), User::new(b"ann"));
        for count in MAX_ERRORS - 1..=MAX_ERRORS + 1 {
            let mut calls = Calls::default();
            for code in 0..count {
                calls.deny(&user, Denied::Command, (get, None, &[]));
                calls.refuse(get, &format!("E{code} text"));
            }
            calls.refuse(get, "E0 again");
            calls.end(false);
            assert_eq!([calls.errors.len(), calls.denials.len()], [count.min(MAX_ERRORS); 2]);
            assert_eq!((calls.errors["E0"], calls.counted[0].refused), (2, count as u64 + 1));
        }
    }

    #[test]
    fn calls_after_the_byte_limit_are_only_counted() {
        for (bytes, shown) in [(MAX_MONITOR_BYTES - 1, 2), (MAX_MONITOR_BYTES, 1), (MAX_MONITOR_BYTES + 1, 1)]
        {
            let mut calls = Calls { shows: true, ..Calls::default() };
            for len in [bytes - size_of::<Bytes>(), 1] {
                calls.add(lookup(b"get").unwrap(), 0, &[&vec![0; len]], Instant::now(), None);
            }
            assert_eq!((calls.shown.len(), calls.counted[0].times), (shown, 2));
        }
    }
}
