//! Clients that retry each command across nodes until they get a reply. They sometimes also resend a completed command,
//! or send it twice concurrently.

use std::sync::Arc;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use rand::RngExt;
use rand::rngs::StdRng;

use super::requests::{DATABASES, numbers, request};
use super::{ClientHistory, PAUSE, lots};
use crate::differential::resp::Frame;
use crate::harness::checker::once::{Call, Form, OnceOperation, Step};
use crate::harness::client::TAG;
use crate::harness::client::{Answer, CallResult, Client, Request, Shared, remember};

/// How long a command is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// The session TTL in seconds: longer than any round, and much shorter than the largest clock jumps.
const TTL: u32 = 300;
/// The number of commands after which a client moves to a new key group.
const CALLS: u64 = 60;
/// Runs one command per key. In ARGV, each command is preceded by its length, counting its name but not its key.
const SCRIPT: &str = "local replies, at = {}, 1
for place, key in ipairs(KEYS) do
    local count = tonumber(ARGV[at])
    replies[place] = redis.call(ARGV[at + 1], key, unpack(ARGV, at + 2, at + count))
    at = at + count + 1
end
return replies";

/// A client with a session.
pub(super) fn run(shared: &Arc<Shared>, number: u32) -> ClientHistory<OnceOperation> {
    let mut client = Client::new(shared, number, None);
    let opened = until_answered(&mut client, &[request(&format!("RAFT.SESSION OPEN {TTL}"))]);
    let Answer::Reply(frame) = &opened.answer else { return Ok(Vec::new()) };
    let id = session_of(frame).ok_or_else(|| format!("a session was answered {opened:?}"))?;
    let other = Client::new(shared, number + 1, None);
    let mut worker = Worker { client, other, lots: lots(shared.seed, number), id, sequence: 0 };
    let mut history: Vec<OnceOperation> = Vec::new();
    while shared.goes_on() && history.last().is_none_or(|last| last.reply().is_some()) {
        let key = format!("{TAG}once{}:{}", shared.round, worker.sequence / CALLS);
        let call = worker.draw();
        history.push(worker.ask(key, call)?);
        sleep(PAUSE);
    }
    until_answered(&mut worker.client, &[request(&format!("RAFT.SESSION CLOSE {}", worker.id))]);
    Ok(history)
}

fn session_of(frame: &Frame) -> Option<String> {
    let id = std::str::from_utf8(frame.items().first()?.bytes()?).ok()?;
    (id.len() == 16 && id.bytes().all(|digit| digit.is_ascii_hexdigit())).then(|| id.to_owned())
}

struct Worker {
    client: Client,
    /// A second client, for duplicate requests.
    other: Client,
    lots: StdRng,
    id: String,
    /// The number of the last command.
    sequence: u64,
}

impl Worker {
    fn draw(&mut self) -> Call {
        let element = i64::from(self.client.number) * 10_000_000 + self.sequence as i64 * 10;
        let form = match self.lots.random_range(0..6) {
            0 => Form::Script,
            1 => Form::Transaction,
            _ => Form::Alone,
        };
        let count = if form == Form::Alone { 1 } else { self.lots.random_range(2..5) };
        let step = |place| match self.lots.random_range(0..10) {
            0..3 => Step::Incr,
            3..5 => Step::Push(element + place),
            5..7 => Step::Pop,
            7..9 => Step::Swap(element + place),
            _ => Step::Take,
        };
        Call { form, steps: (0..count).map(step).collect() }
    }

    /// Runs a command with `RAFT.ONCE`, sometimes with a duplicate or a stale request.
    fn ask(&mut self, key: String, call: Call) -> Result<OnceOperation, String> {
        self.sequence += 1;
        let requests = requests(&key, &call, Some((&self.id, self.sequence)));
        let told = match self.lots.random_range(0..12) {
            0 => self.ask_twice_at_once(&requests)?,
            1 => {
                let told = until_answered(&mut self.client, &requests);
                self.client.leave();
                agree(told, until_answered(&mut self.client, &requests))?
            }
            2 => {
                let told = until_answered(&mut self.client, &requests);
                self.ask_for_an_old_one()?;
                told
            }
            _ => until_answered(&mut self.client, &requests),
        };
        if let Answer::Lost(last) = &told.answer {
            // The history records only that the outcome is unknown.
            eprintln!("{key}: the last attempt at {call:?} ended with {last}");
        }
        operation(self.client.number, key, call, told)
    }

