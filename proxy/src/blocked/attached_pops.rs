//! Appends the pops of blocked clients to the write that pushes their elements. As in Redis, no other client sees the
//! elements in between, and the pops need no log entry of their own. A `BLMOVE` in turn serves the clients blocked on
//! its destination.
//!
//! This applies when the writer and the blocked clients are connected to the leader, and to commands that only add
//! elements or move one. Otherwise clients are served after the key has changed ([`handover`](super::handover)).

use std::collections::VecDeque;
use std::sync::Arc;

use adapter::batch::Scope;
use adapter::command::{attribution, resolve};
use adapter::keyspace::Kind;
use adapter::{CommandBuffer, DatabaseKey};
use bytes::Bytes;
use raft::{Committed, ProposeError};

use super::Blocked;
use super::message::Turn;
use super::put_back::Pop;
use super::queue::Offer;
use super::turns::{pops_of, push_call};
use super::waiters::Waiter;

/// The maximum number of pops appended to one write. Further clients are served after it.
const MAX_ATTACHED_POPS: usize = 32;
/// Larger writes are not scanned for pushes.
const MAX_SCANNED_BYTES: usize = 64 * 1024;

/// Elements that a command adds to a key.
struct PushedElements {
    key: DatabaseKey,
    kind: Kind,
    /// An upper bound on the number of elements.
    count: usize,
}

impl PushedElements {
    /// The elements that a command adds, judging by its arguments alone.
    fn of(database: u8, args: &[&[u8]]) -> Option<Self> {
        let args = attribution::called(args);
        let (place, kind, count) = match resolve(args).ok()?.name {
            "lpush" | "rpush" => (1, Kind::List, args.len().saturating_sub(2)),
            "lmove" | "rpoplpush" | "blmove" | "brpoplpush" => (2, Kind::List, 1),
            "zadd" => (1, Kind::SortedSet, (args.len() / 2).saturating_sub(1)),
            "zincrby" => (1, Kind::SortedSet, 1),
            // Every consumer group receives the entry.
            "xadd" => (1, Kind::Stream, MAX_ATTACHED_POPS),
            _ => return None,
        };
        let key = Bytes::copy_from_slice(args.get(place)?);
        Some(Self { key: DatabaseKey { database, key }, kind, count })
    }

    /// The elements that each command adds, in command order.
    fn all_of(commands: &CommandBuffer) -> VecDeque<Self> {
        let (mut commands, mut args, mut gifts) = (commands.commands(), Vec::new(), VecDeque::new());
        while let Ok(true) = commands.next_into(&mut args) {
            gifts.extend(Self::of(commands.database().unwrap_or(0), &args));
        }
        gifts
    }
}

/// The blocked clients whose pops were appended to a write, each with the key that it pops from.
#[must_use]
pub(crate) struct AttachedPops(Vec<(DatabaseKey, Arc<Waiter>)>);

impl AttachedPops {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Blocked {
    /// Appends the pops of the local clients that are blocked on the keys that `commands` push to. If any clients are
    /// returned, the caller must pass them to `propose_with_pops` without awaiting in between: they are reserved.
    pub(crate) fn attach_pops(&self, commands: &mut CommandBuffer) -> AttachedPops {
        let is_scanned = !self.queue.is_empty() && commands.bytes().len() <= MAX_SCANNED_BYTES;
        AttachedPops(if is_scanned { self.join(commands) } else { Vec::new() })
    }

    /// Proposes `commands`, serves the attached clients, and returns the replies to the first `own` commands, which
    /// are the caller's. `pops` are the blocking pops among those.
    pub(crate) async fn propose_with_pops(
        self: &Arc<Self>,
        commands: CommandBuffer,
        own: usize,
        pops: Vec<Pop>,
        AttachedPops(joined): AttachedPops,
    ) -> Result<Committed, ProposeError> {
        let this = Arc::clone(self);
        // Spawned so that the blocked clients are served even if the writer disconnects.
        let done = self.in_flight.spawn(async move {
            let of_joined = || pops_of(own, joined.iter().map(|(_, waiter)| waiter));
            let pops = || pops.into_iter().chain(of_joined()).collect();
            let mut outcome = this.propose_pops(commands, pops).await;
            let replies = match &mut outcome {
                Ok(committed) => committed.replies.split_off(own.min(committed.replies.len())),
                Err(_) => Vec::new(),
            };
            let index = outcome.as_ref().map(|committed| committed.index);
            let turns = this.end_turns(joined.iter().map(|(_, waiter)| waiter), index, replies, None);
            for ((key, waiter), turn) in joined.iter().zip(turns) {
                this.settle(key, waiter.id, turn);
            }
            outcome
        });
        done.await.unwrap_or(Err(ProposeError::Unknown))
    }

