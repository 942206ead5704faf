//! What a server should hold: the generated data, and each write since.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeFrom;

pub(super) type Bytes = Vec<u8>;
/// A database and a key.
pub(super) type Place = (u8, Bytes);
pub(super) type Data = BTreeMap<Place, Entry>;

/// Function libraries count as strings of this database.
pub(super) const LIBRARIES: u8 = u8::MAX;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Entry {
    pub(super) expiry: Option<i64>,
    pub(super) value: Value,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value {
    String(Bytes),
    List(VecDeque<Bytes>),
    Set(BTreeSet<Bytes>),
    /// The value and the expiry time of each field.
    Hash(BTreeMap<Bytes, (Bytes, Option<i64>)>),
    SortedSet(BTreeMap<Bytes, f64>),
    Stream(Stream),
    Json(Vec<serde_json::Value>),
    /// The vectors of the elements 0, 1 and so on.
    Vectors(Vec<Vec<i64>>),
    /// It has the numbers below this one.
    HyperLogLog(u64),
    /// It has the numbers below this one.
    Bloom(u64),
}

/// The ids are `1-1`, `2-1` and so on.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Stream {
    pub(super) last_id: u64,
    pub(super) groups: BTreeMap<Bytes, Group>,
    pub(super) entries: BTreeMap<u64, Vec<Bytes>>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Group {
    pub(super) last_delivered: u64,
    /// The consumer of each pending entry.
    pub(super) pending: BTreeMap<u64, Bytes>,
}

/// The new states of the keys of one atomic write.
pub(super) type Changes = Vec<(Place, Option<Entry>)>;

pub(super) struct Model {
    pub(super) initial: Data,
    /// Each write, and whether it was acknowledged. The keys of the others are never written again.
    pub(super) writes: Vec<(Changes, bool)>,
}

impl Model {
    /// Checks that `found` is the state after a prefix of the writes with one of these lengths.
    pub(super) fn check(&self, found: &Data, lengths: RangeFrom<usize>) -> Result<(), String> {
        let mut expected: BTreeMap<&Place, &Entry> = self.initial.iter().collect();
        let mut closest: Option<(usize, String)> = None;
        for length in 0..=self.writes.len() {
            if lengths.contains(&length) {
                let missing = expected.keys().copied().filter(|place| !found.contains_key(place));
                let wrong = found.keys().filter(|place| expected.get(place).copied() != found.get(place));
                let differing: Vec<&Place> = missing.chain(wrong).collect();
                let Some(place @ (database, key)) = differing.first().copied() else { return Ok(()) };
                if closest.as_ref().is_none_or(|(fewest, _)| differing.len() < *fewest) {
                    let [wanted, held] =
                        [expected.get(place).copied(), found.get(place)].map(|entry| format!("{entry:?}"));
                    let text = format!(
                        "after {length} of {} writes, such as \"{}\" in database {database}\n\
                         expected {wanted:.1000}\n   found {held:.1000}",
                        self.writes.len(),
                        key.escape_ascii()
                    );
                    closest = Some((differing.len(), text));
                }
            }
            let Some((changes, is_acknowledged)) = self.writes.get(length) else { break };
            if *is_acknowledged || changes.iter().all(|(place, entry)| found.get(place) == entry.as_ref()) {
                for (place, entry) in changes {
                    match entry {
                        Some(entry) => expected.insert(place, entry),
                        None => expected.remove(place),
                    };
                }
            }
        }
        let (count, text) = closest.expect("there are that many writes");
        Err(format!("{count} keys differ {text}"))
    }
}
