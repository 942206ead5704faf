//! Turns one snapshot of the source into the parcels that bring the target up to date with it. That is a *round*:
//!
//! 1. The tail, for the keys that the target has. A key becomes *stale* if the target cannot repeat one of its changes,
//!    such as a rename from a key that it lacks.
//! 2. The stale keys, copied again. The target now equals the snapshot, up to its cursor.
//! 3. The next keys after the cursor.
//!
//! A round can begin at the [`Progress`] of any parcel. It finds the stale keys again by reading the tail from the last
//! time that the target was up to date.

use std::collections::BTreeSet;

use adapter_api::effects::is_visible;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Flow, Keyspace, MAX_DATABASES, Order, Point};
use adapter_api::shard::{Cursor, MoveId, Progress, Slots, Stage, State};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::changes::{self, Change, Changes, Stamp, Write};
use super::key_copy::KeyCopy;
use super::tail::{self, Bounds};
use crate::command::slot;

/// What visiting a key counts for [`Limits::round_bytes`].
pub(super) const KEY_BYTES: usize = 128;

/// The sizes of a move's parts. They affect only its speed.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// A parcel ends once it has this many bytes. It must be positive.
    pub parcel_bytes: usize,
    /// A round begins no further key once it has copied this much. It must be positive.
    pub round_bytes: usize,
}

impl Limits {
    /// The limits for a log that sends this many bytes at once.
    pub fn for_appends_of(bytes: usize) -> Self {
        let most = Self::default();
        let parcel_bytes = most.parcel_bytes.min(bytes);
        Self { parcel_bytes, round_bytes: parcel_bytes * (most.round_bytes / most.parcel_bytes) }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self { parcel_bytes: 512 << 10, round_bytes: 32 << 20 }
    }
}

/// Changes for the target, which applies them in one log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parcel {
    /// The sender of the parcel before it.
    previous_sender: u64,
    /// The target's progress once it has applied the parcel.
    pub progress: Progress,
    /// The encoded changes.
    pub changes: Bytes,
}

impl Parcel {
    /// Two senders may continue from the same progress. Only one's parcels then apply.
    pub(super) fn follows(&self, progress: &Progress) -> bool {
        self.progress.parcels == progress.parcels + 1 && self.previous_sender == progress.sender
    }
}

/// One round. All calls must read the same snapshot.
pub struct Sender {
    token: u64,
    limits: Limits,
    slots: Slots,
    is_frozen: bool,
    progress: Progress,
    tail_end: u64,
    /// The offset up to which the tail has been read.
    tail_read: u64,
    stale: BTreeSet<(u8, Vec<u8>)>,
    open: Option<KeyCopy>,
    copied_bytes: usize,
    is_done: bool,
}

impl Sender {
    /// Begins a round at the target's progress. `token` must be random. Returns `None` if the snapshot is not of this
    /// move before its decision, or if it or the progress is outdated.
    pub fn new(
        view: &dyn Keyspace,
        id: MoveId,
        progress: Progress,
        token: u64,
        limits: Limits,
    ) -> Outcome<Option<Self>> {
        let Some(ownership) = view.ownership()? else { return Ok(None) };
        let State::Sending(terms, stage @ (Stage::Copying(_) | Stage::Frozen(_))) = &ownership.state else {
            return Ok(None);
        };
        let Bounds { start, end } = Bounds::read(view)?;
        let cut = match &progress.cursor {
            Cursor::After(database, key) if progress.is_cut => Some((*database, key.to_vec())),
            _ => None,
        };
        Ok((terms.id == id && start <= progress.synced && progress.applied <= end).then(|| Self {
            token,
            limits,
            slots: terms.slots.clone(),
            is_frozen: matches!(stage, Stage::Frozen(_)),
            tail_end: end,
            tail_read: progress.synced,
            progress,
            stale: cut.into_iter().collect(),
            open: None,
            copied_bytes: 0,
            is_done: false,
        }))
    }

    /// Whether the slots are frozen in the snapshot, so that no change follows this round.
    pub fn is_frozen(&self) -> bool {
        self.is_frozen
    }

    /// The next parcel, or `None` after the last one.
    pub fn next(&mut self, view: &dyn Keyspace) -> Outcome<Option<Parcel>> {
        if self.is_done {
            return Ok(None);
        }
        let (before, mut changes) = (self.progress.clone(), Changes::default());
        self.is_done = self.add_tail(view, &mut changes)?
            && self.add_incomplete_keys(view, &mut changes)?
            && self.add_next_keys(view, &mut changes)?;
        if changes.end().len == 0 && self.progress == before {
            return Ok(None);
        }
        // A long tail must not leave the copy without its share.
        if self.progress.synced == self.tail_end {
            self.copied_bytes += changes.end().len;
        }
        (self.progress.parcels, self.progress.sender) = (before.parcels + 1, self.token);
        let (progress, changes) = (self.progress.clone(), changes.into_bytes().into());
        Ok(Some(Parcel { previous_sender: before.sender, progress, changes }))
    }

