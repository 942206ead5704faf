//! An element that was popped for a client and not delivered goes back to its key.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use adapter::command::blocking::Wait;
use adapter::command::resolve;
use adapter::command::shard::slot_of;
use adapter::shard::is_refusal;
use adapter::{CommandBuffer, Reply, failpoint};
use bytes::Bytes;
use raft::Handle;
use raft::proxies::Unanswered;
use raft::{Committed, ProposeError};
use tokio::sync::oneshot;

use super::Blocked;
use crate::cluster::respondent::{self, Topic};
use crate::sharding;

/// The wait before a rejected put-back is proposed again.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A blocking pop among proposed commands.
#[derive(Clone)]
pub(crate) struct Pop {
    /// The position of its reply.
    pub(crate) place: usize,
    pub(crate) database: u8,
    pub(crate) wait: Wait,
}

impl Blocked {
    /// Proposes commands with pops among them. If the outcome is reported as unknown and they are applied later, the
    /// popped elements are put back.
    pub(super) async fn propose_pops(
        self: &Arc<Self>,
        commands: CommandBuffer,
        pops: impl FnOnce() -> Vec<Pop>,
    ) -> Result<Committed, ProposeError> {
        let (late, applied) = oneshot::channel();
        self.wind_down.note_pop();
        let outcome = self.handle.propose_tracked(commands, late).await;
        self.wind_down.note_pop();
        if outcome == Err(ProposeError::Unknown) {
            let (this, pops) = (Arc::downgrade(self), pops());
            raft::spawn(async move {
                let (Ok(Committed { replies, .. }), Some(this)) = (applied.await, this.upgrade()) else {
                    return;
                };
                // Restoring in reverse preserves the order of the elements.
                let taken = pops
                    .iter()
                    .rev()
                    .filter_map(|pop| Some((pop.database, &pop.wait, replies.get(pop.place)?)));
                this.put_back(taken);
            });
        }
        outcome
    }

    /// Returns the elements in these replies to their keys, as soon as the cluster accepts writes.
    pub(super) fn put_back<'a>(&self, taken: impl IntoIterator<Item = (u8, &'a Wait, &'a Reply)>) {
        let calls =
            taken.into_iter().filter_map(|(database, wait, reply)| Some((database, wait.put_back(reply)?)));
        self.restore(calls.collect());
    }

    /// Handles the calls that another shard has passed on.
    pub(crate) fn take_moved(&self, question: &[u8]) -> Option<Bytes> {
        self.restore(postcard::from_bytes(question).ok()?);
        Some(Bytes::new())
    }

    fn restore(&self, calls: Vec<Call>) {
        if !calls.is_empty() {
            failpoint::reached("put-back");
            let handle = self.handle.clone();
            self.in_flight.spawn(async move {
                if let Err(error) = run_all(&handle, calls).await {
                    tracing::warn!(error, "an element that its client did not receive could not be put back");
                }
            });
        }
    }
}

/// A database, and the command that puts an element back.
type Call = (u8, Vec<Bytes>);

fn borrowed(call: &[Bytes]) -> Vec<&[u8]> {
    call.iter().map(|arg| &arg[..]).collect()
}

/// Runs each call once, on whichever shard has its key. Returns the last error.
async fn run_all(handle: &Handle, mut calls: Vec<Call>) -> Result<(), String> {
    let mut outcome = Ok(());
    loop {
        let mut commands = CommandBuffer::default();
        calls.iter().for_each(|(database, call)| commands.push_in(Some(*database), &borrowed(call)));
        match handle.propose(commands).await {
            Ok(done) => {
                let mut refused = Vec::new();
                for (call, reply) in calls.into_iter().zip(done.replies) {
                    match reply {
                        Reply::Error(text) if is_refusal(&text) => refused.push(call),
                        Reply::Error(text) => outcome = Err(text.into_owned()),
                        _ => {}
                    }
                }
                calls = pass_on(handle, refused, &mut outcome).await;
            }
            Err(ProposeError::NoLeader | ProposeError::Busy) => {}
            Err(error) => return Err(error.to_string()),
        }
        if calls.is_empty() {
            return outcome;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Sends the calls for the keys of other shards there. Returns those that have to be tried again.
async fn pass_on(handle: &Handle, calls: Vec<Call>, outcome: &mut Result<(), String>) -> Vec<Call> {
    let Some(record) = handle.adapter().ownership() else { return calls };
    let mut by_owner = BTreeMap::<_, Vec<Call>>::new();
    for call in calls {
        let args = borrowed(&call.1);
        let slot = resolve(&args).and_then(|spec| slot_of(spec, &args)).ok().flatten();
        by_owner.entry(slot.map_or(record.id, |slot| record.map.owner(slot))).or_default().push(call);
    }
    let mut left = by_owner.remove(&record.id).unwrap_or_default();
    for (owner, calls) in by_owner {
        // Writing plain data to a vector cannot fail.
        let question = respondent::question(Topic::PutBack, &postcard::to_vec(&calls).unwrap_or_default());
        match sharding::ask_once(handle, owner, question).await {
            Ok(_) => {}
            Err(Unanswered::NotSent) => left.extend(calls),
            Err(error) => *outcome = Err(error.to_string()),
        }
    }
    left
}
