//! Keeps keys and hash fields from expiring while an AOF still refers to them.
//!
//! Redis expires nothing while it loads an AOF: `SET k 1 PXAT past` and `PERSIST k` leave a key, and `INCR k` in place
//! of `PERSIST k` leaves none. A running cluster expires at once. So the deadlines of a key that is used again after it
//! got one are moved far into the future, which keeps their order, and moved back at the end.

use adapter::Spec;
use adapter::command::Group;
use adapter::command::arg::{is, parse_i64};
use adapter::command::number::format_i64;
use adapter_pager::{Content, Pager};
use bytes::Bytes;
use smallvec::SmallVec;
use xxhash_rust::xxh3::xxh3_64;

use super::super::failure::Failure;
use super::connection::unexpected;
use super::sender::Sender;
use super::source::borrowed;
use super::staged::Import;
use crate::resp::client::{Call, Value};

/// How far deadlines are moved, in milliseconds: 279 years.
const SHIFT: i64 = 8_800_000_000_000;
/// The number of bits in a [`KeyFilter`].
const FILTER_BITS: usize = 1 << 26;
/// The `COUNT` of scans.
const PAGE: u64 = 512;

/// What a deadline belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    Key,
    Field,
}

impl Owner {
    /// Moved deadlines are less than this, which is a little below the greatest that commands accept.
    const fn ceiling(self) -> i64 {
        match self {
            Self::Key => 9_000_000_000_000_000_000,
            Self::Field => 70_000_000_000_000,
        }
    }

    /// Moves a time in units of `unit` milliseconds. One at the ceiling or above stays, and one just below it is
    /// raised to it, so that it is not mistaken for a moved one.
    fn shift(self, time: i64, unit: i64) -> i64 {
        let ceiling = self.ceiling() / unit;
        if time <= 0 || time >= ceiling { time } else { ceiling.min(time + SHIFT / unit) }
    }

    /// The original of a deadline that was moved.
    fn unshift(self, deadline: i64) -> Option<i64> {
        (SHIFT + 1..self.ceiling()).contains(&deadline).then(|| deadline - SHIFT)
    }
}

/// The arguments of a command that are times to live or deadlines: their positions, and milliseconds per unit.
type Times = SmallVec<(usize, i64), 1>;

fn times(args: &[&[u8]]) -> (Owner, Times) {
    let is_any = |names: &[&str]| names.iter().any(|name| is(args[0], name));
    let count =
        |at: usize| args.get(at).and_then(|count| usize::try_from(parse_i64(count)?).ok()).unwrap_or(0);
    let owner = if matches!(args[0], [b'h' | b'H', ..]) { Owner::Field } else { Owner::Key };
    let mut times = Times::new();
    let mut at = if is_any(&["set"]) {
        3
    } else if is_any(&["getex", "increx", "hsetex", "hgetex"]) {
        2
    } else if is_any(&["msetex"]) {
        count(1).saturating_mul(2).saturating_add(2)
    } else {
        if is_any(&["pexpireat", "hpexpireat", "pexpire", "hpexpire", "psetex"]) {
            times.push((2, 1));
        } else if is_any(&["expireat", "hexpireat", "expire", "hexpire", "setex"]) {
            times.push((2, 1000));
        }
        args.len()
    };
    while at < args.len() - 1 {
        let is_option = |names: &[&str]| names.iter().any(|name| is(args[at], name));
        if is_option(&["px", "pxat"]) {
            times.push((at + 1, 1));
        } else if is_option(&["ex", "exat"]) {
            times.push((at + 1, 1000));
        } else if is_option(&["ifeq", "ifne", "ifdeq", "ifdne"]) {
            at += 1;
        } else if is_option(&["fields"]) {
            at += 1 + count(at + 1).min(args.len()) * if is_any(&["hsetex"]) { 2 } else { 1 };
        }
        at += 1;
    }
    (owner, times)
}

/// A set of keys in constant memory. It may contain keys that were never inserted.
#[derive(Debug, Default)]
struct KeyFilter {
    words: Vec<u64>,
}

impl KeyFilter {
    fn place(key: &[u8]) -> (usize, u64) {
        let bit = xxh3_64(key) as usize % FILTER_BITS;
        (bit / 64, 1 << (bit % 64))
    }

    fn is_empty(&self) -> bool {
        self.words.is_empty()
    }

    fn insert(&mut self, key: &[u8]) {
        if self.is_empty() {
            self.words = vec![0; FILTER_BITS / 64];
        }
        let (word, mask) = Self::place(key);
        self.words[word] |= mask;
    }

    fn contains(&self, key: &[u8]) -> bool {
        let (word, mask) = Self::place(key);
        self.words.get(word).is_some_and(|word| word & mask != 0)
    }
}

