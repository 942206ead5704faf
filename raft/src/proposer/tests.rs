mod retries;

use super::*;
use adapter::Reply;
use std::sync::Mutex;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use tokio::task::JoinHandle;

/// A mock consensus that replies to each command with its position once the test releases the batch.
struct Script {
    route: Mutex<Route>,
    outstanding: Arc<Outstanding>,
    has_tickets: AtomicBool,
    tickets: Mutex<Vec<Ticket>>,
    outcomes: Mutex<Vec<Outcome>>,
    /// The number of forwarding requests that will never get a reply.
    lost: AtomicUsize,
    gate: Arc<Semaphore>,
    forwards: Arc<Semaphore>,
    batches: Arc<Mutex<Vec<u32>>>,
}

impl Script {
    fn next(&self, index: u64, commands: u32) -> Outcome {
        let replies = (0..commands).map(|number| Reply::Integer(number.into())).collect();
        self.outcomes.lock().unwrap().pop().unwrap_or(Outcome::Done(Committed { index, replies }))
    }
}

impl Consensus for Script {
    fn route(&self) -> Route {
        *self.route.lock().unwrap()
    }

    fn outstanding(&self) -> Option<&Arc<Outstanding>> {
        self.has_tickets.load(Ordering::Relaxed).then_some(&self.outstanding)
    }

    fn busy(&self) -> Arc<Applying> {
        Arc::default()
    }

    async fn submit(&self, groups: &[CommandBuffer], _: &[Option<Ticket>]) -> Outcome {
        let commands = groups.iter().map(CommandBuffer::count).sum();
        let index = {
            let mut batches = self.batches.lock().unwrap();
            batches.push(commands);
            batches.len() as u64
        };
        self.gate.acquire().await.unwrap().forget();
        self.next(index, commands)
    }

    async fn forward(
        &self,
        _: NodeId,
        groups: &[CommandBuffer],
        tickets: &[Option<Ticket>],
        _: &[Instant],
    ) -> Vec<Outcome> {
        self.tickets.lock().unwrap().extend(tickets.iter().flatten());
        if self.lost.try_update(SeqCst, SeqCst, |lost| lost.checked_sub(1)).is_ok() {
            std::future::pending::<()>().await;
        }
        self.forwards.acquire().await.unwrap().forget();
        groups.iter().map(|group| self.next(0, group.count())).collect()
    }
}

struct Bench {
    proposer: Arc<Proposer<Script>>,
    gate: Arc<Semaphore>,
    forwards: Arc<Semaphore>,
    batches: Arc<Mutex<Vec<u32>>>,
}

impl Bench {
    fn new(route: Route, outcomes: Vec<Outcome>) -> Self {
        Self::with(route, outcomes, 0, Duration::from_millis(300))
    }

    fn with(route: Route, outcomes: Vec<Outcome>, lost: usize, request_timeout: Duration) -> Self {
        let (gate, batches) = (Arc::new(Semaphore::new(0)), Arc::default());
        let forwards = Arc::new(Semaphore::new(0));
        let script = Script {
            route: Mutex::new(route),
            outstanding: Arc::default(),
            has_tickets: false.into(),
            tickets: Mutex::default(),
            outcomes: Mutex::new(outcomes),
            lost: AtomicUsize::new(lost),
            gate: Arc::clone(&gate),
            forwards: Arc::clone(&forwards),
            batches: Arc::clone(&batches),
        };
        let limits = Limits {
            max_inflight_entries: 2,
            max_batch_bytes: 1000,
            max_batch_commands: 10,
            max_inflight_bytes: 5000,
            request_timeout,
        };
        let proposer = Proposer::new(script, move || limits);
        tokio::spawn(Arc::clone(&proposer).run());
        Self { proposer, gate, forwards, batches }
    }

    async fn propose(&self, commands: u32, bytes: usize) -> JoinHandle<Result<Committed, ProposeError>> {
        let mut group = CommandBuffer::default();
        (0..commands).for_each(|_| group.push(&[b"SET", &vec![b'x'; bytes]]));
        let proposer = Arc::clone(&self.proposer);
        let handle = tokio::spawn(async move { proposer.propose(group).await });
        sleep(Duration::from_millis(5)).await;
        handle
    }

    fn let_through(&self, batches: usize) {
        self.gate.add_permits(batches);
        self.forwards.add_permits(batches);
    }

    fn lead_to(&self, route: Route) {
        *self.proposer.consensus.route.lock().unwrap() = route;
        self.proposer.route_changed();
    }

    fn batches(&self) -> Vec<u32> {
        self.batches.lock().unwrap().clone()
    }
}