    /// Appends the pops of clients blocked on the pushed keys, following chains of `BLMOVE`.
    fn join(&self, commands: &mut CommandBuffer) -> Vec<(DatabaseKey, Arc<Waiter>)> {
        let mut gifts = PushedElements::all_of(commands);
        let mut joined = Vec::new();
        while let Some(PushedElements { key, kind, count }) = gifts.pop_front() {
            for id in self.queue.claim(&key, kind, count.min(MAX_ATTACHED_POPS - joined.len())) {
                match self.eligible(id) {
                    Some(waiter) if waiter.begin_turn() => {
                        // If the reply is large, the pop is deferred, and the client gets a turn of its own.
                        let (mut pop, account) = (CommandBuffer::default(), &waiter.account);
                        push_call(&mut pop, &waiter, &key);
                        let scope = Scope::new(account.shared.known_command_limits());
                        commands.append(
                            &pop.in_scope(Scope { reply_limit: account.free_reply_limit(), ..scope }),
                        );
                        let call = waiter.wait.call();
                        let call: Vec<&[u8]> = call.iter().map(|arg| &arg[..]).collect();
                        gifts.extend(PushedElements::of(key.database, &call));
                        joined.push((key.clone(), waiter));
                    }
                    Some(_) => self.settle(&key, id, Turn::Busy),
                    None => self.settle(&key, id, Turn::Gone),
                }
            }
        }
        joined
    }

    /// Records the outcome of a pop and rechecks the key, because the client was skipped while the pop was in flight.
    fn settle(&self, key: &DatabaseKey, id: u64, turn: Turn) {
        let offer = Offer { node: None, process: self.process, ids: vec![id] };
        self.queue.settle(key, &offer, Some(&[turn]));
        self.queue.changed(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blocked::Waiting;
    use crate::connection::fixture::Fixture;
    use crate::shared::account::Account;

    /// Returns a node on which `count` clients are blocked on the list `k`.
    async fn blocked_clients(count: usize) -> (Fixture, Vec<Waiting>) {
        let node = Fixture::start().await;
        let blocked = &node.shared.blocked;
        blocked.queue.reset(Some(Default::default()));
        assert!(blocked.inform_queue(true));
        let args: [&[u8]; 3] = [b"BLPOP", b"k", b"0"];
        let wait = adapter::command::blocking::Wait::of(resolve(&args).unwrap(), &args).unwrap();
        let account = Account::new(Arc::clone(&node.shared), Arc::clone(&node.client));
        let clients = (0..count).map(|_| blocked.wait(&account, 0, wait.clone())).collect();
        (node, clients)
    }

    #[tokio::test]
    async fn one_write_serves_a_limited_number_of_clients() {
        for n in MAX_ATTACHED_POPS - 1..=MAX_ATTACHED_POPS + 1 {
            let (mut node, clients) = blocked_clients(n).await;
            assert_eq!(node.run(&format!("RPUSH k{}", " e".repeat(n))).await, format!(":{n}\r\n"));
            assert_eq!(clients.iter().filter_map(Waiting::answer).count(), n.min(MAX_ATTACHED_POPS));
        }
    }

    #[tokio::test]
    async fn an_attached_pop_has_the_limits_of_any_write() {
        let (node, _clients) = blocked_clients(1).await;
        let (limits, mut batch) = (node.shared.command_limits().await, CommandBuffer::default());
        batch.push(&[b"RPUSH", b"k", b"e"]);
        assert!(!node.shared.blocked.attach_pops(&mut batch).is_empty());
        let mut commands = batch.commands();
        while commands.next_into(&mut Vec::new()).unwrap() {}
        assert!(limits.disk < u64::MAX && commands.limits() == limits);
    }

    #[tokio::test]
    async fn pops_are_attached_only_to_small_writes() {
        let mut empty = CommandBuffer::default();
        empty.push(&[b"RPUSH", b"k", b""]);
        let empty = empty.in_scope(Scope::new(adapter::usage::Usage::default()));
        for n in MAX_SCANNED_BYTES - 1..=MAX_SCANNED_BYTES + 1 {
            let (mut node, clients) = blocked_clients(1).await;
            assert_eq!(node.run(&format!("RPUSH k {}", "e".repeat(n - empty.bytes().len()))).await, ":1\r\n");
            assert_eq!(clients[0].answer().is_some(), n <= MAX_SCANNED_BYTES, "{n}");
        }
    }
}
