//! `WATCH` reads the revisions of its keys on this node, at the connection's level, so later reads are at least as recent.
//! [Missing keys](missing_keys) are also registered through the log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use adapter::batch::CommandBuffer;
use adapter::command::missing_keys;
use adapter::keyspace::DatabaseKey;
use adapter::{ReadCall, Reply};
use bytes::Bytes;
use conf::Consistency;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::connection::Connection;
use crate::connection::closed::Closed;
use crate::resp::errors::RespError;
use crate::resp::lookup::Found;
use crate::session::watched_bytes;

/// The most missing keys that a connection watches, so that it cannot evict its own registrations.
const MAX_MISSING: usize = 16_384;

const TOO_MANY_MISSING: Reply =
    Reply::error("ERR a connection can watch at most 16384 keys that do not exist");
const TOO_MANY_WATCHED: Reply = Reply::error("ERR the watched keys are larger than query_buffer_bytes");

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// `WATCH`: records the revision of each key that is not already watched.
    pub(crate) async fn watch(&mut self, found: Found, args: &[&[u8]]) -> Result<(), Closed> {
        self.counts.add(found);
        self.counts.show_last(&self.caller);
        let began = Instant::now();
        let reply = match self.note_revisions(&args[1..]).await {
            Ok(()) => Reply::OK,
            Err(reply) => {
                self.caller.session.watched.has_failed = true;
                reply
            }
        };
        self.counts.end_group(&self.caller, began.elapsed());
        self.put(&reply).await
    }

    async fn note_revisions(&mut self, keys: &[&[u8]]) -> Result<(), Reply> {
        let (watched, database) = (&self.caller.session.watched.keys, self.caller.session.database);
        let named = keys.iter().map(|key| DatabaseKey { database, key: Bytes::copy_from_slice(key) });
        let new: BTreeSet<DatabaseKey> = named.filter(|key| !watched.contains_key(key)).collect();
        if new.is_empty() {
            return Ok(());
        }
        if watched_bytes(watched.keys().chain(&new))
            > self.caller.shared.config.load().limits.query_buffer_bytes
        {
            return Err(TOO_MANY_WATCHED);
        }
        let (count, registered) = (new.len(), watched.len() - self.caller.session.watched.count);
        let mut conditions = self.read_revisions(new.into_iter().collect()).await?;
        let missing: Vec<_> =
            conditions.extract_if(.., |(_, revision)| *revision == 0).map(|(key, _)| key).collect();
        if registered + missing.len() > MAX_MISSING {
            return Err(TOO_MANY_MISSING);
        }
        if !missing.is_empty() && self.can_register() {
            conditions.extend(Box::pin(self.register(missing)).await?);
        } else {
            for key in missing {
                conditions.extend([
                    (missing_keys::registration(key.database, &key.key), missing_keys::NEVER),
                    (key, 0),
                ]);
            }
        }
        self.caller.session.watched.count += count;
        self.caller.session.watched.keys.extend(conditions);
        Ok(())
    }

    async fn read_revisions(&mut self, keys: Vec<DatabaseKey>) -> Result<Vec<(DatabaseKey, u64)>, Reply> {
        let replies = self.read_together(revision_calls(keys.iter()), &[]).await?;
        Ok(keys.into_iter().zip(revisions_of(replies)?).collect())
    }

    /// Whether the watched revisions are those that a read-only transaction has found. A key that could not be registered
    /// may have been created and deleted, once this node takes part in writes again.
    pub(super) fn is_unchanged(&self, watched: &BTreeMap<DatabaseKey, u64>, found: &[u64]) -> bool {
        let holds = |(watched, found): (&u64, &u64)| {
            watched == found || *watched == missing_keys::NEVER && !self.can_register()
        };
        watched.len() == found.len() && watched.values().zip(found).all(holds)
    }

    /// Reads at a weaker consistency level work without a majority.
    fn can_register(&self) -> bool {
        let shared = &self.caller.shared;
        shared.handle.room() != raft::Room::Exhausted
            && (self.caller.session.consistency.is_linearizable() || shared.handle.proxies().has_majority())
    }

    /// Returns the conditions for keys that were missing.
    async fn register(&mut self, keys: Vec<DatabaseKey>) -> Result<Vec<(DatabaseKey, u64)>, Reply> {
        let (mut commands, names) = (CommandBuffer::default(), keys.iter().map(|key| &key.key[..]));
        let args: Vec<&[u8]> = std::iter::once(missing_keys::WATCH.as_bytes()).chain(names).collect();
        commands.push_in(Some(self.caller.session.database), &args);
        let tokens = revisions_of(self.store.propose(&mut self.caller, commands, Vec::new()).await?)?;
        self.store.barrier(&self.caller, Consistency::Session).await.map_err(|error| error.reply())?;
        // A key that was created in the meantime is watched by its revision.
        let mut conditions = Vec::new();
        for ((key, revision), token) in self.read_revisions(keys).await?.into_iter().zip(tokens) {
            conditions
                .extend((revision == 0).then(|| (missing_keys::registration(key.database, &key.key), token)));
            conditions.push((key, revision));
        }
        Ok(conditions)
    }
}

/// Builds one `RAFT.REVISION` call per database, preserving the order of the keys.
pub(super) fn revision_calls<'a>(keys: impl Iterator<Item = &'a DatabaseKey>) -> Vec<ReadCall> {
    let mut calls: Vec<ReadCall> = Vec::new();
    for DatabaseKey { database, key } in keys {
        if calls.last().is_none_or(|call| call.database != *database) {
            calls.push(ReadCall { database: *database, args: vec![Bytes::from_static(b"RAFT.REVISION")] });
        }
        if let Some(call) = calls.last_mut() {
            call.args.push(key.clone());
        }
    }
    calls
}

/// Extracts the revisions from `RAFT.REVISION` replies, or returns the first error.
pub(super) fn revisions_of(answers: Vec<Reply>) -> Result<Vec<u64>, Reply> {
    let number = |reply| match reply {
        Reply::Integer(revision) => u64::try_from(revision).unwrap_or_default(),
        _ => 0,
    };
    let mut found = Vec::new();
    for answer in answers {
        let Reply::Array(revisions) = answer else { return Err(answer) };
        found.extend(revisions.into_iter().map(number));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::fixture::Fixture;

    #[tokio::test]
    async fn missing_keys_are_registered_up_to_the_limit() {
        for n in MAX_MISSING - 1..=MAX_MISSING + 1 {
            let mut node = Fixture::start().await;
            let keys: Vec<String> = (0..n).map(|key| key.to_string()).collect();
            node.run(&format!(
                "SET exists v;WATCH exists {};WATCH {};SET 0 v;DEL 0;MULTI",
                keys[0],
                keys[1..].join(" ")
            ))
            .await;
            let reply = node.run("EXEC").await;
            assert!(reply.starts_with(if n <= MAX_MISSING { "*-1" } else { "-EXECABORT" }), "{n}: {reply}");
        }
    }
}
