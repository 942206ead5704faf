//! What scripts call: for who counts commands, and for who watches them (`MONITOR`).
//!
//! Every node runs a script, and the node whose client has called it tells of it: the terms of a run name the process
//! that has proposed it. The others neither count nor look at a clock. What a script has called is told once it cannot
//! be undone any more.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, PoisonError, RwLock};
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::acl::{Called, Denied, User};
use crate::command::Spec;
use crate::events::Report;

/// The most bytes of arguments that are kept of one run to be shown. What is called beyond them is only counted.
const MOST_SHOWN: usize = 8 << 20;

/// The most kinds of errors that are told apart.
const MOST_ERRORS: usize = 32;

/// What one run of a script has called.
#[derive(Clone, Debug, Default)]
pub struct Calls {
    /// How often, by command.
    pub counted: Vec<Tally>,
    /// The calls themselves, with the database that each was for; none while nobody wants to see them.
    pub shown: Vec<(u8, Vec<Bytes>)>,
    /// The errors that were answered, by their first words. One that has become the script's own reply is not here.
    pub errors: BTreeMap<String, u64>,
    /// What the user who has called it may not do, and it has tried.
    pub denials: Vec<Denial>,
    /// The client that has called it; 0 for none.
    pub client: u64,
    /// The error of the last call, if it has failed.
    last_error: Option<String>,
    bytes: usize,
    shows: bool,
}

/// What a user may not do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// Why.
    pub denied: Denied,
    /// The command, the key or the channel.
    pub object: Bytes,
    /// The user's name.
    pub user: Bytes,
}

/// The calls of one command.
#[derive(Clone, Copy, Debug)]
pub struct Tally {
    /// The command, or the subcommand.
    pub spec: &'static Spec,
    /// How often it was called.
    pub times: u64,
    /// How often it has answered an error.
    pub failed: u64,
    /// How often it was refused, and so not called.
    pub refused: u64,
    /// How long all calls took.
    pub took: Duration,
}

/// Somebody who wants to know what scripts call.
pub trait Observer: Send + Sync {
    /// Whether it wants to see the calls. Asked before each run.
    fn watches(&self) -> bool;
    /// What a run has called. The log may wait meanwhile: this must only take note of it.
    fn hear(&self, calls: &Calls);
}

static OBSERVER: RwLock<Option<Arc<dyn Observer>>> = RwLock::new(None);

/// The number of this process in terms, in the upper half; 0 is nobody's.
static PROCESS: LazyLock<u64> = LazyLock::new(|| u64::from(rand::random::<u32>() >> 1 | 1) << 32);

/// For the terms of what this process proposes: its number, and that of the client that has called it; 0 for none.
pub fn origin_of(client: u64) -> u64 {
    *PROCESS | client & u64::from(u32::MAX)
}

/// Has somebody hear of what scripts call from now on, in the place of whoever has heard of it before.
pub fn observe(observer: Arc<dyn Observer>) {
    *OBSERVER.write().unwrap_or_else(PoisonError::into_inner) = Some(observer);
}

/// Tells what a run has called.
pub(crate) fn tell(calls: &Calls) {
    if let Some(observer) = &*OBSERVER.read().unwrap_or_else(PoisonError::into_inner) {
        observer.hear(calls);
    }
}

impl Report for Calls {
    fn deliver(&self) {
        tell(self);
    }
}

impl Calls {
    /// The script has ended, with an error or with another reply.
    pub(super) fn end(&mut self, is_error: bool) {
        if !is_error {
            self.count_last_error();
        }
    }

    fn count_last_error(&mut self) {
        if let Some(word) = self.last_error.take()
            && (self.errors.len() < MOST_ERRORS || self.errors.contains_key(&word))
        {
            *self.errors.entry(word).or_default() += 1;
        }
    }

    /// What a run that begins will have called; none if nobody here wants to know.
    pub(super) fn of_run(origin: u64) -> Option<Self> {
        if (origin ^ *PROCESS) >> 32 != 0 {
            return None;
        }
        let client = origin & u64::from(u32::MAX);
        let observer = OBSERVER.read().unwrap_or_else(PoisonError::into_inner);
        observer.as_ref().map(|observer| Self { shows: observer.watches(), client, ..Self::default() })
    }

    /// Adds one that was refused.
    pub(super) fn deny(&mut self, user: &User, denied: Denied, called: Called<'_, '_>) {
        if self.denials.len() < MOST_ERRORS {
            let object = Bytes::copy_from_slice(&denied.object(called));
            self.denials.push(Denial { denied, object, user: user.name.clone() });
        }
    }

    /// Adds a call that was not made.
    pub(super) fn refuse(&mut self, spec: &'static Spec, why: &str) {
        self.answered(Some(why));
        self.tally(spec).refused += 1;
    }

    fn tally(&mut self, spec: &'static Spec) -> &mut Tally {
        let known = self.counted.iter().rposition(|tally| std::ptr::eq(tally.spec, spec));
        let place = known.unwrap_or_else(|| {
            self.counted.push(Tally { spec, times: 0, failed: 0, refused: 0, took: Duration::ZERO });
            self.counted.len() - 1
        });
        &mut self.counted[place]
    }

    fn answered(&mut self, error: Option<&str>) {
        self.count_last_error();
        self.last_error = error.map(|text| text.split_once(' ').map_or("ERR", |(word, _)| word).to_owned());
    }

    /// Adds a call that is done.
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
        if self.shows && self.bytes < MOST_SHOWN {
            self.bytes += args.iter().map(|arg| arg.len() + size_of::<Bytes>()).sum::<usize>();
            self.shown.push((database, args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect()));
        }
    }
}
