//! The read index protocol, with one quorum round shared by all waiting reads.
//!
//! A read is linearizable if it sees every write that was acknowledged, or returned by another read, before it started.
//! The leader guarantees that without a log entry, in a *round*:
//!
//! 1. It records its vote V, which must be committed and its own, and its [`watermark`](crate::read::watermark) R, the
//!    highest index that any node may have exposed. It must have applied an entry of its own term, so that it knows
//!    everything that earlier leaders committed.
//! 2. It asks voters whether V is still the highest vote that they have seen. If a quorum confirms (including the
//!    leader, and in each half of a joint configuration), R is the read index.
//! 3. The read waits until the local storage has applied R.
//!
//! **Why R suffices.** A write is acknowledged or read only after it is applied, and a node applies only entries that
//! its leader announced as committed after raising the watermark. Consider a write acknowledged or read before the
//! round started. Under this leader, its index is at most R. Under an earlier leader, it precedes this term's first
//! entry, so it is also at most R. A later leader, with a vote above V, would have needed grants from a quorum before
//! the round started. That quorum shares a node with the round's, and that node would not have confirmed V: a vote is
//! saved before it is granted, and saving sets the value that `/raft/confirm` reads. Votes are compared because local
//! metrics prove nothing while a partition hides a successor.
//!
//! **Sharing.** One round is in flight at a time. Reads that arrive meanwhile cannot use it, because its R may be too
//! old, so they share the next. A follower batches its requests to the leader in the same way. When no round is in
//! flight, a read runs one in its own task; subsequent rounds run in a spawned task.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::{Duration, Instant};

use crate::host::{Bug, has_bug};
use crate::task::finishing::SpawnOnDrop;
use crate::time::alarm::Alarm;
use crate::types::NodeId;

/// Why there is no read index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Refused {
    /// The node is not the leader, or not yet. Another node may be.
    NotLeader,
    /// The leader could not confirm in time that it leads.
    NoQuorum,
}

/// The result of a read index round.
pub(crate) type Index = Result<u64, Refused>;

/// Reads that wait for the next round.
#[derive(Default)]
pub(crate) struct Rounds(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    reads: Vec<oneshot::Sender<Index>>,
    /// A round is in flight, and its task checks for waiting reads afterwards.
    is_in_flight: bool,
}

impl Rounds {
    /// Returns the result of the first round that starts after this call. Starts one if none is in flight.
    pub(crate) async fn next<F>(self: &Arc<Self>, round: impl Fn() -> F + Send + Sync + 'static) -> Index
    where
        F: Future<Output = Index> + Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let begins = {
            let mut waiting = self.lock();
            waiting.reads.push(sender);
            !std::mem::replace(&mut waiting.is_in_flight, true)
        };
        if begins {
            let rounds = Arc::clone(self);
            let first = async move {
                if rounds.run(&round).await {
                    crate::spawn(async move { while rounds.run(&round).await {} });
                }
            };
            SpawnOnDrop::new(first).await;
        }
        receiver.await.unwrap_or(Err(Refused::NotLeader))
    }

