//! Clients that read a counter with its revision, and increment it if the revision is unchanged.

use std::sync::Arc;
use std::thread::sleep;

use rand::RngExt;

use super::requests::{Command, each, executed, numbers, replies, transaction};
use super::{ClientHistory, PAUSE, lots};
use crate::differential::resp::Frame;
use crate::harness::checker::revisions::{Call, Reply, RevisionOperation};
use crate::harness::client::TAG;
use crate::harness::client::{Client, Shared, remember};

/// Counters, each in a database of its own.
const COUNTERS: usize = 2;

pub(super) fn run(shared: &Arc<Shared>, number: u32) -> ClientHistory<RevisionOperation> {
    let mut client = Client::new(shared, number, None);
    let (mut lots, mut history) = (lots(shared.seed, number), Vec::new());
    while shared.goes_on() {
        let key = format!("{TAG}revised{}:{}", shared.round, lots.random_range(0..COUNTERS));
        if let Some(looked) = look(&mut client, &key)? {
            let seen = looked.reply().copied();
            history.push(looked);
            if let Some(Reply::Seen { revision, value }) = seen {
                history.extend(ask(&mut client, &key, Call::Raise { revision, to: value + 1 })?);
            }
        }
        sleep(PAUSE);
    }
    Ok(history)
}

/// Reads a counter and its revision.
pub(super) fn look(client: &mut Client, key: &str) -> Result<Option<RevisionOperation>, String> {
    ask(client, key, Call::Look)
}

fn ask(client: &mut Client, key: &str, call: Call) -> Result<Option<RevisionOperation>, String> {
    let database = key.bytes().last().map_or(0, usize::from);
    let command = |words| Command { database, words };
    let requests = match call {
        Call::Look => transaction(&[command(format!("RAFT.REVISION {key}")), command(format!("GET {key}"))]),
        Call::Raise { revision, to } => each(&[command(match to % 3 {
            0 => format!("RAFT.IF {key} {revision} SET {key} {to}"),
            1 => format!("RAFT.IF {key} {revision} THEN INCR {key}"),
            _ => format!("RAFT.IF {TAG}none 0 {key} {revision} SET {key} {to}"),
        })]),
    };
    let told = client.call_all(&requests);
    told.map(|told| remember(client.number, key.to_owned(), call, told, |frame| reply(call, frame)))
        .transpose()
}

fn reply(call: Call, frame: &Frame) -> Option<Reply> {
    match call {
        Call::Look => {
            let seen = executed(frame)??.into_iter().map(numbers).collect::<Option<Vec<_>>>()?;
            let first = |numbers: &Vec<i64>| numbers.first().copied().unwrap_or(0);
            Some(Reply::Seen { revision: first(&seen[0]), value: first(&seen[1]) })
        }
        Call::Raise { to, .. } => match replies(frame).pop()? {
            Frame::Null => Some(Reply::Changed),
            Frame::Status(text) if text == "OK" => Some(Reply::Raised),
            Frame::Integer(value) if *value == to => Some(Reply::Raised),
            _ => None,
        },
    }
}
