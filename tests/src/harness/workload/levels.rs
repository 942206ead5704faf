//! A writer that increments a counter, and readers at every consistency level on every node.

use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

use super::{ClientHistory, PAUSE};
use crate::differential::resp::Frame;
use crate::harness::checker::levels::{Call, Level, LevelOperation};
use crate::harness::client::TAG;
use crate::harness::client::{Answer, Client, Shared, remember};

/// The consistency levels and their RAFT.CONSISTENCY arguments.
pub const LEVELS: [(Level, &str); 5] = [
    (Level::Linearizable, "linearizable"),
    (Level::Lease, "lease"),
    (Level::Bounded(Duration::from_millis(300)), "bounded 300"),
    (Level::Session, "session"),
    (Level::Eventual, "eventual"),
];

/// Reads on one node before a reader goes to the next.
const READS_PER_NODE: u32 = 40;

fn key(shared: &Shared) -> String {
    format!("{TAG}clock{}", shared.round)
}

fn value(frame: &Frame) -> Option<i64> {
    match frame {
        Frame::Null => Some(0),
        Frame::Integer(value) => Some(*value),
        Frame::Bulk(bytes) => std::str::from_utf8(bytes).ok()?.parse().ok(),
        _ => None,
    }
}

pub(super) fn write(shared: &Arc<Shared>, number: u32) -> ClientHistory<LevelOperation> {
    let mut client = Client::new(shared, number, None);
    let (key, mut history) = (key(shared), Vec::new());
    while shared.goes_on() {
        if let Some(told) = client.call(&["INCR", &key]) {
            history.push(remember(number, key.clone(), Call::Incr, told, value)?);
        }
        sleep(PAUSE);
    }
    Ok(history)
}

/// Runs a reader. The client number selects the consistency level.
pub(super) fn read(shared: &Arc<Shared>, number: u32) -> ClientHistory<LevelOperation> {
    let (level, name) = LEVELS[number as usize % LEVELS.len()];
    let mut client = Client::new(shared, number, Some(&format!("RAFT.CONSISTENCY {name}")));
    let (key, mut history) = (key(shared), Vec::new());
    let mut session = Session::default();
    // A token means nothing to another shard.
    while shared.goes_on() && !(shared.has_moves && level == Level::Session) {
        if level == Level::Session && !session.arrive(&mut client) {
            continue;
        }
        for _ in 0..READS_PER_NODE {
            let Some(told) = client.call(&["GET", &key]) else { break };
            let was_lost = !matches!(told.answer, Answer::Reply(_));
            history.push(remember(number, key.clone(), Call::Read(level), told, value)?);
            if was_lost || !shared.goes_on() {
                break;
            }
            if level == Level::Session && !session.note(&mut client) {
                // The token does not cover the last read, so the session guarantee for it ended with the connection.
                history.pop();
                break;
            }
            sleep(PAUSE);
        }
        client.leave();
    }
    Ok(history)
}

/// A session that goes from node to node with its token.
#[derive(Default)]
struct Session {
    token: i64,
}

impl Session {
    /// Waits for a new node to reach the session's token. Returns whether it did.
    fn arrive(&self, client: &mut Client) -> bool {
        let told = client.call(&["RAFT.WAIT", &self.token.to_string(), "500"]);
        let is_there = matches!(told, Some(told) if matches!(told.answer, Answer::Reply(Frame::Status(_))));
        if !is_there {
            client.leave();
        }
        is_there
    }

    /// Refreshes the token after a read. Returns whether that succeeded.
    fn note(&mut self, client: &mut Client) -> bool {
        let told = client.call(&["RAFT.TOKEN"]);
        let token = told.and_then(|told| match told.answer {
            Answer::Reply(frame) => frame.integer(),
            Answer::Refused(_) | Answer::Lost(_) => None,
        });
        token.inspect(|token| self.token = *token).is_some()
    }
}
