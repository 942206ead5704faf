//! The audit log: logins, denials and administrative changes, as JSON lines in a separate file.
//!
//! | module | subject |
//! |---|---|
//! | [`event`] | events and their JSON records |
//! | [`repeats`] | aggregation of repeated logins and denials |
//! | [`writer`] | the background writer thread |
//! | [`file`](mod@file) | rotation, permissions and reopening of the file |
//!
//! The entry point is [`Audit::note`]. Records contain no secrets: commands go through
//! [`redacted`](crate::telemetry::redacted) first.
//!
//! A change produces two records: one before it starts, in case the node crashes midway, and one with its outcome. With
//! `audit.fsync`, both are on disk before the client gets its reply. A stalled disk delays the client by at most
//! [`WRITE_TIMEOUT`] per record, and not at all once a write has failed. Records then wait in a bounded queue, and the file
//! later reports how many were dropped.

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

pub(crate) use event::{Event, Kind, Outcome, UNKNOWN};
use event::{LogPosition, Record};
use file::AuditFile;
use writer::Writer;

/// How long a change waits for its record to be written.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// A handle to the audit log, which may be disabled. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Audit(Option<Arc<Inner>>);

struct Inner {
    /// This node's id, if the configuration determines it.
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
    /// Opens `audit.file`, if it is set.
    pub(crate) fn open(loaded: &Loaded) -> Result<Self, ConfigError> {
        let config = &loaded.config.audit;
        let Some(path) = &config.file else { return Ok(Self::default()) };
        let cannot = |error| loaded.error("audit.file", format!("{}: {error}", path.display()));
        let writer = Writer::start(AuditFile::open(config, path).map_err(cannot)?).map_err(cannot)?;
        // A standalone node has id 1.
        let node = loaded.config.own_id().max(u64::from(!loaded.config.cluster.enabled));
        let fsync = config.fsync;
        Ok(Self(Some(Arc::new(Inner { node, handle: OnceLock::new(), fsync, writer }))))
    }

    /// Adds this node's term and applied index to later records. Only the first call has an effect.
    pub(crate) fn follow(&self, handle: &Handle) {
        if let Some(inner) = &self.0 {
            let _ = inner.handle.set(handle.clone());
        }
    }

    /// Whether auditing is enabled. Lets callers skip formatting an event.
    pub(crate) fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Records an event. With `audit.fsync`, a change is on disk when this returns, unless the disk is stalled or
    /// failing.
    pub(crate) async fn note(&self, event: Event<'_>) {
        let Some(inner) = &self.0 else { return };
        let waits = inner.fsync && event.kind.is_change();
        let written = inner.add(event);
        if waits && let Some(written) = written.filter(|_| !inner.writer.fails()) {
            // A slow or full disk must not block the reply indefinitely.
            let _ = timeout(WRITE_TIMEOUT, written).await;
        }
    }

    /// Records an event without waiting for the write.
    pub(crate) fn tell(&self, event: Event<'_>) {
        if let Some(inner) = &self.0 {
            drop(inner.add(event));
        }
    }

    /// Runs and records an offline operation on a stopped node. The operator is identified by Unix uid.
    pub(crate) fn by_hand<E: fmt::Display>(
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

    /// Waits, with a timeout, until all records are written. Called before the process exits.
    pub(crate) fn flush(&self) {
        if let Some(inner) = &self.0
            && !inner.writer.flush(WRITE_TIMEOUT)
        {
            tracing::error!("the last lines of the audit log are lost: they cannot be written to its file");
        }
    }
}

impl Inner {
    fn add(&self, event: Event<'_>) -> Option<writer::Written> {
        let place = match self.handle.get().map(|handle| handle.status()) {
            Some(status) => {
                LogPosition { node: status.id.max(self.node), term: status.term, index: status.applied }
            }
            None => LogPosition { node: self.node, ..LogPosition::default() },
        };
        self.writer.add(Record::new(event, place))
    }
}
