//! Pub/Sub: compared with a real Redis, across nodes, and with slow subscribers.

mod beside_redis;
mod cluster;
mod subscribers;

use tests::differential::resp::Frame;
use tests::raw::Client;

/// A connection that is subscribed to a channel.
fn subscriber(port: u16, channel: &str) -> Client {
    let mut client = Client::connect(port);
    assert_eq!(client.ask(&format!("SUBSCRIBE {channel}")), format!(r#"["subscribe", "{channel}", :1]"#));
    client
}

/// The next message of a subscriber.
fn message(client: &mut Client) -> String {
    let frame = client.receive();
    match &frame.items()[..] {
        [Frame::Bulk(word), _, Frame::Bulk(message)] if word.ends_with(b"message") => {
            String::from_utf8_lossy(message).into_owned()
        }
        _ => panic!("no message: {frame:?}"),
    }
}