    /// Runs a round for the waiting reads. Returns whether more reads have arrived meanwhile.
    async fn run<F: Future<Output = Index>>(&self, round: impl Fn() -> F) -> bool {
        let mut reads = std::mem::take(&mut self.lock().reads);
        let index = round().await;
        if has_bug(Bug::ReusedReadIndex) {
            reads.append(&mut self.lock().reads);
        }
        for read in reads {
            // The read may have been cancelled.
            let _ = read.send(index);
        }
        let mut waiting = self.lock();
        waiting.is_in_flight = !waiting.reads.is_empty();
        waiting.is_in_flight
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The voters, as one set or, in a joint configuration, as two.
pub(crate) type Voters = Arc<Vec<BTreeSet<NodeId>>>;

/// Counts grants until each voter set has a majority.
pub(crate) struct Quorum {
    configs: Voters,
    granted: BTreeSet<NodeId>,
}

impl Quorum {
    pub(crate) fn new(configs: Voters) -> Self {
        Self { configs, granted: BTreeSet::new() }
    }

    pub(crate) fn grant(&mut self, node: NodeId) {
        self.granted.insert(node);
    }

    pub(crate) fn reached(&self) -> bool {
        !self.configs.is_empty() && self.configs.iter().all(|config| has_majority(config, &self.granted))
    }

    /// How many of `candidates`, in their order, make a quorum together with the grants; all if none do.
    fn enough(&self, candidates: &[NodeId]) -> usize {
        let mut granted = self.granted.clone();
        let needed = candidates.iter().position(|node| {
            granted.insert(*node);
            self.configs.iter().all(|config| has_majority(config, &granted))
        });
        needed.map_or(candidates.len(), |position| position + 1)
    }
}

fn has_majority(config: &BTreeSet<NodeId>, granted: &BTreeSet<NodeId>) -> bool {
    config.intersection(granted).count() * 2 > config.len()
}

/// Collects a quorum with few requests. Asks only as many peers as needed, the previously fastest first, and the rest
/// after a denial or after `patience`. A dead peer therefore delays only one round.
pub(crate) struct Survey {
    order: Vec<NodeId>,
    patience: Duration,
    alarm: Alarm,
}

impl Survey {
    pub(crate) fn new(patience: Duration) -> Self {
        Self { order: Vec::new(), patience, alarm: Alarm::default() }
    }

    /// Returns whether a quorum confirms, as soon as one has or all peers have replied. Has no timeout of its own.
    pub(crate) async fn run<F>(
        &mut self,
        mut quorum: Quorum,
        peers: &[NodeId],
        ask: impl Fn(NodeId) -> F,
    ) -> bool
    where
        F: Future<Output = bool> + Send,
    {
        if quorum.reached() {
            return true;
        }
        self.order.retain(|node| peers.contains(node));
        let new: Vec<NodeId> = peers.iter().filter(|node| !self.order.contains(node)).copied().collect();
        self.order.extend(new);

        let mut rest = self.order.split_off(quorum.enough(&self.order)).into_iter();
        let mut silent = std::mem::take(&mut self.order);
        let ask = move |node: NodeId| ask(node).map(move |answer| (node, answer));
        let mut asked: FuturesUnordered<_> = silent.iter().copied().map(&ask).collect();
        let (mut yes, mut no) = (Vec::new(), Vec::new());
        let patience_ends = Instant::now() + self.patience;
        loop {
            let hurried = rest.len() > 0;
            let answer = tokio::select! {
                biased;
                answer = asked.next() => answer,
                () = self.alarm.at(patience_ends), if hurried => None,
            };
            silent.retain(|node| answer.is_none_or(|(answered, _)| answered != *node));
            if let Some((node, true)) = answer {
                quorum.grant(node);
                yes.push(node);
            } else {
                no.extend(answer.map(|(node, _)| node));
                silent.extend(rest.as_slice());
                asked.extend(rest.by_ref().map(&ask));
            }
            let reached = quorum.reached();
            if reached || asked.is_empty() {
                // Next order: peers that confirmed, were not asked, were slow, denied.
                self.order.extend(yes);
                self.order.extend(rest);
                self.order.extend(silent);
                self.order.extend(no);
                return reached;
            }
        }
    }
}

/// The read index rounds of this node as leader and as follower.
#[derive(Clone, Default)]
pub(crate) struct ReadIndex {
    pub(crate) leader: Arc<Rounds>,
    pub(crate) follower: Arc<Rounds>,
    /// Follower rounds for which the leader's lease suffices.
    pub(crate) follower_by_lease: Arc<Rounds>,
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use tokio::sync::Notify;
    use tokio::task::JoinHandle;

    use super::*;

    fn quorum(configs: &[&[NodeId]]) -> Quorum {
        let mut quorum =
            Quorum::new(Arc::new(configs.iter().map(|config| config.iter().copied().collect()).collect()));
        quorum.grant(1);
        quorum
    }

    #[test]
    fn a_joint_configuration_needs_a_majority_of_both_halves() {
        let mut joint = quorum(&[&[1, 2, 3], &[1, 4, 5]]);
        joint.grant(2);
        assert!(!joint.reached());
        joint.grant(4);
        assert!(joint.reached());
        assert!(quorum(&[&[1]]).reached());
        assert!(!Quorum::new(Voters::default()).reached());
    }

    #[tokio::test]
    async fn a_survey_asks_no_more_peers_than_it_needs() {
        let asked = AtomicU64::new(0);
        let ask = |_| {
            asked.fetch_add(1, Ordering::Relaxed);
            std::future::ready(true)
        };
        let mut survey = Survey::new(Duration::from_secs(10));
        assert!(survey.run(quorum(&[&[1, 2, 3]]), &[2, 3], ask).await);
        assert_eq!(asked.load(Ordering::Relaxed), 1);
    }

    #[tokio::test]
    async fn a_silent_peer_delays_one_round_and_is_then_asked_last() {
        let mut survey = Survey::new(Duration::from_millis(5));
        let ask = |node| async move { if node == 2 { std::future::pending().await } else { true } };
        assert!(survey.run(quorum(&[&[1, 2, 3]]), &[2, 3], ask).await);
        assert_eq!(survey.order, [3, 2]);
    }

    #[tokio::test]
    async fn a_survey_fails_without_a_majority_of_confirmations() {
        let mut survey = Survey::new(Duration::from_millis(5));
        assert!(!survey.run(quorum(&[&[1, 2, 3]]), &[2, 3], |_| std::future::ready(false)).await);
    }

    /// Rounds that complete when the test releases them, and return their sequence number.
    #[derive(Clone, Default)]
    struct Numbered {
        rounds: Arc<Rounds>,
        begun: Arc<AtomicU64>,
        go: Arc<Notify>,
    }

    impl Numbered {
        fn read(&self) -> JoinHandle<Index> {
            let Self { rounds, begun, go } = self.clone();
            let round = move || {
                let (number, go) = (begun.fetch_add(1, Ordering::SeqCst) + 1, go.clone());
                async move {
                    go.notified().await;
                    Ok(number)
                }
            };
            tokio::spawn(async move { rounds.next(round).await })
        }

        async fn until_begun(&self, number: u64) {
            while self.begun.load(Ordering::SeqCst) < number {
                tokio::task::yield_now().await;
            }
        }

        async fn until_waiting(&self, reads: usize) {
            while self.rounds.lock().reads.len() < reads {
                tokio::task::yield_now().await;
            }
        }
    }

    #[tokio::test]
    async fn reads_that_arrive_during_a_round_share_the_next_one() {
        let rounds = Numbered::default();
        let first = rounds.read();
        rounds.until_begun(1).await;
        let late: Vec<_> = (0..20).map(|_| rounds.read()).collect();
        rounds.until_waiting(20).await;
        rounds.go.notify_one();
        assert_eq!(first.await.unwrap(), Ok(1));
        rounds.until_begun(2).await;
        rounds.go.notify_one();
        for read in late {
            assert_eq!(read.await.unwrap(), Ok(2));
        }
        // No round runs without a waiting read, so the next read starts round 3.
        let next = rounds.read();
        rounds.until_begun(3).await;
        rounds.go.notify_one();
        assert_eq!(next.await.unwrap(), Ok(3));
    }

    #[tokio::test]
    async fn cancelling_a_read_does_not_cancel_the_shared_round() {
        let rounds = Numbered::default();
        let first = rounds.read();
        rounds.until_begun(1).await;
        let second = rounds.read();
        rounds.until_waiting(1).await;
        first.abort();
        assert!(first.await.unwrap_err().is_cancelled());
        rounds.go.notify_one();
        rounds.until_begun(2).await;
        rounds.go.notify_one();
        assert_eq!(second.await.unwrap(), Ok(2));
    }
}
