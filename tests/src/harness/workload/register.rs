//! Clients that read and change the same few registers, through all nodes.

use std::sync::Arc;

use rand::RngExt;
use rand::rngs::StdRng;

use super::{ClientHistory, ask_in_turn, lots};
use crate::differential::resp::Frame;
use crate::harness::checker::register::{Call, RegisterOperation, Reply};
use crate::harness::client::TAG;
use crate::harness::client::{Client, Shared, remember};

/// Registers that are in use at the same time.
const HOT: u64 = 3;
/// The number of calls after which a client moves to new registers, which keeps each history short enough to check.
const CALLS: u64 = 60;

/// An endless sequence of one client's register calls.
pub struct RegisterCalls {
    lots: StdRng,
    client: u32,
    round: usize,
    number: u64,
}

impl RegisterCalls {
    /// Creates the sequence from the round's seed.
    pub fn new(seed: u64, round: usize, client: u32) -> Self {
        Self { lots: lots(seed, client), client, round, number: 0 }
    }
}

impl Iterator for RegisterCalls {
    type Item = (String, Call);

    fn next(&mut self) -> Option<Self::Item> {
        let register = self.number / CALLS * HOT + self.lots.random_range(0..HOT);
        self.number += 1;
        // A unique value, with room for increments.
        let value = (i64::from(self.client) * 1_000_000 + self.number as i64) * 1000;
        let call = match self.lots.random_range(0..20) {
            0..8 => Call::Get,
            8..11 => Call::Set(value),
            11 | 12 => Call::SetNx(value),
            13 | 14 => Call::GetSet(value),
            15 | 16 => Call::Incr,
            17 | 18 => Call::Del,
            _ => Call::GetDel,
        };
        Some((format!("{TAG}r{}:{register}", self.round), call))
    }
}

/// A client of registers.
pub(super) fn run(shared: &Arc<Shared>, number: u32) -> ClientHistory<RegisterOperation> {
    let mut client = Client::new(shared, number, shared.greeting);
    ask_in_turn(&mut client, RegisterCalls::new(shared.seed, shared.round, number), ask)
}

/// Makes one call. Returns `None` if connecting fails.
pub fn ask(client: &mut Client, key: &str, call: &Call) -> Result<Option<RegisterOperation>, String> {
    let value;
    let mut args = vec![word(call), key];
    if let Call::Set(number) | Call::SetNx(number) | Call::GetSet(number) = call {
        value = number.to_string();
        args.push(&value);
    }
    let told = client.call(&args);
    let number = client.number;
    told.map(|told| remember(number, key.to_owned(), call.clone(), told, |frame| reply(call, frame)))
        .transpose()
}

fn word(call: &Call) -> &'static str {
    match call {
        Call::Get => "GET",
        Call::Set(_) => "SET",
        Call::SetNx(_) => "SETNX",
        Call::GetSet(_) => "GETSET",
        Call::GetDel => "GETDEL",
        Call::Incr => "INCR",
        Call::Del => "DEL",
    }
}

fn reply(call: &Call, frame: &Frame) -> Option<Reply> {
    match (call, frame) {
        (Call::Set(_), Frame::Status(text)) if text == "OK" => Some(Reply::Done),
        (Call::Get | Call::GetSet(_) | Call::GetDel, Frame::Null) => Some(Reply::Value(None)),
        (Call::Get | Call::GetSet(_) | Call::GetDel, Frame::Bulk(bytes)) => {
            Some(Reply::Value(Some(std::str::from_utf8(bytes).ok()?.parse().ok()?)))
        }
        (Call::SetNx(_) | Call::Del, Frame::Integer(done @ (0 | 1))) => Some(Reply::Flag(*done == 1)),
        (Call::Incr, Frame::Integer(value)) => Some(Reply::Number(*value)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_determined_by_seed_and_client() {
        let calls = |seed, client| RegisterCalls::new(seed, 3, client).take(500).collect::<Vec<_>>();
        assert_eq!(calls(7, 1), calls(7, 1));
        assert_ne!(calls(7, 1), calls(8, 1));
        assert_ne!(calls(7, 1), calls(7, 2));
    }
}