    fn ask_twice_at_once(&mut self, requests: &[Request]) -> Result<CallResult, String> {
        let (client, other) = (&mut self.client, &mut self.other);
        let (one, two) = scope(|scope| {
            let two = scope.spawn(|| until_answered(other, requests));
            (until_answered(client, requests), two.join())
        });
        agree(one, two.map_err(|_| "a client panicked".to_owned())?)
    }

    /// Checks that a sequence number below the latest is rejected.
    fn ask_for_an_old_one(&mut self) -> Result<(), String> {
        let old = request(&format!("RAFT.ONCE {} {} INCR none", self.id, self.sequence - 1));
        let told = until_answered(&mut self.other, &[old]);
        let is_done = match &told.answer {
            Answer::Reply(frame) => {
                !matches!(frame.items()[..], [Frame::Error(text)] if text.starts_with("ERR "))
            }
            Answer::Refused(_) | Answer::Lost(_) => false,
        };
        if is_done { Err(format!("an old number was answered {told:?}")) } else { Ok(()) }
    }
}

/// Merges the outcomes of a command that was sent twice. The replies must match, and it was applied before the earlier
/// one.
fn agree(one: CallResult, two: CallResult) -> Result<CallResult, String> {
    match (&one.answer, &two.answer) {
        (Answer::Reply(first), Answer::Reply(second)) if first != second => {
            Err(format!("one command has two answers:\n  {one:?}\n  {two:?}"))
        }
        (Answer::Reply(_), Answer::Reply(_)) => {
            let (invoked, completed) = (one.invoked.min(two.invoked), one.completed.min(two.completed));
            Ok(CallResult { invoked, completed, ..one })
        }
        (Answer::Reply(_), _) => Ok(two),
        _ => Ok(one),
    }
}

/// Retries requests until they get a reply. The invocation time is that of the first attempt.
fn until_answered(client: &mut Client, requests: &[Request]) -> CallResult {
    let (began, invoked) = (Instant::now(), client.shared.now());
    let mut last = None;
    while began.elapsed() < RETRY_TIMEOUT {
        match client.call_all(requests) {
            Some(told) if matches!(told.answer, Answer::Reply(_)) => return CallResult { invoked, ..told },
            told => last = told.or(last),
        }
    }
    let (node, completed) = (last.as_ref().map_or(0, |told| told.node), client.shared.now());
    CallResult { node, invoked, completed, answer: Answer::Lost(format!("{last:?} after {RETRY_TIMEOUT:?}")) }
}

fn operation(number: u32, key: String, call: Call, told: CallResult) -> Result<OnceOperation, String> {
    let is_alone = call.form == Form::Alone;
    remember(number, key, call, told, |frame| {
        let last = frame.items().pop()?;
        if is_alone {
            numbers(last).map(|reply| vec![reply])
        } else {
            last.items().into_iter().map(numbers).collect()
        }
    })
}

/// Builds the requests for a call, wrapped in `RAFT.ONCE` if `once` gives a session and sequence number.
fn requests(key: &str, call: &Call, once: Option<(&str, u64)>) -> Vec<Request> {
    let database = key.bytes().last().map_or(0, usize::from) % DATABASES;
    let commands: Vec<Request> = call.steps.iter().map(|step| request(&step.command(key))).collect();
    let (mut requests, last) = match call.form {
        Form::Alone => (Vec::new(), commands.concat()),
        Form::Script => (Vec::new(), script(&commands)),
        Form::Transaction => ([vec![request("MULTI")], commands].concat(), request("EXEC")),
    };
    requests.insert(0, request(&format!("SELECT {database}")));
    let once = once.map(|(id, sequence)| request(&format!("RAFT.ONCE {id} {sequence}")));
    requests.push([once.unwrap_or_default(), last].concat());
    requests
}

fn script(commands: &[Request]) -> Request {
    let (mut keys, mut args) = (Vec::new(), Vec::new());
    for command in commands {
        let (count, name, rest) = ((command.len() - 1).to_string(), command[0].clone(), &command[2..]);
        keys.push(command[1].clone());
        args.extend([count, name].into_iter().chain(rest.iter().cloned()));
    }
    [vec!["EVAL".to_owned(), SCRIPT.to_owned(), keys.len().to_string()], keys, args].concat()
}

/// Reads everything in a group.
pub(super) fn look(client: &mut Client, key: &str) -> Result<Option<OnceOperation>, String> {
    let call = Call { form: Form::Transaction, steps: vec![Step::Counter, Step::Queue, Step::Slot] };
    let told = client.call_all(&requests(key, &call, None));
    told.map(|told| operation(client.number, key.to_owned(), call, told)).transpose()
}
