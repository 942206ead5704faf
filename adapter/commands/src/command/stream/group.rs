//! Access to a consumer group: its consumers and its pending entries list (PEL).

use std::collections::BTreeMap;

use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::{Direction, Flow, Keyspace, KeyspaceMut};
use bytes::Bytes;

use super::records::{self, Consumer, Group, Part, Pending, corrupt, id_of, name_of_consumer, successor};
use super::{Head, Id};

/// A consumer group that is being modified. Consumers are cached, and written back by `close`.
pub(in crate::command) struct OpenGroup<'a> {
    key: &'a [u8],
    name: &'a [u8],
    pub(in crate::command) group: Group,
    /// Keyed by consumer number.
    consumers: BTreeMap<u64, (Bytes, Consumer)>,
    /// The first pending entry was removed, so `group.first_pending` is stale.
    has_lost_first: bool,
}

impl<'a> OpenGroup<'a> {
    /// Opens an existing group.
    pub(in crate::command) fn new(key: &'a [u8], name: &'a [u8], group: Group) -> Self {
        Self { key, name, group, consumers: BTreeMap::new(), has_lost_first: false }
    }

    /// Looks up a consumer's number by its name.
    pub(in crate::command) fn find_consumer(
        &mut self,
        keyspace: &dyn Keyspace,
        name: &[u8],
    ) -> Outcome<Option<u64>> {
        let Some(consumer) = consumer(keyspace, self.key, &self.group, name)? else { return Ok(None) };
        // Keep the cached copy, which may have unsaved changes.
        self.consumers.entry(consumer.number).or_insert_with(|| (Bytes::copy_from_slice(name), consumer));
        Ok(Some(consumer.number))
    }

    /// Adds a consumer.
    pub(in crate::command) fn add_consumer(
        &mut self,
        keyspace: &mut dyn KeyspaceMut,
        name: &[u8],
    ) -> Outcome<u64> {
        let number = self.group.next_consumer;
        self.group.next_consumer += 1;
        self.group.consumers += 1;
        let consumer = Consumer { number, seen: keyspace.now_ms(), active: None, pending: 0 };
        keyspace.stream_put(self.key, &Part::Name(number).name(self.group.number), name)?;
        keyspace.stream_put(self.key, &Part::Consumer(name).name(self.group.number), &consumer.encode())?;
        self.consumers.insert(number, (Bytes::copy_from_slice(name), consumer));
        Ok(number)
    }

    /// Returns the number of the calling consumer, creating it if needed, and updates its seen time.
    pub(super) fn caller(&mut self, keyspace: &mut dyn KeyspaceMut, name: &[u8]) -> Outcome<u64> {
        let number = match self.find_consumer(keyspace, name)? {
            Some(number) => number,
            None => {
                let number = self.add_consumer(keyspace, name)?;
                keyspace.notify(Class::Stream, "xgroup-createconsumer", self.key);
                number
            }
        };
        let now_ms = keyspace.now_ms();
        self.consumer(keyspace, number)?.seen = now_ms;
        Ok(number)
    }

    /// Looks up a consumer by its number.
    pub(in crate::command) fn consumer(
        &mut self,
        keyspace: &dyn Keyspace,
        number: u64,
    ) -> Outcome<&mut Consumer> {
        if !self.consumers.contains_key(&number) {
            let name = name_of(keyspace, self.key, &self.group, number)?;
            let found = consumer(keyspace, self.key, &self.group, &name)?.ok_or_else(corrupt)?;
            self.consumers.insert(number, (name, found));
        }
        self.consumers.get_mut(&number).map(|(_, consumer)| consumer).ok_or_else(corrupt)
    }

    /// Removes a consumer and its pending entries, and returns how many it had.
    pub(super) fn remove_consumer(&mut self, keyspace: &mut dyn KeyspaceMut, number: u64) -> Outcome<u64> {
        let pending = self.consumer(keyspace, number)?.pending;
        let all = ids_of(keyspace, self.key, &self.group, number, Id::MIN, u64::MAX)?;
        for id in all {
            keyspace.stream_remove(self.key, &Part::Pending(id).name(self.group.number))?;
            self.has_lost_first |= id == self.group.first_pending;
        }
        let (from, to) = (Part::Owned(number, Id::MIN), Part::Owned(number, Id::MAX));
        let (from, to) = (from.name(self.group.number), successor(to.name(self.group.number)));
        keyspace.stream_remove_range(self.key, &from, &to, pending)?;
        let (name, _) = self.consumers.remove(&number).ok_or_else(corrupt)?;
        keyspace.stream_remove(self.key, &Part::Consumer(&name).name(self.group.number))?;
        keyspace.stream_remove(self.key, &Part::Name(number).name(self.group.number))?;
        self.group.pending = self.group.pending.checked_sub(pending).ok_or_else(corrupt)?;
        self.group.consumers = self.group.consumers.checked_sub(1).ok_or_else(corrupt)?;
        Ok(pending)
    }

    /// The PEL record of an entry, if it is pending.
    pub(in crate::command) fn pending(&self, keyspace: &dyn Keyspace, id: Id) -> Outcome<Option<Pending>> {
        pending(keyspace, self.key, &self.group, id)
    }

