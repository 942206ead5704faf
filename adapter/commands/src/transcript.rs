//! Transcripts of a real Redis, run against the keyspace in memory.
//!
//! A line is `<command> => <reply>`, the reply as RESP3 writes it: `+OK`, `-ERR …`, `:1`, `,1.5`, `_`, `'bulk'`,
//! `*[…]` an array, `~[…]` a set. A pair of a reply that RESP2 flattens is an array here. The null array is `_`.
//! Where RESP2 has a reply of its own, that comes first, followed by `or`.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_memory::MemoryKeyspace;

use crate::command;

/// Runs every line on one keyspace, then reports all mismatched replies together.
pub(crate) fn replay(transcript: &str) {
    let mut keyspace = MemoryKeyspace::new(1_000_000);
    let (mut lines, mut differences) = (0, String::new());
    for line in transcript.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#')) {
        let (call, expected) = line.split_once(" => ").unwrap();
        let reply = run(&mut keyspace, call);
        if reply != expected {
            differences += &format!("{call}\n  expected {expected}\n  answered {reply}\n");
        }
        lines += 1;
    }
    assert!(lines > 0 && differences.is_empty(), "\n{differences}");
}

/// Runs one command, its words split at blanks, `""` for an empty one.
pub(crate) fn run(keyspace: &mut MemoryKeyspace, call: &str) -> String {
    let words: Vec<&[u8]> =
        call.split(' ').map(|word| if word == "\"\"" { b"" } else { word.as_bytes() }).collect();
    shown(&command::write(keyspace, &words, 7).unwrap_or_else(Reply::from))
}

/// The arguments of a command that has no blanks in them.
pub(crate) fn words(line: &str) -> Vec<&[u8]> {
    line.split(' ').map(str::as_bytes).collect()
}

/// Runs one command, and returns an error as a reply.
pub(crate) fn call(keyspace: &mut MemoryKeyspace, line: &str) -> Reply {
    command::write(keyspace, &words(line), 1).unwrap_or_else(Reply::from)
}

/// Runs one command as a log entry does.
pub(crate) fn apply(keyspace: &mut MemoryKeyspace, line: &str) -> Outcome<Reply> {
    command::run_in_entry(keyspace, Some(0), &words(line), 1, &mut command::ReadBudget::default())
}

pub(crate) fn shown(reply: &Reply) -> String {
    let list = |replies: &[Reply]| replies.iter().map(shown).collect::<Vec<_>>();
    match reply {
        Reply::Status(text) => format!("+{text}"),
        Reply::Error(text) => format!("-{text}"),
        Reply::Integer(number) => format!(":{number}"),
        Reply::Double(number) => format!(",{}", command::number::format_f64(*number)),
        Reply::Decimal(digits) => format!(",{}", String::from_utf8_lossy(digits)),
        Reply::Bulk(bytes) => format!("'{}'", String::from_utf8_lossy(bytes)),
        Reply::Null | Reply::NullArray => "_".to_owned(),
        Reply::Array(replies) => format!("*[{}]", list(replies).join(" ")),
        Reply::Pairs(pairs) | Reply::Lists(pairs) => {
            let pairs: Vec<_> =
                pairs.iter().map(|(one, other)| format!("*[{} {}]", shown(one), shown(other))).collect();
            format!("*[{}]", pairs.join(" "))
        }
        Reply::Set(replies) => {
            let mut replies = list(replies);
            replies.sort();
            format!("~[{}]", replies.join(" "))
        }
        Reply::Boolean(value) => if *value { "#t" } else { "#f" }.to_owned(),
        Reply::Map(pairs) => {
            let pairs: Vec<_> = pairs.iter().flat_map(|(name, value)| [shown(name), shown(value)]).collect();
            format!("%[{}]", pairs.join(" "))
        }
        Reply::ByProtocol(both) => format!("{} or {}", shown(&both.0), shown(&both.1)),
        other => format!("{other:?}"),
    }
}