/// Whether a command may use keys that it does not name.
pub(super) fn has_hidden_keys(spec: &Spec) -> bool {
    spec.name == "sort"
        || spec.group == Group::Scripting && spec.name.starts_with("eval")
        || spec.name == "fcall"
}

/// Finds, in the first pass, the keys whose deadlines must be deferred.
#[derive(Debug, Default)]
pub(super) struct Watcher {
    /// The keys that may have a deadline so far.
    timed: KeyFilter,
    deferred: Deferred,
}

impl Watcher {
    /// `is_logged` is false for commands generated from RDB data, which give the same result whenever they run.
    pub(super) fn observe(&mut self, spec: &Spec, args: &[&[u8]], keys: &[&[u8]], is_logged: bool) {
        let (owner, times) = times(args);
        let sets_deadline = !times.is_empty();
        self.deferred.has_fields |= sets_deadline && owner == Owner::Field;
        self.deferred.is_everything |= has_hidden_keys(spec) && !self.timed.is_empty();
        // A deadline may pass from one key of a command to another, or be shared by them.
        let is_deferred =
            is_logged && (keys.iter().any(|key| self.timed.contains(key)) || sets_deadline && keys.len() > 1);
        for key in keys {
            if is_deferred {
                self.deferred.keys.insert(key);
            }
            if is_deferred || sets_deadline {
                self.timed.insert(key);
            }
        }
    }

    pub(super) fn finish(self) -> Deferred {
        self.deferred
    }
}

/// The keys whose deadlines, and whose fields' deadlines, are deferred.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    keys: KeyFilter,
    is_everything: bool,
    /// Whether any field gets a deadline.
    has_fields: bool,
}

impl Deferred {
    fn is_empty(&self) -> bool {
        !self.is_everything && self.keys.is_empty()
    }

    fn contains(&self, key: &[u8]) -> bool {
        self.is_everything || self.keys.contains(key)
    }

    /// Moves the deadlines in a command, if those of its key are deferred.
    pub(super) fn defer(&self, args: &mut [Bytes]) {
        if self.is_empty() {
            return;
        }
        let (owner, times) = times(&borrowed(args));
        let key = args.get(if is(&args[0], "msetex") { 2 } else { 1 });
        if !times.is_empty() && key.is_some_and(|key| self.contains(key)) {
            for (at, unit) in times {
                if let Some(time) = args.get(at).and_then(|time| parse_i64(time)) {
                    args[at] = format_i64(owner.shift(time, unit));
                }
            }
        }
    }

    /// Samples of the commands that [`Self::restore`] may send.
    pub(super) fn commands(&self) -> &'static [&'static str] {
        const ALL: [&str; 6] = [
            "SCAN 0",
            "PEXPIRETIME k",
            "PEXPIREAT k 1",
            "HSCAN k 0",
            "HPEXPIRETIME k FIELDS 1 f",
            "HPEXPIREAT k 1 FIELDS 1 f",
        ];
        match self.has_fields {
            _ if self.is_empty() => &[],
            true => &ALL,
            false => &ALL[..3],
        }
    }

    /// Moves all deferred deadlines back, which removes what has expired.
    pub(super) fn restore(
        &self,
        import: &Import,
        databases: u8,
        sender: &mut Sender<'_>,
    ) -> Result<(), Failure> {
        if self.is_empty() {
            return Ok(());
        }
        sender.flush()?;
        let bar = indicatif::ProgressBar::new_spinner().with_message("Setting deadlines");
        for database in 0..databases {
            let mut scan = Scan { import, sender: &mut *sender, database };
            for owner in self.has_fields.then_some(Owner::Field).into_iter().chain([Owner::Key]) {
                let mut pager = Pager::keys((owner == Owner::Field).then_some("hash"), PAGE);
                while !pager.is_done() {
                    let reply = import.read(database, [pager.request()])?.pop().unwrap_or(Value::Null);
                    let mut keys = page(&mut pager, &reply)?;
                    keys.retain(|key| self.contains(key));
                    match owner {
                        Owner::Key => scan.restore_keys(&keys)?,
                        Owner::Field => scan.restore_fields(keys)?,
                    }
                    bar.tick();
                }
            }
        }
        bar.finish_and_clear();
        Ok(())
    }
}

/// Reads the deadlines in a database and sends the commands that move them back.
struct Scan<'a, 's> {
    import: &'a Import,
    sender: &'a mut Sender<'s>,
    database: u8,
}

impl Scan<'_, '_> {
    fn ask(&self, calls: impl Iterator<Item = Call>) -> Result<Vec<Value>, Failure> {
        self.import.read(self.database, calls)
    }

    fn restore_keys(&mut self, keys: &[Bytes]) -> Result<(), Failure> {
        let deadlines = self.ask(keys.iter().map(|key| vec!["PEXPIRETIME".into(), key.clone()]))?;
        for (key, deadline) in keys.iter().zip(&deadlines) {
            if let Some(deadline) = original(Owner::Key, deadline)? {
                self.sender.push(self.database, &[b"PEXPIREAT", key, &deadline])?;
            }
        }
        Ok(())
    }

