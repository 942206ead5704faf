//! One call of each kind of client. Each kind is judged by the checker of the same name.

use std::time::Duration;

use adapter::Reply;
use checker::collections::{self, CollectionOperation};
use checker::expiry::{self, ExpiryOperation};
use checker::levels::{self, Level, LevelOperation};
use checker::register::{self, RegisterOperation};
use raft::Consistency;
use rand::RngExt;

use super::client::{Client, Command, number};

const BOUND: Duration = Duration::from_millis(300);
/// The counter that is read at every level.
const COUNTER: &str = "levels";

pub(super) const LEVELS: [(Level, Consistency); 5] = [
    (Level::Linearizable, Consistency::Linearizable),
    (Level::Lease, Consistency::Lease),
    (Level::Bounded(BOUND), Consistency::Bounded(BOUND)),
    (Level::Session, Consistency::Session),
    (Level::Eventual, Consistency::Eventual),
];

/// `step` counts the client's calls.
pub(super) async fn register(client: &mut Client, step: u32) -> RegisterOperation {
    use register::Call;
    let (key, value) = (client.current_key("register"), client.unique(step));
    let write = |call, words| (call, Command::Write(words));
    let (call, command) = match client.random.random_range(0..20) {
        0..6 => (Call::Get, Command::read(format!("GET {key}"))),
        6..11 => (Call::Get, Command::Read(format!("GET {key}"), Consistency::Lease, 0)),
        11..14 => write(Call::Set(value), format!("SET {key} {value}")),
        14 => write(Call::SetNx(value), format!("SETNX {key} {value}")),
        15 | 16 => write(Call::GetSet(value), format!("GETSET {key} {value}")),
        17 => write(Call::Incr, format!("INCR {key}")),
        18 => write(Call::Del, format!("DEL {key}")),
        _ => write(Call::GetDel, format!("GETDEL {key}")),
    };
    client.call((key, call.clone()), command, |reply| register_reply(&call, reply)).await
}

pub(super) fn register_reply(call: &register::Call, reply: &Reply) -> Option<register::Reply> {
    use register::{Call, Reply as Parsed};
    Some(match (call, reply) {
        (Call::Set(_), Reply::Status(_)) => Parsed::Done,
        (Call::Get | Call::GetSet(_) | Call::GetDel, Reply::Null) => Parsed::Value(None),
        (Call::Get | Call::GetSet(_) | Call::GetDel, Reply::Bulk(_)) => Parsed::Value(Some(number(reply)?)),
        (Call::SetNx(_) | Call::Del, Reply::Integer(done @ (0 | 1))) => Parsed::Flag(*done == 1),
        (Call::Incr, Reply::Integer(value)) => Parsed::Number(*value),
        _ => return None,
    })
}

pub(super) async fn collection(client: &mut Client, step: u32) -> CollectionOperation {
    let element = format!("{}:{step}", client.number);
    let (key, words, call) = match client.random.random() {
        true => ("list", format!("RPUSH list {element}"), collections::Call::Push(element)),
        false => ("counter", "INCR counter".to_owned(), collections::Call::Incr),
    };
    client.call((key.to_owned(), call), Command::Write(words), number).await
}

pub(super) async fn count(client: &mut Client) -> LevelOperation {
    client
        .call((COUNTER.to_owned(), levels::Call::Incr), Command::Write(format!("INCR {COUNTER}")), number)
        .await
}

pub(super) async fn read_count(
    client: &mut Client,
    (level, consistency): (Level, Consistency),
) -> LevelOperation {
    let command = Command::Read(format!("GET {COUNTER}"), consistency, client.seen);
    client.call((COUNTER.to_owned(), levels::Call::Read(level)), command, number).await
}

/// Sets a new key in every fourth call, and otherwise looks for one of the last few.
pub(super) async fn expiring(client: &mut Client, step: u32) -> ExpiryOperation {
    let key = |generation| format!("expiring:{generation}");
    let (key, call, command) = if step.is_multiple_of(4) {
        let (key, ttl) = (key(step / 4), client.random.random_range(200..2500));
        let command = Command::Write(format!("SET {key} v PX {ttl}"));
        (key, expiry::Call::Set(Duration::from_millis(ttl)), command)
    } else {
        let key = key((step / 4).saturating_sub(client.random.random_range(0..8)));
        let command = Command::read(format!("EXISTS {key}"));
        (key, expiry::Call::Exists, command)
    };
    client.call((key, call), command, number).await
}