    /// Adds or updates a PEL record. `before` is the existing record, if any.
    pub(in crate::command) fn put(
        &mut self,
        keyspace: &mut dyn KeyspaceMut,
        id: Id,
        before: Option<Pending>,
        now: Pending,
    ) -> Outcome<()> {
        let number = self.group.number;
        if before.is_none() {
            let is_first = self.group.pending == 0 || id < self.group.first_pending;
            if is_first {
                self.group.first_pending = id;
                self.has_lost_first = false;
            }
            self.group.pending += 1;
            self.group.delivered = self.group.delivered.saturating_add(1);
        }
        if before.is_none_or(|before| before.consumer != now.consumer) {
            if let Some(before) = before {
                self.disown(keyspace, id, before)?;
            }
            if let Some(owner) = now.owner() {
                self.consumer(keyspace, owner)?.pending += 1;
                keyspace.stream_put(self.key, &Part::Owned(owner, id).name(number), &[])?;
            }
        }
        keyspace.stream_put(self.key, &Part::Pending(id).name(number), &now.encode())
    }

    /// Makes an entry pending without a consumer, after those that were released earlier.
    pub(super) fn release(
        &mut self,
        keyspace: &mut dyn KeyspaceMut,
        id: Id,
        before: Option<Pending>,
        count: u64,
    ) -> Outcome<()> {
        self.group.delivered = self.group.delivered.saturating_add(1);
        let now = Pending::released(self.group.delivered, count);
        self.put(keyspace, id, before, now)
    }

    /// Removes an entry from the PEL.
    pub(super) fn remove(&mut self, keyspace: &mut dyn KeyspaceMut, id: Id, before: Pending) -> Outcome<()> {
        self.disown(keyspace, id, before)?;
        self.group.pending = self.group.pending.checked_sub(1).ok_or_else(corrupt)?;
        self.has_lost_first |= id == self.group.first_pending;
        keyspace.stream_remove(self.key, &Part::Pending(id).name(self.group.number))
    }

    fn disown(&mut self, keyspace: &mut dyn KeyspaceMut, id: Id, before: Pending) -> Outcome<()> {
        let Some(consumer) = before.owner() else { return Ok(()) };
        let owner = self.consumer(keyspace, consumer)?;
        owner.pending = owner.pending.checked_sub(1).ok_or_else(corrupt)?;
        keyspace.stream_remove(self.key, &Part::Owned(consumer, id).name(self.group.number))
    }

    /// Stores the group and the consumers. The stream has to be saved by the caller.
    pub(in crate::command) fn close(mut self, keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
        if self.group.pending == 0 {
            self.group.first_pending = Id::MIN;
        } else if self.has_lost_first {
            // Advance the start of the PEL, so that later scans skip the tombstones of acknowledged entries.
            let first = page(keyspace, self.key, &self.group, self.group.first_pending, 1)?;
            self.group.first_pending = first.first().ok_or_else(corrupt)?.0;
        }
        for (name, consumer) in self.consumers.values() {
            let place = Part::Consumer(name).name(self.group.number);
            keyspace.stream_put(self.key, &place, &consumer.encode())?;
        }
        self.group.save(keyspace, self.key, self.name)
    }
}

/// Looks up a consumer by its name.
pub(super) fn consumer(
    keyspace: &dyn Keyspace,
    key: &[u8],
    group: &Group,
    name: &[u8],
) -> Outcome<Option<Consumer>> {
    let stored = keyspace.stream_get(key, &Part::Consumer(name).name(group.number))?;
    stored.map(|stored| Consumer::decode(&stored)).transpose()
}

/// The name of a consumer.
fn name_of(keyspace: &dyn Keyspace, key: &[u8], group: &Group, consumer: u64) -> Outcome<Bytes> {
    keyspace.stream_get(key, &Part::Name(consumer).name(group.number))?.ok_or_else(corrupt)
}

/// The name of the consumer that owns a pending entry; empty if the entry is released.
pub(in crate::command) fn owner_of(
    keyspace: &dyn Keyspace,
    key: &[u8],
    group: &Group,
    pending: &Pending,
) -> Outcome<Bytes> {
    pending.owner().map_or(Ok(Bytes::new()), |owner| name_of(keyspace, key, group, owner))
}

/// The PEL record of an entry, if it is pending.
pub(super) fn pending(
    keyspace: &dyn Keyspace,
    key: &[u8],
    group: &Group,
    id: Id,
) -> Outcome<Option<Pending>> {
    let stored = keyspace.stream_get(key, &Part::Pending(id).name(group.number))?;
    stored.map(|stored| Pending::decode(&stored)).transpose()
}

/// All consumers of a group, in the order of their names.
pub(in crate::command) fn consumers(
    keyspace: &dyn Keyspace,
    key: &[u8],
    group: &Group,
) -> Outcome<Vec<(Bytes, Consumer)>> {
    let (from, to) = records::consumers(group.number);
    decoded(keyspace, key, (&from, &to), u64::MAX, |name, stored| {
        Ok((name_of_consumer(name), Consumer::decode(stored)?))
    })
}

