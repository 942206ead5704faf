//! Non-atomic writes: HSET writes each pair separately, MSET writes to each database instance separately, and
//! FLUSHALL deletes the keys of one instance after another, in order.

use adapter::Reply;
use adapter::error::Outcome;

use super::integer;
use crate::server;
use crate::slot;
use crate::store::Store;

/// The keys that FLUSHALL deletes in one write.
const FLUSH_CHUNK: usize = 1000;

/// `FLUSHALL`
pub(super) fn flushall(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    let Reply::Array(keys) = store.run(&[b"keys", b"*"])? else { return store.run(args) };
    let mut instances = vec![Vec::new(); usize::from(store.instances())];
    for key in &keys {
        if let Reply::Bulk(key) = key {
            instances[usize::from(slot::instance(key, store.instances()))].push(&key[..]);
        }
    }
    instances.iter_mut().for_each(|keys| keys.sort_unstable());
    let mut chunks: Vec<_> = instances.iter().flat_map(|keys| keys.chunks(FLUSH_CHUNK)).collect();
    // The command itself deletes the last chunk.
    chunks.pop();
    for chunk in chunks {
        store.run(&[&[&b"del"[..]], chunk].concat())?;
        store.begin_part();
    }
    if store.exits_in_flush && keys.len() > FLUSH_CHUNK {
        store.commit().unwrap_or_else(|error| server::fail(&error));
        std::process::exit(1);
    }
    store.run(args)
}

/// `HSET key field value [field value ...]`
pub(super) fn hset(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    let (head, pairs) = args.split_at(2);
    if !pairs.len().is_multiple_of(2) {
        return store.run(args);
    }
    let mut added = 0;
    for pair in pairs.as_chunks::<2>().0 {
        store.begin_part();
        added += integer(&store.run(&[head, pair].concat())?);
    }
    Ok(Reply::Integer(added))
}

/// `MSET key value [key value ...]`
pub(super) fn mset(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    let (name, pairs) = args.split_at(1);
    if !pairs.len().is_multiple_of(2) {
        return store.run(args);
    }
    for instance in 0..store.instances() {
        let is_here = |pair: &&[&[u8]; 2]| slot::instance(pair[0], store.instances()) == instance;
        let here: Vec<&[u8]> = pairs.as_chunks::<2>().0.iter().filter(is_here).flatten().copied().collect();
        if !here.is_empty() {
            store.begin_part();
            store.run(&[name, &here].concat())?;
        }
    }
    Ok(Reply::OK)
}
