//! The internal commands of eviction. The leader's proxy chooses the keys.
//!
//! | command | what it does |
//! |---|---|
//! | `raft.sample pool count` | returns about `count` keys of the clients' databases as [`Candidate`]s |
//! | `raft.evict (key revision)*` | removes the keys that still have these revisions, and returns how many |

pub use adapter_api::version::WITH_EVICTION as VERSION;
use std::collections::BTreeMap;

use adapter_api::batch::CommandBuffer;
use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::{
    DatabaseKey, DatabaseSize, Flow, Keyspace, KeyspaceMut, MAX_DATABASES, Meta, Point,
};
use adapter_api::{RESERVED, Reply};
use bytes::Bytes;

use super::{Call, Flags, Group, Keys, Spec, adoption, in_database, shard, text};

const SAMPLE: &str = "raft.sample";
pub(super) const EVICT: &str = "raft.evict";
/// The scan budget: keys visited per wanted candidate.
const SCANNED_PER_KEY: usize = 16;
/// Sampling stops once the key names total this many bytes.
const MAX_SAMPLE_BYTES: usize = 4 << 20;

pub(super) static COMMANDS: &[Spec] = &[
    Spec::read(SAMPLE, 3, Group::Server, sample).keys(Keys::None).with(
        Flags::INTERNAL.or(Flags::SLOW),
        "7.2.0",
        "O(N) where N is the count.",
        "Returns candidates for eviction.",
    ),
    Spec::write(EVICT, -3, Group::Generic, evict)
        .keys(Keys::Range { first: 1, last: -1, step: 2 })
        .brought_by(VERSION)
        .with(Flags::INTERNAL, "7.2.0", "O(N) where N is the number of keys.", "Evicts keys."),
];

/// Which keys a sample is taken from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pool {
    /// Random keys.
    All = 0,
    /// Random keys with an expiry time. If these are rare, the ones that expire first.
    Volatile = 1,
    /// The keys that expire first.
    FirstToExpire = 2,
}

/// A key that may be evicted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The key.
    pub key: DatabaseKey,
    /// The log index of its last change.
    pub revision: u64,
    /// The expiry time in Unix milliseconds, or `i64::MAX` for none.
    pub deadline: u64,
    /// The bytes that evicting the key frees.
    pub bytes: u64,
}

impl Candidate {
    /// Builds the `raft.sample` command.
    pub fn sample(pool: Pool, count: usize) -> Vec<Bytes> {
        vec![SAMPLE.into(), (pool as u8).to_string().into(), count.to_string().into()]
    }

    /// Parses a `raft.sample` reply. Returns `None` if the command failed or found only expired keys.
    pub fn from_reply(reply: &Reply) -> Option<Vec<Self>> {
        use Reply::{Array, Bulk, Integer};
        let one = |fields: &[Reply]| {
            let [Integer(database), Bulk(key), Integer(revision), Integer(deadline), Integer(bytes)] = fields
            else {
                return None;
            };
            let key = DatabaseKey { database: u8::try_from(*database).ok()?, key: key.clone() };
            let [revision, deadline, bytes] = [revision, deadline, bytes].map(|number| number.unsigned_abs());
            Some(Self { key, revision, deadline, bytes })
        };
        if let Array(fields) = reply { fields.chunks(5).map(one).collect() } else { None }
    }

    /// The commands that evict candidates, unless they have changed since the sample.
    pub fn evict(candidates: &[Self]) -> CommandBuffer {
        let mut by_database: BTreeMap<u8, Vec<Bytes>> = BTreeMap::new();
        for Self { key, revision, .. } in candidates {
            let args = by_database.entry(key.database).or_insert_with(|| vec![EVICT.into()]);
            args.extend([key.key.clone(), revision.to_string().into()]);
        }
        let mut commands = CommandBuffer::default();
        for (database, args) in by_database {
            commands.push_in(Some(database), &args.iter().map(|arg| &arg[..]).collect::<Vec<_>>());
        }
        commands
    }
}

