//! Guesses from a call's arguments which data it will read, so that a storage can load it ahead. The call is not run
//! and need not be valid.

use adapter_api::keyspace::End;

use super::{Group, Spec, attribution, generic, nested_call, resolve, revision, scripting};

/// A script is assumed to use this many of its arguments as fields or members of its keys.
const SCRIPT_ELEMENTS: usize = 8;
/// No valid call has more wrappers.
const MAX_DEPTH: usize = 8;

/// What a call reads of a key, beside its type, length and expiry time.
#[derive(Clone, Debug, PartialEq)]
pub enum Part {
    /// Nothing that the arguments identify.
    Unknown,
    /// The key is removed or replaced.
    Removal,
    /// A field or a member, and the new score if the call gives one.
    Element(Vec<u8>, Option<f64>),
    /// One end of a list or a string.
    End(End),
    /// A byte of a string.
    Offset(u64),
}

/// Receives a database, a key and a part. Returns `None` to stop.
pub type Visitor<'v> = dyn FnMut(u8, &[u8], Part) -> Option<()> + 'v;

/// Visits the data that a call names. Returns `None` if the visitor has stopped.
pub fn visit(database: u8, args: &[&[u8]], visitor: &mut Visitor<'_>) -> Option<()> {
    visit_wrapped(database, args, MAX_DEPTH, visitor)
}

fn visit_wrapped(database: u8, args: &[&[u8]], depth: usize, visitor: &mut Visitor<'_>) -> Option<()> {
    let args = scripting::called(attribution::called(args));
    let (Ok(spec), Some(depth)) = (resolve(args), depth.checked_sub(1)) else { return Some(()) };
    if spec.name == revision::EXEC {
        let mut calls = revision::calls_of_exec(args);
        return calls.try_for_each(|(database, call)| visit_wrapped(database, call, depth, visitor));
    }
    if let Ok(Some((_, inner))) = nested_call(spec, args) {
        return visit_wrapped(database, inner, depth, visitor);
    }
    let keys = spec.key_indices(args);
    let rest = keys.iter().max().and_then(|last| args.get(last + 1..)).unwrap_or_default();
    for key in keys.iter().filter_map(|at| args.get(*at)) {
        visitor(database, key, part(spec, rest))?;
        elements(spec, rest).try_for_each(|element| visitor(database, key, element))?;
    }
    Some(())
}

/// `rest` are the arguments after the keys.
fn part(spec: &Spec, rest: &[&[u8]]) -> Part {
    let offset = || rest.first().and_then(|offset| parse::<u64>(offset)).unwrap_or(0);
    match spec.name {
        "del" | "unlink" | "set" | "mset" | "raft.evict" | generic::EXPIRE_DUE => Part::Removal,
        "lmove" | "blmove" | "lmpop" | "blmpop"
            if rest.first().is_some_and(|end| end.eq_ignore_ascii_case(b"right")) =>
        {
            Part::End(End::Tail)
        }
        "append" | "rpop" | "brpop" | "rpoplpush" | "brpoplpush" => Part::End(End::Tail),
        "get" | "mget" | "getset" | "getdel" | "getex" | "pfadd" | "lpop" | "blpop" | "lmove" | "blmove"
        | "lmpop" | "blmpop" | "lrange" | "lrem" | "linsert" => Part::End(End::Head),
        "setrange" | "getrange" => Part::Offset(offset()),
        "setbit" | "getbit" => Part::Offset(offset() / 8),
        _ => Part::Unknown,
    }
}

fn elements(spec: &Spec, rest: &[&[u8]]) -> impl Iterator<Item = Part> {
    let (first, step, most) = match spec.name {
        "hset" | "hmset" | "hsetnx" | "hincrby" | "hincrbyfloat" => (0, 2, usize::MAX),
        "hget" | "hmget" | "hdel" | "hexists" | "hstrlen" | "sadd" | "srem" | "smove" | "sismember"
        | "smismember" | "zrem" | "zscore" | "zmscore" | "zrank" | "zrevrank" => (0, 1, usize::MAX),
        "zadd" | "zincrby" => {
            (1 + rest.iter().take_while(|arg| parse::<f64>(arg).is_none()).count(), 2, usize::MAX)
        }
        _ if spec.group == Group::Scripting => (0, 1, SCRIPT_ELEMENTS),
        _ => (0, 1, 0),
    };
    (first..rest.len()).step_by(step).take(most).map(move |at| {
        Part::Element(rest[at].to_vec(), if spec.name == "zadd" { parse(rest[at - 1]) } else { None })
    })
}

fn parse<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(line: &str) -> String {
        let (args, mut found) = (Vec::from_iter(line.split(' ').map(str::as_bytes)), Vec::new());
        visit(0, &args, &mut |database, key, part| {
            found.push(match part {
                Part::Element(name, score) => format!("{}={score:?}", name.escape_ascii()),
                part => format!("{database}/{}:{part:?}", key.escape_ascii()),
            });
            Some(())
        });
        found.join(" ")
    }

    #[test]
    fn calls_name_their_keys_and_elements() {
        for (line, expected) in [
            ("MSET a 1 b 2", "0/a:Removal 0/b:Removal"),
            ("HSET h f 1 g 2", "0/h:Unknown f=None g=None"),
            ("ZADD z NX CH 1 m 2", "0/z:Unknown m=Some(1.0)"),
            ("SETBIT s 800 1", "0/s:Offset(100)"),
            ("LMPOP 1 l RIGHT", "0/l:End(Tail)"),
            ("raft.script terms EVAL source 1 k f", "0/k:Unknown f=None"),
            ("raft.exec 1 0 watched 7 3 2 LPOP l 4 2 DEL k 5 9 DEL", "3/l:End(Head) 4/k:Removal"),
            ("RAFT.IF k 7 SADD s m", "0/s:Unknown m=None"),
            ("EVAL source 9 k", "0/k:Unknown"),
            ("NOSUCH k", ""),
        ] {
            assert_eq!(named(line), expected, "{line}");
        }
    }

    #[test]
    fn wrappers_are_followed_up_to_the_limit() {
        let wrap = |line: String, _| format!("raft.exec 0 0 {} {line}", line.split(' ').count());
        let nested = |depth| named(&(1..depth).fold("DEL k".to_owned(), wrap));
        assert_eq!([MAX_DEPTH, MAX_DEPTH + 1].map(nested), ["0/k:Removal", ""]);
    }
}
