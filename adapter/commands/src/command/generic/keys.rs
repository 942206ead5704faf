//! DEL, UNLINK, EXISTS, TOUCH, TYPE, RENAME, RENAMENX, and the internal command that removes expired keys.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, gather, gather_keys};

use crate::command::{Call, shard, text};

/// The maximum hash fields that one `raft.expire` removes, which bounds how long it delays other commands.
const EXPIRED_FIELDS: u64 = 1024;

/// `DEL key [key ...]`, and UNLINK, which is the same here: removal never waits for memory or disk.
pub(super) fn del(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let keys = call.from(1);
    gather_keys(keyspace, keys, |key| keyspace.meta(key).map(drop))?;
    let mut removed = 0;
    for key in keys {
        if keyspace.remove(key)? {
            keyspace.notify(Class::Generic, "del", key);
            removed += 1;
        }
    }
    Ok(Reply::count(removed))
}

/// `raft.expire key [key ...]`: removes the listed keys that have expired, and up to `EXPIRED_FIELDS` expired fields of
/// the others. Returns the number of keys and fields removed.
pub(super) fn expire_due(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let keys: Vec<_> = call.from(1).iter().copied().filter(|key| shard::may_remove(keyspace, key)).collect();
    // Reads hide expired keys, so only `reap` detects them. `meta` prefetches the data that `reap` needs.
    gather_keys(keyspace, &keys, |key| keyspace.meta(key).map(drop))?;
    let (mut removed, mut fields) = (0, 0);
    for key in keys {
        if keyspace.reap(key)? {
            removed += 1;
            continue;
        }
        let due = keyspace.hash_reap(key, EXPIRED_FIELDS - fields)?;
        if due > 0 {
            keyspace.notify(Class::Hash, "hexpired", key);
        }
        fields += due;
    }
    Ok(Reply::count(removed + fields))
}

/// `EXISTS key [key ...]`, and TOUCH: no storage keeps the time of the last access. A key that is named twice
/// counts twice.
pub(super) fn exists(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let metas = gather_keys(keyspace, call.from(1), |key| keyspace.meta(key))?;
    Ok(Reply::count(metas.iter().flatten().count() as u64))
}

/// `TYPE key`
pub(super) fn type_of(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let meta = keyspace.meta(call.key())?;
    Ok(Reply::status(meta.map_or("none", |meta| meta.kind.name())))
}

/// `RENAME key newkey`
pub(super) fn rename(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (from, to) = (call.arg(1), call.arg(2));
    let metas = gather([keyspace.meta(from), keyspace.meta(to)])?;
    if metas[0].is_none() {
        return Err(text::NO_SUCH_KEY);
    }
    if from != to {
        keyspace.rename(from, to)?;
        if metas[1].is_some() {
            // Redis treats the overwritten destination as a new key.
            keyspace.notify(Class::New, "new", to);
        }
        notify_rename(keyspace, from, to);
    }
    Ok(Reply::OK)
}

fn notify_rename(keyspace: &mut dyn KeyspaceMut, from: &[u8], to: &[u8]) {
    keyspace.notify(Class::Generic, "rename_from", from);
    keyspace.notify(Class::Generic, "rename_to", to);
}

/// `RENAMENX key newkey`
pub(super) fn renamenx(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (from, to) = (call.arg(1), call.arg(2));
    let metas = gather([keyspace.meta(from), keyspace.meta(to)])?;
    if metas[0].is_none() {
        return Err(text::NO_SUCH_KEY);
    }
    if metas[1].is_some() {
        return Ok(Reply::Integer(0));
    }
    keyspace.rename(from, to)?;
    notify_rename(keyspace, from, to);
    Ok(Reply::Integer(1))
}
