//! `WATCH` reads the revisions of its keys on this node, at the connection's level, so later reads are at least as recent.
//! [Missing keys](missing_keys) are also registered through the log.

use std::collections::BTreeSet;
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

/// A connection that watches more keys registers no further ones, so that it cannot evict its own registrations.
const MAX_REGISTERED: usize = 16_384;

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
        self.caller.session.watched.count += new.len();
        let mut conditions = self.read_revisions(new.into_iter().collect()).await?;
        if conditions.iter().any(|(_, revision)| *revision == 0) && self.can_register() {
            let missing =
                conditions.extract_if(.., |(_, revision)| *revision == 0).map(|(key, _)| key).collect();
            conditions.extend(Box::pin(self.register(missing)).await?);
        }
        self.caller.session.watched.keys.extend(conditions);
        Ok(())
    }

    async fn read_revisions(&mut self, keys: Vec<DatabaseKey>) -> Result<Vec<(DatabaseKey, u64)>, Reply> {
        let replies = self
            .store
            .read_together(&mut self.caller, &mut self.counts, revision_calls(keys.iter()), &[])
            .await?;
        Ok(keys.into_iter().zip(revisions_of(replies)?).collect())
    }

    /// A weaker consistency level works without a majority, and then compares only the revisions.
    fn can_register(&self) -> bool {
        let shared = &self.caller.shared;
        self.caller.session.watched.count <= MAX_REGISTERED
            && shared.handle.room() != raft::Room::Exhausted
            && (self.caller.session.consistency.is_linearizable() || shared.handle.proxies().has_majority())
    }

    /// Returns the conditions for keys that were missing.
    async fn register(&mut self, keys: Vec<DatabaseKey>) -> Result<Vec<(DatabaseKey, u64)>, Reply> {
        let (mut commands, names) = (CommandBuffer::default(), keys.iter().map(|key| &key.key[..]));
        let args: Vec<&[u8]> = std::iter::once(missing_keys::WATCH.as_bytes()).chain(names).collect();
        commands.push_in(Some(self.caller.session.database), &args);
        let tokens = revisions_of(self.store.propose(&mut self.caller, commands, None).await?)?;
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
        for n in MAX_REGISTERED - 1..=MAX_REGISTERED + 1 {
            let mut node = Fixture::start().await;
            let keys: Vec<String> = (0..n).map(|key| key.to_string()).collect();
            node.run(&format!("WATCH {};SET 0 v;DEL 0;MULTI", keys.join(" "))).await;
            assert_eq!(node.run("EXEC").await, if n <= MAX_REGISTERED { "*-1\r\n" } else { "*0\r\n" }, "{n}");
        }
    }
}
