//! Kiwi replaces invalid UTF-8 with U+FFFD in the replies of some commands.

use adapter::Reply;

/// The commands whose replies Kiwi converts to text. HSTRLEN is affected too: see [`quirk`](crate::quirk).
const COMMANDS: &[&str] =
    &["hget", "hmget", "hgetall", "hkeys", "hvals", "smembers", "srandmember", "spop", "zscan", "getset"];

/// Whether this command's replies are corrupted.
pub(crate) fn is_lossy(name: &[u8]) -> bool {
    COMMANDS.iter().any(|command| command.as_bytes().eq_ignore_ascii_case(name))
}

/// Whether the conversion leaves these bytes unchanged.
pub(crate) fn is_text(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_ok()
}

pub(crate) fn as_text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Applies the lossy conversion to every bulk string in a reply.
pub(crate) fn corrupt(reply: Reply) -> Reply {
    let list = |items: Vec<Reply>| items.into_iter().map(corrupt).collect();
    let pairs = |entries: Vec<(Reply, Reply)>| {
        entries.into_iter().map(|(key, value)| (corrupt(key), corrupt(value))).collect()
    };
    match reply {
        Reply::Bulk(bytes) if !is_text(&bytes) => Reply::Bulk(as_text(&bytes).into()),
        Reply::Array(items) => Reply::Array(list(items)),
        Reply::Set(items) => Reply::Set(list(items)),
        Reply::Map(entries) => Reply::Map(pairs(entries)),
        Reply::Pairs(entries) => Reply::Pairs(pairs(entries)),
        other => other,
    }
}
