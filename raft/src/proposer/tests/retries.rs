//! Groups with tickets, whose unknown outcomes the proposer resolves.

use super::*;

/// A follower whose leader answers with these outcomes, in this order, and then no more.
fn follower(mut outcomes: Vec<Outcome>) -> Bench {
    let answers = outcomes.len();
    outcomes.reverse();
    let bench = Bench::new(Route::To(2), outcomes);
    bench.proposer.consensus.outstanding.reached(1);
    bench.proposer.consensus.has_tickets.store(true, Ordering::Relaxed);
    bench.let_through(answers);
    bench
}

async fn sent(bench: &Bench, count: usize) -> Vec<Ticket> {
    let tickets = &bench.proposer.consensus.tickets;
    while tickets.lock().unwrap().len() < count {
        sleep(Duration::from_millis(1)).await;
    }
    tickets.lock().unwrap().clone()
}

#[tokio::test(start_paused = true)]
async fn a_duplicate_is_answered_from_the_entry_that_this_node_applies() {
    let bench = follower(vec![Outcome::Unknown, Outcome::Skipped(9)]);
    let write = bench.propose(1, 1).await;
    let tickets = sent(&bench, 2).await;
    assert_eq!(tickets[0], tickets[1]);
    let outstanding = &bench.proposer.consensus.outstanding;
    outstanding.deliver(tickets[0], integers(7, 0..1).unwrap());
    outstanding.reached(9);
    assert_eq!(write.await.unwrap(), integers(7, 0..1));
}

#[tokio::test(start_paused = true)]
async fn a_duplicate_whose_original_arrives_in_a_snapshot_is_unknown_and_not_retried() {
    let bench = follower(vec![Outcome::Unknown, Outcome::Skipped(9)]);
    bench.proposer.consensus.outstanding.reached(9);
    assert_eq!(bench.propose(1, 1).await.await.unwrap(), Err(ProposeError::Unknown));
    assert_eq!(sent(&bench, 2).await.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_ticket_that_is_too_old_on_its_first_attempt_is_replaced() {
    let bench = follower(vec![Outcome::Skipped(9), Outcome::Done(integers(10, 0..1).unwrap())]);
    assert_eq!(bench.propose(1, 1).await.await.unwrap(), integers(10, 0..1));
    let tickets: Vec<_> =
        sent(&bench, 2).await.iter().map(|ticket| (ticket.sequence, ticket.since)).collect();
    assert_eq!(tickets, [(0, 1), (1, 9)]);
}

#[tokio::test(start_paused = true)]
async fn rejected_retries_leave_an_outcome_unknown_and_late_replies_are_delivered() {
    let bench = follower([vec![Outcome::Unknown], vec![Outcome::NotDone; 100]].concat());
    let (mut commands, (late, replies)) = (CommandBuffer::default(), oneshot::channel());
    commands.push(&[b"RPOP", b"jobs"]);
    assert_eq!(bench.proposer.propose_tracked(commands, Some(late)).await, Err(ProposeError::Unknown));
    sleep(Duration::from_secs(1)).await;
    let (outstanding, ticket) = (&bench.proposer.consensus.outstanding, sent(&bench, 1).await[0]);
    assert!(bench.proposer.is_idle() && outstanding.wants(ticket));
    outstanding.deliver(ticket, integers(7, 0..1).unwrap());
    assert_eq!(replies.await.ok(), integers(7, 0..1).ok());
}