/// All groups of a stream, in the order of their names.
pub(in crate::command) fn groups(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<Vec<(Bytes, Group)>> {
    decoded(keyspace, key, records::GROUPS, u64::MAX, |name, stored| {
        Ok((records::name_of_group(name), Group::decode(stored)?))
    })
}

/// Up to `count` pending entries, starting at `from`.
pub(in crate::command) fn page(
    keyspace: &dyn Keyspace,
    key: &[u8],
    group: &Group,
    from: Id,
    count: u64,
) -> Outcome<Vec<(Id, Pending)>> {
    if group.pending == 0 {
        return Ok(Vec::new());
    }
    let from = Part::Pending(from.max(group.first_pending)).name(group.number);
    let to = successor(Part::Pending(Id::MAX).name(group.number));
    decoded(keyspace, key, (&from, &to), count, |name, stored| Ok((id_of(name)?, Pending::decode(stored)?)))
}

/// The last entry that is pending.
pub(super) fn last_pending(keyspace: &dyn Keyspace, key: &[u8], group: &Group) -> Outcome<Option<Id>> {
    let from = Part::Pending(group.first_pending).name(group.number);
    let to = successor(Part::Pending(Id::MAX).name(group.number));
    let mut last = Ok(None);
    keyspace.stream_visit(key, &from, &to, Direction::Backward, &mut |name, _| {
        last = id_of(name).map(Some);
        Flow::Break(())
    })?;
    last
}

/// The ids of up to `count` of a consumer's pending entries, starting at `from`.
pub(in crate::command) fn ids_of(
    keyspace: &dyn Keyspace,
    key: &[u8],
    group: &Group,
    consumer: u64,
    from: Id,
    count: u64,
) -> Outcome<Vec<Id>> {
    let from = Part::Owned(consumer, from.max(group.first_pending)).name(group.number);
    let to = successor(Part::Owned(consumer, Id::MAX).name(group.number));
    decoded(keyspace, key, (&from, &to), count, |name, _| id_of(name))
}

/// Like `ids_of`, with the PEL records.
pub(super) fn page_of(
    keyspace: &dyn Keyspace,
    key: &[u8],
    group: &Group,
    consumer: u64,
    from: Id,
    count: u64,
) -> Outcome<Vec<(Id, Pending)>> {
    let ids = ids_of(keyspace, key, group, consumer, from, count)?;
    let names: Vec<_> = ids.iter().map(|id| Part::Pending(*id).name(group.number)).collect();
    let names: Vec<_> = names.iter().map(|name| &name[..]).collect();
    let records = ids.into_iter().zip(keyspace.stream_get_many(key, &names, usize::MAX)?);
    records.map(|(id, stored)| Ok((id, Pending::decode(&stored.ok_or_else(corrupt)?)?))).collect()
}

/// Up to `count` records of a range, decoded.
fn decoded<T>(
    keyspace: &dyn Keyspace,
    key: &[u8],
    (from, to): (&[u8], &[u8]),
    count: u64,
    decode: impl Fn(&[u8], &[u8]) -> Outcome<T>,
) -> Outcome<Vec<T>> {
    let mut found = Vec::new();
    if count == 0 {
        return Ok(Vec::new());
    }
    keyspace.stream_visit(key, from, to, Direction::Forward, &mut |name, stored| {
        let item = decode(name, stored);
        let goes_on = item.is_ok();
        found.push(item);
        if goes_on && (found.len() as u64) < count { Flow::Continue(()) } else { Flow::Break(()) }
    })?;
    found.into_iter().collect()
}

/// Derives a group's `entries-read` from its last delivered id; `None` if it cannot be determined.
pub(in crate::command) fn estimate_read(head: &Head, id: Id) -> Option<u64> {
    let len_before = head.added.saturating_sub(head.len);
    if head.added == 0 {
        return Some(0);
    }
    if head.len == 0 && id <= head.last {
        return Some(head.added);
    }
    if id != Id::MIN && id < head.max_deleted {
        return None;
    }
    if id >= head.last {
        return (id == head.last).then_some(head.added);
    }
    let is_whole = head.max_deleted == Id::MIN || head.max_deleted < head.first;
    match id.cmp(&head.first) {
        std::cmp::Ordering::Less if is_whole => Some(len_before),
        std::cmp::Ordering::Equal if is_whole => Some(len_before + 1),
        _ => None,
    }
}

/// Whether an entry may have been deleted from an id on.
pub(super) fn has_gaps_from(head: &Head, id: Id) -> bool {
    head.len > 0 && head.max_deleted != Id::MIN && id <= head.max_deleted
}

/// Advances a group's last delivered id and its `entries-read` counter.
pub(super) fn note_read(group: &mut Group, head: &Head, id: Id) {
    if id <= group.last {
        return;
    }
    group.read = match group.read {
        Some(read) if group.last >= head.first && !has_gaps_from(head, group.last) => Some(read + 1),
        read if head.added == 0 => read,
        _ => estimate_read(head, id),
    };
    group.last = id;
}
