//! The timing of invalidation messages.

use tests::raw::Client;
use tests::solo::Solo;

fn tracks(node: &Solo) -> Client {
    let mut client = node.client();
    client.ask("HELLO 3");
    assert_eq!(client.ask("CLIENT TRACKING ON"), "+OK");
    client
}

#[test]
fn blocked_client_gets_its_own_invalidation_after_the_reply() {
    let node = Solo::start(&[]);
    let (mut waits, mut other) = (tracks(&node), node.client());
    for round in 0..20 {
        waits.ask("LRANGE to 0 -1");
        waits.send(&[b"BLMOVE", b"from", b"to", b"LEFT", b"LEFT", b"0"]);
        while !other.ask("INFO clients").contains("blocked_clients:1") {}
        other.ask("RPUSH from x");
        assert_eq!(format!("{:?}", waits.receive()), "\"x\"", "{round}");
        assert_eq!(format!("{:?}", waits.receive()), ">[\"invalidate\", [\"to\"]]", "{round}");
    }
}

#[test]
fn lowering_the_table_limit_invalidates_evicted_keys() {
    let node = Solo::start(&[]);
    let (mut client, mut other) = (tracks(&node), node.client());
    for number in 0..250 {
        client.ask(&format!("GET key{number}"));
    }
    assert_eq!(other.ask("CONFIG SET tracking-table-max-keys 1"), "+OK");
    for _ in 0..249 {
        assert!(format!("{:?}", client.receive()).starts_with(">[\"invalidate\", [\"key"));
    }
    assert_eq!(client.ask("PING"), "+PONG");
    assert!(other.ask("INFO stats").contains("tracking_total_keys:1\\r\\n"));
}
