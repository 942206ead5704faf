//! Groups the independent reads of a command.

use super::{Keyspace, PREFETCH_KEYS};
use crate::error::Outcome;
use crate::usage;

/// Runs all of the independent reads before returning the first error, so that a remote storage discovers all missing
/// values at once.
pub fn gather<T>(reads: impl IntoIterator<Item = Outcome<T>>) -> Outcome<Vec<T>> {
    let mut stopped = None;
    let mut values = Vec::new();
    for read in reads {
        match read {
            Ok(value) => values.push(value),
            Err(stop) if usage::is_exceeded(&stop) => return Err(stopped.unwrap_or(stop)),
            Err(stop) => stopped = Some(stopped.unwrap_or(stop)),
        }
    }
    stopped.map_or(Ok(values), Err)
}

/// [`gather()`] for one read of each key. The keys' records are [prefetched](Keyspace::prefetch_keys).
pub fn gather_keys<T>(
    keyspace: &dyn Keyspace,
    keys: &[&[u8]],
    read: impl Fn(&[u8]) -> Outcome<T>,
) -> Outcome<Vec<T>> {
    let prefetch = |keys: &&[&[u8]]| {
        if keys.len() > 1 {
            // The scripts of old log entries would pay for a call of `selected`.
            keyspace.prefetch_keys(&mut keys.iter().map(|key| (None, *key)));
        }
    };
    gather(keys.chunks(PREFETCH_KEYS).inspect(prefetch).flatten().map(|key| read(key)))
}
