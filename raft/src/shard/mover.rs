//! Drives a move from its source. All that counts is in the two records, so any node can take over at any time.

use std::time::Duration;

use adapter::command::shard::{Comparison, Limits, Sender, SourceStep, Step, TargetStep};
use adapter::error::Outcome;
use adapter::shard::Bug;
use adapter::shard::{Cursor, Handover, Move, Ownership, Progress, Receipt, Stage, State, Verified};
use adapter::snapshot::{Digest, SliceStart};
use adapter::{Keyspace, Snapshot, Stop};
use tokio::time::{Instant, timeout};

use super::pace::paced;
use super::{Group, ShardError};
use crate::apply::read_view::ReadViews;
use crate::host;

/// The target gets this long for a digest, and this many times as long as the source has taken.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(10);
const DIGEST_SLOWNESS: u32 = 10;

/// The driver of a shard's moves.
pub struct Mover<'a> {
    source: &'a dyn Group,
    views: &'a ReadViews,
    limits: Limits,
    /// The bytes of the last round that had only the tail to send.
    last_round: Option<usize>,
}

/// A snapshot that is read in several turns.
struct View(Option<Box<dyn Snapshot>>);

impl View {
    async fn read<T: Send + 'static>(
        &mut self,
        read: impl FnOnce(&dyn Keyspace) -> Outcome<T> + Send + 'static,
    ) -> Result<T, ShardError> {
        let snapshot = self.0.take().ok_or_else(|| ShardError::unavailable("the snapshot is lost"))?;
        let reading = host::spawn_blocking(move || {
            let (mut read, mut outcome) = (Some(read), Err(Stop::Pending));
            let opened = snapshot.read(&mut |keyspace| {
                if let Some(read) = read.take() {
                    outcome = read(keyspace);
                }
            });
            (snapshot, opened.map_err(Stop::from).and(outcome))
        });
        let (snapshot, outcome) = reading.await.map_err(ShardError::unavailable)?;
        self.0 = Some(snapshot);
        outcome.map_err(|stop| adapter::StorageError::from(stop).into())
    }
}

/// The digest of a part of the target's copy. Fails unless the snapshot has exactly this progress.
pub async fn digest_of_copy(
    snapshot: Box<dyn Snapshot>,
    comparison: Comparison,
    at: Progress,
) -> Result<Digest, ShardError> {
    let read = move |view: &dyn Keyspace| match view.ownership()?.as_deref().map(|record| &record.state) {
        Some(State::Receiving(_, receipt)) if receipt.progress == at => comparison.of_target(view).map(Some),
        _ => Ok(None),
    };
    View(Some(snapshot)).read(read).await?.ok_or_else(overtaken)
}

fn overtaken() -> ShardError {
    ShardError::unavailable("the target is not where this round has left it")
}

/// The target's part of a move, unless it has ended there.
fn receipt_of<'r>(target: &'r Ownership, terms: &Move) -> Option<&'r Receipt> {
    match &target.state {
        State::Receiving(accepted, receipt) if accepted.id == terms.id => Some(receipt),
        _ => None,
    }
}

impl<'a> Mover<'a> {
    /// `views` are those of a replica of `source`.
    pub fn new(source: &'a dyn Group, views: &'a ReadViews, limits: Limits) -> Self {
        Self { source, views, limits, last_round: None }
    }

    /// Takes the next steps of the move in `record`, which the source must have committed. It may be outdated.
    pub async fn advance(&mut self, record: &Ownership, target: &dyn Group) -> Result<(), ShardError> {
        let State::Sending(terms, stage) = &record.state else { return Ok(()) };
        let outcome = match stage {
            Stage::Copying(verified) => self.copy(record, terms, *verified, target).await,
            Stage::Frozen(_) => self.copy(record, terms, Verified::All, target).await,
            Stage::Released(handover) => return self.activate(terms, *handover, target).await,
            Stage::Cancelled(_) => {
                self.last_round = None;
                if !record.map.removed.contains(&terms.target) {
                    target.step(Step::Target(terms.id, TargetStep::Discard)).await?;
                }
                return self.step(terms, SourceStep::Finish).await;
            }
        };
        match outcome {
            Err(ShardError::Refused(reason)) => self.step(terms, SourceStep::Cancel(reason)).await,
            outcome => outcome,
        }
    }

    async fn step(&self, terms: &Move, step: SourceStep) -> Result<(), ShardError> {
        self.source.step(Step::Source(terms.id, step)).await.map(drop)
    }

