//! Maps each Redis database number to the id under which its keys are stored, and counts its keys.
//!
//! The mapping is node-local: two nodes with the same content may use different ids.

use adapter_api::keyspace::DatabaseSize;
use smallvec::SmallVec;

use crate::embedded::db::schema::take_u64;

/// The first id that is not the default id of a database.
const FIRST_FREE: u32 = 256;

/// The database table of a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Databases {
    /// Sorted by number. An absent database is empty, and its id is its number.
    known: SmallVec<Database, 4>,
    /// The former ids of flushed databases, whose keys have yet to be deleted.
    dropped: Vec<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Database {
    number: u8,
    id: u32,
    keys: u64,
    deadlines: u64,
}

impl Database {
    /// An empty database whose id is its number.
    fn empty(number: u8) -> Self {
        Self { number, id: number.into(), keys: 0, deadlines: 0 }
    }

    fn has_own_id(&self) -> bool {
        self.id == u32::from(self.number)
    }
}

impl Databases {
    /// The table for the single-database format, in which all keys belong to database 0.
    pub(crate) fn of_one(keys: u64, deadlines: u64) -> Self {
        let mut databases = Self::default();
        databases.known.push(Database { keys, deadlines, ..Database::empty(0) });
        databases
    }

    /// The key and deadline counts of database 0, if the single-database format can represent this table.
    pub(crate) fn only(&self) -> Option<(u64, u64)> {
        let others = self.known.iter().all(|other| other.number == 0 || other.keys == 0);
        let first = self.get(0);
        (others && self.has_own_ids() && self.dropped.is_empty()).then_some((first.keys, first.deadlines))
    }

    /// Whether every database's id equals its number.
    pub(crate) fn has_own_ids(&self) -> bool {
        self.known.iter().all(Database::has_own_id)
    }

    fn place(&self, number: u8) -> Result<usize, usize> {
        self.known.binary_search_by_key(&number, |database| database.number)
    }

    fn get(&self, number: u8) -> Database {
        self.place(number).map_or(Database::empty(number), |place| self.known[place])
    }

    fn set(&mut self, database: Database) {
        match self.place(database.number) {
            Ok(place) => self.known[place] = database,
            Err(place) => self.known.insert(place, database),
        }
    }

    /// The id of a database.
    pub(crate) fn id(&self, number: u8) -> u32 {
        self.get(number).id
    }

    /// The number of the database with this id, or `None` if the id is dropped or unused.
    pub(crate) fn number(&self, id: u32) -> Option<u8> {
        let found = self.known.iter().find(|database| database.id == id).map(|database| database.number);
        let unknown = || u8::try_from(id).ok().filter(|number| self.place(*number).is_err());
        found.or_else(unknown).filter(|_| !self.dropped.contains(&id))
    }

    /// The key and deadline counts of a database.
    pub(crate) fn size(&self, number: u8) -> DatabaseSize {
        let Database { keys, deadlines, .. } = self.get(number);
        DatabaseSize { database: number, keys, deadlines }
    }

    /// The sizes of all non-empty databases.
    pub(crate) fn sizes(&self) -> Vec<DatabaseSize> {
        self.known.iter().map(|database| self.size(database.number)).filter(|size| size.keys > 0).collect()
    }

    /// The total number of keys in all databases.
    pub(crate) fn keys(&self) -> u64 {
        self.known.iter().map(|database| database.keys).sum()
    }

    /// Updates the key and deadline counts after a record under `id` has changed.
    pub(crate) fn count(&mut self, id: u32, keys: Change, deadlines: Change) {
        if keys.before == keys.after && deadlines.before == deadlines.after {
            return;
        }
        // Keys under a dropped id are no longer counted.
        let Some(number) = self.number(id) else { return };
        let mut database = self.get(number);
        database.keys = keys.of(database.keys);
        database.deadlines = deadlines.of(database.deadlines);
        self.set(database);
    }

    /// Swaps two databases.
    pub(crate) fn swap(&mut self, one: u8, other: u8) {
        let (first, second) = (self.get(one), self.get(other));
        self.set(Database { number: other, ..first });
        self.set(Database { number: one, ..second });
    }