    fn restore_fields(&mut self, keys: Vec<Bytes>) -> Result<(), Failure> {
        // Hashes that are scanned together.
        const HASHES: usize = 64;
        let mut open: Vec<_> =
            keys.into_iter().map(|key| (key.clone(), Pager::new(Content::Fields, key, PAGE))).collect();
        while !open.is_empty() {
            let scanned = open.split_off(open.len().saturating_sub(HASHES));
            let pages = self.ask(scanned.iter().map(|(_, pager)| pager.request()))?;
            let mut found = Vec::new();
            for ((key, mut pager), reply) in scanned.into_iter().zip(&pages) {
                let fields = page(&mut pager, reply)?;
                open.extend((!pager.is_done()).then(|| (key.clone(), pager)));
                found.extend((!fields.is_empty()).then_some((key, fields)));
            }
            self.restore_pages(&found)?;
        }
        Ok(())
    }

    fn restore_pages(&mut self, pages: &[(Bytes, Vec<Bytes>)]) -> Result<(), Failure> {
        let replies = self.ask(pages.iter().map(|(key, fields)| {
            let start =
                ["HPEXPIRETIME".into(), key.clone(), "FIELDS".into(), fields.len().to_string().into()];
            [&start[..], fields].concat()
        }))?;
        for ((key, fields), reply) in pages.iter().zip(&replies) {
            let Value::Array(deadlines) = reply else { return Err(unexpected(reply)) };
            for (field, deadline) in fields.iter().zip(deadlines) {
                if let Some(deadline) = original(Owner::Field, deadline)? {
                    self.sender
                        .push(self.database, &[b"HPEXPIREAT", key, &deadline, b"FIELDS", b"1", field])?;
                }
            }
        }
        Ok(())
    }
}

fn original(owner: Owner, reply: &Value) -> Result<Option<Bytes>, Failure> {
    let Value::Integer(deadline) = reply else { return Err(unexpected(reply)) };
    Ok(owner.unshift(*deadline).map(format_i64))
}

fn page(pager: &mut Pager, reply: &Value) -> Result<Vec<Bytes>, Failure> {
    pager.advance(reply).ok_or_else(|| unexpected(reply))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deferred(line: &str) -> String {
        let mut args: Vec<Bytes> = line.split(' ').map(|word| word.to_owned().into()).collect();
        Deferred { is_everything: true, ..Deferred::default() }.defer(&mut args);
        String::from_utf8(args.join(&b' ')).unwrap()
    }

    #[test]
    fn only_times_are_moved() {
        for (line, moved) in [
            ("set px px PXAT 5", "set px px PXAT 8800000000005"),
            ("SET k v IFEQ ex EX 5", "SET k v IFEQ ex EX 8800000005"),
            ("SETEX k 5 7", "SETEX k 8800000005 7"),
            ("PEXPIREAT k 5 GT", "PEXPIREAT k 8800000000005 GT"),
            ("MSETEX 2 px 1 ex 2 PXAT 5", "MSETEX 2 px 1 ex 2 PXAT 8800000000005"),
            ("HSETEX k PXAT 5 FIELDS 1 px 7", "HSETEX k PXAT 8800000000005 FIELDS 1 px 7"),
            ("HGETEX k FIELDS 1 px PXAT 5", "HGETEX k FIELDS 1 px PXAT 8800000000005"),
        ] {
            assert_eq!(deferred(line), moved);
        }
        for line in
            ["SET k px 5", "HSET k px 5", "EXPIRE k -1", "PEXPIREAT k 9223372036854775807", "FLUSHALL"]
        {
            assert_eq!(deferred(line), line);
        }
    }

    #[test]
    fn a_deadline_comes_back_unchanged() {
        for owner in [Owner::Key, Owner::Field] {
            for deadline in
                [1, 1_800_000_000_000, SHIFT, 9_999_999_999_999, owner.ceiling() - SHIFT - 1, i64::MAX]
            {
                let moved = owner.shift(deadline, 1);
                assert!(moved > SHIFT);
                assert_eq!(owner.unshift(moved).unwrap_or(moved), deadline);
            }
        }
    }

    #[test]
    fn only_deadlines_within_one_shift_of_the_limit_are_raised_to_it() {
        for owner in [Owner::Key, Owner::Field] {
            let ceiling = owner.ceiling();
            for deadline in [ceiling - SHIFT, ceiling].into_iter().flat_map(|edge| edge - 1..=edge + 1) {
                let moved = owner.shift(deadline, 1);
                let expected =
                    if (ceiling - SHIFT..ceiling).contains(&deadline) { ceiling } else { deadline };
                assert_eq!(owner.unshift(moved).unwrap_or(moved), expected);
            }
        }
    }
}
