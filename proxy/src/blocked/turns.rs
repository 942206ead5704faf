//! The turn of clients that wait at this node: their calls are made.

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
    /// Makes the calls of these clients for a key that has something, in this order; says what became of each.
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

    /// Ends the turns of clients whose calls were made, each behind a look at the key, in the entry of this index.
    pub(super) fn end_turns<'a>(
        self: &Arc<Self>,
        waiters: impl Iterator<Item = &'a Arc<Waiter>>,
        index: Result<u64, &ProposeError>,
        replies: Vec<Reply>,
    ) -> Vec<Turn> {
        let mut replies = replies.into_iter();
        let end = |waiter: &Arc<Waiter>| match index {
            Ok(index) => self.end_turn(waiter, index, [replies.next(), replies.next()]),
            // Nobody can tell whether the client has got something: it is told so, as after any write.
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

    /// The client's call has been made; what it got goes to it, or back.
    fn end_turn(self: &Arc<Self>, waiter: &Waiter, index: u64, replies: [Option<Reply>; 2]) -> Turn {
        let [kind, reply] = replies;
        // A group that is gone has an error for its consumers.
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

/// The call, behind a look at the key: one that has become something else is none that the client waits for.
pub(super) fn push_call(commands: &mut CommandBuffer, waiter: &Waiter, key: &DatabaseKey) {
    commands.push_in(Some(key.database), &[b"TYPE", &key.key]);
    // Since it has come, its user may have got other rights.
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