fn evict(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (pairs, []) = call.from(1).as_chunks::<2>() else { return Err(text::SYNTAX) };
    let mut evicted = 0;
    for [key, revision] in pairs {
        let is_unchanged = |meta: Meta| itoa::Buffer::new().format(meta.revision).as_bytes() == *revision;
        if shard::may_remove(keyspace, key)
            && keyspace.meta(key)?.is_some_and(is_unchanged)
            && keyspace.remove(key)?
        {
            keyspace.notify(Class::Evicted, "evicted", key);
            keyspace.gathered().evicted();
            evicted += 1;
        }
    }
    Ok(Reply::count(evicted))
}

fn sample(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    if keyspace.is_loading()? {
        return Err(adoption::LOADING);
    }
    let pool = [Pool::All, Pool::Volatile, Pool::FirstToExpire].into_iter().nth(call.int(1)? as usize);
    let (pool, count) = (pool.ok_or(text::SYNTAX)?, call.int(2)?.unsigned_abs());
    let in_pool = |size: &DatabaseSize| if pool == Pool::All { size.keys } else { size.deadlines };
    let mut sizes = keyspace.database_sizes()?;
    sizes.retain(|size| size.database < MAX_DATABASES && in_pool(size) > 0);
    let total: u64 = sizes.iter().map(in_pool).sum();
    let mut sample = Sample::default();
    if pool != Pool::FirstToExpire {
        let start = Point(call.seed & Point::MAX.0);
        for size in &sizes {
            let share = (in_pool(size) * count).div_ceil(total).min(in_pool(size)) as usize;
            in_database(keyspace, size.database, || sample.scan(keyspace, pool, start, share))?;
        }
    }
    let wanted = count.min(total) as usize;
    if pool != Pool::All && sample.keys.len() < wanted.div_ceil(2) {
        sample = Sample::first_to_expire(keyspace, wanted)?;
    }
    if sample.keys.is_empty() && sizes.iter().any(|size| size.deadlines > 0) {
        // The keys have expired, so their removal is about to free space.
        return Ok(Reply::Null);
    }
    let mut fields = Vec::new();
    for (DatabaseKey { database, key }, meta) in sample.keys {
        let bytes = in_database(keyspace, database, || keyspace.footprint(&key, &meta))?;
        fields.extend([Reply::Integer(database.into()), Reply::Bulk(key)]);
        fields.extend([meta.revision, meta.deadline.unwrap_or(u64::MAX), bytes].map(Reply::count));
    }
    Ok(Reply::Array(fields))
}

#[derive(Default)]
struct Sample {
    keys: Vec<(DatabaseKey, Meta)>,
    bytes: usize,
}

impl Sample {
    fn offer(&mut self, pool: Pool, database: u8, key: &[u8], meta: &Meta) {
        let is_of_clients = database < MAX_DATABASES && !key.starts_with(RESERVED);
        if is_of_clients && (pool == Pool::All || meta.deadline.is_some()) {
            self.bytes += key.len();
            self.keys.push((DatabaseKey { database, key: Bytes::copy_from_slice(key) }, *meta));
        }
    }

    fn has(&self, count: usize) -> bool {
        self.keys.len() >= count || self.bytes >= MAX_SAMPLE_BYTES
    }

    /// Adds keys of the selected database that follow each other in hash order, which is as good as random.
    fn scan(&mut self, keyspace: &dyn Keyspace, pool: Pool, start: Point, count: usize) -> Outcome<()> {
        let (database, wanted) = (keyspace.selected(), self.keys.len() + count);
        let mut left = count * SCANNED_PER_KEY;
        for (from, end) in [(start, None), (Point(0), Some(start))] {
            keyspace.visit_keys(from, &mut |point, key, meta| {
                if left == 0 || self.has(wanted) || end.is_some_and(|end| point >= end) {
                    return Flow::Break(());
                }
                left -= 1;
                self.offer(pool, database, key, meta);
                Flow::Continue(())
            })?;
        }
        Ok(())
    }

