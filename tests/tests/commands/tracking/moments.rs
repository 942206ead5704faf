//! When a client hears that a key has changed.

use tests::raw::Client;
use tests::solo::Solo;

fn tracks(node: &Solo) -> Client {
    let mut client = node.client();
    client.ask("HELLO 3");
    assert_eq!(client.ask("CLIENT TRACKING ON"), "+OK");
    client
}

#[test]
fn who_has_waited_for_an_element_hears_of_its_own_change_behind_the_reply() {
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
fn keys_that_do_not_fit_any_more_are_told_as_soon_as_the_bound_is_lowered() {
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
