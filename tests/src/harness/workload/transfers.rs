//! Clients that transfer amounts between accounts in several databases, and read all balances.

use std::sync::Arc;

use rand::RngExt;

use super::requests::{Command, each, executed, numbers, read_under_watch, transaction};
use super::{ClientHistory, ask_in_turn, lots};
use crate::differential::resp::Frame;
use crate::harness::checker::transfers::{Call, TransferOperation};
use crate::harness::client::TAG;
use crate::harness::client::{Answer, Client, Shared, remember};

const ACCOUNTS: usize = 5;

/// A client of accounts.
pub(super) fn run(shared: &Arc<Shared>, number: u32) -> ClientHistory<TransferOperation> {
    let mut client = Client::new(shared, number, None);
    let (mut lots, key) = (lots(shared.seed, number), format!("{TAG}account{}", shared.round));
    let calls = std::iter::repeat_with(|| {
        let (from, to) = (lots.random_range(0..ACCOUNTS), lots.random_range(1..ACCOUNTS));
        let (amount, is_watched) = (lots.random_range(1..100), lots.random_bool(0.3));
        let transfer = Call::Transfer { from, to: (from + to) % ACCOUNTS, amount, is_watched };
        (key.clone(), if lots.random_bool(0.4) { Call::View } else { transfer })
    });
    ask_in_turn(&mut client, calls, ask)
}

/// Makes one call. Returns `None` if `EXEC` was never sent.
fn ask(client: &mut Client, key: &str, call: &Call) -> Result<Option<TransferOperation>, String> {
    let command = |word: &str, account: usize, rest: String| Command {
        database: account,
        words: format!("{word} {key}:{account}{rest}"),
    };
    let commands = match *call {
        Call::View => (0..ACCOUNTS).map(|account| command("GET", account, String::new())).collect(),
        Call::Transfer { from, to, amount, is_watched: false } => {
            vec![command("DECRBY", from, format!(" {amount}")), command("INCRBY", to, format!(" {amount}"))]
        }
        Call::Transfer { from, to, amount, is_watched: true } => {
            let words = [("WATCH", from), ("WATCH", to), ("GET", from), ("GET", to)];
            let look = words.map(|(word, account)| command(word, account, String::new()));
            let told = client.call_all(&each(&look));
            let Some(Answer::Reply(frame)) = told.map(|told| told.answer) else { return Ok(None) };
            let held: Option<Vec<i64>> =
                read_under_watch(&frame, 2).and_then(|held| held.into_iter().map(balance).collect());
            let held = held.ok_or_else(|| format!("{key}: {call:?} was answered {frame:?}"))?;
            let set = |account, balance: i64| command("SET", account, format!(" {balance}"));
            vec![set(from, held[0] - amount), set(to, held[1] + amount)]
        }
    };
    let reply = |frame: &Frame| match (call, executed(frame)?) {
        (Call::View, replies) => replies?.into_iter().map(balance).collect(),
        (Call::Transfer { is_watched, .. }, None) => is_watched.then(Vec::new),
        (Call::Transfer { .. }, Some(replies)) => {
            let is_done = |frame: &&Frame| matches!(frame, Frame::Integer(_) | Frame::Status(_));
            replies.iter().all(is_done).then(Vec::new)
        }
    };
    let told = client.call_all(&transaction(&commands));
    told.map(|told| remember(client.number, key.to_owned(), call.clone(), told, reply)).transpose()
}

fn balance(frame: &Frame) -> Option<i64> {
    numbers(frame).map(|numbers| numbers.first().copied().unwrap_or(0))
}

/// Reads all balances.
pub(super) fn look(client: &mut Client, key: &str) -> Result<Option<TransferOperation>, String> {
    ask(client, key, &Call::View)
}
