//! Queues and runs transactions (`MULTI` to `EXEC`).
//!
//! The storage commands, including reads, form one proposal and are applied atomically. A read-only transaction skips
//! the log and reads one consistent view at the connection's consistency level. Commands that the proxy handles itself
//! run afterwards; none of them reads data. As in Redis, an error rolls nothing back, except that of an exceeded limit.
//! If the outcome of the proposal is
//! unknown, `EXEC` reports that.
//!
//! `EXEC` compares the [watched](super::watch) revisions where its commands run: in the log entry, or in the view that it reads.
//!
//! `RAFT.ONCE id sequence EXEC` applies the transaction only once, however often the client retries it.

use std::collections::BTreeMap;
use std::time::Instant;

use adapter::command::attribution::Attribution;
use adapter::command::{once, refusal, revision, scripting};
use adapter::usage::{MEMORY_EXCEEDED, WORK_EXCEEDED};
use adapter::{DatabaseKey, ReadCall, Reply, Stop, StorageError};
use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};

use super::watch::{revision_calls, revisions_of};
use crate::connection::Connection;
use crate::connection::closed::Closed;
use crate::connection::script_cache;
use crate::local_commands::databases;
use crate::local_commands::in_log::{LogContext, script_reads_by_log, with_script_limits};
use crate::resp::lookup::{Found, named};
use crate::session::Watched;
use crate::session::transaction::{Queued, Transaction, is_tracking_command};
use crate::stats::monitors::{Caller, is_shown, written};
use crate::tracking::reads;
use crate::users::Place;

const NESTED: Reply = Reply::error("ERR MULTI calls can not be nested");
const WATCH_INSIDE: Reply = Reply::error("ERR WATCH inside MULTI is not allowed");
const NOT_ALLOWED: Reply = Reply::error("ERR Command not allowed inside a transaction");
const ABORTED: Reply = Reply::error("EXECABORT Transaction discarded because of previous errors.");
const ANOTHER: Reply =
    Reply::error("ERR sequence number was already used for another transaction or command");
const TOO_LARGE: Reply = Reply::error("ERR the transaction is larger than query_buffer_bytes");
const NO_MONITOR: Reply = Reply::error("ERR MONITOR isn't allowed for DENY BLOCKING client");
const NO_SHARD_CHANNELS: Reply = Reply::error("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client");

