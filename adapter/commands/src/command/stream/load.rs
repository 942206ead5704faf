//! Consumer groups and idempotent producers decoded from a RESTORE payload.

use adapter_api::error::Outcome;
use adapter_api::keyspace::KeyspaceMut;
use bytes::Bytes;

use super::group::OpenGroup;
use super::idempotence::{Message, Tracker};
use super::records::{Group, Pending};
use super::{Head, Id};
use crate::command::wall_clock::DeliveryTimes;

/// A group, with names instead of numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::command) struct LoadedGroup {
    pub(in crate::command) name: Bytes,
    pub(in crate::command) last: Id,
    pub(in crate::command) read: Option<u64>,
    pub(in crate::command) consumers: Vec<LoadedConsumer>,
    /// The pending entries without a consumer, in the order of their release, and how often each was delivered.
    pub(in crate::command) released: Vec<(Id, u64)>,
}

/// A consumer and its pending entries. Times are Unix milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::command) struct LoadedConsumer {
    pub(in crate::command) name: Bytes,
    pub(in crate::command) seen: u64,
    pub(in crate::command) active: Option<u64>,
    /// The id, last delivery time and delivery count of each entry.
    pub(in crate::command) pending: Vec<(Id, u64, u64)>,
}

impl LoadedGroup {
    /// Adds the group to a stream that has none of this name. The head is not saved.
    pub(in crate::command) fn add_to(
        &self,
        keyspace: &mut dyn KeyspaceMut,
        key: &[u8],
        head: &mut Head,
    ) -> Outcome<()> {
        let group = Group { number: head.next_group, last: self.last, read: self.read, ..Group::default() };
        head.next_group += 1;
        head.groups += 1;
        let times = DeliveryTimes::of(keyspace)?;
        let mut open = OpenGroup::new(key, &self.name, group);
        for LoadedConsumer { name, seen, active, pending } in &self.consumers {
            let number = open.add_consumer(keyspace, name)?;
            for &(id, delivered, count) in pending {
                open.put(
                    keyspace,
                    id,
                    None,
                    Pending { consumer: number, delivered: times.to_log(delivered), count },
                )?;
            }
            let consumer = open.consumer(keyspace, number)?;
            (consumer.seen, consumer.active) =
                (times.to_log(*seen), active.map(|active| times.to_log(active)));
        }
        for &(id, count) in &self.released {
            open.release(keyspace, id, None, count)?;
        }
        open.close(keyspace)
    }
}

/// The state of a stream's idempotent producers, or a part of it.
#[derive(Debug, Default)]
pub(in crate::command) struct LoadedProducers {
    /// `IDMP-DURATION` and `IDMP-MAXSIZE`.
    pub(in crate::command) limits: Option<(u64, u64)>,
    /// The producer, the idempotency id and the entry of each message, oldest first.
    pub(in crate::command) messages: Vec<(Bytes, Bytes, Id)>,
    /// How many messages were added, and how many were duplicates.
    pub(in crate::command) counters: Option<(u64, u64)>,
}

impl LoadedProducers {
    /// Adds this state to an existing stream. A stream that has never used idempotence gets no records.
    pub(in crate::command) fn add_to(&self, keyspace: &mut dyn KeyspaceMut, key: &[u8]) -> Outcome<()> {
        // Payloads without producers must not access the keyspace, so that their cost in a script is the same on all
        // releases.
        if self.limits.is_none() && self.messages.is_empty() && self.counters.is_none() {
            return Ok(());
        }
        let before = Tracker::find(keyspace, key)?.unwrap_or_default();
        let mut tracker = before.clone();
        if let Some(limits) = self.limits {
            (tracker.duration, tracker.max_size) = limits;
        }
        for (pid, iid, id) in &self.messages {
            tracker.remember(keyspace, key, Message { pid, iid }, *id)?;
        }
        if let Some(counters) = self.counters {
            (tracker.added, tracker.duplicates) = counters;
        }
        if tracker == before { Ok(()) } else { tracker.save(keyspace, key) }
    }
}