    /// Samples the expiry index, skipping the hidden keys and hashes with expiring fields that it also lists.
    fn first_to_expire(keyspace: &dyn Keyspace, count: usize) -> Outcome<Self> {
        let (mut sample, mut seen) = (Self::default(), 0);
        while !sample.has(count) {
            let limit = count.max(seen * 4);
            let listed = keyspace.due_keys(u64::MAX, limit)?;
            for DatabaseKey { database, key } in listed.iter().skip(seen) {
                if !sample.has(count)
                    && let Some(meta) = in_database(keyspace, *database, || keyspace.meta(key))?
                {
                    sample.offer(Pool::FirstToExpire, *database, key, &meta);
                }
            }
            if listed.len() < limit {
                break;
            }
            seen = limit;
        }
        Ok(sample)
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::keyspace::SHARED_STATE;
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::command::read;
    use crate::transcript::run;

    fn sampled(keyspace: &MemoryKeyspace, pool: Pool, count: usize, seed: u64) -> Vec<String> {
        let call = Candidate::sample(pool, count);
        let reply = read(keyspace, &call.iter().map(|arg| &arg[..]).collect::<Vec<_>>(), seed).unwrap();
        let name = |found: &Candidate| format!("{}:{}", found.key.database, found.key.key.escape_ascii());
        let mut names: Vec<_> = Candidate::from_reply(&reply).unwrap().iter().map(name).collect();
        names.sort();
        names
    }

    #[test]
    fn samples_have_only_keys_of_their_pool_however_rare() {
        let mut keyspace = MemoryKeyspace::new(1000);
        keyspace.select(SHARED_STATE);
        run(&mut keyspace, "SET hidden v PX 1");
        keyspace.select(3);
        run(&mut keyspace, "SET soon v EX 100");
        run(&mut keyspace, "SET late v EX 200");
        assert_eq!(sampled(&keyspace, Pool::All, 10, 1 << 47), ["3:late", "3:soon"]);
        for n in 0..2000 {
            run(&mut keyspace, &format!("HSETEX h{n} EX 1 FIELDS 1 f v"));
        }
        for seed in (0..8).map(|n| n << 45) {
            assert_eq!(sampled(&keyspace, Pool::FirstToExpire, 1, seed), ["3:soon"]);
            assert!(
                sampled(&keyspace, Pool::Volatile, 4, seed)
                    .iter()
                    .any(|key| key == "3:soon" || key == "3:late")
            );
            let mut all = sampled(&keyspace, Pool::All, 500, seed);
            all.dedup();
            assert_eq!(all.len(), 500);
        }
    }

    #[test]
    fn a_key_that_has_changed_since_the_sample_stays() {
        let mut keyspace = MemoryKeyspace::new(1000);
        keyspace.set_revision(7);
        run(&mut keyspace, "SET a v EX 100");
        run(&mut keyspace, "SET b v EX 100");
        keyspace.set_revision(8);
        run(&mut keyspace, "PERSIST b");
        assert_eq!(run(&mut keyspace, "raft.evict a 7 b 7 c 7"), ":1");
        assert_eq!(run(&mut keyspace, "KEYS *"), "*['b']");
    }

    #[test]
    fn a_sample_stops_at_its_byte_limit() {
        for len in MAX_SAMPLE_BYTES - 1..=MAX_SAMPLE_BYTES + 1 {
            let mut keyspace = MemoryKeyspace::new(1000);
            keyspace.string_put(&vec![b'k'; len], b"v", Some(2000)).unwrap();
            keyspace.string_put(b"later", b"v", Some(3000)).unwrap();
            let sample = Sample::first_to_expire(&keyspace, 2).unwrap();
            assert_eq!(sample.keys.len(), if len < MAX_SAMPLE_BYTES { 2 } else { 1 });
        }
    }

    #[test]
    fn a_volatile_key_is_found_on_either_side_of_the_scan_budget() {
        for count in SCANNED_PER_KEY - 1..=SCANNED_PER_KEY + 1 {
            let mut keyspace = MemoryKeyspace::new(1000);
            let keys: Vec<_> = (0..count).map(|n| n.to_string()).collect();
            run(&mut keyspace, &format!("MSET {} v", keys.join(" v ")));
            let last = keys.iter().max_by_key(|key| Point::of(key.as_bytes())).unwrap();
            run(&mut keyspace, &format!("EXPIRE {last} 100"));
            let mut scan = Sample::default();
            scan.scan(&keyspace, Pool::Volatile, Point(0), 1).unwrap();
            assert_eq!(scan.keys.is_empty(), count > SCANNED_PER_KEY);
            assert_eq!(sampled(&keyspace, Pool::Volatile, 1, 0), [format!("0:{last}")]);
        }
    }
}
