//! Queue producers and blocking consumers on every node.

use std::sync::Arc;

use rand::RngExt;

use super::requests::{Command, executed, numbers, request, transaction};
use super::{ClientHistory, ask_in_turn, lots};
use crate::differential::resp::Frame;
use crate::harness::checker::queues::{Call, QueueOperation, Reply};
use crate::harness::client::TAG;
use crate::harness::client::{Client, Shared, remember};

const QUEUES: usize = 2;
/// The size of each client's private range of element values.
const EACH: i64 = 1_000_000;

/// Runs a queue client. Even-numbered clients push, and the others consume.
pub(super) fn run(shared: &Arc<Shared>, number: u32) -> ClientHistory<QueueOperation> {
    let mut client = Client::new(shared, number, None);
    let mut lots = lots(shared.seed, number);
    let (mut next, round) = (i64::from(number) * EACH, shared.round);
    let calls = std::iter::repeat_with(|| {
        let call = match number % 2 {
            0 => Call::Push(next),
            _ if lots.random_bool(0.7) => Call::Pop,
            _ => Call::Move,
        };
        next += 1;
        (format!("{TAG}queue{round}:{}", lots.random_range(0..QUEUES)), call)
    });
    ask_in_turn(&mut client, calls, ask)
}

/// Reads the remaining and the moved elements.
pub(super) fn look(client: &mut Client, key: &str) -> Result<Option<QueueOperation>, String> {
    ask(client, key, &Call::Look)
}

fn ask(client: &mut Client, key: &str, call: &Call) -> Result<Option<QueueOperation>, String> {
    let command = |words| Command { database: 0, words };
    let requests = match call {
        Call::Push(element) => vec![request(&format!("RPUSH {key} {element}"))],
        Call::Pop => vec![request(&format!("BLPOP {TAG}none {key} 0.5"))],
        Call::Move => vec![request(&format!("BLMOVE {key} {key}:moved LEFT RIGHT 0.5"))],
        Call::Look => {
            transaction(&[command(format!("LRANGE {key} 0 -1")), command(format!("LRANGE {key}:moved 0 -1"))])
        }
    };
    let told = client.call_all(&requests);
    told.map(|told| remember(client.number, key.to_owned(), *call, told, |frame| reply(call, frame)))
        .transpose()
}

fn reply(call: &Call, frame: &Frame) -> Option<Reply> {
    if *call == Call::Look {
        let mut left = executed(frame)??.into_iter().map(numbers);
        return Some(Reply::Left { waiting: left.next()??, moved: left.next()?? });
    }
    match (call, frame.items().pop()?) {
        (Call::Push(_), Frame::Integer(_)) => Some(Reply::Pushed),
        (Call::Pop | Call::Move, Frame::Null | Frame::NullArray) => Some(Reply::Given(None)),
        (Call::Pop, Frame::Array(items)) => Some(Reply::Given(Some(*numbers(items.get(1)?)?.first()?))),
        (Call::Move, element) => Some(Reply::Given(Some(*numbers(element)?.first()?))),
        _ => None,
    }
}
