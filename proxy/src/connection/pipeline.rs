//! A pipeline: the commands that have arrived, cut into groups and run in order.
//!
//! Writes, the short reads between them and the reads of one level behind them are one [`Group`]; what the proxy
//! answers itself stands alone. A group begins when the one before it is answered, so a read sees the writes before
//! it, and replies are in the order of the requests.

use std::time::Instant;

use adapter::command::{self, Flags, Group as Commands, Handler, blocking, once, text};
use adapter::error::Outcome;
use adapter::{Reply, Spec, Stop};
use raft::version::{FIRST, WITH_DATABASES};
use tokio::io::{AsyncRead, AsyncWrite};

use super::closed::Closed;
use super::group::{Group, ReadCall};
use super::riding::Rides;
use super::state::Connection;
use super::subscribing::publishes;
use crate::eviction::data_limit;
use crate::front::consistency::{Leveled, leveled};
use crate::front::in_log::script_reads_by_log;
use crate::front::{self, NO_DEBUGGER, databases};
use crate::resp::Requests;
use crate::resp::errors::{RespError, is_failure};
use crate::resp::lookup::{Found, find};

/// The command that names the level of the command in it.
pub(super) const READ: &str = "raft.read";

/// A larger reply of many elements is encoded off the worker thread, which heartbeats need.
const SLOW_REPLY_BYTES: usize = 1024 * 1024;

/// The command that notes revisions of keys.
const WATCH: &str = "watch";

/// A key of ours, on every storage alike.
const RESERVED_KEY: Stop = Stop::text("ERR keys that begin with '__raft_proxy__:' are reserved");

/// Its rights are looked at where the log is applied.
const NOT_AT_A_LEVEL: Stop = Stop::text(
    "NOPERM only users who may do everything call scripts by RAFT.READ; without it the script is linearizable",
);

