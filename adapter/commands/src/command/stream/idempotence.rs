//! Idempotent producers: `XADD … IDMP` adds an entry only once for each producer id (pid) and message id (iid).
//!
//! A stream remembers the last `IDMP-MAXSIZE` messages of each producer, until `IDMP-DURATION` seconds after the time in
//! the entry's id. Each idempotent write frees the expired records of its own producer and of one other, in rotation.
//!
//! | name | record |
//! |---|---|
//! | 0, 0 | [`Tracker`] |
//! | 0, 1, pid | the sequence numbers of its oldest and of its next message |
//! | 0, 2, length of the pid, pid, iid | the id of the entry |
//! | 0, 3, length of the pid, pid, sequence number | the iid |

use std::ops::RangeInclusive;

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Direction, Flow, Keyspace, KeyspaceMut};
use bytes::Bytes;
use xxhash_rust::xxh3::Xxh3Default;

use super::id::parse;
use super::records::{corrupt, id_of, pack, successor, unpack};
use super::{Head, Id, entries};
use crate::command::arg::{self, is};
use crate::command::wall_clock::to_unix_time;
use crate::command::{Call, text};

const TRACKER: &[u8] = &[0, 0];
const PRODUCERS: &[u8] = &[0, 1];
const MESSAGES: &[u8] = &[0, 2];
const QUEUES: &[u8] = &[0, 3];
const END: &[u8] = &[0, 4];

/// The half-open range of the names of these records.
pub(in crate::command) const RECORDS: (&[u8], &[u8]) = (TRACKER, END);

/// An option of XCFGSET.
struct Setting {
    name: &'static str,
    range: RangeInclusive<i64>,
    unit: &'static str,
}

const SETTINGS: [Setting; 2] = [
    Setting { name: "IDMP-DURATION", range: 1..=86_400, unit: "seconds" },
    Setting { name: "IDMP-MAXSIZE", range: 1..=10_000, unit: "entries" },
];

/// The settings and counters of one stream. Only streams that use idempotence store one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tracker {
    /// `IDMP-DURATION`, in seconds.
    pub duration: u64,
    /// `IDMP-MAXSIZE`
    pub max_size: u64,
    /// The number of messages that were ever remembered.
    pub(in crate::command) added: u64,
    /// The number of duplicates that were ever detected.
    pub(in crate::command) duplicates: u64,
    producers: u64,
    messages: u64,
    /// The producer whose expired records were freed last.
    swept: Bytes,
}

impl Default for Tracker {
    fn default() -> Self {
        let swept = Bytes::new();
        Self { duration: 100, max_size: 100, added: 0, duplicates: 0, producers: 0, messages: 0, swept }
    }
}

/// A message of a producer.
#[derive(Clone, Copy, Debug)]
pub(in crate::command) struct Message<'a> {
    pub(in crate::command) pid: &'a [u8],
    pub(in crate::command) iid: &'a [u8],
}

impl Message<'_> {
    fn name(self) -> Vec<u8> {
        name_under(MESSAGES, self.pid, self.iid)
    }

    /// The entry id stored for this message, even if it has expired.
    fn stored(self, keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<Option<Id>> {
        keyspace.stream_get(key, &self.name())?.map(|stored| id_of(&stored)).transpose()
    }
}

