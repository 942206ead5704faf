//! Runs a transaction.
//!
//! The storage commands, including reads, form one scope of a proposal and are applied atomically. A read-only
//! transaction that no write follows skips the log, and reads one consistent view at the connection's consistency level.
//! Commands that the proxy handles itself run afterwards; none of them reads data. As in Redis, an error rolls nothing
//! back, except that of an exceeded limit. If the outcome of the proposal is unknown, `EXEC` reports that.
//!
//! `EXEC` compares the [watched](super::watch) revisions where its commands run: in the log entry, or in the view that it reads.
//!
//! `RAFT.ONCE id sequence EXEC` applies the transaction only once, however often the client retries it.

use std::collections::BTreeMap;
use std::time::Instant;

use adapter::command::{Flags, refusal, revision, scripting};
use adapter::error::Outcome;
use adapter::shard::is_refusal;
use adapter::usage::{MEMORY_EXCEEDED, WORK_EXCEEDED};
use adapter::{CommandBuffer, DatabaseKey, ReadCall, Reply, Spec, Stop, StorageError};
use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};

use super::group::{Call, Group, Task};
use super::local::Effect;
use super::watch::{revision_calls, revisions_of};
use crate::connection::caller::Caller;
use crate::connection::closed::{Closed, Interrupt};
use crate::connection::counts::Counts;
use crate::connection::proposal::Proposal;
use crate::connection::{Connection, script_cache};
use crate::local_commands::in_log::with_script_limits;
use crate::resp::Requests;
use crate::resp::lookup::{Found, named};
use crate::session::transaction::{Queued, Transaction, is_tracking_command};
use crate::sharding;
use crate::shared::Shared;
use crate::stats::monitors;
use crate::users::Place;

const ABORTED: Reply = Reply::error("EXECABORT Transaction discarded because of previous errors.");
const ANOTHER: Reply =
    Reply::error("ERR sequence number was already used for another transaction or command");

/// The replies to a transaction's storage commands, `None` if a watched key has changed, or the error of `EXEC`.
type Ran = Result<Option<Vec<Reply>>, Reply>;

/// A transaction from its `EXEC` until its reply.
pub(super) struct Exec {
    pub(super) call: Call,
    transaction: Box<Transaction>,
    watched: BTreeMap<DatabaseKey, u64>,
    /// The `RAFT.ONCE id sequence` prefix, or empty.
    once: Vec<Bytes>,
    /// The replies of the tracking commands, which have already run.
    said: Vec<Reply>,
}

impl Exec {
    /// The storage commands.
    fn commands(&self) -> impl Iterator<Item = Found> {
        self.transaction
            .queued
            .iter()
            .filter_map(|it| if let Queued::Data(found) = it { Some(*found) } else { None })
    }

    fn has(&self, is_wanted: impl Fn(&Spec) -> bool) -> bool {
        self.commands().any(|found| is_wanted(found.spec))
    }

    /// Whether the log has it as one command.
    fn is_wrapped(&self) -> bool {
        !self.watched.is_empty() || !self.once.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.transaction.bytes() + crate::session::watched_bytes(self.watched.keys())
    }

    /// Whether one of its commands cannot run in the log.
    pub(super) fn needs_view(&self) -> bool {
        self.has(|spec| spec.flags.has(Flags::VIEW_ONLY))
    }

    /// Counts the storage commands, and returns the number of all queued ones.
    pub(super) fn count_queued(&self, counts: &mut Counts) -> usize {
        self.commands().for_each(|found| counts.add(found));
        self.transaction.queued.len()
    }

    /// Takes the commands for the log.
    pub(super) fn encode(&mut self, caller: &Caller) -> Outcome<CommandBuffer> {
        if self.has(|spec| scripting::is_reading_run(spec.name)) {
            let limited = with_script_limits(&caller.shared, &caller.client, &self.transaction.data);
            self.transaction.data = limited.map_err(Stop::Storage)?;
        }
        let data = self.transaction.take_signed(&caller.session.user).map_err(Stop::Storage)?;
        if self.is_wrapped() { revision::exec(&self.once, &self.watched, &data) } else { Ok(data) }
    }

