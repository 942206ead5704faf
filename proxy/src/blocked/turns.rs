//! Runs the pops of local blocked clients once the leader has selected them.

use std::sync::Arc;

use adapter::command::acl;
use adapter::keyspace::Kind;
use adapter::{CommandBuffer, DatabaseKey, Reply};
use raft::ProposeError;

use super::Blocked;
use super::message::Turn;
use super::put_back::Pop;
use super::waiters::{Answer, Waiter};
use crate::resp::errors::RespError;

impl Blocked {
    /// Proposes the pops of these clients on `key`, in order. Returns the outcome for each.
    pub(super) async fn take_turn(self: &Arc<Self>, key: &DatabaseKey, ids: &[u64]) -> Vec<Turn> {
        let _in_flight = self.in_flight.token();
        let (mut turns, mut taking) = (Vec::with_capacity(ids.len()), Vec::new());
        let mut commands = CommandBuffer::default();
        for id in ids {
            let Some(waiter) = self.eligible(*id) else {
                turns.push(Turn::Gone);
                continue;
            };
            turns.push(Turn::Busy);
            if waiter.begin_turn() {
                push_call(&mut commands, &waiter, key);
                taking.push((turns.len() - 1, waiter));
            }
        }
        if taking.is_empty() {
            return turns;
        }
        let pops = || pops_of(0, taking.iter().map(|(_, waiter)| waiter)).collect();
        let (index, replies) = match self.propose_pops(commands, pops).await {
            Ok(committed) => (Ok(committed.index), committed.replies),
            Err(error) => (Err(error), Vec::new()),
        };
        let ended = self.end_turns(taking.iter().map(|(_, waiter)| waiter), index.as_ref().copied(), replies);
        for ((place, _), turn) in taking.iter().zip(ended) {
            turns[*place] = turn;
        }
        turns
    }

    /// Delivers the results of the log entry at `index`. Each client has two replies: `TYPE` and its pop.
    pub(super) fn end_turns<'a>(
        self: &Arc<Self>,
        waiters: impl Iterator<Item = &'a Arc<Waiter>>,
        index: Result<u64, &ProposeError>,
        replies: Vec<Reply>,
    ) -> Vec<Turn> {
        let mut replies = replies.into_iter();
        let end = |waiter: &Arc<Waiter>| match index {
            Ok(index) => self.end_turn(waiter, index, [replies.next(), replies.next()]),
            // The pop may have been applied. Report the unknown outcome, as for any write.
            Err(error @ ProposeError::Unknown) => {
                waiter.serve(Answer { reply: error.reply(), index: None });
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
    fn end_turn(self: &Arc<Self>, waiter: &Waiter, index: u64, replies: [Option<Reply>; 2]) -> Turn {
        let [kind, reply] = replies;
        // Consumers of a deleted group must receive the error.
        let is_kind = waiter.wait.kind == Kind::Stream
            || matches!(&kind, Some(Reply::Status(kind)) if *kind == waiter.wait.kind.name());
        let Some(reply) = reply.filter(|reply| is_kind && !matches!(reply, Reply::Null | Reply::NullArray))
        else {
            waiter.miss();
            return Turn::Missed;
        };
        if let Some(Answer { reply, .. }) = waiter.serve(Answer { reply, index: Some(index) }) {
            self.put_back([(waiter.database, &waiter.wait, &reply)]);
        }
        Turn::Served
    }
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
