//! Writes the result of SORT … STORE and of the STORE variants of set operations.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::KeyspaceMut;

/// Overwrites `destination` with a collection, emits `event` and replies with the number of items. An empty result
/// deletes the key.
pub(super) fn replace<T>(
    keyspace: &mut dyn KeyspaceMut,
    destination: &[u8],
    (class, event): (Class, &'static str),
    items: &[T],
    put: impl Fn(&mut dyn KeyspaceMut, &T) -> Outcome<()>,
) -> Outcome<Reply> {
    let was_there = keyspace.remove(destination)?;
    if items.is_empty() {
        if was_there {
            keyspace.notify(Class::Generic, "del", destination);
        }
        return Ok(Reply::Integer(0));
    }
    if was_there {
        keyspace.gathered().replace_next();
    }
    for item in items {
        put(keyspace, item)?;
    }
    keyspace.notify(class, event, destination);
    Ok(Reply::count(items.len() as u64))
}
