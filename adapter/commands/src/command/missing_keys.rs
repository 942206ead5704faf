//! `WATCH` on keys that do not exist.
//!
//! A missing key has no revision, so its creation and deletion would leave no trace. `raft.watch` therefore registers it
//! under a token, and creating the key removes the registration. `EXEC` compares the token like a revision, under the
//! name that [`registration`] returns. All clients that watch a key share its token.
//!
//! A registration that is evicted makes `EXEC` abort, which is safe. The limits decide what a log entry does: changing one
//! needs a new cluster version.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::events::CreatedKeys;
use adapter_api::keyspace::{DatabaseKey, Direction, Flow, Keyspace, KeyspaceMut, SHARED_STATE, ScoreStart};
pub use adapter_api::version::WITH_MISSING_KEY_WATCHES as VERSION;
use xxhash_rust::xxh3::xxh3_128;

use super::{Call, Flags, Group, Keys, Spec, in_database, in_database_mut, legacy};

/// The internal command that returns a token for each key.
pub const WATCH: &str = "raft.watch";

/// The oldest registration is evicted beyond this number.
const MAX_KEYS: u64 = 1 << 16;
/// Registrations cost a lookup for each created key, so all are dropped this long after the last `raft.watch`.
const MAX_IDLE_MS: u64 = 60 * 60 * 1000;
/// A longer key is registered by its hash.
const MAX_NAME: usize = 256;
const BY_NAME: u8 = 0;
const BY_HASH: u8 = 1;
/// The token for a key that exists, or could not be registered. No registration has it.
pub const NEVER: u64 = 1 << 53;

/// A sorted set of the registrations, scored by their tokens.
pub(super) const REGISTRY: &[u8] = b"watched missing keys";
/// A sorted set of three numbers, which outlives the registry.
pub(super) const COUNTERS: &[u8] = b"watch counters";
pub(super) const LAST_TOKEN: &[u8] = b"last token";
const LAST_USE: &[u8] = b"last use";
/// Eviction searches from this token on, and so skips the storage's tombstones.
const LAST_EVICTED: &[u8] = b"last evicted";

/// It lacks the flag `WRITE`, so that it also runs while the cluster follows another server.
pub(super) static COMMANDS: &[Spec] =
    &[Spec { flags: Flags::INTERNAL, ..Spec::write(WATCH, -2, Group::Transactions, watch) }
        .keys(Keys::ALL)
        .brought_by(VERSION)
        .doc("7.2.0", "Watches missing keys for their creation.")
        .costs("O(N) where N is the number of keys")];

/// The name under which `RAFT.REVISION` and `raft.exec` find the token of a key.
pub fn registration(database: u8, key: &[u8]) -> DatabaseKey {
    let name = match key.len() {
        ..=MAX_NAME => [&[database, BY_NAME], key].concat(),
        _ => [&[database, BY_HASH][..], &xxh3_128(key).to_le_bytes()].concat(),
    };
    DatabaseKey { database: SHARED_STATE, key: name.into() }
}

/// Whether [`registration`] returns such a name. The real keys of its database are printable text.
pub(super) fn is_registration(database: u8, name: &[u8]) -> bool {
    database == SHARED_STATE && matches!(name, [_, BY_NAME | BY_HASH, ..])
}

/// The token of a registration, or 0. Its database must be selected.
pub(super) fn token(keyspace: &dyn Keyspace, name: &[u8]) -> Outcome<u64> {
    number(keyspace, REGISTRY, name)
}

fn number(keyspace: &dyn Keyspace, set: &[u8], member: &[u8]) -> Outcome<u64> {
    Ok(keyspace.zset_score(set, member)?.map_or(0, |score| score as u64))
}

/// `raft.watch key [key …]`
fn watch(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    remove_created(keyspace)?;
    let (database, now, mut tokens) = (keyspace.selected(), keyspace.now_ms(), Vec::new());
    for key in call.from(1) {
        // Storages differ in whether replacing a key counts as creating it, so only missing keys may be registered.
        tokens.push(Reply::count(match keyspace.meta(key)? {
            Some(_) => NEVER,
            None => in_database_mut(keyspace, SHARED_STATE, |keyspace| {
                register(keyspace, &registration(database, key).key)
            })?,
        }));
    }
    in_database_mut(keyspace, SHARED_STATE, |keyspace| keyspace.zset_put(COUNTERS, LAST_USE, now as f64))?;
    Ok(Reply::Array(tokens))
}

fn register(keyspace: &mut dyn KeyspaceMut, name: &[u8]) -> Outcome<u64> {
    if let token @ 1.. = token(keyspace, name)? {
        return Ok(token);
    }
    if keyspace.meta(REGISTRY)?.is_some_and(|meta| meta.len >= MAX_KEYS)
        && let Some((name, token)) = oldest(keyspace, 1)?.pop()
    {
        keyspace.zset_remove(REGISTRY, &name)?;
        keyspace.zset_put(COUNTERS, LAST_EVICTED, token)?;
    }
    let token = number(keyspace, COUNTERS, LAST_TOKEN)? + 1;
    keyspace.zset_put(COUNTERS, LAST_TOKEN, token as f64)?;
    keyspace.zset_put(REGISTRY, name, token as f64).map(|_| token)
}

fn oldest(keyspace: &dyn Keyspace, count: usize) -> Outcome<Vec<(Vec<u8>, f64)>> {
    let (start, mut found) =
        (ScoreStart::Score(number(keyspace, COUNTERS, LAST_EVICTED)? as f64), Vec::new());
    keyspace.zset_visit_by_score(REGISTRY, start, Direction::Forward, &mut |name, token| {
        found.push((name.to_vec(), token));
        if found.len() < count { Flow::Continue(()) } else { Flow::Break(()) }
    })?;
    Ok(found)
}

