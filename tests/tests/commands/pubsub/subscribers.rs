//! Subscribers that do not read, and large numbers of idle ones.

use std::time::Duration;

use tests::ask::wait_for;
use tests::raw::Client;
use tests::solo::{Solo, is_closed};

use super::{message, subscriber};

const MIB: u64 = 1 << 20;

#[test]
#[ignore = "make test-all: slow"]
fn stalled_subscriber_is_closed_at_the_hard_limit_without_affecting_others() {
    let node = Solo::start(&[("limits.client_output", "pubsub 8mb 0 0")]);
    let (mut publisher, mut reader) = (node.client(), subscriber(node.port, "c"));
    let stalled = subscriber(node.port, "c");
    let before = node.memory("VmRSS");
    let text = vec![b'x'; 64 * 1024];
    let (mut sent, mut closed_at) = (0, None);
    while sent < 1024 {
        assert!(matches!(format!("{:?}", publisher.call(&[b"PUBLISH", b"c", &text])).as_str(), ":1" | ":2"));
        assert_eq!(message(&mut reader).len(), text.len());
        sent += 1;
        if closed_at.is_none() && node.info("client_output_buffer_limit_disconnections") == "1" {
            closed_at = Some(sent);
        }
    }
    // The 8 MiB limit, plus the kernel's socket buffers.
    let closed_at = closed_at.expect("it is closed");
    assert!((128..512).contains(&closed_at), "closed after {closed_at} messages of 64 KiB");
    assert!(is_closed(&stalled, Duration::from_secs(10)));
    let grown = node.memory("VmHWM").saturating_sub(before);
    assert!(grown < 64 * MIB, "it has grown by {} MiB", grown / MIB);
    assert_eq!(node.info("pubsub_clients"), "1");
}

#[test]
fn soft_limit_closes_a_subscriber_without_further_messages() {
    let node = Solo::start(&[("limits.client_output", "pubsub 0 1mb 1")]);
    let (mut publisher, stalled) = (node.client(), subscriber(node.port, "c"));
    let text = vec![b'x'; 1 << 20];
    for _ in 0..12 {
        assert_eq!(format!("{:?}", publisher.call(&[b"PUBLISH", b"c", &text])), ":1");
    }
    let list = publisher.ask("CLIENT LIST TYPE pubsub");
    let field = |name: &str| list.split(' ').find_map(|field| field.strip_prefix(name)).map(str::to_owned);
    assert_eq!([field("flags="), field("sub=")], ["P", "1"].map(|text| Some(text.to_owned())), "{list}");
    let [unread, memory] = ["omem=", "tot-mem="].map(|name| field(name).unwrap().parse::<u64>().unwrap());
    assert!(unread > MIB && memory > unread, "{list}");
    wait_for("it is closed", || node.info("client_output_buffer_limit_disconnections") == "1");
    assert!(is_closed(&stalled, Duration::from_secs(10)));
    assert_eq!(publisher.ask("PUBLISH c x"), ":0");
}

#[test]
#[ignore = "make test-all: load"]
fn ten_thousand_idle_subscribers_use_little_memory_and_no_cpu() {
    const CLIENTS: usize = 10_000;
    let node = Solo::start(&[("limits.max_clients", "10100")]);
    let before = node.memory("VmRSS");
    let mut clients: Vec<Client> = (0..CLIENTS).map(|_| subscriber(node.port, "c")).collect();
    let mut publisher = node.client();
    assert_eq!(publisher.ask("PUBLISH c 1"), format!(":{CLIENTS}"));
    clients.iter_mut().for_each(|client| assert_eq!(message(client), "1"));
    let taken = node.memory("VmRSS").saturating_sub(before) / CLIENTS as u64;
    assert!(taken < 12_000, "{taken} bytes for each");
    let worked = node.idle_ticks(Duration::from_secs(3));
    assert!(worked <= 3, "{worked} ticks of 10 ms in 3 s");
    assert_eq!(publisher.ask("PUBLISH c 2"), format!(":{CLIENTS}"));
    clients.iter_mut().for_each(|client| assert_eq!(message(client), "2"));
    drop(clients);
    wait_for("all are gone", || node.info("pubsub_channels") == "0" && node.info("pubsub_clients") == "0");
}