    /// One round, and the step that follows from it.
    async fn copy(
        &mut self,
        record: &Ownership,
        terms: &Move,
        verified: Verified,
        target: &dyn Group,
    ) -> Result<(), ShardError> {
        let accepted = target.step(Step::Accept(terms.clone(), record.map.clone())).await?;
        let dropped = || ShardError::Refused("the target has dropped its copy".to_owned());
        let receipt = receipt_of(&accepted, terms).ok_or_else(dropped)?;
        if receipt.is_sealed {
            return self.release(terms, &accepted).await;
        }
        let mut view = View(Some(self.views.snapshot().await?));
        let (id, progress, token, limits) = (terms.id, receipt.progress.clone(), host::random(), self.limits);
        let sender = view.read(move |view| Sender::new(view, id, progress, token, limits)).await?;
        let sender = sender.ok_or_else(overtaken)?;
        let is_frozen = sender.is_frozen();
        let (progress, bytes) =
            send(self.views, &mut view, sender, terms, receipt.progress.clone(), target).await?;
        if is_frozen {
            let sealed = target.step(Step::Target(id, TargetStep::Seal(progress.synced))).await?;
            if Bug::ActivationWithoutRelease.is_planted() {
                let handover = Handover { epoch: record.map.epoch() + 1, revision: 1 << 20, at_ms: 0 };
                target.step(Step::Target(id, TargetStep::Activate(handover))).await?;
            }
            return self.release(terms, &sealed).await;
        }
        if verified == Verified::All && self.has_caught_up(bytes) {
            return self.step(terms, SourceStep::Freeze).await;
        }
        let verified = match verified {
            Verified::Before(from) if progress.cursor == Cursor::End => {
                self.compare(&mut view, terms, receipt.shift_ms, from, &progress, target).await?
            }
            _ => verified,
        };
        drop(view);
        self.step(terms, SourceStep::Advance { synced: progress.synced, verified }).await
    }

    /// Whether the tail is short, or has stopped getting shorter.
    fn has_caught_up(&mut self, bytes: usize) -> bool {
        let has_caught_up =
            bytes < self.limits.parcel_bytes || self.last_round.is_some_and(|last| last <= bytes);
        self.last_round = (!has_caught_up).then_some(bytes);
        has_caught_up
    }

    /// Compares the next keys, and returns how far that has come.
    async fn compare(
        &self,
        view: &mut View,
        terms: &Move,
        shift_ms: i64,
        from: SliceStart,
        at: &Progress,
        target: &dyn Group,
    ) -> Result<Verified, ShardError> {
        let mut comparison = Comparison { slots: terms.slots.clone(), from, until: Verified::All };
        let (max_bytes, began) = (self.limits.round_bytes, Instant::now());
        let read =
            move |view: &dyn Keyspace| Ok((comparison.of_source(view, shift_ms, max_bytes)?, comparison));
        let (own, comparison) = view.read(read).await?;
        let (until, limit) = (comparison.until, DIGEST_TIMEOUT + began.elapsed() * DIGEST_SLOWNESS);
        let theirs = timeout(limit, target.digest(comparison, at.clone())).await;
        if own == theirs.map_err(|_| ShardError::unavailable("the target's digest has timed out"))?? {
            return Ok(until);
        }
        tracing::error!(slots = %terms.slots, "the copy of moving slots differs from its source");
        Err(ShardError::Refused("the target's copy differs from the source".to_owned()))
    }

    async fn release(&self, terms: &Move, target: &Ownership) -> Result<(), ShardError> {
        let receipt = receipt_of(target, terms).filter(|receipt| receipt.is_sealed).ok_or_else(overtaken)?;
        let (synced, counts) = (receipt.progress.synced, target.hidden.clone());
        self.step(terms, SourceStep::Release { synced, counts }).await
    }

    /// The source keeps its copy until the target is known to have served the slots.
    async fn activate(&self, terms: &Move, handover: Handover, target: &dyn Group) -> Result<(), ShardError> {
        let after = target.step(Step::Target(terms.id, TargetStep::Activate(handover))).await?;
        if terms.slots.iter().all(|slot| after.map.epoch_of(slot) >= handover.epoch) {
            self.step(terms, SourceStep::Finish).await
        } else if receipt_of(&after, terms).is_some() {
            Err(ShardError::unavailable("the target's clock has not reached the time of the release"))
        } else {
            Err(ShardError::Refused("the target has lost the slots that it was given".to_owned()))
        }
    }
}

/// Sends the parcels of a round. Returns the target's progress after them, and their size.
async fn send(
    views: &ReadViews,
    view: &mut View,
    sender: Sender,
    terms: &Move,
    mut progress: Progress,
    target: &dyn Group,
) -> Result<(Progress, usize), ShardError> {
    let read = |mut sender: Sender| move |view: &dyn Keyspace| Ok((sender.next(view)?, sender));
    let (mut next, mut bytes) = (view.read(read(sender)).await?, 0);
    while let (Some(parcel), sender) = next {
        (progress, bytes) = (parcel.progress.clone(), bytes + parcel.changes.len());
        let receive = target.step(Step::Target(terms.id, TargetStep::Receive(parcel)));
        let both = async { tokio::join!(biased; receive, view.read(read(sender))) };
        // Once only the tail is left, a rest would make it longer.
        let (after, following) =
            if progress.cursor == Cursor::End { both.await } else { paced(views, 0, both).await };
        if receipt_of(&after?, terms).is_none_or(|receipt| receipt.progress != progress) {
            return Err(overtaken());
        }
        next = following?;
    }
    Ok((progress, bytes))
}