    /// Empties a database by assigning it an unused id and queueing the old id for deletion.
    pub(crate) fn drop_content(&mut self, number: u8) {
        self.dropped.push(self.id(number));
        let is_free = |id: &u32| !self.dropped.contains(id) && self.known.iter().all(|known| known.id != *id);
        let free = std::iter::once(number.into()).chain(FIRST_FREE..).find(is_free).unwrap_or(u32::MAX);
        self.set(Database { id: free, ..Database::empty(number) });
    }

    /// The ids whose keys are to be removed.
    pub(crate) fn dropped(&self) -> &[u32] {
        &self.dropped
    }

    /// Frees a dropped id once all its keys are deleted.
    pub(crate) fn forget_dropped(&mut self, id: u32) {
        self.dropped.retain(|dropped| *dropped != id);
    }

    /// The databases that differ from their initial state.
    fn used(&self) -> impl Iterator<Item = &Database> {
        self.known.iter().filter(|database| **database != Database::empty(database.number))
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mut put = |number: u64| out.extend_from_slice(&number.to_be_bytes());
        put(self.used().count() as u64);
        for Database { number, id, keys, deadlines } in self.used() {
            [u64::from(*number), u64::from(*id), *keys, *deadlines].into_iter().for_each(&mut put);
        }
        put(self.dropped.len() as u64);
        self.dropped.iter().for_each(|id| put(u64::from(*id)));
    }

    pub(crate) fn decode(rest: &mut &[u8]) -> Option<Self> {
        let mut databases = Self::default();
        let id = |rest: &mut &[u8]| u32::try_from(take_u64(rest)?).ok();
        for _ in 0..take_u64(rest).filter(|count| *count <= 256)? {
            let number = u8::try_from(take_u64(rest)?).ok()?;
            let database =
                Database { number, id: id(rest)?, keys: take_u64(rest)?, deadlines: take_u64(rest)? };
            databases.set(database);
        }
        for _ in 0..take_u64(rest)? {
            databases.dropped.push(id(rest)?);
        }
        Some(databases)
    }
}

/// Whether a counted item existed before and after a write.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change {
    pub(crate) before: bool,
    pub(crate) after: bool,
}

impl Change {
    fn of(self, count: u64) -> u64 {
        (count + u64::from(self.after)).saturating_sub(u64::from(self.before))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    const ADDED: Change = Change { before: false, after: true };
    const SAME: Change = Change { before: false, after: false };

    #[test]
    fn swapped_and_dropped_databases_round_trip() {
        let mut databases = Databases::of_one(7, 2);
        assert_eq!(databases.only(), Some((7, 2)));
        databases.count(3, ADDED, ADDED);
        assert_eq!((databases.only(), databases.keys()), (None, 8));
        assert!(databases.has_own_ids());
        databases.swap(0, 3);
        assert_eq!((databases.id(0), databases.id(3), databases.id(9)), (3, 0, 9));
        assert_eq!(
            (databases.number(3), databases.number(0), databases.number(9)),
            (Some(0), Some(3), Some(9))
        );
        databases.drop_content(3);
        assert_eq!((databases.dropped(), databases.id(3)), (&[0][..], 256));
        assert_eq!(databases.number(0), None);
        databases.count(0, SAME, SAME);
        assert_eq!(databases.sizes(), [DatabaseSize { database: 0, keys: 1, deadlines: 1 }]);
        let mut encoded = Vec::new();
        databases.encode(&mut encoded);
        let decoded = Databases::decode(&mut &encoded[..]).unwrap();
        assert_eq!((decoded.sizes(), decoded.dropped()), (databases.sizes(), databases.dropped()));
        assert_eq!((0..=u8::MAX).find(|n| decoded.id(*n) != databases.id(*n)), None);
        for length in 0..encoded.len() {
            assert_eq!(Databases::decode(&mut &encoded[..length]), None);
        }
        // An id that is free again is given to the database of that number.
        databases.forget_dropped(0);
        databases.drop_content(0);
        assert_eq!((databases.id(0), databases.dropped()), (0, &[3][..]));
    }

    #[test]
    fn a_table_decodes_with_up_to_256_databases() {
        for count in around(256_u64) {
            let entries = (0..count).flat_map(|number| [number % 256, number, 1, 0]);
            let encoded: Vec<u8> =
                [count].into_iter().chain(entries).chain([0]).flat_map(u64::to_be_bytes).collect();
            assert_eq!(
                Databases::decode(&mut &encoded[..]).map(|all| all.keys()),
                (count <= 256).then_some(count)
            );
        }
    }
}