const NO_AUTH: Stop = Stop::text("NOAUTH Authentication required.");

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Runs all commands of a pipeline. What is rare has a future of its own on the heap: this one is there as long as the
    /// connection, and as large as the largest of its parts.
    pub(super) async fn run_pipeline(&mut self, requests: &Requests) -> Result<(), Closed> {
        let mut args: Vec<&[u8]> = Vec::with_capacity(8);
        let mut group = Group::default();
        self.committed = None;
        self.fed.begin_pipeline();
        let unknown = match self.session.is_provisional {
            true => Box::pin(self.learn_users(requests)).await,
            false => None,
        };
        for index in 0..requests.len() {
            args.clear();
            args.extend(requests.args(index));
            if self.shared.eviction.holds_writes()
                && find(&args).is_ok_and(|found| self.needs_room(&found, &args))
            {
                self.run_group(&mut group, requests).await?;
                Box::pin(self.shared.eviction.wait_for_room()).await;
            }
            self.look_at_user().await?;
            // What the proxy answers itself goes on: without the others, too, a node can be told what to do.
            let is_data = |spec: &Spec| spec.name == READ || !matches!(spec.handler, Handler::Front);
            let too_early = |found: &Found| {
                unknown.clone().filter(|_| is_data(found.spec) && self.rests_on_users(found, &args))
            };
            let admitted = admit(&args, |found| self.refused(found, &args).or_else(|| too_early(found)));
            if self.published.is_some() && !admitted.as_ref().is_ok_and(|found| publishes(found.spec)) {
                self.answer_published().await?;
            }
            if let Ok(found) = &admitted
                && self.slot.is_reserved()
                && !front::is_administrative(found)
            {
                self.run_group(&mut group, requests).await?;
                return Err(Closed::TooMany);
            }
            if let Ok(found) = &admitted
                && let Some(moved) = self.redirect(found.spec, &args)
            {
                let last = Some((found.spec, found.parent));
                self.run_group(&mut group, requests).await?;
                self.counted.last = last;
                self.refuse(&moved).await?;
                self.session.next_command(&args);
                continue;
            }
            if let Ok(found) = &admitted
                && self.may_be_paused(found)
            {
                self.run_group(&mut group, requests).await?;
                Box::pin(self.wait_while_paused(found, &args)).await?;
            }
            let admitted = self.with_version(admitted, &args).await;
            if let Ok(found) = &admitted {
                self.shared.eviction.note_use(self.session.database, found.spec, &args);
                self.publishes_in_log |=
                    matches!(found.spec.handler, Handler::Nested(_)) || self.session.transaction.is_some();
                if let Some(keys) = self.note_keys(found.spec, &args) {
                    Box::pin(self.serve_waiters_first(keys, &mut group, requests)).await?;
                }
            }
            let is_watched = self.shared.monitors.watch() && self.session.transaction.is_none();
            let shown = admitted.as_ref().ok().filter(|_| is_watched).map(|found| found.spec);
            // Who watches is shown its own commands behind their replies.
            let is_own = self.client.is_monitor();
            if let Some(spec) = shown.filter(|_| !is_own) {
                self.show_to_monitors(spec, &args);
            }
            match admitted {
                Err(_) if is_http(args[0]) => return Err(Closed::Http),
                // `MULTI` has ended the group before it.
                admitted if self.session.transaction.is_some() => {
                    Box::pin(self.queue(admitted, &args)).await?
                }
                Ok(found) if blocking::waits(found.spec, &args) => {
                    self.run_group(&mut group, requests).await?;
                    Box::pin(self.run_blocking(found, &args)).await?;
                }
                Ok(found) if found.spec.group == Commands::PubSub => {
                    self.run_group(&mut group, requests).await?;
                    Box::pin(self.run_pubsub(found, &args)).await?;
                }
                Ok(found) if found.spec.handler.may_write() || self.reads_by_log(found.spec) => {
                    self.add_write(&mut group, found, (index, &args), requests).await?;
                }
                Ok(found @ Found { spec: Spec { handler: Handler::Read(_), .. }, .. }) => {
                    let (rides, tracks) = (Rides::of(found.spec), self.session.tracker.remembers(found.spec));
                    let call = ReadCall { found, rides, request: index, before: 0, tracks };
                    self.add_read(&mut group, call, self.session.consistency, requests).await?;
                }
                Ok(found) if found.spec.name == READ => match leveled(&args) {
                    Ok(Leveled { spec, .. }) if script_reads_by_log(spec, &self.session.user, false) => {
                        self.run_group(&mut group, requests).await?;
                        self.refuse_call(&args, NOT_AT_A_LEVEL).await?;
                    }
                    Ok(Leveled { consistency, before, spec }) => {
                        let tracks = self.session.tracker.remembers(found.spec);
                        let call = ReadCall { found, rides: Rides::of(spec), request: index, before, tracks };
                        self.add_read(&mut group, call, consistency, requests).await?;
                    }
                    Err(stop) => {
                        self.run_group(&mut group, requests).await?;
                        self.put(&Reply::from(stop)).await?;
                    }
                },
                Ok(found) if found.spec.name == WATCH => {
                    self.run_group(&mut group, requests).await?;
                    Box::pin(self.watch(found, &args)).await?;
                }
                Ok(found) => {
                    self.run_group(&mut group, requests).await?;
                    Box::pin(self.run_front(found, &args)).await?;
                }
                Err(stop) => {
                    self.run_group(&mut group, requests).await?;
                    self.refuse_call(&args, stop).await?;
                }
            }
            if let Some(spec) = shown.filter(|_| is_own) {
                self.show_to_monitors(spec, &args);
            }
            self.session.next_command(&args);
            if self.session.closing {
                break;
            }
        }
        self.answer_published().await?;
        self.await_subscriptions().await;
        self.run_group(&mut group, requests).await
    }

    /// Refuses a call that rests on the cluster version where that cannot be known.
    async fn with_version(&self, admitted: Outcome<Found>, args: &[&[u8]]) -> Outcome<Found> {
        let found = admitted?;
        // What is published in a transaction is in the log.
        let is_queued = publishes(found.spec) && self.session.transaction.is_some();
        let needed = match command::recent::required_version(found.spec, args) {
            FIRST if is_queued || databases::rests_on_version(found.spec, args) => WITH_DATABASES,
            needed => needed,
        };
        if !self.shared.has_version(needed) {
            databases::learn_version(&self.shared, needed).await.map_err(|error| error.stop())?;
            databases::check_version(&self.shared, found.spec, args)?;
        }
        Ok(found)
    }

    /// The error for a command that this connection may not call now.
    fn refused(&self, found: &Found, args: &[&[u8]]) -> Option<Stop> {
        let spec = found.spec;
        if self.session.is_sentinel && !front::sentinel::offers(found) {
            return Some(text::unknown_command(args));
        }
        if self.session.debugs && spec.group == Commands::Scripting && !matches!(spec.handler, Handler::Front)
        {
            return Some(NO_DEBUGGER);
        }
        if !spec.flags.has(Flags::NO_AUTH) && self.must_authenticate() {
            return Some(NO_AUTH);
        }
        if let Some(stop) = self.not_allowed(found, args) {
            return Some(stop);
        }
        if self.adds_to_data(found, args) && self.shared.is_full() {
            return Some(text::OUT_OF_MEMORY);
        }
        self.is_barred(found).then(|| {
            let name = spec.name_under(found.parent);
            Stop::say(format!(
                "ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed \
                 in this context"
            ))
        })
    }

    /// Whether a call may add to the data, or to what waits for `EXEC`.
    fn adds_to_data(&self, Found { spec, parent }: &Found, args: &[&[u8]]) -> bool {
        match &self.session.transaction {
            None => data_limit::adds(spec, args),
            Some(transaction) if spec.name == "exec" || once::runs_exec(args) => transaction.adds_to_data,
            Some(_) => parent.is_some() || !["discard", "quit", "reset"].contains(&spec.name),
        }
    }

    /// Whether a call waits while eviction is behind. A transaction waits at `EXEC`, and any script may add data.
    fn needs_room(&self, found: &Found, args: &[&[u8]]) -> bool {
        let is_nested = matches!(found.spec.handler, Handler::Nested(_));
        match self.session.transaction {
            Some(_) => (is_nested || found.spec.name == "exec") && self.adds_to_data(found, args),
            None => is_nested || self.adds_to_data(found, args),
        }
    }

    /// Has the proxy answer a command of its own.
    pub(super) async fn run_front(&mut self, found: Found, args: &[&[u8]]) -> Result<(), Closed> {
        if found.parent.is_none() && found.spec.name == "reset" {
            self.session.subscribed = None;
        }
        // What came before is in the protocol of before.
        self.deliver_all();
        match self.ask_front(found, args).await {
            // Operators and their tools need the cause.
            Some(reply) if front::changes(found) || found.spec.group == Commands::Cluster => {
                self.put_verbatim(&reply).await
            }
            Some(reply) => self.put(&reply).await,
            None => Ok(()),
        }
    }

    /// What the proxy answers to a command of its own; none for no reply.
    pub(super) async fn ask_front(&mut self, found: Found, args: &[&[u8]]) -> Option<Reply> {
        self.count(found);
        self.show_command();
        // It may be about to look at itself.
        self.count_memory(false);
        let began = Instant::now();
        let mut context =
            front::Context { shared: &self.shared, session: &mut self.session, client: &self.client };
        let answer = front::run(&mut context, found, args).await;
        let answer = answer.unwrap_or_else(|stop| Some(Reply::from(stop)));
        let took = began.elapsed();
        self.count_failures(answer.as_slice());
        self.count_group(took);
        self.note_if_slow(took, || args.to_vec(), 0);
        answer
    }

    /// Adds the reply to the command that runs, and waits for the client if it has too many unread ones.
    pub(super) async fn put(&mut self, reply: &Reply) -> Result<(), Closed> {
        let retryable = if self.session.answers() { self.retryable(reply)? } else { None };
        self.put_verbatim(retryable.as_ref().unwrap_or(reply)).await
    }

    /// The same, whatever `listen.failure_replies` says.
    async fn put_verbatim(&mut self, reply: &Reply) -> Result<(), Closed> {
        if !self.session.answers() {
            return Ok(());
        }
        if is_failure(reply) && self.shared.config.load().listen.close_on_failure {
            return Err(Closed::Failed);
        }
        let most = self.shared.config.load().limits.reply_buffer_bytes;
        let mut is_slow_to_encode = false;
        if !matches!(reply, Reply::Status(_) | Reply::Integer(_) | Reply::Null) {
            let size = reply.size();
            is_slow_to_encode = size > SLOW_REPLY_BYTES && !matches!(reply, Reply::Bulk(_));
            if size > most {
                return Err(Closed::LargeReply(size));
            }
            if self.output.len() + size > most {
                self.send_down_to(most - size).await?;
            }
        }
        if is_slow_to_encode {
            adapter::embedded::blocking(|| self.answer(reply));
        } else {
            self.answer(reply);
        }
        if self.output.len() >= self.count_at {
            self.count_output().await?;
        }
        Ok(())
    }
}

/// Finds the command, and checks what can be checked without running it, in Redis's order.
fn admit(args: &[&[u8]], refused: impl FnOnce(&Found) -> Option<Stop>) -> Outcome<Found> {
    let found = find(args)?;
    if let Some(stop) = refused(&found) {
        return Err(stop);
    }
    if !found.spec.flags.has(Flags::WRITE) {
        return Ok(found);
    }
    if matches!(found.spec.handler, Handler::Nested(_)) {
        command::nested_call(found.spec, args)?;
    }
    if names_reserved_key(found.spec, args) { Err(RESERVED_KEY) } else { Ok(found) }
}

/// Whether a command would write under a name that storages keep for themselves.
fn names_reserved_key(spec: &Spec, args: &[&[u8]]) -> bool {
    let is_reserved = |arg: &&[u8]| arg.starts_with(adapter::RESERVED);
    // Which arguments are keys is looked at only where one of them could be such a key.
    args.iter().any(is_reserved) && spec.key_indices(args).into_iter().any(|index| is_reserved(&args[index]))
}

/// A browser that was led here: it would send commands of an attacker's choice in the body of its request.
fn is_http(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}
