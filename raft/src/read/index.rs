//! One quorum round for all reads that wait.
//!
//! A read is linearizable if it sees every write that was answered before it began, and every write that another read
//! was answered with before it began. The leader guarantees that without an entry in the log, in a *round*:
//!
//! 1. It notes its vote V, which must be committed and its own, and R, its [`watermark`](crate::read::watermark): what any
//!    storage may show of the log by now. It must have applied an entry of its own term: only then does it know of
//!    everything that earlier leaders have committed.
//! 2. It asks voters whether V is still the highest vote that they have seen. With a quorum of yeses (its own
//!    included, in each half of a joint configuration) R is the read index.
//! 3. The read waits until the local storage has applied R.
//!
//! **Why R suffices.** A write is answered, and shown to a read of any node, only behind an apply; and a node applies
//! only what its leader has told it to be committed, behind the leader's mark. Suppose a write was answered or shown
//! before the round began. If that was under this leader, its index is at most R. If under an earlier one, it is
//! before this term's first entry, and so at most R. A later one, with a vote above V, would have needed grants of
//! a quorum before the round began; that quorum and the round's have a node in common, and that node, asked after
//! its grant, would have said no: a grant is answered only after the vote is saved, and the cell that
//! `/raft/confirm` reads is set by the saving. This is why the vote is compared: being leader by one's own
//! metrics proves nothing while a partition hides the successor.
//!
//! **Sharing.** One round is under way at a time. A read that arrives meanwhile may not use it, because its R may be
//! too old for it; all such reads share the next. A follower shares its questions to the leader the same way. A round
//! runs in the task of the read that it begins with, if none is under way then; the next ones run behind it.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::{Duration, Instant};

use crate::host::{Bug, has_bug};
use crate::task::finishing::Finishing;
use crate::time::alarm::Alarm;
use crate::types::NodeId;

/// Why there is no read index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Refused {
    /// The node asked does not lead, or not yet. Another may.
    NotLeader,
    /// The leader could not confirm in time that it leads.
    NoQuorum,
}

/// What a round brings.
pub(crate) type Index = Result<u64, Refused>;

/// Reads that wait for the next round.
#[derive(Default)]
pub(crate) struct Rounds(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    reads: Vec<oneshot::Sender<Index>>,
    /// A round is under way, and whoever runs it looks for reads again at its end.
    is_under_way: bool,
}

impl Rounds {
    /// The result of the first round that begins after this call: one that is begun here, if none is under way.
    pub(crate) async fn next<F>(self: &Arc<Self>, round: impl Fn() -> F + Send + Sync + 'static) -> Index
    where
        F: Future<Output = Index> + Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let begins = {
            let mut waiting = self.lock();
            waiting.reads.push(sender);
            !std::mem::replace(&mut waiting.is_under_way, true)
        };
        if begins {
            let rounds = Arc::clone(self);
            let first = async move {
                if rounds.run(&round).await {
                    tokio::spawn(async move { while rounds.run(&round).await {} });
                }
            };
            Finishing::new(first).await;
        }
        receiver.await.unwrap_or(Err(Refused::NotLeader))
    }

    /// Runs a round for the reads that wait; whether others wait for the next one by then.
    async fn run<F: Future<Output = Index>>(&self, round: impl Fn() -> F) -> bool {
        let mut reads = std::mem::take(&mut self.lock().reads);
        let index = round().await;
        if has_bug(Bug::ReusedReadIndex) {
            reads.append(&mut self.lock().reads);
        }
        for read in reads {
            // Who no longer waits needs no answer.
            let _ = read.send(index);
        }
        let mut waiting = self.lock();
        waiting.is_under_way = !waiting.reads.is_empty();
        waiting.is_under_way
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The voters, as one set or, in a joint configuration, as two.
pub(crate) type Voters = Arc<Vec<BTreeSet<NodeId>>>;

/// Who must say yes.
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

/// Asks as few peers as can make the quorum, the one that was quickest before first, and all others when those take
/// longer than `patience`. So a round costs what it must, and a dead peer delays one round and not all.
pub(crate) struct Survey {
    order: Vec<NodeId>,
    patience: Duration,
    alarm: Alarm,
}

impl Survey {
    pub(crate) fn new(patience: Duration) -> Self {
        Self { order: Vec::new(), patience, alarm: Alarm::default() }
    }

    /// Whether a quorum says yes. Ends as soon as that is decided; has no deadline of its own.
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
                // The quick first, then who was not needed, then the slow, then who said no.
                self.order.extend(yes);
                self.order.extend(rest);
                self.order.extend(silent);
                self.order.extend(no);
                return reached;
            }
        }
    }
}

/// The rounds of a leader, and those of a follower that asks it.
#[derive(Clone, Default)]
pub(crate) struct ReadIndex {
    pub(crate) leader: Arc<Rounds>,
    pub(crate) follower: Arc<Rounds>,
    /// Those of a follower for whose reads the leader's lease is enough.
    pub(crate) follower_by_lease: Arc<Rounds>,
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test fails by panicking")]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU64, Ordering};
    use tokio::sync::Notify;
    use tokio::task::JoinHandle;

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
    async fn without_a_majority_of_yeses_there_is_no_quorum() {
        let mut survey = Survey::new(Duration::from_millis(5));
        assert!(!survey.run(quorum(&[&[1, 2, 3]]), &[2, 3], |_| std::future::ready(false)).await);
    }

    /// Rounds that end when they are let, and answer their number.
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
        // Nobody was left to run one that nobody needs, and the next read begins its own.
        let next = rounds.read();
        rounds.until_begun(3).await;
        rounds.go.notify_one();
        assert_eq!(next.await.unwrap(), Ok(3));
    }

    #[tokio::test]
    async fn a_read_that_is_given_up_takes_nobody_elses_round_with_it() {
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