/// Starts to collect the keys that a batch creates.
pub(super) fn begin_batch(keyspace: &mut dyn KeyspaceMut, version: u16) {
    keyspace.gathered().created = (!legacy::lacks_missing_key_watches(version)).then(CreatedKeys::default);
}

/// Brings the registry up to date, and stops collecting.
pub(super) fn end_batch(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    remove_created(keyspace)?;
    let collected = keyspace.gathered().created.take().is_some();
    in_database_mut(keyspace, SHARED_STATE, |keyspace| {
        if collected
            && keyspace.meta(REGISTRY)?.is_some()
            && keyspace.now_ms() > number(keyspace, COUNTERS, LAST_USE)? + MAX_IDLE_MS
        {
            keyspace.remove(REGISTRY)?;
        }
        Ok(())
    })
}

/// Removes the registrations of the keys that were created since the last call. It must precede any use of a token.
pub(super) fn remove_created(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    let created = keyspace.gathered().created.as_mut().map(std::mem::take).unwrap_or_default();
    in_database_mut(keyspace, SHARED_STATE, |keyspace| {
        if created.iter().next().is_none() || keyspace.meta(REGISTRY)?.is_none() {
            return Ok(());
        }
        for name in created.iter().map(|(database, key)| registration(database, key).key) {
            if token(keyspace, &name)? > 0 {
                keyspace.zset_remove(REGISTRY, &name)?;
            }
        }
        Ok(())
    })
}

/// Removes the registrations of the keys that swapping these databases may have made appear.
pub(super) fn remove_swapped(keyspace: &mut dyn KeyspaceMut, databases: [u8; 2]) -> Outcome<()> {
    if legacy::lacks_missing_key_watches(keyspace.cluster_version()) {
        return Ok(());
    }
    remove_where(keyspace, |keyspace, database, key| {
        let exists = |key| Ok(in_database(keyspace, database, || keyspace.meta(key))?.is_some());
        if databases.contains(&database) { key.map_or(Ok(true), exists) } else { Ok(false) }
    })
}

/// Removes the registrations that `is_void` selects by database and key. It gets no key if only the hash is known.
pub(super) fn remove_where(
    keyspace: &mut dyn KeyspaceMut,
    is_void: impl Fn(&dyn Keyspace, u8, Option<&[u8]>) -> Outcome<bool>,
) -> Outcome<()> {
    in_database_mut(keyspace, SHARED_STATE, |keyspace| {
        for (name, _) in oldest(keyspace, usize::MAX)? {
            if let [database, form, key @ ..] = &name[..]
                && is_void(keyspace, *database, (*form != BY_HASH).then_some(key))?
            {
                keyspace.zset_remove(REGISTRY, &name)?;
            }
        }
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use adapter_api::batch::{Batch, CommandBuffer};
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::command::run_batch;

    /// Applies one batch, and returns the token that `key` then has.
    fn token_after(keyspace: &mut MemoryKeyspace, lines: &str, key: &str) -> u64 {
        let mut commands = CommandBuffer::default();
        for line in lines.split("; ") {
            commands.push_in(Some(0), &line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
        }
        let replies =
            run_batch(keyspace, &Batch::new(0, 7, [&commands]).at_version(VERSION), || true).unwrap();
        assert!(!replies.iter().any(Reply::is_error), "{replies:?}");
        keyspace.select(SHARED_STATE);
        token(keyspace, &registration(0, key.as_bytes()).key).unwrap()
    }

    #[test]
    fn only_the_creation_of_a_key_changes_its_token() {
        for key in [MAX_NAME - 1, MAX_NAME, MAX_NAME + 1].map(|len| "k".repeat(len)) {
            let after =
                |lines: &str| token_after(&mut MemoryKeyspace::new(1), &lines.replace('#', &key), &key);
            assert_eq!(after("SET # 1; DEL #; raft.watch #; SET #2 1; DEL #; FLUSHALL; raft.watch #"), 1);
            assert_eq!(after("raft.watch #; SET # 1; DEL #; raft.watch #"), 2);
            assert_eq!(after("SET # 1; raft.watch #"), 0);
            assert_eq!(after("raft.watch #; SADD a 1; RENAME a #; FLUSHALL"), 0);
            assert_eq!(after("SET # 1; MOVE # 1; raft.watch #; SWAPDB 0 1; SWAPDB 0 1"), 0);
            assert_eq!(after("raft.watch #; SWAPDB 0 1"), u64::from(key.len() <= MAX_NAME));
        }
    }

    #[test]
    fn registrations_are_bounded_in_number_and_in_time() {
        let keyspace = &mut MemoryKeyspace::new(0);
        let all: Vec<String> = (0..MAX_KEYS).map(|key| key.to_string()).collect();
        assert_eq!(token_after(keyspace, &format!("raft.watch {}", all.join(" ")), "0"), 1);
        assert_eq!(token_after(keyspace, "raft.watch more", "0"), 0);
        for (now, token) in [(MAX_IDLE_MS, 2), (MAX_IDLE_MS + 1, 0)] {
            keyspace.set_now(now);
            assert_eq!(token_after(keyspace, "DEL other", "1"), token);
        }
        assert_eq!(token_after(keyspace, "raft.watch 1", "1"), MAX_KEYS + 2);
    }
}