/// The expected result for the commands at `range` in entry `index`.
fn integers(index: u64, range: std::ops::Range<i64>) -> Result<Committed, ProposeError> {
    Ok(Committed { index, replies: range.map(Reply::Integer).collect() })
}

#[tokio::test]
async fn a_batch_waits_until_it_matches_the_entry_in_flight_or_that_completes() {
    let bench = Bench::new(Route::Here, Vec::new());
    let first = bench.propose(4, 10).await;
    let second = bench.propose(1, 10).await;
    assert_eq!(bench.batches(), [4], "one is less than four");
    let third = bench.propose(3, 10).await;
    assert_eq!(bench.batches(), [4, 4]);
    bench.let_through(1);
    assert_eq!(first.await.unwrap(), integers(1, 0..4));
    let fourth = bench.propose(1, 10).await;
    assert_eq!(bench.batches(), [4, 4], "one is less than four");
    bench.let_through(2);
    assert_eq!(second.await.unwrap(), integers(2, 0..1));
    assert_eq!(third.await.unwrap(), integers(2, 1..4));
    assert_eq!(fourth.await.unwrap(), integers(3, 0..1));
    assert!(bench.proposer.is_idle());
}

#[tokio::test]
async fn batched_groups_get_their_own_replies_and_the_entry_index() {
    let bench = Bench::new(Route::Here, Vec::new());
    let (first, second) = (bench.propose(1, 1).await, bench.propose(1, 1).await);
    let (third, fourth) = (bench.propose(2, 1).await, bench.propose(3, 1).await);
    assert_eq!(bench.batches(), [1, 1], "two entries leave at once, no more");
    bench.let_through(3);
    assert_eq!(first.await.unwrap(), integers(1, 0..1));
    assert_eq!(second.await.unwrap(), integers(2, 0..1));
    assert_eq!(third.await.unwrap(), integers(3, 0..2));
    assert_eq!(fourth.await.unwrap(), integers(3, 2..5));
    assert_eq!(bench.batches(), [1, 1, 5]);
    assert!(bench.proposer.is_idle());
}

#[tokio::test]
async fn deferred_groups_begin_entries_in_their_order_and_before_newer_groups() {
    let bench = Bench::with(Route::Here, Vec::new(), 0, Duration::from_secs(60));
    let mut handles = vec![bench.propose(1, 1).await, bench.propose(1, 1).await, bench.propose(2, 1).await];
    for commands in [3, 4] {
        let mut group = CommandBuffer::default();
        (0..commands).for_each(|_| group.push(&[b"INCR", b"k"]));
        group = group.in_scope(adapter::batch::Scope::new(Default::default()));
        group.keep_place();
        let proposer = Arc::clone(&bench.proposer);
        handles.push(tokio::spawn(async move { proposer.propose(group).await }));
        sleep(Duration::from_millis(5)).await;
    }
    bench.let_through(4);
    let expected = [(1, 0..1), (2, 0..1), (4, 4..6), (3, 0..3), (4, 0..4)];
    for (handle, (index, range)) in handles.into_iter().zip(expected) {
        assert_eq!(handle.await.unwrap(), integers(index, range));
    }
}

#[tokio::test]
async fn a_batch_is_closed_at_its_limits_and_a_larger_group_is_proposed_alone() {
    let bench = Bench::new(Route::Here, Vec::new());
    let mut handles = Vec::new();
    for (commands, bytes) in [(1, 1), (1, 1), (6, 1), (5, 1), (1, 2000), (1, 1)] {
        handles.push(bench.propose(commands, bytes).await);
    }
    bench.let_through(10);
    for handle in handles {
        handle.await.unwrap().unwrap();
    }
    assert_eq!(bench.batches(), [1, 1, 6, 5, 1, 1]);
}

