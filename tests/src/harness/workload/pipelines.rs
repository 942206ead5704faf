//! Clients whose pipelines mix writes, transactions, scripts, blocking commands, reads, messages and errors.

use std::sync::Arc;
use std::thread::sleep;

use rand::RngExt;

use super::requests::{numbers, request};
use super::{ClientHistory, PAUSE, lots};
use crate::differential::resp::Frame;
use crate::harness::checker::pipelines::{Call, PipelineOperation};
use crate::harness::client::TAG;
use crate::harness::client::{Client, Request, Shared, remember};
use crate::harness::history::Outcome;

/// The steps of a pipeline.
const STEPS: i64 = 8;
/// The number of pipelines after which a client moves to a new list. The history stores every read.
const PIPELINES: i64 = 8;

/// The requests of a step, and what they do to the list, if anything.
type Step = (Vec<Request>, Option<Call>);

/// A client of pipelines.
pub(super) fn run(shared: &Arc<Shared>, number: u32) -> ClientHistory<PipelineOperation> {
    let (mut client, mut lots) = (Client::new(shared, number, None), lots(shared.seed, number));
    let mut history = Vec::new();
    for turn in (0..).take_while(|_| shared.goes_on()) {
        let key = format!("{TAG}p{}:{number}:{}", shared.round, turn / PIPELINES);
        let steps = (0..STEPS).map(|place| step(&key, turn * STEPS + place, lots.random_range(0..10)));
        history.extend(ask(&mut client, &key, steps.collect())?);
        sleep(PAUSE * 4);
    }
    Ok(history)
}

fn step(key: &str, n: i64, kind: u32) -> Step {
    let (push, read) = (format!("RPUSH {key} {n}"), format!("LRANGE {key} 0 -1"));
    let (text, call) = match kind {
        0 | 1 => (push, Some(Call::Append(n, 1))),
        2 => (format!("MULTI;{push};{push};EXEC"), Some(Call::Append(n, 2))),
        3 => (format!("EVAL return(redis.call('RPUSH',KEYS[1],{n},{n})) 1 {key}"), Some(Call::Append(n, 2))),
        4 => {
            (format!("RPUSH {key}:{n} {n};BLMOVE {key}:{n} {key} LEFT RIGHT 0.01"), Some(Call::Append(n, 1)))
        }
        5 | 6 => (read, Some(Call::Read(n))),
        7 => (format!("MULTI;{read};EXEC"), Some(Call::Read(n))),
        // It blocks, so the rest of the pipeline is proposed again.
        8 => (format!("BLPOP {key}:none 0.001"), None),
        _ => (format!("SELECT 1;{push};SELECT 0;PUBLISH {key} {n};GET"), None),
    };
    (text.split(';').map(request).collect(), call)
}

/// Sends the steps as one pipeline. Returns no operations if no node is reachable.
fn ask(client: &mut Client, key: &str, steps: Vec<Step>) -> ClientHistory<PipelineOperation> {
    let (requests, calls): (Vec<_>, Vec<_>) = steps.into_iter().unzip();
    let mut history = Vec::new();
    for (told, call) in client.call_each(&requests).into_iter().zip(calls) {
        let Some(call) = call else { continue };
        let reply = |frame: &Frame| match *frame.items().last()? {
            Frame::Array(items) => numbers(match &items[..] {
                [list @ Frame::Array(_)] => list,
                _ => frame.items().last()?,
            }),
            Frame::NullArray => Some(Vec::new()),
            scalar => numbers(scalar),
        };
        let mut operation = remember(client.number, key.to_owned(), call, told, reply)?;
        if matches!(call, Call::Append(..)) && operation.reply().is_some_and(Vec::is_empty) {
            // The move has timed out.
            operation.outcome = Outcome::Fail;
        }
        history.push(operation);
    }
    Ok(history)
}

/// Reads a list after all pipelines.
pub(super) fn look(client: &mut Client, key: &str) -> Result<Option<PipelineOperation>, String> {
    let read = (vec![request(&format!("LRANGE {key} 0 -1"))], Some(Call::Read(i64::MAX)));
    Ok(ask(client, key, vec![read])?.pop())
}
