//! A member's part in a *pass*: one comparison of all content, which any member may coordinate.
//!
//! A pass goes through the keys in [slices](Slice). All members read a slice from a snapshot at the same log index, and
//! each slice has an index of its own. So writes continue, and no snapshot is held for long.

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use adapter::snapshot::{Slice, SliceStart};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::bookmark::{Bookmark, BookmarkFile};
use super::tally::Tally;
use crate::apply::quarantine::Quarantine;
use crate::apply::read_view::{DigestError, ReadViews};
use crate::host;
use crate::network::wire;
use crate::snapshot::store::SnapshotStore;

/// A pass is over if its coordinator is silent for this long.
const SESSION_TIMEOUT: Duration = Duration::from_secs(15);
/// A member that takes longer to reach the index of a slice drops out of the pass.
const LAG_TIMEOUT: Duration = Duration::from_secs(30);
/// How long [`Step::Poll`] waits for the slice.
pub(crate) const POLL: Duration = Duration::from_secs(1);
/// The first pass begins this long after the start at the latest.
const FIRST_AFTER: Duration = Duration::from_secs(300);
/// The longest pause before a pass that has failed or has ended in a dispute is repeated.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// A request of the coordinator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Step {
    /// Joins the pass. Answers false if the member is in another one.
    Begin,
    /// Reads a slice when `index` is applied. Answers the applied index if that is later already.
    Read { from: SliceStart, index: u64 },
    /// Answers the [`Summary`] of the slice, if it has been read.
    Poll,
    /// Answers the keys of the slice.
    Keys,
    /// Ends the pass, with its result if it is complete.
    End(Option<Tally>),
    /// Answers the member's [`Bookmark`], if it has one.
    Resume,
    /// Stores a bookmark.
    Reached(Bookmark),
}

/// What is compared of a slice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) digest: u64,
    pub(crate) next: Option<SliceStart>,
}

/// A slice that is being read. The sender is dropped without a value if that fails.
type Reading = watch::Receiver<Option<Arc<Slice>>>;

struct Session {
    pass: u64,
    heard: Instant,
    /// [`Quarantine::epoch`] at the beginning.
    epoch: u64,
    reading: Option<(Reading, AbortOnDropHandle<()>)>,
}

struct State {
    session: Option<Session>,
    /// The next pass is due one interval after this time, but no later than `longest` after it.
    since: Instant,
    longest: Duration,
    /// The result of the last pass, and its epoch, until it is taken.
    result: Option<(Tally, u64)>,
}

/// Answers coordinators, and knows when this member needs the next pass.
pub(crate) struct Participant {
    read_views: Arc<ReadViews>,
    quarantine: Arc<Quarantine>,
    snapshots: SnapshotStore,
    bookmark: BookmarkFile,
    state: Mutex<State>,
}

impl Participant {
    pub(crate) fn new(read_views: Arc<ReadViews>, snapshots: SnapshotStore, data_dir: &Path) -> Self {
        let (quarantine, bookmark) = (Arc::clone(&snapshots.shared.quarantine), BookmarkFile::new(data_dir));
        let state = State { session: None, since: Instant::now(), longest: FIRST_AFTER, result: None };
        Self { read_views, quarantine, snapshots, bookmark, state: Mutex::new(state) }
    }

    /// Whether a pass has been due for `delay`, and none is running.
    pub(crate) fn is_due(&self, interval: Duration, delay: Duration) -> bool {
        let state = self.lock();
        let is_time = !interval.is_zero() && state.since.elapsed() >= interval.min(state.longest) + delay;
        is_time && state.session.is_none() && !self.quarantine.is_active()
    }

    /// Brings the next pass forward.
    pub(crate) fn hurry(&self) {
        self.lock().longest = RETRY_AFTER;
    }

    /// Takes the result of the last pass, unless the content has been replaced since.
    pub(crate) fn take_result(&self) -> Option<Tally> {
        self.lock()
            .result
            .take()
            .filter(|(_, epoch)| *epoch == self.quarantine.epoch())
            .map(|(tally, _)| tally)
    }

