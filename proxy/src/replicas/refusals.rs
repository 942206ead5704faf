//! Refuses replicas that cannot store the data. They reconnect every second, and each attempt would cost a snapshot.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use adapter::command::stream::idempotence::Tracker;
use adapter::export::{Error, Target};
use adapter::keyspace::Kind;
use adapter::{Adapter, Reply};
use bytes::Bytes;
use tokio::time::Instant;

/// A refusal is reported for this long after the last attempt.
const REPORTED: Duration = Duration::from_secs(15);

/// What a replica cannot store.
#[derive(Clone)]
enum Obstacle {
    Functions,
    /// The type of a key in this database.
    Type(u8),
    /// The state of this stream.
    Stream(u8, Bytes),
}

#[derive(Clone)]
struct Refusal {
    obstacle: Obstacle,
    /// The cursor of the page on which such a key was seen last.
    cursor: Bytes,
    attempted: Instant,
    /// It names no key, because health needs no credentials.
    cause: String,
}

/// By the name of the replicas' format.
#[derive(Default)]
pub(crate) struct Refusals(Mutex<BTreeMap<&'static str, Refusal>>);

impl Refusals {
    /// Remembers why a synchronization has failed, if the next one would too.
    pub(crate) fn note(&self, target: Target, error: &Error) {
        let (obstacle, cause) = match error {
            Error::UnsupportedType { kind, database, target, .. } => (
                Obstacle::Type(*database),
                format!("database {database} has {kind}, which {target} cannot store"),
            ),
            Error::UnsupportedStream { needs, key, database, target } => (
                Obstacle::Stream(*database, key.clone().into()),
                format!(
                    "a stream of database {database} has {}, which {target} cannot store",
                    needs.addition()
                ),
            ),
            Error::Functions => (Obstacle::Functions, error.to_string()),
            _ => return,
        };
        self.lock().insert(
            target.name(),
            Refusal { obstacle, cursor: "0".into(), attempted: Instant::now(), cause },
        );
    }

    /// The cause of the last failure, if it still exists.
    pub(super) async fn check(&self, target: Target, storage: &dyn Adapter) -> Option<String> {
        let mut refusal = self.lock().get(target.name())?.clone();
        loop {
            let (is_found, next) = match &refusal.obstacle {
                Obstacle::Type(database) => search_page(storage, target, *database, &refusal.cursor).await,
                Obstacle::Stream(database, key) => {
                    let info = vec![
                        "xinfo".into(),
                        "stream".into(),
                        key.clone(),
                        "full".into(),
                        "count".into(),
                        "1".into(),
                    ];
                    (shows_stream_state(&storage.read(*database, info, 0).await.reply), None)
                }
                Obstacle::Functions => {
                    (has_items(&storage.read(0, vec!["function".into(), "list".into()], 0).await.reply), None)
                }
            };
            match next {
                _ if is_found => {}
                Some(cursor) => refusal.cursor = cursor,
                None => return self.lock().remove(target.name()).and(None),
            }
            // A replica may give up during a long search, which its next attempt then continues.
            self.lock().insert(target.name(), Refusal { attempted: Instant::now(), ..refusal.clone() });
            if is_found {
                return Some(refusal.cause);
            }
            tokio::task::yield_now().await;
        }
    }

    /// The causes for which replicas were recently refused.
    pub(crate) fn causes(&self) -> Vec<String> {
        self.lock()
            .values()
            .filter(|it| it.attempted.elapsed() < REPORTED)
            .map(|it| it.cause.clone())
            .collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<&'static str, Refusal>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn has_items(reply: &Reply) -> bool {
    matches!(reply, Reply::Array(items) if !items.is_empty())
}

/// Whether a reply of `XINFO STREAM … FULL` shows idempotent ids, their settings or released entries.
fn shows_stream_state(info: &Reply) -> bool {
    let usual = Tracker::default();
    let usual = [
        ("idmp-duration", usual.duration),
        ("idmp-maxsize", usual.max_size),
        ("iids-tracked", 0),
        ("nacked-count", 0),
    ];
    match info {
        Reply::Array(items) => items.iter().any(shows_stream_state),
        Reply::Map(fields) => fields.iter().any(|field| match field {
            (Reply::Bulk(name), Reply::Integer(value)) => {
                usual.iter().any(|(known, usual)| name == known && value.unsigned_abs() != *usual)
            }
            (_, value) => shows_stream_state(value),
        }),
        _ => false,
    }
}

/// Whether a page of keys has one that the target cannot store, and otherwise the next cursor.
async fn search_page(
    storage: &dyn Adapter,
    target: Target,
    database: u8,
    cursor: &Bytes,
) -> (bool, Option<Bytes>) {
    let mut next = None;
    for kind in Kind::all().filter(|kind| !target.supports(*kind)) {
        let scan = vec![
            "scan".into(),
            cursor.clone(),
            "count".into(),
            "1000".into(),
            "type".into(),
            kind.name().into(),
        ];
        let Reply::Array(parts) = storage.read(database, scan, 0).await.reply else { continue };
        match &parts[..] {
            [_, keys] if has_items(keys) => return (true, None),
            [Reply::Bulk(cursor), _] if cursor != "0" => next = Some(cursor.clone()),
            _ => {}
        }
    }
    (false, next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_lasting_cause_is_reported_until_its_replica_has_gone() {
        let refusals = Refusals::default();
        refusals.note(Target::Redis8, &Error::Loading);
        refusals.note(Target::Redis62, &Error::Functions);
        tokio::time::advance(REPORTED - Duration::from_millis(1)).await;
        assert_eq!(refusals.causes(), [Error::Functions.to_string()]);
        tokio::time::advance(Duration::from_millis(1)).await;
        assert!(refusals.causes().is_empty());
    }
}
