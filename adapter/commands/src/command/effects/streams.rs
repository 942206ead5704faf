//! Translates changes to a stream's records into commands for Redis replicas.
//!
//! Each change is inspected before it is made. Entries are recorded immediately. Changes to consumers and pending
//! entries are deferred until their group is saved, which supplies its name. A new stream is sent in full when its
//! command finishes, as are streams with a change that no Redis command can express, and all JSON documents.
//!
//! A Bloom filter is sent in full if it is new, or if its head is written without a page before it. For other changes,
//! its commands add the effects themselves.

use adapter_api::effects::is_visible;
use adapter_api::error::Outcome;
use adapter_api::keyspace::Kind;
use bytes::Bytes;

use super::recorder::{Output, digits};
use super::vectors;
use crate::command::bloom::records as bloom;
use crate::command::generic::json_payload;
use crate::command::generic::rdb::bloom::payload as bloom_payload;
use crate::command::generic::rdb::stream_commands::{xadd, xsetid};
use crate::command::generic::rdb::stream_encoder::{StreamFormat, stream_without_entries};
use crate::command::json;
use crate::command::stream::idempotence::{Stored, Tracker};
use crate::command::stream::names::{Name, Record};
use crate::command::stream::records::{Group, Pending};
use crate::command::stream::{Head, Id, entries, group};

/// The maximum entries and bytes per read when a stream is sent in full.
const PAGE: (u64, usize) = (1024, 1 << 20);

/// A stream that is being changed.
pub(super) struct OpenKey {
    pub(super) database: u8,
    key: Vec<u8>,
    /// The type of a new key is set before its first record.
    pub(super) kind: Kind,
    is_sent_whole: bool,
    /// Whether a page of a Bloom filter has been written.
    has_pages: bool,
    implied: Implied,
    /// Changes deferred until their group is saved, each with the group's number.
    waiting: Vec<(u64, GroupChange)>,
}

/// How the commands recorded since the stream header was last saved have changed the replica's header.
#[derive(Default)]
struct Implied {
    last: Id,
    added: u64,
    max_deleted: Id,
}

enum GroupChange {
    ConsumerAdded(Vec<u8>),
    ConsumerRemoved(Vec<u8>),
    Delivered(Id, Pending),
    Acknowledged(Id),
}

impl OpenKey {
    pub(super) fn new(out: &Output<'_>, key: &[u8]) -> Outcome<Self> {
        let kind = out.keyspace.meta(key)?.map(|meta| meta.kind);
        Ok(Self {
            database: out.database,
            key: key.to_vec(),
            kind: kind.unwrap_or(Kind::Stream),
            is_sent_whole: kind.is_none_or(|kind| kind != Kind::Stream && !kind.is_bloom_filter()),
            has_pages: false,
            implied: Implied::default(),
            waiting: Vec::new(),
        })
    }

    pub(super) fn is(&self, database: u8, key: &[u8]) -> bool {
        self.database == database && self.key == key
    }