/// One of these records, for code that sees it outside a command.
pub(in crate::command) enum Stored<'a> {
    Tracker(Tracker),
    Producer,
    /// A message and its entry.
    Message(Message<'a>, Id),
    /// The next message in its producer's queue.
    Queued(Message<'a>),
}

impl<'a> Stored<'a> {
    pub(in crate::command) fn decode(name: &'a [u8], stored: &'a [u8]) -> Outcome<Self> {
        let (prefix, rest) = name.split_at_checked(TRACKER.len()).ok_or_else(corrupt)?;
        let split_pid = || {
            let (len, rest) = rest.split_first_chunk().ok_or_else(corrupt)?;
            rest.split_at_checked(u32::from_be_bytes(*len) as usize).ok_or_else(corrupt)
        };
        Ok(match prefix {
            TRACKER => Self::Tracker(Tracker::decode(&Bytes::copy_from_slice(stored))?),
            MESSAGES => Self::Message(split_pid().map(|(pid, iid)| Message { pid, iid })?, id_of(stored)?),
            QUEUES => Self::Queued(Message { pid: split_pid()?.0, iid: stored }),
            _ => Self::Producer,
        })
    }
}

fn name_under(prefix: &[u8], pid: &[u8], rest: &[u8]) -> Vec<u8> {
    [prefix, &(pid.len() as u32).to_be_bytes(), pid, rest].concat()
}

/// The iid of `IDMPAUTO`: a hash of the fields and their values, in any order.
pub(super) fn iid_of_content(fields: &[&[u8]]) -> [u8; 16] {
    let hashes = fields.as_chunks::<2>().0.iter().map(|pair| {
        let mut hasher = Xxh3Default::new();
        hasher.update(&(pair[0].len() as u64).to_be_bytes());
        hasher.update(pair[0]);
        hasher.update(pair[1]);
        hasher.digest128()
    });
    hashes.fold(0, u128::wrapping_add).to_be_bytes()
}

impl Tracker {
    /// Loads the tracker of an existing stream; `None` if the stream has never used idempotence.
    pub(in crate::command) fn find(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<Option<Self>> {
        keyspace.stream_get(key, TRACKER)?.as_ref().map(Self::decode).transpose()
    }

    fn decode(stored: &Bytes) -> Outcome<Self> {
        const NUMBERS: usize = 6 * 8;
        let numbers = unpack(stored.get(..NUMBERS).ok_or_else(corrupt)?)?;
        let [duration, max_size, added, duplicates, producers, messages] = numbers;
        Ok(Self {
            duration,
            max_size,
            added,
            duplicates,
            producers,
            messages,
            swept: stored.slice(NUMBERS..),
        })
    }

    /// `IDMP-DURATION` and `IDMP-MAXSIZE`.
    pub(in crate::command) fn limits(&self) -> (u64, u64) {
        (self.duration, self.max_size)
    }

    /// Whether it holds more than statistics.
    pub(in crate::command) fn has_state(&self) -> bool {
        self.messages > 0 || self.limits() != Self::default().limits()
    }

    pub(in crate::command) fn save(&self, keyspace: &mut dyn KeyspaceMut, key: &[u8]) -> Outcome<()> {
        let Self { duration, max_size, added, duplicates, producers, messages, .. } = *self;
        let numbers = pack([duration, max_size, added, duplicates, producers, messages]);
        keyspace.stream_put(key, TRACKER, &[&numbers[..], &self.swept].concat())
    }

    /// The pid, the iid and the entry of each stored message. Those of one producer are adjacent, oldest first.
    pub(in crate::command) fn messages(
        keyspace: &dyn Keyspace,
        key: &[u8],
    ) -> Outcome<Vec<(Bytes, Bytes, Id)>> {
        let mut queued = Vec::new();
        keyspace.stream_visit(key, QUEUES, END, Direction::Forward, &mut |name, iid| {
            queued.push((name.to_vec(), iid.to_vec()));
            Flow::Continue(())
        })?;
        let with_entry = |(name, iid): (Vec<u8>, Vec<u8>)| {
            let Stored::Queued(message) = Stored::decode(&name, &iid)? else { return Err(corrupt()) };
            let id = message.stored(keyspace, key)?.ok_or_else(corrupt)?;
            Ok((Bytes::copy_from_slice(message.pid), iid.into(), id))
        };
        queued.into_iter().map(with_entry).collect()
    }

    /// Its fields in `XINFO STREAM`.
    pub(super) fn info(&self) -> [(&'static str, u64); 6] {
        [
            ("idmp-duration", self.duration),
            ("idmp-maxsize", self.max_size),
            ("pids-tracked", self.producers),
            ("iids-tracked", self.messages),
            ("iids-added", self.added),
            ("iids-duplicates", self.duplicates),
        ]
    }

    fn is_expired(&self, keyspace: &dyn Keyspace, id: Id) -> Outcome<bool> {
        let now_ms = to_unix_time(keyspace)?(keyspace.now_ms());
        Ok(id.ms.saturating_add(self.duration.saturating_mul(1000)) <= now_ms)
    }

    /// The entry that was added for a message, if that is still remembered.
    pub(super) fn entry_of(
        &self,
        keyspace: &dyn Keyspace,
        key: &[u8],
        message: Message<'_>,
    ) -> Outcome<Option<Id>> {
        match message.stored(keyspace, key)? {
            Some(id) if !self.is_expired(keyspace, id)? => Ok(Some(id)),
            _ => Ok(None),
        }
    }

    /// Remembers the entry of a message. The tracker is not saved.
    pub(in crate::command) fn remember(
        &mut self,
        keyspace: &mut dyn KeyspaceMut,
        key: &[u8],
        message: Message<'_>,
        id: Id,
    ) -> Outcome<()> {
        self.sweep(keyspace, key)?;
        let mut queue = self.open_queue(keyspace, key, message.pid)?;
        if message.stored(keyspace, key)?.is_none() {
            keyspace.stream_put(key, &queue.name(queue.next), message.iid)?;
            queue.next += 1;
            self.messages += 1;
        }
        keyspace.stream_put(key, &message.name(), &id.to_bytes())?;
        self.added = self.added.saturating_add(1);
        self.shorten(keyspace, key, &mut queue)?;
        self.close_queue(keyspace, key, &queue)
    }

    /// Frees the expired records of the next producer.
    fn sweep(&mut self, keyspace: &mut dyn KeyspaceMut, key: &[u8]) -> Outcome<()> {
        if self.producers < 2 {
            return Ok(());
        }
        let (from, mut next) = (successor([PRODUCERS, &self.swept].concat()), Bytes::new());
        keyspace.stream_visit(key, &from, MESSAGES, Direction::Forward, &mut |name, _| {
            next = Bytes::copy_from_slice(&name[PRODUCERS.len()..]);
            Flow::Break(())
        })?;
        // No pid is empty, so after the last producer the rotation starts again.
        if !next.is_empty() {
            let queue = self.open_queue(keyspace, key, &next)?;
            self.close_queue(keyspace, key, &queue)?;
        }
        self.swept = next;
        Ok(())
    }

    /// A producer's queue, without its expired messages.
    fn open_queue<'p>(
        &mut self,
        keyspace: &mut dyn KeyspaceMut,
        key: &[u8],
        pid: &'p [u8],
    ) -> Outcome<Queue<'p>> {
        let stored = keyspace.stream_get(key, &[PRODUCERS, pid].concat())?;
        let stored = stored.map(|stored| unpack(&stored)).transpose()?;
        let [first, next] = stored.unwrap_or_default();
        let mut queue = Queue { pid, first, next, stored };
        self.shorten(keyspace, key, &mut queue)?;
        Ok(queue)
    }

    /// Forgets the oldest messages while they are expired or too many.
    fn shorten(&mut self, keyspace: &mut dyn KeyspaceMut, key: &[u8], queue: &mut Queue<'_>) -> Outcome<()> {
        while queue.first < queue.next {
            let place = queue.name(queue.first);
            let iid = keyspace.stream_get(key, &place)?.ok_or_else(corrupt)?;
            let message = Message { pid: queue.pid, iid: &iid };
            if queue.next - queue.first <= self.max_size && self.entry_of(keyspace, key, message)?.is_some() {
                break;
            }
            keyspace.stream_remove(key, &message.name())?;
            keyspace.stream_remove(key, &place)?;
            queue.first += 1;
            self.messages = self.messages.checked_sub(1).ok_or_else(corrupt)?;
        }
        Ok(())
    }

    fn close_queue(&mut self, keyspace: &mut dyn KeyspaceMut, key: &[u8], queue: &Queue<'_>) -> Outcome<()> {
        let name = [PRODUCERS, queue.pid].concat();
        let now = (queue.first < queue.next).then_some([queue.first, queue.next]);
        let producers = self.producers + u64::from(now.is_some());
        self.producers = producers.checked_sub(queue.stored.is_some().into()).ok_or_else(corrupt)?;
        match now {
            _ if now == queue.stored => Ok(()),
            Some(numbers) => keyspace.stream_put(key, &name, &pack(numbers)),
            None => keyspace.stream_remove(key, &name),
        }
    }
}

/// The remembered messages of one producer, oldest first.
struct Queue<'p> {
    pid: &'p [u8],
    first: u64,
    next: u64,
    /// `first` and `next` as stored, if the producer has a record.
    stored: Option<[u64; 2]>,
}