    fn is_full(&self, changes: &Changes) -> bool {
        changes.end().len >= self.limits.parcel_bytes
    }

    /// This and the next two methods return whether their part of the round is complete.
    fn add_tail(&mut self, view: &dyn Keyspace, changes: &mut Changes) -> Outcome<bool> {
        tail::visit(view, self.tail_read, |end, batch| {
            let is_new = end > self.progress.applied;
            changes::decode(batch, |change| {
                if self.can_repeat(&change) && is_new {
                    changes.push(change);
                }
                Ok(())
            })?;
            (self.tail_read, self.progress.applied) = (end, end.max(self.progress.applied));
            Ok(if self.is_full(changes) { Flow::Break(()) } else { Flow::Continue(()) })
        })?;
        Ok(self.tail_read == self.tail_end)
    }

    /// Whether the target can repeat a change. If not, those of its keys that the target has become stale.
    fn can_repeat(&mut self, change: &Change<'_>) -> bool {
        let (cursor, stale) = (&self.progress.cursor, &mut self.stale);
        let is_exact = |(database, key): (u8, &[u8])| {
            cursor.has_passed(database, key)
                && (stale.is_empty() || !stale.contains(&(database, key.to_vec())))
        };
        if !matches!(change.write, Write::Stale) && change.keys().all(is_exact) {
            return true;
        }
        let copied = change.keys().filter(|(database, key)| cursor.has_passed(*database, key));
        stale.extend(copied.map(|(database, key)| (database, key.to_vec())));
        false
    }

    /// Completes the key that the last parcel has cut, and copies the stale ones.
    fn add_incomplete_keys(&mut self, view: &dyn Keyspace, changes: &mut Changes) -> Outcome<bool> {
        loop {
            if let Some(open) = &mut self.open
                && !open.add_to(changes, view, self.limits.parcel_bytes)?
            {
                return Ok(false);
            }
            self.open = None;
            if !self.stale.is_empty() && self.is_full(changes) {
                return Ok(false);
            }
            let Some((database, key)) = self.stale.pop_first() else { break };
            let stamp = Stamp { now_ms: 0, revision: 0, order: Order::Hash };
            changes.push(Change { stamp, database, key: &key, write: Write::Remove });
            view.select(database);
            self.open = view.meta(&key)?.map(|meta| KeyCopy::new(database, &key, meta));
        }
        (self.progress.synced, self.progress.is_cut) = (self.tail_end, false);
        Ok(true)
    }

    fn add_next_keys(&mut self, view: &dyn Keyspace, changes: &mut Changes) -> Outcome<bool> {
        let (first_database, first_point) = match &self.progress.cursor {
            _ if self.copied_bytes >= self.limits.round_bytes => return Ok(true),
            Cursor::Start => (0, Point(0)),
            Cursor::After(database, key) => (*database, Point::of(key)),
            Cursor::End => return Ok(true),
        };
        let databases = view.database_sizes()?.into_iter().map(|size| size.database);
        for database in databases.filter(|database| (first_database..MAX_DATABASES).contains(database)) {
            let from = if database == first_database { first_point } else { Point(0) };
            if let Flow::Break(()) = self.add_keys_of(view, database, from, changes)? {
                return Ok(self.open.is_none() && self.copied_bytes >= self.limits.round_bytes);
            }
        }
        self.progress.cursor = Cursor::End;
        Ok(true)
    }

    /// Returns whether it has stopped before the end of the database.
    fn add_keys_of(
        &mut self,
        view: &dyn Keyspace,
        database: u8,
        from: Point,
        changes: &mut Changes,
    ) -> Outcome<Flow> {
        let (mut last, mut outcome) = (None::<Vec<u8>>, Ok(Flow::Continue(())));
        view.select(database);
        view.visit_keys(from, &mut |point, key, meta| {
            if point == from && self.progress.cursor.has_passed(database, key) {
                return Flow::Continue(());
            }
            key.clone_into(last.get_or_insert_default());
            self.copied_bytes += KEY_BYTES;
            if is_visible(database, key) && self.slots.contains(slot::of(key)) {
                let mut copy = KeyCopy::new(database, key, *meta);
                match copy.add_to(changes, view, self.limits.parcel_bytes) {
                    Ok(is_complete) => self.open = (!is_complete).then_some(copy),
                    Err(stop) => outcome = Err(stop),
                }
            }
            let ends =
                self.open.is_some() || self.is_full(changes) || self.copied_bytes >= self.limits.round_bytes;
            if ends && outcome.is_ok() {
                outcome = Ok(Flow::Break(()));
            }
            outcome.as_ref().map_or(Flow::Break(()), |flow| *flow)
        })?;
        if let Some(key) = last {
            (self.progress.cursor, self.progress.is_cut) =
                (Cursor::After(database, key.into()), self.open.is_some());
        }
        outcome
    }
}
