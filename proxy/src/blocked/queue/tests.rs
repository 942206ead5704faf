use super::*;

/// The times are far enough apart that a delay between two registrations does not reorder them.
fn waits(id: u64, waited_ms: u64, keys: &[&'static str]) -> Registration {
    let keys = keys.iter().map(|key| (*key).into()).collect();
    Registration { id, waited_us: waited_ms * 1000, database: 0, kind: Kind::List, keys }
}

/// An update with a node's full list of blocked clients.
fn news(process: u64, came: Vec<Registration>) -> WaiterUpdate {
    WaiterUpdate { term: 0, process, number: 1, is_all: true, came, gone: Vec::new() }
}

fn offer(node: Option<NodeId>, process: u64, ids: &[u64]) -> Offer {
    Offer { node, process, ids: ids.to_vec() }
}

#[tokio::test]
async fn oldest_clients_are_served_first_across_nodes() {
    let (queue, key) = (Queue::default(), DatabaseKey::of_first("k"));
    assert!(!queue.register(None, news(1, vec![waits(1, 0, &["k"])])), "it does not lead");
    queue.reset(Some(LeaderTerm::default()));
    assert!(queue.register(None, news(1, vec![waits(1, 100, &["k"]), waits(2, 300, &["k"])])));
    assert!(queue.register(Some(2), news(5, vec![waits(1, 200, &["k"]), waits(2, 0, &["k", "l"])])));
    assert_eq!(queue.next_key().await, key);
    let offers = queue.offer(&key, AvailableElements::Elements(Kind::List, 3));
    assert_eq!(offers, [offer(None, 1, &[2]), offer(Some(2), 5, &[1]), offer(None, 1, &[1])]);
    assert_eq!(
        queue.offer(&key, AvailableElements::Elements(Kind::List, 3)),
        [offer(Some(2), 5, &[2])],
        "nobody has two turns at once"
    );
    queue.settle(&key, &offers[0], Some(&[Turn::Served]));
    queue.settle(&key, &offers[1], Some(&[Turn::Missed]));
    queue.settle(&key, &offers[2], Some(&[Turn::Gone]));
    assert_eq!(queue.offer(&key, AvailableElements::Elements(Kind::SortedSet, 3)), []);
    assert_eq!(queue.offer(&key, AvailableElements::Elements(Kind::List, 3)), [offer(Some(2), 5, &[1])]);
}

#[tokio::test]
async fn new_leader_waits_for_registrations_before_offering() {
    let queue = Queue::default();
    queue.reset(Some(LeaderTerm { others: vec![2, 3], ..LeaderTerm::default() }));
    queue.register(None, news(1, vec![waits(1, 0, &["k"])]));
    queue.register(Some(2), news(5, vec![waits(1, 900, &["k"])]));
    assert!(tokio::time::timeout(GRACE / 5, queue.opened()).await.is_err(), "node 3 has not told yet");
    queue.register(Some(3), news(7, Vec::new()));
    assert!(tokio::time::timeout(GRACE / 5, queue.opened()).await.is_ok());
    let key = DatabaseKey::of_first("k");
    assert_eq!(queue.offer(&key, AvailableElements::Elements(Kind::List, 1)), [offer(Some(2), 5, &[1])]);
    // The wait for a node that is down ends with the grace period.
    queue.reset(Some(LeaderTerm { others: vec![4], ..LeaderTerm::default() }));
    assert!(tokio::time::timeout(2 * GRACE, queue.opened()).await.is_ok());
}

#[test]
fn update_for_a_future_term_is_rejected_until_reset() {
    let queue = Queue::default();
    let news = |term| WaiterUpdate { term, ..news(5, vec![waits(1, 0, &["k"])]) };
    queue.reset(Some(LeaderTerm { term: 3, others: vec![2] }));
    assert!(queue.register(Some(2), news(3)));
    assert!(!queue.register(Some(2), news(5)), "it would be forgotten");
    queue.reset(Some(LeaderTerm { term: 5, others: vec![2] }));
    assert!(queue.register(Some(2), news(5)) && !queue.is_empty());
}

#[tokio::test]
async fn missed_offer_rechecks_the_other_keys_of_the_client() {
    let (queue, k, l) = (Queue::default(), DatabaseKey::of_first("k"), DatabaseKey::of_first("l"));
    queue.reset(Some(LeaderTerm::default()));
    queue.register(None, news(1, vec![waits(1, 0, &["k", "l"])]));
    assert_eq!([queue.next_key().await, queue.next_key().await], [k.clone(), l.clone()]);
    let offers = queue.offer(&k, AvailableElements::Elements(Kind::List, 1));
    assert_eq!(queue.offer(&l, AvailableElements::Elements(Kind::List, 1)), []);
    queue.done(l.clone(), false);
    queue.settle(&k, &offers[0], Some(&[Turn::Missed]));
    assert_eq!(queue.next_key().await, l);
}

#[tokio::test]
async fn unresponsive_node_is_skipped_until_retried() {
    let (queue, key) = (Queue::default(), DatabaseKey::of_first("k"));
    queue.reset(Some(LeaderTerm::default()));
    queue.register(Some(2), news(5, vec![waits(1, 50, &["k"])]));
    queue.register(None, news(1, vec![waits(1, 0, &["k"])]));
    let offers = queue.offer(&key, AvailableElements::Elements(Kind::List, 1));
    assert_eq!(offers, [offer(Some(2), 5, &[1])]);
    queue.settle(&key, &offers[0], None);
    assert_eq!(queue.offer(&key, AvailableElements::Elements(Kind::List, 9)), [offer(None, 1, &[1])]);
    queue.try_node_again(Some(2));
    assert_eq!(queue.offer(&key, AvailableElements::Elements(Kind::List, 9)), offers);
    // An update from a node shows that it is responsive.
    queue.settle(&key, &offers[0], None);
    assert!(
        queue.register(
            Some(2),
            WaiterUpdate { number: 2, is_all: false, ..news(5, vec![waits(2, 0, &["l"])]) }
        )
    );
    assert_eq!(queue.next_key().await, key, "who waited there before is thought of");
    assert_eq!(queue.offer(&key, AvailableElements::Elements(Kind::List, 9)), offers);
    // A restarted node replaces the clients of its previous process.
    queue.register(Some(2), news(6, vec![]));
    queue.settle(&key, &offers[0], Some(&[Turn::Missed]));
    assert_eq!(queue.offer(&key, AvailableElements::Elements(Kind::List, 9)), []);
}

#[tokio::test]
async fn consumers_get_offers_for_unread_entries_or_a_deleted_group() {
    let (queue, key) = (Queue::default(), DatabaseKey::of_first("k"));
    queue.reset(Some(LeaderTerm::default()));
    let reads = |id, group| Registration { kind: Kind::Stream, ..waits(id, 100 - id, &["k", group]) };
    queue.register(None, news(1, vec![reads(1, "g"), reads(2, "h"), reads(3, "g"), reads(4, "gone")]));
    let stock = |entries: &[(&'static str, u64)]| {
        AvailableElements::Entries(entries.iter().map(|(group, count)| ((*group).into(), *count)).collect())
    };
    assert_eq!(queue.offer(&key, stock(&[("g", 1), ("h", 0)])), [offer(None, 1, &[1, 4])]);
    assert_eq!(queue.offer(&key, AvailableElements::Elements(Kind::List, 0)), [offer(None, 1, &[2, 3])]);
}

#[test]
fn write_claims_local_clients_in_fifo_order() {
    let (queue, key) = (Queue::default(), DatabaseKey::of_first("k"));
    queue.reset(Some(LeaderTerm::default()));
    let here = [(1, 40_000), (2, 30_000), (4, 10_000)];
    queue.register(None, news(1, here.map(|(id, waited)| waits(id, waited, &["k"])).into()));
    queue.register(Some(2), news(5, vec![waits(3, 20_000, &["k"])]));
    assert!(queue.claim(&key, Kind::SortedSet, 9).is_empty());
    assert_eq!(queue.claim(&key, Kind::List, 1), [1]);
    assert_eq!(queue.claim(&key, Kind::List, 9), [2], "the next one waits at another node");
    queue.settle(&key, &offer(None, 1, &[1, 2]), Some(&[Turn::Missed; 2]));
    // An existing element is offered to the first client, so a later client must not pop ahead of it.
    assert_eq!(queue.offer(&key, AvailableElements::Elements(Kind::List, 1)), [offer(None, 1, &[1])]);
    assert!(queue.claim(&key, Kind::List, 9).is_empty());
}

#[tokio::test]
async fn late_or_partial_updates_lose_no_clients() {
    let (queue, key) = (Queue::default(), DatabaseKey::of_first("k"));
    queue.reset(Some(LeaderTerm::default()));
    let came = |id| vec![waits(id, 100 - id, &["k"])];
    assert!(
        !queue.register(Some(2), WaiterUpdate { is_all: false, ..news(5, came(1)) }),
        "others may wait there"
    );
    assert!(queue.register(Some(2), WaiterUpdate { number: 3, ..news(5, came(2)) }));
    assert!(queue.register(Some(2), WaiterUpdate { number: 2, ..news(5, vec![]) }), "it is older");
    assert!(queue.register(Some(2), WaiterUpdate { number: 4, is_all: false, ..news(5, came(3)) }));
    assert_eq!(queue.offer(&key, AvailableElements::Elements(Kind::List, 9)), [offer(Some(2), 5, &[2, 3])]);
}