    pub(super) fn put(&mut self, out: &mut Output<'_>, name: &[u8], stored: &[u8]) -> Outcome<()> {
        if self.kind == Kind::VectorSet {
            return vectors::put(out, &self.key, name, stored);
        }
        if self.kind.is_bloom_filter() {
            self.has_pages |= name != bloom::HEAD;
            self.is_sent_whole |= !self.has_pages;
            return Ok(());
        }
        if self.is_sent_whole {
            return Ok(());
        }
        match Record::decode(name, stored)? {
            Record::Head(head) => self.put_head(out, &head)?,
            Record::Entry(id) => {
                add_entry(out, &self.key, id, &Bytes::copy_from_slice(stored))?;
                self.implied.last = id;
                self.implied.added += 1;
            }
            Record::Group(name, group) => self.put_group(out, name, &group)?,
            Record::ConsumerByNumber(group) => {
                self.waiting.push((group, GroupChange::ConsumerAdded(stored.to_vec())))
            }
            Record::Pending(group, id, pending) => {
                self.waiting.push((group, GroupChange::Delivered(id, pending)))
            }
            Record::Idempotence => self.put_idempotence(out, Stored::decode(name, stored)?)?,
            Record::Consumer(..) | Record::Owned(..) | Record::Index => {}
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, out: &mut Output<'_>, name: &[u8]) -> Outcome<()> {
        if self.kind == Kind::VectorSet {
            vectors::remove(out, &self.key, name);
        }
        if self.is_sent_whole {
            return Ok(());
        }
        match Name::parse(name)? {
            Name::Entry(id) => {
                out.push(&[b"XDEL", &self.key, &id.text()]);
                self.implied.max_deleted = self.implied.max_deleted.max(id);
            }
            Name::Group(name) => out.push(&[b"XGROUP", b"DESTROY", &self.key, name]),
            Name::Consumer(group, name) => {
                self.waiting.push((group, GroupChange::ConsumerRemoved(name.to_vec())))
            }
            Name::Pending(group, id) => self.waiting.push((group, GroupChange::Acknowledged(id))),
            Name::Head | Name::ConsumerByNumber(_) | Name::Owned(..) | Name::Idempotence | Name::Index => {}
        }
        Ok(())
    }

    /// Records only ranges of entries. Other ranges belong to a consumer or group, whose own removal is recorded.
    pub(super) fn remove_range(&mut self, out: &mut Output<'_>, from: &[u8], to: &[u8]) -> Outcome<()> {
        let (false, Ok(Name::Entry(from))) = (self.is_sent_whole, Name::parse(from)) else { return Ok(()) };
        let head = Head::find(out.keyspace, &self.key)?.unwrap_or_default();
        let is_prefix = head.len == 0 || from <= head.first;
        // `to` is either the first kept entry or a position just after the last removed one.
        let first_kept = match (Name::parse(to), to.split_last().map(|(_, name)| Name::parse(name))) {
            (Ok(Name::Entry(id)), _) => Some(Some(id)),
            (_, Some(Ok(Name::Entry(id)))) => Some(id.next()),
            _ => None,
        };
        match first_kept.filter(|_| is_prefix) {
            Some(Some(id)) => out.push(&[b"XTRIM", &self.key, b"MINID", &id.text()]),
            Some(None) => out.push(&[b"XTRIM", &self.key, b"MAXLEN", b"0"]),
            None => self.is_sent_whole = true,
        }
        Ok(())
    }

    /// Records the rest, after the last change has been made.
    pub(super) fn finish(self, out: &mut Output<'_>) -> Outcome<()> {
        if !self.is_sent_whole && self.waiting.is_empty() || self.kind == Kind::VectorSet {
            return Ok(());
        }
        let Some(meta) = out.keyspace.meta(&self.key)? else { return Ok(()) };
        let deadline = meta.deadline.map_or_else(|| digits(0), |deadline| out.time(deadline));
        if meta.kind == Kind::Json {
            // Not `JSON.SET`: on a replica without the module, an unknown command would abort the whole transaction.
            let payload = json_payload(&json::text(out.keyspace, &self.key)?);
            out.push(&[b"DEL", &self.key]);
            out.push(&[b"RESTORE", &self.key, &deadline, &payload, b"REPLACE", b"ABSTTL"]);
            return Ok(());
        }
        if meta.kind.is_bloom_filter() {
            return send_filter(out, &self.key, &deadline);
        }
        send_stream(out, &self.key, &deadline)
    }

    fn put_head(&mut self, out: &mut Output<'_>, head: &Head) -> Outcome<()> {
        let old = Head::find(out.keyspace, &self.key)?.unwrap_or_default();
        let Implied { last, added, max_deleted } = std::mem::take(&mut self.implied);
        let max_deleted = old.max_deleted.max(max_deleted);
        let implied = (old.last.max(last), old.added.saturating_add(added), max_deleted);
        if head.max_deleted == Id::MIN && max_deleted != Id::MIN {
            // `XSETID` cannot reset the maximum deleted ID.
            self.is_sent_whole = true;
        } else if (head.last, head.added, head.max_deleted) != implied {
            set_head(out, &self.key, head);
        }
        Ok(())
    }

    /// The replica forgets messages by itself, by the same limits.
    fn put_idempotence(&mut self, out: &mut Output<'_>, record: Stored<'_>) -> Outcome<()> {
        let key = &self.key[..];
        match record {
            Stored::Tracker(tracker) => {
                if Tracker::find(out.keyspace, key)?.unwrap_or_default().limits() != tracker.limits() {
                    let (duration, size) = (digits(tracker.duration), digits(tracker.max_size));
                    push_state(out, &[b"XCFGSET", key, b"IDMP-DURATION", &duration, b"IDMP-MAXSIZE", &size]);
                }
            }
            // `XIDMPRECORD` needs the entry.
            Stored::Message(_, id) if entries::find(out.keyspace, key, id)?.is_none() => {
                self.is_sent_whole = true
            }
            Stored::Message(message, id) => {
                push_state(out, &[b"XIDMPRECORD", key, message.pid, message.iid, &id.text()]);
            }
            Stored::Producer | Stored::Queued(_) => {}
        }
        Ok(())
    }

    fn put_group(&mut self, out: &mut Output<'_>, name: &[u8], group: &Group) -> Outcome<()> {
        let old = Group::find(out.keyspace, &self.key, name)?;
        if old.is_none_or(|old| (old.last, old.read) != (group.last, group.read)) {
            let verb: &[u8] = if old.is_none() { b"CREATE" } else { b"SETID" };
            let read = group.read.map_or_else(|| b"-1".to_vec(), count);
            out.push(&[b"XGROUP", verb, &self.key, name, &group.last.text(), b"ENTRIESREAD", &read]);
        }
        let key = &self.key[..];
        for (_, change) in self.waiting.extract_if(.., |(number, _)| *number == group.number) {
            match change {
                GroupChange::ConsumerAdded(consumer) => {
                    out.push(&[b"XGROUP", b"CREATECONSUMER", key, name, &consumer]);
                }
                GroupChange::ConsumerRemoved(consumer) => {
                    out.push(&[b"XGROUP", b"DELCONSUMER", key, name, &consumer]);
                }
                GroupChange::Acknowledged(id) => out.push(&[b"XACK", key, name, &id.text()]),
                // `XCLAIM` drops a pending entry that the stream no longer has.
                GroupChange::Delivered(id, _) if entries::find(out.keyspace, key, id)?.is_none() => {
                    self.is_sent_whole = true;
                }
                GroupChange::Delivered(id, pending) if pending.owner().is_none() => {
                    let (id, count) = (id.text(), count(pending.count));
                    push_state(
                        out,
                        &[b"XNACK", key, name, b"FAIL", b"IDS", b"1", &id, b"RETRYCOUNT", &count, b"FORCE"],
                    );
                }
                GroupChange::Delivered(id, pending) => {
                    let consumer = group::owner_of(out.keyspace, key, group, &pending)?;
                    let (id, time, count) = (id.text(), out.time(pending.delivered), count(pending.count));
                    let claim: [&[u8]; 6] = [b"XCLAIM", key, name, &consumer, b"0", &id];
                    let options: [&[u8]; 6] = [b"TIME", &time, b"RETRYCOUNT", &count, b"FORCE", b"JUSTID"];
                    out.push(&[claim, options].concat());
                }
            }
        }
        Ok(())
    }
}

/// Records a command that Redis has only since 8.6 or 8.8.
fn push_state(out: &mut Output<'_>, command: &[&[u8]]) {
    if is_visible(out.database, command[1]) {
        out.effects.note_stream_state();
        out.effects.push_module_command(out.database, command);
    }
}

fn send_filter(out: &mut Output<'_>, key: &[u8], deadline: &[u8]) -> Outcome<()> {
    let Some(bloom::Filter { chain, .. }) = bloom::Filter::find(out.keyspace, key)? else { return Ok(()) };
    if out.effects.admits(chain.bytes() as usize) {
        out.effects.note_kind(chain.kind());
        out.push(&[b"RESTORE", key, deadline, &bloom_payload(out.keyspace, key)?, b"REPLACE", b"ABSTTL"]);
    }
    Ok(())
}

/// Sends a stream in full. Groups use `RESTORE`, the only way to create pending entries for deleted IDs. Entries use
/// `XADD`, because servers disagree on a detail of the listpack layout.
fn send_stream(out: &mut Output<'_>, key: &[u8], deadline: &[u8]) -> Outcome<()> {
    let head = Head::find(out.keyspace, key)?.unwrap_or_default();
    let (payload, format) = stream_without_entries(out.keyspace, key, &head, out.clock_offset)?;
    if format > StreamFormat::Redis70 && is_visible(out.database, key) {
        out.effects.note_stream_state();
    }
    out.push(&[b"RESTORE", key, deadline, &payload, b"REPLACE", b"ABSTTL"]);
    let (count, bytes) = PAGE;
    let mut next = Some(Id::MIN);
    while let Some(from) = next.filter(|_| out.effects.admits(0)) {
        let range = entries::Range { from, count, bytes, ..entries::Range::ALL };
        let page = entries::read(out.keyspace, key, &head, range)?;
        page.iter().try_for_each(|(id, stored)| add_entry(out, key, *id, stored))?;
        next = page.last().and_then(|(id, _)| id.next());
    }
    set_head(out, key, &head);
    Ok(())
}

fn add_entry(out: &mut Output<'_>, key: &[u8], id: Id, stored: &Bytes) -> Outcome<()> {
    xadd(key, id, stored, |command| out.push(command))
}

fn set_head(out: &mut Output<'_>, key: &[u8], head: &Head) {
    xsetid(key, head, |command| out.push(command));
}

/// A counter as an argument, which Redis parses as signed.
fn count(count: u64) -> Vec<u8> {
    digits(count.min(i64::MAX.unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use adapter_api::effects::Effects;
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::command::write;
    use crate::transcript::run;

    #[test]
    fn a_stream_around_the_size_of_a_page_is_sent_in_full() {
        let by_count = (PAGE.0 - 1..=PAGE.0 + 1).map(|count| (count, 1));
        // A stored entry also holds the field name and two 4-byte lengths.
        let by_bytes = (PAGE.1 - 1..=PAGE.1 + 1).map(|size| (2, size - 9));
        for (count, len) in by_count.chain(by_bytes) {
            let (mut primary, mut replica) = (MemoryKeyspace::new(1), MemoryKeyspace::new(1));
            write(&mut primary, &[b"XADD", b"s", b"*", b"f", &vec![b'v'; len]], 0).unwrap();
            for _ in 1..count {
                run(&mut primary, "XADD s * f v");
            }
            let mut effects = Effects::without_transactions(usize::MAX);
            let mut out = Output { keyspace: &primary, effects: &mut effects, database: 0, clock_offset: 0 };
            send_stream(&mut out, b"s", b"0").unwrap();
            let encoded = effects.finish().unwrap();
            let commands = adapter_formats::aof::Commands::new(&encoded.bytes()[..]).map(Result::unwrap);
            for args in commands.filter(|args| args[0] != "SELECT") {
                write(&mut replica, &args.iter().map(|arg| &arg[..]).collect::<Vec<_>>(), 0).unwrap();
            }
            assert!(run(&mut replica, "XRANGE s - +") == run(&mut primary, "XRANGE s - +"), "{count} {len}");
        }
    }
}