    /// Appends the [encoded](Self::encode) commands to a proposal, and returns their number.
    pub(super) fn join(&self, proposal: &mut Proposal, commands: CommandBuffer) -> usize {
        proposal.may_have_large_reply |= self.transaction.may_have_large_reply || self.is_wrapped();
        proposal.push_transaction(commands)
    }

    /// Interprets the replies to the [encoded](Self::encode) commands.
    pub(super) fn outcome_of(&self, mut replies: Vec<Reply>) -> Ran {
        if !self.is_wrapped() {
            return refusal(&replies).cloned().map_or(Ok(Some(replies)), Err);
        }
        match replies.pop() {
            Some(Reply::Array(replies)) if replies.len() == self.commands().count() => Ok(Some(replies)),
            Some(Reply::Array(_)) => Err(ANOTHER),
            Some(reply @ Reply::Error(_)) => Err(reply),
            _ => Ok(None),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Adds the queued transaction to the group. `once` is the `RAFT.ONCE id sequence` prefix, or empty.
    pub(super) async fn add_exec(
        &mut self,
        group: &mut Group<'_>,
        call: Call,
        mut once: Vec<Bytes>,
    ) -> Result<(), Interrupt> {
        let Some(mut transaction) = self.caller.session.transaction.take() else { return Ok(()) };
        let watched = std::mem::take(&mut self.caller.session.watched);
        if transaction.is_refused || watched.has_failed {
            return Ok(self.add_reply(group, ABORTED).await?);
        }
        if let Err(stop) = self.check_slots(&transaction, &watched.keys) {
            return Ok(self.add_reply(group, stop.into()).await?);
        }
        if transaction.sets_tracking {
            self.run_group(group).await?;
        }
        transaction.queued_by(&self.caller.session.user);
        self.record_denials(call.found, &mut transaction);
        if transaction.selected == Some(self.caller.session.database) && !transaction.has_other_rights() {
            Box::pin(self.run_selects(&mut transaction.queued)).await;
        }
        let said = self.run_tracking_commands(&transaction.queued).await;
        // Whether the proxy's own commands run depends on the outcome. Monitors see the commands only after it.
        let affects_later = |it: &Queued| match it {
            Queued::Front(found, args) => {
                Effect::of(*found, args, &self.caller.shared.handle) != Effect::None
            }
            Queued::Data(_) | Queued::Answered(_) => false,
        };
        let ends_group = transaction.queued.iter().any(affects_later) || self.caller.shared.monitors.watch();
        if !transaction.writes {
            // It is safe to repeat.
            once.clear();
        }
        let mut exec = Box::new(Exec { call, transaction, watched: watched.keys, once, said });
        let mut logged = 0;
        if exec.transaction.writes {
            let commands = match exec.encode(&self.caller) {
                Ok(commands) => commands,
                Err(stop) => return Ok(self.add_reply(group, stop.into()).await?),
            };
            self.begin_write(group, commands.bytes().len(), true).await?;
            logged = exec.join(&mut group.proposal, commands);
        }
        self.counts.set_last(Some(call.found));
        group.push(&self.caller.session, Task::Exec(exec), logged);
        if ends_group { self.run_group(group).await } else { Ok(()) }
    }

    /// Refuses a read-only transaction with keys in several slots of a shard. The log does that for the others.
    fn check_slots(&self, transaction: &Transaction, watched: &BTreeMap<DatabaseKey, u64>) -> Outcome<()> {
        let shared = &self.caller.shared;
        let check = || sharding::check_transaction(&transaction.data, watched.keys());
        if shared.shard_checks.is_on() {
            shared.shard_checks.note("exec", Some(self.caller.client.address), check().err().as_ref());
        }
        if transaction.writes || sharding::ownership(shared).is_none() { Ok(()) } else { check() }
    }

    /// Runs a read-only transaction outside the log, and adds its reply.
    pub(super) async fn run_reading_exec(
        &mut self,
        exec: Box<Exec>,
        requests: &Requests,
    ) -> Result<(), Closed> {
        let (began, more) = (Instant::now(), exec.count_queued(&mut self.counts));
        self.counts.add(exec.call.found);
        if exec.has(|spec| spec.name == "eval_ro")
            && self.store.barrier(&self.caller, self.caller.session.consistency).await.is_ok()
        {
            let calls = exec.transaction.data.calls().unwrap_or_default().into_iter().map(|(_, args)| args);
            Box::pin(script_cache::add(&self.caller.shared, calls.collect())).await;
        }
        let ran = self.read_watched(&exec.transaction, &exec.watched).await;
        let ran = ran.and_then(|replies| within_limits(replies, &self.caller.shared));
        let took = began.elapsed();
        self.caller.shared.stats.read(took);
        self.end_commands(took, requests, exec.call.request, more);
        self.answer_exec(exec, ran, requests).await
    }

    /// Runs the proxy's own commands of a transaction whose storage commands have run, and adds its reply.
    pub(super) async fn answer_exec(
        &mut self,
        exec: Box<Exec>,
        ran: Ran,
        requests: &Requests,
    ) -> Result<(), Closed> {
        let Exec { call, mut transaction, said, .. } = *exec;
        let (exec, mut said) = (call.found, said.into_iter());
        let mut answered = match ran {
            Ok(Some(replies)) => replies.into_iter(),
            Ok(None) => return self.put(&Reply::NullArray).await,
            Err(reply) => return self.put(&reply).await,
        };
        self.show_transaction(&transaction, requests, call.request);
        let queued = std::mem::take(&mut transaction.queued);
        let (count, mut is_early) = (queued.len(), false);
        let mut replies = Vec::with_capacity(count);
        for command in queued {
            let reply = match command {
                Queued::Data(found) => {
                    answered.next().inspect(|reply| self.caller.count_failure(found, reply))
                }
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
                    Box::pin(self.ask_front(found, &args)).await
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
    fn show_transaction(&self, transaction: &Transaction, requests: &Requests, exec: usize) {
        let monitors = &self.caller.shared.monitors;
        if monitors.watch() {
            let database = transaction.selected.unwrap_or(self.caller.session.database);
            let caller = monitors::Caller::Client(self.caller.client.address);
            for (database, args) in &transaction.shown {
                monitors.show_written(*database, caller, args);
            }
            monitors.show(database, caller, &requests.args(exec).collect::<Vec<_>>());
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

    /// Runs the `SELECT` commands of a transaction that ends in the database in which it began. Later commands then do not
    /// depend on its outcome.
    async fn run_selects(&mut self, queued: &mut [Queued]) {
        for command in queued {
            if let Queued::Front(found, args) = command
                && found.spec.name == "select"
            {
                let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
                *command = Queued::Answered(self.ask_front(*found, &args).await.unwrap_or(Reply::Null));
            }
        }
    }

    /// Runs the queued tracking commands first, because they determine which reads are tracked.
    async fn run_tracking_commands(&mut self, queued: &[Queued]) -> Vec<Reply> {
        let mut replies = Vec::new();
        for command in queued {
            if let Queued::Front(found, args) = command
                && is_tracking_command(found)
            {
                let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
                replies.extend(Box::pin(self.ask_front(*found, &args)).await);
            }
        }
        replies
    }

    /// Runs a read-only transaction on one view. Returns `None` if a watched key has changed.
    async fn read_watched(&mut self, transaction: &Transaction, watched: &BTreeMap<DatabaseKey, u64>) -> Ran {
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

/// Refuses a read-only transaction as a whole if one of its commands has exceeded a limit, or its shard has refused one.
fn within_limits(replies: Option<Vec<Reply>>, shared: &Shared) -> Ran {
    let is_refused = |reply: &&Reply| {
        let Reply::Error(text) = reply else { return false };
        [MEMORY_EXCEEDED, WORK_EXCEEDED].contains(&&**text)
            || is_refusal(text) && sharding::ownership(shared).is_some()
    };
    replies.iter().flatten().find(is_refused).cloned().map_or(Ok(replies), Err)
}

/// The reply if the queued commands cannot be decoded. No client input can cause that.
fn unreadable(error: StorageError) -> Reply {
    Reply::from(Stop::Storage(error))
}