/// Commands that cannot be queued: they belong to the connection's own reads, or would hold up the others.
const UNQUEUED: &[&str] = &["migrate", "psync", "raft.read", "save", "shutdown", "sync"];

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Handles a command after `MULTI`.
    pub(crate) async fn queue(&mut self, found: Found, args: &[&[u8]]) -> Result<(), Closed> {
        self.counts.set_last(Some(found));
        match (found.parent, found.spec.name) {
            (None, "exec") => self.exec(found, args, &[]).await,
            (None, once::ONCE) if once::runs_exec(args) => {
                let before: Vec<Bytes> = args[..3].iter().map(|arg| Bytes::copy_from_slice(arg)).collect();
                self.exec(found, args, &before).await
            }
            (None, "discard") => {
                self.caller.session.transaction = None;
                self.caller.session.watched = Watched::default();
                self.counts.add(found);
                if self.caller.shared.monitors.watch() {
                    self.caller.show_to_monitors(found.spec, args);
                }
                self.put(&Reply::OK).await
            }
            (None, "multi") => self.put(&NESTED).await,
            (None, "watch") => self.put(&WATCH_INSIDE).await,
            (None, "quit" | "reset") => self.run_front(found, args).await,
            (None, name) if UNQUEUED.contains(&name) => self.refuse(&NOT_ALLOWED).await,
            _ => {
                let most = self.caller.shared.config.load().limits.query_buffer_bytes;
                let Some(transaction) = &mut self.caller.session.transaction else { return Ok(()) };
                let size: usize = args.iter().map(|arg| arg.len()).sum();
                if transaction.bytes().saturating_add(size) > most {
                    return self.refuse(&TOO_LARGE).await;
                }
                let database = transaction.selected.unwrap_or(self.caller.session.database);
                if found.spec.name == "select" {
                    let selected = databases::selected(&self.caller.shared, args).ok();
                    transaction.selected = selected.or(transaction.selected);
                }
                if self.caller.shared.monitors.watch() && is_shown(found.spec) {
                    let database = transaction.selected.unwrap_or(self.caller.session.database);
                    transaction.show(database, written(args));
                }
                let connection = self.caller.client.number;
                let author = match transaction.sets_tracking {
                    true => Some(Attribution { connection, tracks: reads(found.spec) }),
                    false => self.caller.session.tracker.author(connection, found.spec),
                };
                let (user, tracks) = (&self.caller.session.user, author.is_some_and(|author| author.tracks));
                let reads_by_log = script_reads_by_log(found.spec, user, tracks);
                match LogContext::of(
                    &self.caller.shared,
                    database,
                    found.spec,
                    args,
                    &self.caller.client,
                    user,
                    tracks,
                ) {
                    Ok(_) if found.spec.name == "ssubscribe" => {
                        transaction.queued.push(Queued::Answered(NO_SHARD_CHANNELS));
                    }
                    Ok(_) if found.spec.name == "monitor" => {
                        transaction.queued.push(Queued::Answered(NO_MONITOR));
                    }
                    Ok(in_log) => {
                        transaction.push(found, &in_log, author, args);
                        transaction.writes |= reads_by_log;
                        transaction.queued_by(&self.caller.session.user);
                    }
                    Err(stop) => transaction.queued.push(Queued::Answered(Reply::from(stop))),
                }
                self.put(&Reply::status("QUEUED")).await
            }
        }
    }

    /// Runs `EXEC`. `once` is the `RAFT.ONCE id sequence` prefix, or empty.
    async fn exec(&mut self, exec: Found, args: &[&[u8]], once: &[Bytes]) -> Result<(), Closed> {
        let Some(mut transaction) = self.caller.session.transaction.take() else { return Ok(()) };
        let watched = std::mem::take(&mut self.caller.session.watched);
        if transaction.is_refused || watched.has_failed {
            return self.put(&ABORTED).await;
        }
        transaction.queued_by(&self.caller.session.user);
        self.record_denials(exec, &mut transaction);
        let queued = std::mem::take(&mut transaction.queued);
        let mut said = self.run_tracking_commands(&queued).await.into_iter();
        for command in &queued {
            if let Queued::Data(found) = command {
                self.counts.add(*found);
            }
        }
        self.counts.add(exec);
        self.counts.show_last(&self.caller);
        let began = Instant::now();
        if queued.iter().any(|command| matches!(command, Queued::Data(found) if found.spec.name == "eval_ro"))
            && self.store.barrier(&self.caller, self.caller.session.consistency).await.is_ok()
        {
            let calls =
                transaction.data.calls().unwrap_or_default().into_iter().map(|(_, args)| args).collect();
            Box::pin(script_cache::add(&self.caller.shared, calls)).await;
        }
        // A read-only transaction is safe to repeat, so it ignores `once`.
        let answered = if transaction.writes {
            let is_script =
                |it: &Queued| matches!(it, Queued::Data(found) if scripting::is_reading_run(found.spec.name));
            let answered = self
                .propose_watched(&mut transaction, &watched.keys, once, queued.iter().any(is_script))
                .await;
            self.caller.shared.stats.wrote(began.elapsed());
            answered
        } else {
            let answered = self.read_watched(&transaction, &watched.keys).await.and_then(within_limits);
            self.caller.shared.stats.read(began.elapsed());
            answered
        };
        let took = began.elapsed();
        if let Ok(Some(replies)) = &answered {
            self.counts.add_failures(&self.caller, 0, replies);
            self.show_transaction(&transaction, args);
        }
        self.counts.end_group(&self.caller, took);
        self.caller.note_if_slow(took, || args.to_vec(), queued.len());
        let mut answered = match answered {
            Ok(Some(replies)) => replies.into_iter(),
            Ok(None) => return self.put(&Reply::NullArray).await,
            Err(reply) => return self.put(&reply).await,
        };
        let (count, mut is_early) = (queued.len(), false);
        let mut replies = Vec::with_capacity(count);
        for command in queued {
            let reply = match command {
                Queued::Data(_) => answered.next(),
                Queued::Answered(reply) => Some(reply),
                Queued::Front(found, _) if is_tracking_command(&found) => said.next(),
                Queued::Front(found, args) => {
                    let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
                    if let Some(stop) = self.caller.not_allowed_in(Place::Transaction, &exec, &found, &args) {
                        replies.push(Reply::from(stop));
                        continue;
                    }
                    if let Some(confirmations) = self.change_subscriptions(found, &args) {
                        self.store.await_joining().await;
                        replies.extend(confirmations);
                        is_early = true;
                        continue;
                    }
                    self.ask_front(found, &args).await
                }
            };
            replies.push(reply.unwrap_or(Reply::Null));
        }
        self.put_exec(count, replies).await?;
        if is_early && transaction.authors.iter().flatten().any(|author| author.tracks) {
            // Unsubscribing flushes pending pushes, so an invalidation may have overtaken a value in this reply.
            self.caller.shared.tracking.invalidate_all(&self.caller.client);
        }
        Ok(())
    }

    /// Records ACL denials if the user's permissions changed after queueing. The transaction then goes through the log,
    /// which rejects the denied commands.
    fn record_denials(&self, exec: Found, transaction: &mut Transaction) {
        if !transaction.has_other_rights() || transaction.data.is_empty() {
            return;
        }
        transaction.writes = true;
        for (_, args) in transaction.data.calls().unwrap_or_default() {
            let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
            let args = scripting::called(&args);
            if let Some(found) = named(args) {
                self.caller.not_allowed_in(Place::Transaction, &exec, &found, args);
            }
        }
    }

    /// Sends the executed commands, then `EXEC`, to `MONITOR` clients.
    fn show_transaction(&self, transaction: &Transaction, exec: &[&[u8]]) {
        let monitors = &self.caller.shared.monitors;
        if monitors.watch() {
            let database = transaction.selected.unwrap_or(self.caller.session.database);
            let caller = Caller::Client(self.caller.client.address);
            for (database, args) in &transaction.shown {
                monitors.show_written(*database, caller, args);
            }
            monitors.show(database, caller, exec);
        }
    }

    /// Writes the reply to `EXEC`. A subscribe command has one confirmation per channel but, as in Redis, counts once
    /// in the array header.
    async fn put_exec(&mut self, count: usize, replies: Vec<Reply>) -> Result<(), Closed> {
        if replies.len() == count {
            return self.put_owned(Reply::Array(replies)).await;
        }
        if self.caller.session.answers() {
            self.socket.begin_array(count);
        }
        for reply in &replies {
            self.put(reply).await?;
        }
        Ok(())
    }

    /// Runs the queued tracking commands first, because they determine which reads are tracked.
    async fn run_tracking_commands(&mut self, queued: &[Queued]) -> Vec<Reply> {
        let mut replies = Vec::new();
        for command in queued {
            if let Queued::Front(found, args) = command
                && is_tracking_command(found)
            {
                let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
                replies.extend(self.ask_front(*found, &args).await);
            }
        }
        replies
    }

    /// Proposes the transaction. Returns `None` if a watched key has changed.
    async fn propose_watched(
        &mut self,
        transaction: &mut Transaction,
        watched: &BTreeMap<DatabaseKey, u64>,
        once: &[Bytes],
        has_reading_script: bool,
    ) -> Result<Option<Vec<Reply>>, Reply> {
        if has_reading_script {
            let limited = with_script_limits(&self.caller.shared, &self.caller.client, &transaction.data);
            transaction.data = limited.map_err(unreadable)?;
        }
        let data = transaction.take_signed(&self.caller.session.user).map_err(unreadable)?;
        if watched.is_empty() && once.is_empty() {
            let replies = self.propose_transaction(data).await?;
            return refusal(&replies).cloned().map_or(Ok(Some(replies)), Err);
        }
        let whole = revision::exec(once, watched, &data).map_err(Reply::from)?;
        match self.propose_transaction(whole).await?.pop() {
            Some(Reply::Array(replies)) if replies.len() == data.count() as usize => Ok(Some(replies)),
            Some(Reply::Array(_)) => Err(ANOTHER),
            Some(reply @ Reply::Error(_)) => Err(reply),
            _ => Ok(None),
        }
    }

    /// Runs a read-only transaction on one view. Returns `None` if a watched key has changed.
    async fn read_watched(
        &mut self,
        transaction: &Transaction,
        watched: &BTreeMap<DatabaseKey, u64>,
    ) -> Result<Option<Vec<Reply>>, Reply> {
        if transaction.data.is_empty() && watched.is_empty() {
            return Ok(Some(Vec::new()));
        }
        let tracked = transaction.tracked_keys().map_err(unreadable)?;
        let calls = transaction.data.calls().map_err(unreadable)?;
        let mut calls: Vec<_> =
            calls.into_iter().map(|(database, args)| ReadCall { database, args }).collect();
        let own = calls.len();
        calls.extend(revision_calls(watched.keys()));
        let mut replies = self.read_together(calls, &tracked).await?;
        let found = revisions_of(replies.split_off(own.min(replies.len())))?;
        Ok(self.is_unchanged(watched, &found).then_some(replies))
    }
}

/// Refuses a read-only transaction as a whole if one of its commands has exceeded a limit.
fn within_limits(replies: Option<Vec<Reply>>) -> Result<Option<Vec<Reply>>, Reply> {
    let errors = [MEMORY_EXCEEDED, WORK_EXCEEDED].map(Reply::error);
    replies.iter().flatten().find(|reply| errors.contains(reply)).cloned().map_or(Ok(replies), Err)
}

/// The reply if the queued commands cannot be decoded. No client input can cause that.
fn unreadable(error: StorageError) -> Reply {
    Reply::from(Stop::Storage(error))
}
