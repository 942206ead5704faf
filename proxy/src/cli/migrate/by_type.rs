//! Copies keys with the ordinary commands of their types, for a source without `DUMP`.

use adapter::clock::unix_ms;
use adapter_pager::Content;
use bytes::Bytes;

use super::dialect::Dialect;
use super::reader::{Piece, Reader};
use super::scan::Write;
use super::server::Server;
use crate::cli::Failure;
use crate::resp::client::{Call, Value};

/// The replies of `TYPE` for the keys that can be copied.
pub(super) const TYPES: [&str; 8] =
    ["string", "bitmap", "list", "hash", "set", "zset", "stream", "ReJSON-RL"];

/// The default `IDMP-DURATION` and `IDMP-MAXSIZE` of a stream.
pub(super) const IDEMPOTENCE_LIMITS: (i64, i64) = (100, 100);
const XRESTORE: &str = "RAFT.XRESTORE";

/// Returns how many of the keys still existed.
pub(super) fn copy(
    source: &mut Server,
    keys: &[Bytes],
    dialect: Dialect,
    write: &mut Write<'_>,
) -> Result<usize, Failure> {
    let (mut reader, mut copied) = (Reader::new(keys, dialect, source.kvrocks.as_ref()), 0);
    while !reader.is_done() {
        let mut writes = Vec::new();
        reader.round(source, &mut |index, piece| {
            copied += usize::from(matches!(piece, Piece::End(-1..)));
            writes.extend(commands(&keys[index], piece));
        })?;
        writes.into_iter().try_for_each(&mut *write)?;
    }
    Ok(copied)
}

fn text(value: impl ToString) -> Bytes {
    value.to_string().into()
}

/// The Unix time that lies this many milliseconds back; -1 if there is none.
fn ago(millis: &Value) -> Bytes {
    text(
        millis
            .integer()
            .filter(|millis| *millis >= 0)
            .map_or(-1, |millis| (unix_ms().cast_signed() - millis).max(0)),
    )
}

fn commands(key: &Bytes, piece: Piece<'_>) -> Vec<Call> {
    let call = |name: &'static str, rest: &[Bytes]| [&[name.into(), key.clone()], rest].concat();
    match piece {
        Piece::Head(..) | Piece::End(-2) => vec![call("DEL", &[])],
        Piece::End(deadline @ 0..) => vec![call("PEXPIREAT", &[text(deadline)])],
        Piece::Bytes(0, bytes) => vec![call("SET", &[bytes])],
        Piece::Bytes(from, bytes) => vec![call("SETRANGE", &[text(from), bytes])],
        Piece::Page(Content::List, _, elements) => vec![call("RPUSH", elements)],
        Piece::Page(Content::Set, _, members) => vec![call("SADD", members)],
        Piece::Page(Content::SortedSet, _, pairs) => {
            vec![call("ZADD", &pairs.iter().rev().cloned().collect::<Vec<_>>())]
        }
        Piece::Page(Content::Hash, _, pairs) => vec![call("HSET", pairs)],
        Piece::FieldDeadline(field, at) => {
            vec![call("HPEXPIREAT", &[text(at.max(1)), text("FIELDS"), text(1), field.clone()])]
        }
        Piece::Json(document) if !document.is_empty() => vec![call("JSON.SET", &[text("$"), document])],
        Piece::Entry(entry) => match entry.items() {
            [id, fields] => vec![call(
                "XADD",
                &[id].into_iter().chain(fields.items()).map(Value::bytes).collect::<Vec<_>>(),
            )],
            _ => Vec::new(),
        },
        Piece::Stream(info @ Value::Array(_)) => {
            let len = info.field("length").integer().unwrap_or(0);
            let added = info.field("entries-added").integer().unwrap_or(0).max(len);
            let mut counters =
                call("XSETID", &[info.field("last-generated-id").bytes(), text("ENTRIESADDED"), text(added)]);
            if let Value::Text(id) = info.field("max-deleted-entry-id") {
                counters.extend([text("MAXDELETEDID"), id.clone()]);
            }
            let create = (len == 0).then(|| call("XADD", &["MAXLEN", "0", "0-1", "", ""].map(text)));
            let limits = info.field("idmp-duration").integer().zip(info.field("idmp-maxsize").integer());
            let configure = limits.filter(|limits| *limits != IDEMPOTENCE_LIMITS).map(|(duration, size)| {
                call("XCFGSET", &[text("IDMP-DURATION"), text(duration), text("IDMP-MAXSIZE"), text(size)])
            });
            create.into_iter().chain([counters]).chain(configure).collect()
        }
        Piece::Group(group) => {
            let [name, last] = ["name", "last-delivered-id"].map(|name| group.field(name).bytes());
            let read = text(group.field("entries-read").integer().unwrap_or(-1));
            vec![vec![text("XGROUP"), text("CREATE"), key.clone(), name, last, text("ENTRIESREAD"), read]]
        }
        Piece::Pending(group, [id, owner, idle, Value::Integer(count)]) => {
            let restore =
                |part, rest: &[Bytes]| call(XRESTORE, &[&[text(part), group.clone()], rest].concat());
            let (time, assign) = match idle {
                // `XNACK` has released it.
                Value::Integer(..0) => (text(0), restore("RELEASED", &[id.bytes()])),
                _ => (ago(idle), restore("CONSUMER", &[owner.bytes(), ago(idle), ago(idle), id.bytes()])),
            };
            vec![restore("PENDING", &[id.bytes(), time, text(count)]), assign]
        }
        Piece::Consumer(group, consumer) => {
            let [seen, active] = ["idle", "inactive"].map(|name| ago(consumer.field(name)));
            vec![call(
                XRESTORE,
                &[text("CONSUMER"), group.clone(), consumer.field("name").bytes(), seen, active],
            )]
        }
        // The key has expired meanwhile, or has a type that the checks refuse.
        _ => Vec::new(),
    }
}
