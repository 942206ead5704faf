//! Clients whose transactions append to several lists and read them, in several databases: some only read, and some
//! watch what they have read.

use std::sync::Arc;

use rand::RngExt;
use rand::rngs::StdRng;

use super::requests::{Command, each, executed, numbers, read_under_watch, transaction};
use super::{ClientHistory, ask_in_turn, lots};
use crate::differential::resp::Frame;
use crate::harness::checker::transactions::{Call, Reply, Step, TransactionOperation};
use crate::harness::client::TAG;
use crate::harness::client::{Answer, Client, Shared, remember};

/// Lists of a group.
const LISTS: usize = 4;
/// The number of transactions after which a client moves to a new group. The history stores every read, so lists must
/// stay short.
const CALLS: i64 = 40;

/// A client of transactions.
pub(super) fn run(shared: &Arc<Shared>, number: u32) -> ClientHistory<TransactionOperation> {
    let mut client = Client::new(shared, number, shared.greeting);
    let (mut lots, round) = (lots(shared.seed, number), shared.round);
    let calls = (0..).map(|turn| {
        // Elements are unique across clients.
        let first = i64::from(number) * 10_000_000 + turn * 10;
        (format!("{TAG}t{round}:{}", turn / CALLS), draw(&mut lots, first))
    });
    ask_in_turn(&mut client, calls, ask)
}

fn draw(lots: &mut StdRng, first: i64) -> Call {
    let (kind, count) = (lots.random_range(0..6), lots.random_range(1..=4));
    let mut step = |place: i64, appends: bool| {
        let list = lots.random_range(0..LISTS);
        if appends { Step::Append(list, first + place) } else { Step::Read(list) }
    };
    match kind {
        // A read-only transaction.
        0 | 1 => Call { watched: 0, steps: (0..=count).map(|place| step(place, false)).collect() },
        // Appends that are conditional on watched reads.
        2 => {
            let watched = [step(0, false), step(0, false)];
            let appended = (0..count).map(|place| step(place, true));
            Call { watched: watched.len(), steps: watched.into_iter().chain(appended).collect() }
        }
        _ => {
            let steps = (0..=count).map(|place| step(place, place % 3 != 1));
            Call { watched: 0, steps: steps.collect() }
        }
    }
}

/// Runs a transaction. Returns `None` if `EXEC` was never sent.
fn ask(client: &mut Client, key: &str, call: &Call) -> Result<Option<TransactionOperation>, String> {
    let command = |word: &str, list: &usize, rest: &str| Command {
        database: *list,
        words: format!("{word} {key}:{list}{rest}"),
    };
    let commands: Vec<Command> = call
        .steps
        .iter()
        .map(|step| match step {
            Step::Append(list, element) => command("RPUSH", list, &format!(" {element}")),
            Step::Read(list) => command("LRANGE", list, " 0 -1"),
        })
        .collect();
    let (watched, queued) = commands.split_at(call.watched);
    let (began, mut seen) = (client.shared.now(), Vec::new());
    if !watched.is_empty() {
        let watch = call.steps[..call.watched].iter().map(|step| match step {
            Step::Append(list, _) | Step::Read(list) => command("WATCH", list, ""),
        });
        let told = client.call_all(&[each(&watch.collect::<Vec<_>>()), each(watched)].concat());
        let Some(Answer::Reply(frame)) = told.map(|told| told.answer) else { return Ok(None) };
        let lists =
            read_under_watch(&frame, watched.len()).map(|lists| lists.into_iter().map(numbers).collect());
        seen = lists.flatten().ok_or_else(|| format!("{key}: {call:?} was answered {frame:?}"))?;
    }
    let reply = |frame: &Frame| {
        let Some(replies) = executed(frame)? else { return Some(Reply::Changed) };
        let done: Option<Vec<_>> = replies.into_iter().map(numbers).collect();
        Some(Reply::Done([seen, done?].concat()))
    };
    let Some(told) = client.call_all(&transaction(queued)) else { return Ok(None) };
    let mut operation = remember(client.number, key.to_owned(), call.clone(), told, reply)?;
    if operation.reply() == Some(&Reply::Changed) {
        operation.invoked = began;
    }
    Ok(Some(operation))
}

/// Reads all lists of a group.
pub(super) fn look(client: &mut Client, key: &str) -> Result<Option<TransactionOperation>, String> {
    ask(client, key, &Call { watched: 0, steps: (0..LISTS).map(Step::Read).collect() })
}
