//! The audit log: who has come in, who was refused, and who has changed what, as lines of JSON in a file of their own.
//!
//! | module | what it says |
//! |---|---|
//! | [`event`] | what is noted, and the line that it becomes |
//! | [`repeats`] | who logs in or is refused again and again gets a line now and then, with how often it was |
//! | [`writer`] | the thread that writes, so that nobody waits for a disk longer than he must |
//! | [`file`](mod@file) | the file: bounded, closed to others, there again when somebody has removed it |
//!
//! There is one entry point, [`Audit::note`]. What is noted has no secrets in it: commands go through
//! [`redacted`](crate::telemetry::redacted) first.
//!
//! A change has two lines: one before it begins, so that it is known also if the node dies in the middle, and one that
//! says what came of it. With `audit.fsync` each of them is waited for, so a client that has its answer knows that both
//! are on disk. A disk that does not take them holds nobody up for more than [`PATIENCE`], and once it is known to be
//! broken, not at all: the lines wait in memory up to a bound, and the file says how many were lost beyond it.

mod event;
mod file;
mod repeats;
mod writer;

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use conf::{ConfigError, Loaded};
use raft::Handle;
use tokio::time::timeout;

pub use event::{Event, Kind, Outcome, UNKNOWN};
use event::{Place, Record};
use file::AuditFile;
use writer::Writer;

/// How long a change waits for its line.
const PATIENCE: Duration = Duration::from_secs(2);

/// The audit log, or that there is none. Cheap to clone.
#[derive(Clone, Default)]
pub struct Audit(Option<Arc<Inner>>);

struct Inner {
    /// The id of this node, as far as the configuration says it.
    node: u64,
    handle: OnceLock<Handle>,
    fsync: bool,
    writer: Writer,
}

impl fmt::Debug for Audit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_on() { "an audit log" } else { "no audit log" })
    }
}

impl Audit {
    /// Opens the file that the configuration names, if it names one.
    pub fn open(loaded: &Loaded) -> Result<Self, ConfigError> {
        let config = &loaded.config.audit;
        let Some(path) = &config.file else { return Ok(Self::default()) };
        let cannot = |error| loaded.error("audit.file", format!("{}: {error}", path.display()));
        let writer = Writer::start(AuditFile::open(config, path).map_err(cannot)?).map_err(cannot)?;
        // One that stands alone has no other.
        let node = loaded.config.own_id().max(u64::from(!loaded.config.cluster.enabled));
        let fsync = config.fsync;
        Ok(Self(Some(Arc::new(Inner { node, handle: OnceLock::new(), fsync, writer }))))
    }

    /// From now on, lines say where this node is in the log. Only the first one counts.
    pub fn follow(&self, handle: &Handle) {
        if let Some(inner) = &self.0 {
            let _ = inner.handle.set(handle.clone());
        }
    }

    /// Whether anything is noted: who would have to put a text together need not.
    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Notes something. With `audit.fsync`, a change is on disk when this ends, unless the disk does not take it.
    pub async fn note(&self, event: Event<'_>) {
        let Some(inner) = &self.0 else { return };
        let waits = inner.fsync && event.kind.is_change();
        let written = inner.add(event);
        if waits && let Some(written) = written.filter(|_| !inner.writer.fails()) {
            // Neither a disk that is slow nor one that is full keeps a change from being answered.
            let _ = timeout(PATIENCE, written).await;
        }
    }

    /// Notes something, for who cannot wait.
    pub fn tell(&self, event: Event<'_>) {
        if let Some(inner) = &self.0 {
            drop(inner.add(event));
        }
    }

    /// Notes what somebody does with a node that does not run: who may do that is known to the system by a number.
    pub fn by_hand<E: fmt::Display>(
        &self,
        kind: Kind,
        what: &str,
        act: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        let user = format!("uid {}", nix::unistd::getuid());
        let event = Event { kind, user: &user, address: None, what, outcome: Outcome::Begun };
        self.tell(event);
        self.flush();
        let done = act();
        let failure = done.as_ref().err().map(ToString::to_string);
        self.tell(Event { outcome: failure.as_deref().map_or(Outcome::Done, Outcome::Failed), ..event });
        self.flush();
        done
    }

    /// Waits until everything is written, for a moment: the process is about to end.
    pub fn flush(&self) {
        if let Some(inner) = &self.0
            && !inner.writer.flush(PATIENCE)
        {
            tracing::error!("the last lines of the audit log are lost: they cannot be written to its file");
        }
    }
}

impl Inner {
    fn add(&self, event: Event<'_>) -> Option<writer::Written> {
        let place = match self.handle.get().map(|handle| handle.status()) {
            Some(status) => {
                Place { node: status.id.max(self.node), term: status.term, index: status.applied }
            }
            None => Place { node: self.node, ..Place::default() },
        };
        self.writer.add(Record::new(event, place))
    }
}
