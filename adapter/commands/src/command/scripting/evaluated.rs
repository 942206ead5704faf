//! The scripts that `EVAL` has cached. The least recently used are evicted; those of `SCRIPT LOAD` never are.
//!
//! Age is counted in insertions, so using a script writes nothing unless another was added since its last use. The
//! limits decide what a log entry does: changing one needs a new cluster version.

use std::ops::ControlFlow;

use adapter_api::error::{Outcome, StorageError};
use adapter_api::keyspace::{Direction, Keyspace, KeyspaceMut, SCRIPTS, SHARED_STATE, ScoreStart};
use script::Script;
use serde::{Deserialize, Serialize};

use super::{in_database, in_database_mut};

const MAX_SCRIPTS: u64 = 16 * 1024;
const MAX_BYTES: u64 = 64 << 20;

/// A sorted set: each script's SHA-1, and the number of insertions at its last use.
const USES: &[u8] = b"evaluated scripts";
const TOTALS: &[u8] = b"evaluated totals";

#[derive(Default, Serialize, Deserialize)]
struct Totals {
    insertions: u64,
    bytes: u64,
    /// The score of the last evicted script. A search starts here, and so skips the storage's tombstones.
    oldest: u64,
}

impl Totals {
    fn read(keyspace: &dyn Keyspace) -> Outcome<Self> {
        let Some(stored) = keyspace.string(TOTALS)? else { return Ok(Self::default()) };
        let corrupt = |error| StorageError::Corrupt(format!("the totals of cached scripts: {error}"));
        Ok(postcard::from_bytes(&stored).map_err(corrupt)?)
    }

    fn write(&self, keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
        // Writing to memory does not fail.
        keyspace.string_put(TOTALS, &postcard::to_vec(self).unwrap_or_default(), None)
    }

    /// Stops counting a script.
    fn forget(&mut self, keyspace: &mut dyn KeyspaceMut, sha: &[u8]) -> Outcome<()> {
        self.bytes = self.bytes.saturating_sub(size(keyspace, sha)?.unwrap_or(0));
        keyspace.zset_remove(USES, sha).map(drop)
    }
}

fn size(keyspace: &dyn Keyspace, sha: &[u8]) -> Outcome<Option<u64>> {
    in_database(keyspace, SCRIPTS, || Ok(keyspace.meta(sha)?.map(|meta| meta.len)))
}

/// How many scripts can be evicted.
pub(super) fn count(keyspace: &dyn Keyspace) -> Outcome<u64> {
    in_database(keyspace, SHARED_STATE, || Ok(keyspace.meta(USES)?.map_or(0, |meta| meta.len)))
}

/// Records a use of a script, and caches it if it is new.
pub(super) fn used(keyspace: &mut dyn KeyspaceMut, script: &Script) -> Outcome<()> {
    if size(keyspace, script.sha())?.is_some() {
        return touch(keyspace, script);
    }
    in_database_mut(keyspace, SHARED_STATE, |keyspace| insert(keyspace, script))
}

/// Records a use of a script that is cached or loaded.
pub(super) fn touch(keyspace: &mut dyn KeyspaceMut, script: &Script) -> Outcome<()> {
    in_database_mut(keyspace, SHARED_STATE, |keyspace| {
        let Some(last_use) = keyspace.zset_score(USES, script.sha())? else { return Ok(()) };
        let now = Totals::read(keyspace)?.insertions as f64;
        if last_use < now { keyspace.zset_put(USES, script.sha(), now).map(drop) } else { Ok(()) }
    })
}

