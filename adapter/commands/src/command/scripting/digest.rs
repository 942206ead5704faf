//! The running digest: a hash of all writes that scripts have ever made.
//!
//! Each run adds its writes to a hash chain, which is ordinary replicated data. So the comparison of all content finds a
//! node whose scripts once computed another result, even if those keys have been overwritten since.
//!
//! Replies are not hashed, so releases that word an error differently still agree. The algorithm must be identical in
//! all releases that can share a cluster.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{DIGEST, KeyspaceMut};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::command::in_database_mut;

/// The key that stores the digest.
pub(crate) const KEY: &[u8] = b"written by scripts";

/// The hash of one run's writes so far; `None` before the first write.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Written(Option<u64>);

impl Written {
    pub(super) fn is_nothing(self) -> bool {
        self.0.is_none()
    }

    /// Adds a successful write call and its database.
    pub(super) fn add(&mut self, database: u8, args: &[&[u8]]) {
        // Each hash seeds the next, so argument boundaries affect the result.
        let begin = xxh3_64_with_seed(&[database], self.0.unwrap_or(0));
        self.0 = Some(args.iter().fold(begin, |chain, arg| xxh3_64_with_seed(arg, chain)));
    }
}

/// Chains a run's writes into the stored digest, atomically with the run's effects.
pub(super) fn add(keyspace: &mut dyn KeyspaceMut, Written(written): Written) -> Outcome<()> {
    let Some(written) = written else { return Ok(()) };
    in_database_mut(keyspace, DIGEST, |keyspace| {
        let before = keyspace.string(KEY)?;
        let next = xxh3_64_with_seed(&written.to_le_bytes(), decode(before.as_deref()).unwrap_or(0));
        keyspace.string_put(KEY, &next.to_le_bytes(), None)
    })
}

/// Decodes the stored digest: 0 if no script has written yet, `None` if it is malformed.
fn decode(stored: Option<&[u8]>) -> Option<u64> {
    stored.map_or(Some(0), |bytes| bytes.try_into().ok().map(u64::from_le_bytes))
}

#[cfg(test)]
mod tests {
    use adapter_api::keyspace::Keyspace;
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::command::{ReadBudget, run_in_entry};

    /// The digest after these calls.
    fn digest_after(calls: &[&[&str]]) -> u64 {
        let mut keyspace = MemoryKeyspace::new(1000);
        keyspace.set_revision(1);
        for call in calls {
            let args: Vec<&[u8]> = call.iter().map(|arg| arg.as_bytes()).collect();
            // Some are meant to fail.
            let _ = run_in_entry(&mut keyspace, Some(0), &args, 5, &mut ReadBudget::default());
            assert_eq!(keyspace.selected(), 0);
        }
        keyspace.select(DIGEST);
        decode(keyspace.string(KEY).unwrap().as_deref()).unwrap()
    }

    const SET: &[&str] = &["EVAL", "redis.call('SET', KEYS[1], ARGV[1])", "1", "k", "v"];

    #[test]
    fn the_digest_covers_the_arguments_and_database_of_each_write() {
        let all = [
            digest_after(&[]),
            digest_after(&[SET]),
            digest_after(&[SET, SET]),
            digest_after(&[&["EVAL", "redis.call('SET', KEYS[1], ARGV[1])", "1", "kv", ""]]),
            digest_after(&[&["EVAL", "redis.call('SET', 'k', 'v') redis.call('SET', 'k', 'v')", "0"]]),
            digest_after(&[&["EVAL", "redis.call('SELECT', 1) redis.call('SET', 'k', 'v')", "0"]]),
            digest_after(&[&["EVAL", "redis.call('SET', 'k', 'v') error('an error of its own')", "0"]]),
        ];
        let (last, others) = all.split_last().unwrap();
        assert_eq!(*last, all[1], "what is written counts, not what is answered");
        let distinct: std::collections::BTreeSet<&u64> = others.iter().collect();
        assert_eq!(distinct.len(), others.len(), "{all:?}");
        assert_eq!(all[0], 0);
    }

    #[test]
    fn reads_rollbacks_and_plain_commands_leave_the_digest_unchanged() {
        let endless = "redis.call('SET', 'k', 'w') while true do end";
        let before = digest_after(&[SET]);
        for call in [
            &["EVAL", "return redis.call('GET', 'k')", "0"][..],
            &["EVAL", "return redis.pcall('INCR', 'k')", "0"],
            &["raft.script", "16 100000 10000000", "EVAL", endless, "0"],
            &["SET", "k", "w"],
            &["FLUSHALL"],
            &["SCRIPT", "FLUSH"],
            &["FUNCTION", "FLUSH"],
        ] {
            assert_eq!(digest_after(&[SET, call]), before, "{call:?}");
        }
    }
}
