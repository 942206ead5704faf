//! Runs the pops of local blocked clients once the leader has selected them.

use std::sync::Arc;

use adapter::batch::Scope;
use adapter::command::{Deferral, acl};
use adapter::keyspace::Kind;
use adapter::read_memory::Reservation;
use adapter::shard::is_refusal;
use adapter::{CommandBuffer, DatabaseKey, Reply};
use raft::ProposeError;

use super::Blocked;
use super::message::Turn;
use super::put_back::Pop;
use super::waiters::{Answer, Waiter};
use crate::resp::errors::RespError;
use crate::shared::account::{Account, ReplyMemory, reserved_for};

impl Blocked {
    /// Proposes the pops of these clients on `key`, in order. Returns the outcome for each.
    pub(super) async fn take_turn(self: &Arc<Self>, key: &DatabaseKey, ids: &[u64]) -> Vec<Turn> {
        let _in_flight = self.in_flight.token();
        let (mut turns, mut taking) = (Vec::with_capacity(ids.len()), Vec::new());
        for (place, id) in ids.iter().enumerate() {
            let waiter = self.eligible(*id);
            turns.push(if waiter.is_some() { Turn::Busy } else { Turn::Gone });
            taking.extend(waiter.filter(|waiter| waiter.begin_turn()).map(|waiter| (place, waiter)));
        }
        let mut needed = None;
        while let Some(account) = taking.first().map(|(_, waiter)| Arc::clone(&waiter.account)) {
            let memory = reserve_replies(&account, needed, taking.len()).await;
            let scope =
                Scope { reply_limit: memory.limit, ..Scope::new(account.shared.command_limits().await) };
            for (place, waiter) in taking.extract_if(.., |(_, waiter)| waiter.has_left()) {
                waiter.miss();
                turns[place] = Turn::Gone;
            }
            if taking.is_empty() {
                break;
            }
            let mut commands = CommandBuffer::default();
            taking.iter().for_each(|(_, waiter)| push_call(&mut commands, waiter, key));
            let pops = || pops_of(0, taking.iter().map(|(_, waiter)| waiter)).collect();
            let (index, replies) = match self.propose_pops(commands.in_scope(scope), pops).await {
                Ok(committed) => (Ok(committed.index), committed.replies),
                Err(error) => (Err(error), Vec::new()),
            };
            // Each client has two replies.
            let deferral = Deferral::of(&replies).map(|it| Deferral { answered: it.answered / 2, ..it });
            let deferred = taking.split_off(deferral.map_or(taking.len(), |deferral| deferral.answered));
            needed = deferral.zip(deferred.first()).and_then(|(deferral, (_, next))| {
                next.account.next_reply_limit(deferral, deferred.len(), memory.limit)
            });
            let waiters = taking.iter().map(|(_, waiter)| waiter);
            let ended = self.end_turns(waiters, index.as_ref().copied(), replies, memory.reservation);
            for ((place, _), turn) in taking.iter().zip(ended) {
                turns[*place] = turn;
            }
            taking = deferred;
        }
        turns
    }

    /// Delivers the results of the log entry at `index`. Each client has two replies: `TYPE` and its pop.
    pub(super) fn end_turns<'a>(
        self: &Arc<Self>,
        waiters: impl Iterator<Item = &'a Arc<Waiter>>,
        index: Result<u64, &ProposeError>,
        replies: Vec<Reply>,
        reservation: Option<Reservation>,
    ) -> Vec<Turn> {
        let (mut replies, mut shares) =
            (replies.into_iter(), reservation.into_iter().flat_map(Reservation::shares));
        let end = |waiter: &Arc<Waiter>| match index {
            Ok(index) => self.end_turn(waiter, index, [replies.next(), replies.next()], shares.next()),
            // The pop may have been applied. Report the unknown outcome, as for any write.
            Err(error @ ProposeError::Unknown) => {
                waiter.serve(Answer { reply: error.reply(), index: None, reservation: None });
                Turn::Served
            }
            Err(_) => {
                waiter.miss();
                Turn::Busy
            }
        };
        waiters.map(end).collect()
    }

    /// Delivers a popped element, or restores it if the client has disconnected.
    fn end_turn(
        self: &Arc<Self>,
        waiter: &Waiter,
        index: u64,
        [kind, reply]: [Option<Reply>; 2],
        reservation: Option<Reservation>,
    ) -> Turn {
        let is_refused = matches!(&reply, Some(Reply::Error(text)) if is_refusal(text));
        if is_refused || Deferral::of(reply.as_slice()).is_some() {
            waiter.miss();
            return Turn::Busy;
        }
        // Consumers of a deleted group must receive the error.
        let is_kind = waiter.wait.kind == Kind::Stream
            || matches!(&kind, Some(Reply::Status(kind)) if *kind == waiter.wait.kind.name());
        let Some(reply) = reply.filter(|reply| is_kind && !matches!(reply, Reply::Null | Reply::NullArray))
        else {
            waiter.miss();
            return Turn::Missed;
        };
        if let Some(Answer { reply, .. }) = waiter.serve(Answer { reply, index: Some(index), reservation }) {
            self.put_back([(waiter.database, &waiter.wait, &reply)]);
        }
        Turn::Served
    }
}

/// The memory for the replies to this many pops, on the account of the first. Waits only if a limit is `needed`.
async fn reserve_replies(account: &Arc<Account>, needed: Option<u64>, pops: usize) -> ReplyMemory {
    let Some(limit) = needed else {
        let mut guess = account.guess_replies(false);
        // Each client has a free limit of its own.
        guess.limit = guess.limit.max(account.free_reply_limit().map(|limit| limit << pops.ilog2()));
        return guess;
    };
    ReplyMemory { limit: Some(limit), reservation: Some(account.reserve(reserved_for(limit)).await) }
}

/// Appends `TYPE` and the client's pop. If the key has changed type, the client stays blocked instead of failing.
pub(super) fn push_call(commands: &mut CommandBuffer, waiter: &Waiter, key: &DatabaseKey) {
    commands.push_in(Some(key.database), &[b"TYPE", &key.key]);
    // The user's permissions may have changed while the client was blocked.
    let caller = waiter.user().map(|user| acl::prefix_to_check(&user));
    let call: Vec<_> = caller.into_iter().flatten().chain(waiter.wait.call_for(&key.key)).collect();
    commands.push_in(Some(key.database), &call.iter().map(|arg| &arg[..]).collect::<Vec<_>>());
}

/// The pops that [`push_call`] has added for these clients, after `before` other commands.
pub(super) fn pops_of<'a>(
    before: usize,
    waiters: impl Iterator<Item = &'a Arc<Waiter>>,
) -> impl Iterator<Item = Pop> {
    let places = (before + 1..).step_by(2);
    waiters.zip(places).map(|(waiter, place)| Pop {
        place,
        database: waiter.database,
        wait: waiter.wait.clone(),
    })
}