fn insert(keyspace: &mut dyn KeyspaceMut, script: &Script) -> Outcome<()> {
    let mut totals = Totals::read(keyspace)?;
    totals.insertions += 1;
    totals.bytes += script.body().len() as u64;
    while count(keyspace)? >= MAX_SCRIPTS || totals.bytes > MAX_BYTES {
        let (start, mut oldest) = (ScoreStart::Score(totals.oldest as f64), None);
        keyspace.zset_visit_by_score(USES, start, Direction::Forward, &mut |sha, last_use| {
            oldest = Some((sha.to_vec(), last_use as u64));
            ControlFlow::Break(())
        })?;
        let Some((sha, last_use)) = oldest else { break };
        totals.oldest = last_use;
        totals.forget(keyspace, &sha)?;
        in_database_mut(keyspace, SCRIPTS, |keyspace| keyspace.remove(&sha))?;
        keyspace.gathered().script_evicted();
    }
    in_database_mut(keyspace, SCRIPTS, |keyspace| keyspace.string_put(script.sha(), script.body(), None))?;
    keyspace.zset_put(USES, script.sha(), totals.insertions as f64)?;
    totals.write(keyspace)
}

/// Whether a script can be evicted.
pub(super) fn contains(keyspace: &dyn Keyspace, sha: &[u8]) -> Outcome<bool> {
    in_database(keyspace, SHARED_STATE, || Ok(keyspace.zset_score(USES, sha)?.is_some()))
}

/// Exempts a cached script from eviction.
pub(super) fn pin(keyspace: &mut dyn KeyspaceMut, sha: &[u8]) -> Outcome<()> {
    in_database_mut(keyspace, SHARED_STATE, |keyspace| {
        let mut totals = Totals::read(keyspace)?;
        totals.forget(keyspace, sha)?;
        totals.write(keyspace)
    })
}

/// Forgets all scripts, for `SCRIPT FLUSH`.
pub(super) fn clear(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    in_database_mut(keyspace, SHARED_STATE, |keyspace| {
        [USES, TOTALS].into_iter().try_for_each(|key| keyspace.remove(key).map(drop))
    })
}

#[cfg(test)]
mod tests {
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::command::write;

    fn script(name: impl std::fmt::Display, padding: usize) -> Script {
        Script::parse(format!("return '{name}'{}", " ".repeat(padding)).into()).unwrap()
    }

    #[test]
    #[ignore = "make test-all: slow"]
    fn scripts_that_are_in_use_or_loaded_survive_both_limits() {
        for (padding, fitting) in [(0, MAX_SCRIPTS), (900_000, MAX_BYTES / 900_000 + 1)] {
            let mut keyspace = MemoryKeyspace::new(1);
            let [idle, busy, loaded] = ["idle", "busy", "loaded"].map(|name| script(name, 0));
            [&idle, &busy, &loaded].into_iter().for_each(|script| used(&mut keyspace, script).unwrap());
            write(&mut keyspace, &[b"SCRIPT", b"LOAD", loaded.body()], 0).unwrap();
            for number in 0..fitting + 10 {
                used(&mut keyspace, &script(number, padding)).unwrap();
                used(&mut keyspace, &busy).unwrap();
            }
            let cached =
                [&idle, &busy, &loaded].map(|script| size(&keyspace, script.sha()).unwrap().is_some());
            assert_eq!((cached, count(&keyspace).unwrap()), ([false, true, true], fitting));
            write(&mut keyspace, &[b"SCRIPT", b"FLUSH"], 0).unwrap();
            assert_eq!(keyspace.database_sizes().unwrap(), []);
        }
    }

    #[test]
    fn eviction_starts_one_byte_above_the_size_limit() {
        for (total, cached) in [(MAX_BYTES - 1, 2), (MAX_BYTES, 2), (MAX_BYTES + 1, 1)] {
            let (mut keyspace, scripts) = (MemoryKeyspace::new(1), [script("a", 0), script("b", 0)]);
            let others = Totals { bytes: total - 2 * scripts[0].body().len() as u64, ..Totals::default() };
            in_database_mut(&mut keyspace, SHARED_STATE, |keyspace| others.write(keyspace)).unwrap();
            scripts.iter().for_each(|script| used(&mut keyspace, script).unwrap());
            assert_eq!(count(&keyspace).unwrap(), cached);
            assert!(contains(&keyspace, scripts[1].sha()).unwrap());
        }
    }
}