#[tokio::test]
async fn a_write_above_the_in_flight_byte_limit_gets_busy() {
    let bench = Bench::new(Route::Here, Vec::new());
    let first = bench.propose(1, 4900).await;
    assert_eq!(bench.propose(1, 200).await.await.unwrap(), Err(ProposeError::Busy));
    bench.let_through(2);
    first.await.unwrap().unwrap();
    bench.propose(1, 200).await.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_rejected_group_is_retried() {
    let bench = Bench::new(Route::Here, vec![Outcome::NotDone, Outcome::NotDone]);
    bench.let_through(10);
    assert_eq!(bench.propose(2, 1).await.await.unwrap(), integers(3, 0..2));
    assert_eq!(bench.batches(), [2, 2, 2]);
}

#[tokio::test]
async fn an_unknown_outcome_without_a_ticket_is_not_retried() {
    for route in [Route::Here, Route::To(2)] {
        let bench = Bench::new(route, vec![Outcome::Unknown]);
        bench.let_through(10);
        assert_eq!(bench.propose(1, 1).await.await.unwrap(), Err(ProposeError::Unknown));
        sleep(Duration::from_millis(50)).await;
        assert_eq!(bench.gate.available_permits() + bench.forwards.available_permits(), 19);
    }
}

#[tokio::test]
async fn a_group_that_times_out_in_flight_has_an_unknown_outcome() {
    let bench = Bench::new(Route::Here, Vec::new());
    assert_eq!(bench.propose(1, 1).await.await.unwrap(), Err(ProposeError::Unknown));
}

#[tokio::test]
async fn a_group_that_times_out_in_the_queue_is_rejected() {
    let bench = Bench::new(Route::Nowhere, Vec::new());
    assert_eq!(bench.propose(1, 1).await.await.unwrap(), Err(ProposeError::NoLeader));
    *bench.proposer.consensus.route.lock().unwrap() = Route::Here;
    bench.let_through(1);
    sleep(Duration::from_millis(50)).await;
    assert!(bench.batches().is_empty(), "a cancelled group was proposed");
    assert!(bench.proposer.is_idle());
}

#[tokio::test]
async fn hung_forwards_do_not_block_local_proposals() {
    let bench = Bench::with(Route::To(2), Vec::new(), MAX_FORWARDS, Duration::from_millis(300));
    let mut lost = Vec::new();
    for _ in 0..MAX_FORWARDS {
        lost.push(bench.propose(1, 1).await);
    }
    // Wait until the last group has been forwarded.
    sleep(in_flight::STALL_TIMEOUT).await;
    let (first, second) = (bench.propose(1, 1).await, bench.propose(1, 1).await);
    bench.let_through(1);
    bench.lead_to(Route::Here);
    assert_eq!(first.await.unwrap(), integers(1, 0..1));
    assert_eq!(second.await.unwrap(), integers(1, 1..2));
    for handle in lost {
        assert_eq!(handle.await.unwrap(), Err(ProposeError::Unknown));
    }
}

#[tokio::test]
async fn hung_entries_do_not_block_forwarding() {
    let bench = Bench::new(Route::Here, Vec::new());
    let hung = [bench.propose(1, 1).await, bench.propose(1, 1).await];
    let next = bench.propose(1, 1).await;
    bench.forwards.add_permits(1);
    bench.lead_to(Route::To(3));
    assert_eq!(next.await.unwrap(), integers(0, 0..1));
    for handle in hung {
        assert_eq!(handle.await.unwrap(), Err(ProposeError::Unknown));
    }
    assert_eq!(bench.batches(), [1, 1]);
}

#[tokio::test]
async fn a_lost_forward_releases_its_slot() {
    let bench = Bench::with(Route::To(2), Vec::new(), MAX_FORWARDS, SLOT_TIMEOUT * 2);
    let mut lost = Vec::new();
    for _ in 0..MAX_FORWARDS {
        lost.push(bench.propose(1, 1).await);
    }
    // Wait until the last group has been forwarded.
    sleep(in_flight::STALL_TIMEOUT).await;
    bench.let_through(1);
    assert_eq!(bench.propose(1, 1).await.await.unwrap(), integers(0, 0..1));
    for handle in lost {
        assert_eq!(handle.await.unwrap(), Err(ProposeError::Unknown));
    }
}

#[tokio::test]
async fn an_abandoned_group_is_not_proposed() {
    let bench = Bench::new(Route::Here, Vec::new());
    let in_flight = [bench.propose(1, 1).await, bench.propose(1, 1).await];
    let mut group = CommandBuffer::default();
    group.push(&[b"SET", b"k", b"v"]);
    let waiting = bench.proposer.queue_here(group.clone(), None, Duration::from_millis(300)).ok().unwrap();
    // Simulates the forwarding node closing its connection.
    drop(waiting);
    let late = bench.proposer.queue_here(group, None, Duration::from_millis(20)).ok().unwrap();
    sleep(Duration::from_millis(40)).await;
    bench.let_through(10);
    for handle in in_flight {
        handle.await.unwrap().unwrap();
    }
    assert_eq!(late.answer().await, Err(ProposeError::NoLeader));
    bench.propose(1, 1).await.await.unwrap().unwrap();
    assert_eq!(bench.batches(), [1, 1, 1]);
    assert!(bench.proposer.is_idle());
}

#[tokio::test]
async fn a_group_that_times_out_between_rejected_attempts_is_rejected() {
    let bench = Bench::new(Route::Here, vec![Outcome::NotDone; 1000]);
    bench.let_through(1000);
    let mut handles = Vec::new();
    for _ in 0..8 {
        handles.push(bench.propose(1, 1).await);
    }
    let mut not_done = 0;
    for handle in handles {
        not_done += u32::from(handle.await.unwrap() == Err(ProposeError::NoLeader));
    }
    // A group whose deadline passes during a retry has an unknown outcome.
    assert!(not_done >= 6, "{not_done} of 8");
}

#[tokio::test]
async fn a_forwarded_group_makes_one_hop_at_most() {
    let bench = Bench::new(Route::To(2), Vec::new());
    let mut group = CommandBuffer::default();
    group.push(&[b"PING"]);
    let refused = bench.proposer.queue_here(group, None, Duration::from_secs(1)).err();
    assert_eq!(refused, Some(ProposeError::NoLeader));
}

#[tokio::test]
async fn a_closed_proposer_refuses_and_drains() {
    let bench = Bench::new(Route::Here, Vec::new());
    let first = bench.propose(1, 1).await;
    bench.proposer.close();
    assert_eq!(bench.propose(1, 1).await.await.unwrap(), Err(ProposeError::ShuttingDown));
    bench.let_through(1);
    bench.proposer.drain(Instant::now() + Duration::from_secs(1)).await;
    assert!(bench.proposer.is_idle());
    first.await.unwrap().unwrap();
}

/// Queues groups of `(commands, value bytes)` before a leader is known. Returns the command count of each batch, and the
/// errors.
async fn batches_of(groups: &[(u32, usize)]) -> (Vec<u32>, Vec<ProposeError>) {
    let bench = Bench::new(Route::Nowhere, Vec::new());
    let (mut handles, mut errors) = (Vec::new(), Vec::new());
    for (commands, bytes) in groups {
        handles.push(bench.propose(*commands, *bytes).await);
    }
    bench.let_through(groups.len());
    bench.lead_to(Route::Here);
    for handle in handles {
        errors.extend(handle.await.unwrap().err());
    }
    (bench.batches(), errors)
}

#[tokio::test(start_paused = true)]
async fn groups_around_the_batch_and_in_flight_limits() {
    let limits = (Bench::new(Route::Nowhere, Vec::new()).proposer.limits)();
    let mut empty = CommandBuffer::default();
    empty.push(&[b"SET", b""]);
    let overhead = empty.bytes().len();
    let around = |n: usize| [(n - 1, true), (n, true), (n + 1, false)];
    for (total, fits) in around(limits.max_batch_commands) {
        let rest = total as u32 - 1;
        let batches = if fits { vec![rest + 1] } else { vec![1, rest] };
        assert_eq!(batches_of(&[(1, 0), (rest, 0)]).await, (batches, vec![]));
    }
    for (total, fits) in around(limits.max_batch_bytes) {
        let batches = if fits { vec![2] } else { vec![1, 1] };
        assert_eq!(batches_of(&[(1, 0), (1, total - 2 * overhead)]).await, (batches, vec![]));
    }
    for (total, fits) in around(limits.max_inflight_bytes) {
        let expected = if fits { (vec![1, 1], vec![]) } else { (vec![1], vec![ProposeError::Busy]) };
        assert_eq!(batches_of(&[(1, 0), (1, total - 2 * overhead)]).await, expected);
        assert_eq!(batches_of(&[(1, total - overhead)]).await, (vec![1], vec![]), "a lone group always fits");
    }
}

#[tokio::test(start_paused = true)]
async fn hung_forwards_around_the_concurrency_limit() {
    for count in MAX_FORWARDS - 1..=MAX_FORWARDS + 1 {
        let bench = Bench::with(Route::To(2), Vec::new(), count, SLOT_TIMEOUT * 2);
        for _ in 0..count {
            drop(bench.propose(1, 1).await);
            sleep(in_flight::STALL_TIMEOUT).await;
        }
        assert_eq!(count - bench.proposer.consensus.lost.load(SeqCst), count.min(MAX_FORWARDS));
    }
}

#[tokio::test(start_paused = true)]
async fn batches_overlap_at_even_intervals_on_a_slow_network_up_to_their_limit() {
    let bench = Bench::with(Route::Here, Vec::new(), 0, Duration::from_secs(5));
    // A batch every 12 ms, and a write every 5 ms.
    bench.proposer.set_round_trips(Some(Duration::from_millis(144)), None);
    let mut writes = Vec::new();
    for _ in 0..60 {
        writes.push(bench.propose(1, 10).await);
    }
    assert_eq!(bench.batches()[..6], [1, 1, 2, 2, 3, 2]);
    assert_eq!(bench.batches().len(), 2 * PERMITS_PER_SLOT as usize);
    bench.let_through(writes.len());
    for write in writes {
        write.await.unwrap().unwrap();
    }
}