    /// The encoded answer. `None` if this member is not in the pass any more.
    pub(crate) async fn answer(&self, pass: u64, step: Step) -> Option<Vec<u8>> {
        Some(match step {
            Step::Begin => wire::encode(&self.begin(pass)),
            Step::Read { from, index } => wire::encode(&self.read(pass, from, index).await?),
            Step::Poll => {
                let slice = self.slice(pass).await?;
                wire::encode(&slice.map(|slice| Summary { digest: slice.digest(), next: slice.next }))
            }
            Step::Keys => wire::encode(&self.slice(pass).await??.keys),
            Step::End(tally) => {
                if self.in_session(pass, |_| tally.is_some())? {
                    self.bookmark.remove().await;
                }
                wire::encode(&self.end(pass, tally)?)
            }
            Step::Resume => wire::encode(&self.resume().await),
            Step::Reached(bookmark) => {
                self.in_session(pass, |_| ())?;
                self.bookmark.write(bookmark).await;
                wire::encode(&())
            }
        })
    }

    /// A copy or a dispute may be newer than the bookmark, so both need a whole pass.
    async fn resume(&self) -> Option<Bookmark> {
        if self.snapshots.unconfirmed_copy().is_some() || self.quarantine.dispute.is_open() {
            return None;
        }
        let stored = self.bookmark.read().await;
        stored.or_else(|| (self.lock().longest == Duration::MAX).then_some(Bookmark::END))
    }

    fn begin(&self, pass: u64) -> bool {
        let session = Session { pass, heard: Instant::now(), epoch: self.quarantine.epoch(), reading: None };
        self.lock().session.get_or_insert(session).pass == pass
    }

    async fn read(&self, pass: u64, from: SliceStart, index: u64) -> Option<Option<u64>> {
        self.in_session(pass, |session| session.reading = None)?;
        let pinned = match self.read_views.pin(index).await {
            Err(DigestError::Passed { applied }) => return Some(Some(applied)),
            pinned => pinned.ok()?,
        };
        let (done, reading) = watch::channel(None);
        let task = AbortOnDropHandle::new(crate::spawn(async move {
            let Ok(Ok(Ok(snapshot))) = timeout(LAG_TIMEOUT, pinned).await else { return };
            match host::spawn_blocking(move || snapshot.slice(from)).await {
                Ok(Ok(slice)) => drop(done.send(Some(Arc::new(slice)))),
                Ok(Err(error)) => tracing::warn!(%error, "cannot read the content to compare it"),
                Err(_) => {}
            }
        }));
        self.in_session(pass, |session| session.reading = Some((reading, task))).map(|()| None)
    }

    async fn slice(&self, pass: u64) -> Option<Option<Arc<Slice>>> {
        let mut reading = self.in_session(pass, |session| Some(session.reading.as_ref()?.0.clone()))??;
        let Ok(read) = timeout(POLL, reading.wait_for(Option::is_some)).await else { return Some(None) };
        read.ok().map(|slice| slice.clone())
    }

    fn end(&self, pass: u64, tally: Option<Tally>) -> Option<()> {
        let mut state = self.lock();
        let epoch = state.session.take_if(|session| session.pass == pass)?.epoch;
        state.since = Instant::now();
        state.longest = if tally.is_some() { Duration::MAX } else { RETRY_AFTER };
        if let Some(tally) = tally {
            state.result = Some((tally, epoch));
        }
        Some(())
    }

    fn in_session<T>(&self, pass: u64, work: impl FnOnce(&mut Session) -> T) -> Option<T> {
        let mut state = self.lock();
        let session = state.session.as_mut().filter(|session| session.pass == pass)?;
        session.heard = Instant::now();
        Some(work(session))
    }

    /// The state, without a session that is over.
    fn lock(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let epoch = self.quarantine.epoch();
        state.session.take_if(|session| session.heard.elapsed() >= SESSION_TIMEOUT || session.epoch != epoch);
        state
    }
}
