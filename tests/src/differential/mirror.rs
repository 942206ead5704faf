//! A client that sends the same pipelines to a node and to Redis, and compares every reply.

use std::io::Write;

use super::resp::Frame;
use super::{Call, compare, show, template};
use crate::raw::{Client, encode};

/// A connection to each of the two servers.
pub struct Mirror {
    ours: Client,
    theirs: Client,
}

impl Mirror {
    /// Connects to two ports on loopback.
    pub fn connect(ours: u16, theirs: u16) -> Self {
        Self { ours: Client::connect(ours), theirs: Client::connect(theirs) }
    }

    /// Sends a [`template`] as one pipeline. Panics unless the replies are equal, and returns them.
    pub fn check(&mut self, template: &str) -> Vec<Frame> {
        let calls = template::expand(template);
        let (ours, theirs) = (pipeline(&mut self.ours, &calls), pipeline(&mut self.theirs, &calls));
        for ((call, ours), theirs) in calls.iter().zip(&ours).zip(&theirs) {
            if ours != theirs && !compare::equal(call, ours, theirs) {
                let [ours, theirs] = [ours, theirs].map(|reply| format!("{reply:?}"));
                panic!("{:.200}\n  ours   {ours:.600}\n  theirs {theirs:.600}\n  in {template}", show(call));
            }
        }
        ours
    }
}

/// Sends calls in one write, and waits for their replies.
pub fn pipeline(client: &mut Client, calls: &[Call]) -> Vec<Frame> {
    let request = |call: &Call| encode(&call.iter().map(Vec::as_slice).collect::<Vec<_>>());
    client.stream.write_all(&calls.iter().map(request).collect::<Vec<_>>().concat()).unwrap();
    calls.iter().map(|_| client.receive()).collect()
}