impl Queue<'_> {
    fn name(&self, sequence: u64) -> Vec<u8> {
        name_under(QUEUES, self.pid, &sequence.to_be_bytes())
    }
}

/// `XCFGSET key [IDMP-DURATION seconds] [IDMP-MAXSIZE count]`: a change forgets all messages.
pub(super) fn xcfgset(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let key = call.key();
    Head::find(keyspace, key)?.ok_or(text::NO_SUCH_KEY)?;
    let mut values = [None; SETTINGS.len()];
    for option in call.from(2).chunks(2) {
        let [word, value] = option else { return Err(text::SYNTAX) };
        let index = SETTINGS.iter().position(|setting| is(word, setting.name)).ok_or(text::SYNTAX)?;
        let Setting { name, range, unit } = &SETTINGS[index];
        if values[index].is_some() {
            return Err(Stop::say(format!("ERR {name} specified multiple times")));
        }
        let value = arg::int(value)?;
        if !range.contains(&value) {
            let (least, most) = (range.start(), range.end());
            return Err(Stop::say(format!("ERR {name} must be between {least} and {most} {unit}")));
        }
        values[index] = Some(value.unsigned_abs());
    }
    if values == [None; SETTINGS.len()] {
        return Err(Stop::text("ERR At least one parameter must be specified"));
    }
    let old = Tracker::find(keyspace, key)?.unwrap_or_default();
    let (duration, max_size) = (values[0].unwrap_or(old.duration), values[1].unwrap_or(old.max_size));
    if (duration, max_size) == (old.duration, old.max_size) {
        return old.save(keyspace, key).map(|()| Reply::OK);
    }
    if old.producers > 0 {
        keyspace.stream_remove_range(key, PRODUCERS, END, old.producers + 2 * old.messages)?;
    }
    let Tracker { added, duplicates, .. } = old;
    Tracker { duration, max_size, added, duplicates, ..Tracker::default() }.save(keyspace, key)?;
    Ok(Reply::OK)
}

/// `XIDMPRECORD key pid iid id`: remembers an existing entry as a message. Redis writes it to its AOF.
pub(super) fn xidmprecord(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (key, message) = (call.key(), Message { pid: call.arg(2), iid: call.arg(3) });
    let id = parse(call.arg(4), 0)?;
    if message.pid.is_empty() {
        return Err(Stop::text("ERR producer ID must be non-empty"));
    }
    if message.iid.is_empty() {
        return Err(Stop::text("ERR idempotent ID must be non-empty"));
    }
    Head::find(keyspace, key)?.ok_or(text::NO_SUCH_KEY)?;
    entries::find(keyspace, key, id)?.ok_or(Stop::text("ERR No such message in stream"))?;
    let mut tracker = Tracker::find(keyspace, key)?.unwrap_or_default();
    match tracker.entry_of(keyspace, key, message)? {
        Some(known) if known == id => {}
        Some(_) => {
            return Err(Stop::text("ERR IID already exists for this producer with a different stream ID"));
        }
        None => {
            tracker.remember(keyspace, key, message, id)?;
            tracker.save(keyspace, key)?;
        }
    }
    Ok(Reply::OK)
}
