//! Blocking commands. As in Redis, the rest of the pipeline waits, but push messages are still delivered.

use std::time::{Duration, Instant};

use adapter::batch::Scope;
use adapter::command::Deferral;
use adapter::command::blocking::Wait;
use adapter::command::text::WRONG_TYPE;
use adapter::shard::MOVING;
use adapter::usage::{MEMORY_EXCEEDED, WORK_EXCEEDED};
use adapter::{CommandBuffer, ReadCall, Reply, Stop};
use bytes::Bytes;
use conf::Consistency;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::blocked::{Pop, Waiting};
use crate::clients::Directive;
use crate::connection::Connection;
use crate::connection::closed::Closed;
use crate::connection::routing::redirect;
use crate::connection::socket::at;
use crate::resp::errors::RespError;
use crate::resp::lookup::Found;

/// The delay before a blocked `XREAD` retries a failed read.
const READ_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The shortest and the longest pause between the local reads by which a blocked `XREADGROUP … CLAIM` finds claimable
/// entries. The longest bounds the delay after `XNACK`, which does not change the key and so wakes no client.
const CLAIM_PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(200));
/// The minimum ratio of a pause to the duration of the preceding read.
const CLAIM_PAUSE_FACTOR: u32 = 20;

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Runs a command that blocks if no data is available. A pop that `has_missed` in the log blocks at once.
    pub(super) async fn run_blocking(
        &mut self,
        found: Found,
        args: &[&[u8]],
        wait: Wait,
        has_missed: bool,
    ) -> Result<(), Closed> {
        self.counts.add(found);
        self.counts.show_last(&self.caller);
        let began = Instant::now();
        if !wait.takes() {
            let reply = self.run_blocking_xread(found, args, wait).await?;
            self.counts.end_group(&self.caller, began.elapsed());
            return self.put_owned(reply).await;
        }
        if self.caller.shared.blocked.wind_down.has_begun() {
            return Err(self.hold_until_closed().await);
        }
        let taken = if has_missed { None } else { self.take_now(found, args, &wait).await? };
        let (reply, worked) = match taken {
            Some(reply) => (reply, began.elapsed()),
            // Time spent blocked does not count for the slow log.
            None => (self.wait_for_turn(found, args, wait, began).await?, Duration::ZERO),
        };
        if let Reply::Error(text) = &reply
            && text.starts_with("NOPERM ")
        {
            // The user lost the permission while blocked, so the command did not run.
            self.counts.discard_group();
            self.caller.refresh_user().await?;
            self.caller.not_allowed(&found, args);
            let refusal = self.reject(args, Stop::Error(text.clone())).await;
            return self.put(&refusal).await;
        }
        self.caller.count_failure(found, &reply);
        self.counts.end_group(&self.caller, began.elapsed());
        self.caller.note_if_slow(worked, || args.to_vec(), 0);
        self.put_owned(reply).await
    }

    /// Holds a blocking pop during a shutdown. Returns why the connection ends.
    async fn hold_until_closed(&mut self) -> Closed {
        loop {
            if let Err(closed) = self.socket.stand_by(&mut self.caller).await {
                return closed;
            }
        }
    }

    /// Tries the pop without blocking. If none of the keys exists, nothing is written to the log.
    async fn take_now(&mut self, found: Found, args: &[&[u8]], wait: &Wait) -> Result<Option<Reply>, Closed> {
        let database = self.caller.session.database;
        let user = &self.caller.session.user;
        let in_log = match self.caller.in_log(database, found.spec, args, false) {
            Ok(in_log) => in_log.by_user(user),
            Err(stop) => return Ok(Some(Reply::from(stop))),
        };
        // `XREADGROUP` on a missing key must fail instead of blocking.
        let needs_log = wait.group.is_some();
        if !needs_log && !self.has_any(&wait.keys).await {
            // This node may be behind. Blocking, and the nil that may follow, claim that the keys were empty.
            if let Err(error) = self.store.barrier(&self.caller, Consistency::Linearizable).await {
                return Ok(Some(error.reply()));
            }
            if !self.has_any(&wait.keys).await {
                return Ok(None);
            }
        }
        let mut commands = CommandBuffer::default();
        in_log.push(&mut commands, args);
        let mut needed = None;
        loop {
            let reply_limit = match self.reserve_replies(needed, true).await {
                Ok(limit) => limit,
                Err(reply) => return Ok(Some(reply)),
            };
            let scope = Scope { reply_limit, ..Scope::new(self.caller.shared.command_limits().await) };
            // A shutdown may have begun meanwhile.
            if !self.caller.shared.blocked.wind_down.admit_pop() {
                return Err(self.hold_until_closed().await);
            }
            let pops = vec![Pop { place: 0, database, wait: wait.clone() }];
            let proposed = self.store.propose(&mut self.caller, commands.clone().in_scope(scope), pops).await;
            let mut replies = proposed.unwrap_or_else(|reply| vec![reply]);
            if replies == [MOVING.into()] {
                if let Err(reply) = self.await_move().await {
                    return Ok(Some(reply));
                }
                continue;
            }
            needed = Deferral::of(&replies)
                .and_then(|it| self.caller.account.next_reply_limit(it, 1, reply_limit));
            if needed.is_none() {
                return Ok(replies.pop().filter(|reply| !matches!(reply, Reply::Null | Reply::NullArray)));
            }
        }
    }

    /// Whether one of the keys exists in this node's storage.
    async fn has_any(&self, keys: &[Bytes]) -> bool {
        let exists = [Bytes::from_static(b"EXISTS")].into_iter().chain(keys.iter().cloned()).collect();
        self.caller.shared.handle.adapter().read(self.caller.session.database, exists, 0).await.reply
            != Reply::Integer(0)
    }

    async fn wait_for_turn(
        &mut self,
        found: Found,
        args: &[&[u8]],
        wait: Wait,
        began: Instant,
    ) -> Result<Reply, Closed> {
        let deadline = wait.timeout.and_then(|timeout| began.checked_add(timeout));
        let checks = wait.claim_checks();
        loop {
            let waiting = self.caller.shared.blocked.wait(
                &self.caller.account,
                self.caller.session.database,
                wait.clone(),
            );
            self.caller.client.shown().is_blocked = true;
            let ended = self.until_answered(found, args, &waiting, &checks, deadline).await;
            self.caller.client.shown().is_blocked = false;
            self.store.forget_barrier();
            self.caller.held_until = None;
            drop(waiting);
            if let Some(reply) = ended? {
                return Ok(reply);
            }
            if let Some(reply) = self.take_now(found, args, &wait).await? {
                return Ok(reply);
            }
        }
    }

    /// How long to wait before the next check for claimable entries; none if there is one now.
    async fn pause_before_claim(&self, checks: &[Vec<Bytes>]) -> Option<Duration> {
        let (began, (shortest, mut pause)) = (Instant::now(), CLAIM_PAUSES);
        let handle = &self.caller.shared.handle;
        for check in checks {
            match handle
                .adapter()
                .read(self.caller.session.database, check.clone(), handle.now_ms())
                .await
                .reply
            {
                Reply::Integer(0) => return None,
                Reply::Integer(ms) => pause = pause.min(Duration::from_millis(ms.unsigned_abs())),
                _ => {}
            }
        }
        Some(pause.max(shortest).max(began.elapsed() * CLAIM_PAUSE_FACTOR))
    }

    /// The reply; none if the client has left the queue in order to claim pending entries.
    async fn until_answered(
        &mut self,
        found: Found,
        args: &[&[u8]],
        waiting: &Waiting,
        claim_checks: &[Vec<Bytes>],
        deadline: Option<Instant>,
    ) -> Result<Option<Reply>, Closed> {
        let mut next_check = (!claim_checks.is_empty()).then(|| Instant::now() + CLAIM_PAUSES.0);
        loop {
            if next_check.is_some_and(|at| at <= Instant::now()) {
                let pause = self.pause_before_claim(claim_checks).await;
                let is_in_time = deadline.is_none_or(|deadline| Instant::now() < deadline);
                if pause.is_none() && is_in_time && waiting.give_up() {
                    return Ok(None);
                }
                next_check = Some(Instant::now() + pause.unwrap_or(CLAIM_PAUSES.0));
            }
            if let Some(answer) = waiting.answer() {
                if let Some(index) = answer.index {
                    self.store.wrote(&mut self.caller, index);
                }
                self.socket.reservation = answer.reservation;
                return Ok(Some(answer.reply));
            }
            self.caller.refresh_routing();
            if let Some(moved) = redirect(&self.caller, found.spec, args)
                && waiting.give_up()
            {
                return Ok(Some(moved));
            }
            let is_late = deadline.is_some_and(|deadline| deadline <= Instant::now());
            if is_late && waiting.give_up() {
                return Ok(Some(Reply::NullArray));
            }
            let has_turn = waiting.has_turn();
            let stand_by = async {
                // Hold back invalidations caused by the client's own pop until after its reply.
                if has_turn {
                    self.socket.stand_by_silently(&mut self.caller).await
                } else {
                    self.socket.stand_by(&mut self.caller).await
                }
            };
            tokio::select! {
                stood = stand_by => match stood {
                    // A draining connection receives the reply to a pop that is in flight.
                    Err(Closed::Asked) if self.caller.client.directive() == Directive::Drain && !waiting.give_up() => {
                        self.caller.client.asked().await;
                    }
                    stood => stood?,
                },
                // Past the deadline, a pop is in flight. Its completion wakes the connection.
                () = at(deadline.filter(|_| !is_late).into_iter().chain(next_check).min()) => {}
            }
        }
    }

    /// Blocking `XREAD`: reads now, and again whenever one of its keys changes on this node.
    async fn run_blocking_xread(
        &mut self,
        found: Found,
        args: &[&[u8]],
        mut wait: Wait,
    ) -> Result<Reply, Closed> {
        let (timeout, database) = (wait.timeout, self.caller.session.database);
        // Register before the first read, so that no change is missed.
        let waiting = self.caller.shared.blocked.wait(&self.caller.account, database, wait.clone());
        let first = wait.first_look().into_iter().map(|args| ReadCall { database, args });
        let mut seen = match self.read_together(first.collect(), &[]).await {
            Ok(seen) => seen.into_iter(),
            Err(reply) => return Ok(reply),
        };
        match seen.next() {
            Some(Reply::Null | Reply::NullArray) | None => wait.begin_behind(seen.as_slice()),
            Some(reply) => return Ok(reply),
        }
        // Without a stream's last ID, `$` would deliver old entries.
        if let Some(error) =
            seen.find(|reply| [MEMORY_EXCEEDED, WORK_EXCEEDED].map(Reply::error).contains(reply))
        {
            return Ok(error);
        }
        drop(seen);
        self.caller.client.shown().is_blocked = true;
        let deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        let ended = self.until_read(found, args, &wait, &waiting, deadline).await;
        self.caller.client.shown().is_blocked = false;
        self.store.forget_barrier();
        ended
    }

    async fn until_read(
        &mut self,
        found: Found,
        args: &[&[u8]],
        wait: &Wait,
        waiting: &Waiting,
        deadline: Option<Instant>,
    ) -> Result<Reply, Closed> {
        let mut look_again = None;
        loop {
            // `CLIENT UNBLOCK`
            if let Some(answer) = waiting.answer() {
                return Ok(answer.reply);
            }
            self.caller.refresh_routing();
            if let Some(moved) = redirect(&self.caller, found.spec, args) {
                return Ok(moved);
            }
            if waiting.is_to_look() || look_again.is_some_and(|at| at <= Instant::now()) {
                look_again = None;
                let call = ReadCall { database: self.caller.session.database, args: wait.call() };
                match self.read_together(vec![call], &[]).await.map(|mut replies| replies.pop()) {
                    Ok(Some(Reply::Null | Reply::NullArray) | None) => {}
                    // The key may become a stream again.
                    Ok(Some(error)) if wait.keys.len() == 1 && error == Reply::from(WRONG_TYPE) => {}
                    Ok(Some(reply)) => return Ok(reply),
                    // Stay blocked through transient errors, such as an election.
                    Err(_) => look_again = Some(Instant::now() + READ_RETRY_DELAY),
                }
            }
            if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                return Ok(Reply::NullArray);
            }
            tokio::select! {
                stood = self.socket.stand_by(&mut self.caller) => stood?,
                () = at(deadline.into_iter().chain(look_again).min()) => {}
            }
        }
    }
}
