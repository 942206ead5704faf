//! The blocking commands: BLPOP, BRPOP, BLMOVE, BRPOPLPUSH, BLMPOP, BZPOPMIN, BZPOPMAX and BZMPOP, plus XREAD and
//! XREADGROUP with `BLOCK`.
//!
//! They never block in a log entry, and so not in transactions or scripts: without data they return nil, as in Redis.
//! The proxy does the blocking. It uses this module to find what a command [waits for](Wait), to retry it [for one
//! key](Wait::call_for) that is ready, and to [put back](Wait::put_back) elements popped for a client that has
//! disconnected.

use std::time::Duration;

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{Direction, End, Keyspace, KeyspaceMut, Kind, gather};
use adapter_api::version::WITH_RESERVED_REPLIES;
use bytes::Bytes;

use super::arg::parse_f64;
use super::mpop::{self, MultiPop};
use super::number::{format_f64, format_u64};
use super::stream::{self, ReadArgs};
use super::{Call, Flags, Group, Keys, Spec, list, zset};

/// All but the last argument are keys.
const ALL_BUT_LAST: Keys = Keys::Range { first: 1, last: -2, step: 1 };
const COUNTED: Keys = Keys::Counted { count: 2, extra: 0 };
const WAITS: Flags = Flags::BLOCKING;

/// The internal command `raft.handover [keys]`, which marks where a pipeline uses keys that it has pushed to. The leader
/// removes the argument if clients are blocked on them. The command then blocks, so that those are served first.
pub const HANDOVER: &str = "raft.handover";

/// The blocking list and sorted set commands.
pub(crate) static COMMANDS: &[Spec] = &[
    Spec::read(HANDOVER, -1, Group::Generic, handover)
        .keys(Keys::None)
        .brought_by(WITH_RESERVED_REPLIES)
        .with(
            WAITS.or(Flags::INTERNAL),
            "7.2.0",
            "O(1)",
            "Stops a pipeline until blocked clients are served.",
        ),
    pop_first(Spec::write("blpop", -3, Group::List, blpop)).with(
        WAITS,
        "2.0.0",
        "O(N) where N is the number of provided keys.",
        "Removes and returns the first element in a list. Blocks until an element is available \
         otherwise. Deletes the list if the last element was popped.",
    ),
    pop_first(Spec::write("brpop", -3, Group::List, brpop)).with(
        WAITS,
        "2.0.0",
        "O(N) where N is the number of provided keys.",
        "Removes and returns the last element in a list. Blocks until an element is available \
         otherwise. Deletes the list if the last element was popped.",
    ),
    Spec::write("blmove", 6, Group::List, blmove)
        .keys(Keys::TWO)
        .with(
            WAITS.or(Flags::DENYOOM),
            "6.2.0",
            "O(1)",
            "Pops an element from a list, pushes it to another list and returns it. Blocks until an \
             element is available otherwise. Deletes the list if the last element was moved.",
        )
        .syntax("source destination wherefrom(LEFT | RIGHT) whereto(LEFT | RIGHT) timeout")
        .key("RW access delete")
        .key("RW insert"),
    Spec::write("brpoplpush", 4, Group::List, brpoplpush)
        .keys(Keys::TWO)
        .with(
            WAITS.or(Flags::DENYOOM),
            "2.2.0",
            "O(1)",
            "Pops an element from a list, pushes it to another list and returns it. Block until an \
             element is available otherwise. Deletes the list if the last element was popped.",
        )
        .syntax("source destination timeout")
        .key("RW access delete")
        .key("RW insert")
        .history(&[("6.0.0", "`timeout` is interpreted as a double instead of an integer.")])
        .deprecated("6.2.0", "`BLMOVE` with the `RIGHT` and `LEFT` arguments"),
    Spec::write("blmpop", -5, Group::List, blmpop)
        .keys(COUNTED)
        .with(
            WAITS.or(Flags::MOVABLE_KEYS),
            "7.0.0",
            "O(N+M) where N is the number of provided keys and M is the number of elements returned.",
            "Pops the first element from one of multiple lists. Blocks until an element is available \
             otherwise. Deletes the list if the last element was popped.",
        )
        .syntax("timeout numkeys key... where(LEFT | RIGHT) [COUNT count]")
        .key("RW access delete"),
    pop_first(Spec::write("bzpopmin", -3, Group::SortedSet, bzpopmin)).with(
        WAITS.or(Flags::FAST),
        "5.0.0",
        "O(log(N)) with N being the number of elements in the sorted set.",
        "Removes and returns the member with the lowest score from one or more sorted sets. \
         Blocks until a member is available otherwise. Deletes the sorted set if the last \
         element was popped.",
    ),
    pop_first(Spec::write("bzpopmax", -3, Group::SortedSet, bzpopmax)).with(
        WAITS.or(Flags::FAST),
        "5.0.0",
        "O(log(N)) with N being the number of elements in the sorted set.",
        "Removes and returns the member with the highest score from one or more sorted sets. \
         Blocks until a member available otherwise.  Deletes the sorted set if the last element \
         was popped.",
    ),
    Spec::write("bzmpop", -5, Group::SortedSet, bzmpop)
        .keys(COUNTED)
        .with(
            WAITS.or(Flags::MOVABLE_KEYS),
            "7.0.0",
            "O(K) + O(M*log(N)) where K is the number of provided keys, N being the number of \
             elements in the sorted set, and M being the number of elements popped.",
            "Removes and returns a member by score from one or more sorted sets. Blocks until a \
             member is available otherwise. Deletes the sorted set if the last element was popped.",
        )
        .syntax("timeout numkeys key... where(MIN | MAX) [COUNT count]")
        .key("RW access delete"),
];

/// A blocking pop from the first of several keys that is not empty.
const fn pop_first(spec: Spec) -> Spec {
    spec.keys(ALL_BUT_LAST)
        .syntax("key... timeout")
        .key("RW access delete")
        .history(&[("6.0.0", "`timeout` is interpreted as a double instead of an integer.")])
}

fn handover(_: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    Ok(if call.args.len() > 1 { Reply::OK } else { Reply::Null })
}

/// Whether the command blocks when no data is available.
pub fn waits(spec: &Spec, args: &[&[u8]]) -> bool {
    spec.flags.has(Flags::BLOCKING) && (spec.group != Group::Stream || stream::waits(args, true))
}

/// The condition that a blocked command waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The keys, any of which can unblock the command. Never empty.
    pub keys: Vec<Bytes>,
    /// The required type of the keys.
    pub kind: Kind,
    /// The consumer group of XREADGROUP.
    pub group: Option<Bytes>,
    /// The timeout; `None` blocks indefinitely.
    pub timeout: Option<Duration>,
    /// The idle time after which `XREADGROUP … CLAIM` takes a pending entry, in milliseconds.
    claims: Option<u64>,
    args: Vec<Bytes>,
    name: &'static str,
}

impl Wait {
    /// Validates a blocking command and extracts its wait condition.
    pub fn of(spec: &'static Spec, args: &[&[u8]]) -> Outcome<Self> {
        let share = |args: &[&[u8]]| args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect();
        if spec.group == Group::Stream {
            let read = ReadArgs::parse(args, true)?;
            let group = read.group.map(|(group, _)| Bytes::copy_from_slice(group));
            let (keys, timeout) = (share(read.keys), read.waits.flatten());
            let (claims, args) = (read.claims, share(args));
            return Ok(Self { keys, kind: Kind::Stream, group, timeout, claims, args, name: spec.name });
        }
        let last = args.last().copied().unwrap_or_default();
        let (keys, kind, timeout) = match spec.name {
            "blpop" | "brpop" => (&args[1..args.len() - 1], Kind::List, timeout(last)?),
            "bzpopmin" | "bzpopmax" => (&args[1..args.len() - 1], Kind::SortedSet, timeout(last)?),
            "brpoplpush" => (&args[1..2], Kind::List, timeout(last)?),
            "blmove" => {
                list::ends_of_move(args[3], args[4])?;
                (&args[1..2], Kind::List, timeout(last)?)
            }
            "blmpop" => (mpop::parse(&args[2..], list::parse_end)?.keys, Kind::List, timeout(args[1])?),
            "bzmpop" => (mpop::parse(&args[2..], zset::parse_end)?.keys, Kind::SortedSet, timeout(args[1])?),
            _ => return Err(Stop::text("ERR this command does not wait")),
        };
        Ok(Self {
            keys: share(keys),
            kind,
            group: None,
            timeout,
            claims: None,
            args: share(args),
            name: spec.name,
        })
    }

    /// Whether the command consumes the data. XREAD does not: every blocked client gets the entry.
    pub fn takes(&self) -> bool {
        self.name != "xread"
    }

    /// The initial reads of a blocking XREAD, to be run on one view: the command itself, and `XINFO STREAM` for each
    /// key whose ID is `$`. The other keys get a cheaper read as a placeholder.
    pub fn first_look(&self) -> Vec<Vec<Bytes>> {
        let ids = &self.args[self.args.len() - self.keys.len()..];
        let abouts = self.keys.iter().zip(ids).map(|(key, id)| match &id[..] {
            b"$" => vec!["XINFO".into(), "STREAM".into(), key.clone()],
            _ => vec!["EXISTS".into(), key.clone()],
        });
        std::iter::once(self.args.clone()).chain(abouts).collect()
    }

    /// Replaces each `$` with the last ID in the corresponding `XINFO STREAM` reply from `first_look`.
    pub fn begin_behind(&mut self, abouts: &[Reply]) {
        let ids = self.args.len() - self.keys.len();
        for (id, about) in self.args[ids..].iter_mut().zip(abouts) {
            if id == "$" {
                *id = last_id(about).unwrap_or(Bytes::from_static(b"0-0"));
            }
        }
    }

    /// For each key, the read that returns the milliseconds until the call can claim an entry. Empty without `CLAIM`.
    pub fn claim_checks(&self) -> Vec<Vec<Bytes>> {
        let (Some(group), Some(least_idle)) = (&self.group, self.claims) else { return Vec::new() };
        let name = Bytes::from_static(stream::CLAIMABLE.as_bytes());
        self.keys
            .iter()
            .map(|key| vec![name.clone(), key.clone(), group.clone(), format_u64(least_idle)])
            .collect()
    }

    /// The arguments for a retry of the command.
    pub fn call(&self) -> Vec<Bytes> {
        self.args.clone()
    }

    /// The command, restricted to one of its keys.
    pub fn call_for(&self, key: &Bytes) -> Vec<Bytes> {
        let name = self.args[0].clone();
        let behind = |count: usize| self.args[self.args.len() - count..].iter().cloned();
        match self.name {
            "blmove" | "brpoplpush" => self.args.clone(),
            "xreadgroup" => {
                // Keep the options and ask for new entries. A read of any other ID never blocks.
                let before = self.args.len() - 2 * self.keys.len();
                let new = [key.clone(), Bytes::from_static(b">")];
                self.args[..before].iter().cloned().chain(new).collect()
            }
            "blmpop" | "bzmpop" => {
                let one = [name, self.args[1].clone(), Bytes::from_static(b"1"), key.clone()];
                one.into_iter().chain(behind(self.args.len() - 3 - self.keys.len())).collect()
            }
            _ => [name, key.clone()].into_iter().chain(behind(1)).collect(),
        }
    }

    /// Builds the command that restores the elements popped in `reply`. Returns `None` for a move, whose element is
    /// safe in the destination.
    pub fn put_back(&self, reply: &Reply) -> Option<Vec<Bytes>> {
        let Reply::Array(items) = reply else { return None };
        let Some(Reply::Bulk(key)) = items.first() else { return None };
        let at_head = match self.name {
            "blpop" => true,
            "blmpop" => self.args[3 + self.keys.len()].eq_ignore_ascii_case(b"left"),
            _ => false,
        };
        let (name, taken) = match (self.name, items.get(1)?) {
            ("blpop" | "brpop", element) => (at_head, vec![bulk(element)?]),
            ("blmpop", Reply::Array(elements)) => {
                (at_head, elements.iter().rev().map(bulk).collect::<Option<_>>()?)
            }
            ("bzpopmin" | "bzpopmax", member) => return scored(key, [(member, items.get(2)?)]),
            ("bzmpop", Reply::Array(pairs)) => {
                let pairs = pairs.iter().filter_map(|pair| match pair {
                    Reply::Array(pair) => Some((pair.first()?, pair.get(1)?)),
                    _ => None,
                });
                return scored(key, pairs);
            }
            _ => return None,
        };
        let name = Bytes::from_static(if name { b"LPUSH" } else { b"RPUSH" });
        Some([name, key.clone()].into_iter().chain(taken).collect())
    }
}

/// The last ID in an `XINFO STREAM` reply, or `None` if the stream does not exist.
fn last_id(about: &Reply) -> Option<Bytes> {
    let Reply::Map(fields) = about else { return None };
    let last = fields.iter().find(|(name, _)| *name == Reply::bulk(b"last-generated-id"));
    last.and_then(|(_, id)| bulk(id))
}

fn bulk(reply: &Reply) -> Option<Bytes> {
    match reply {
        Reply::Bulk(bytes) => Some(bytes.clone()),
        _ => None,
    }
}

/// `ZADD` of members with their scores.
fn scored<'a>(key: &Bytes, pairs: impl IntoIterator<Item = (&'a Reply, &'a Reply)>) -> Option<Vec<Bytes>> {
    let mut call = vec![Bytes::from_static(b"ZADD"), key.clone()];
    for (member, score) in pairs {
        let Reply::Double(score) = score else { return None };
        call.extend([format_f64(*score).into(), bulk(member)?]);
    }
    (call.len() > 2).then_some(call)
}

/// Parses a timeout in fractional seconds, rounded up to milliseconds as in Redis. 0 means no timeout.
fn timeout(text: &[u8]) -> Outcome<Option<Duration>> {
    const MAX_MS: f64 = (i64::MAX / 2) as f64;
    let seconds = parse_f64(text).ok_or(Stop::text("ERR timeout is not a float or out of range"))?;
    let milliseconds = (seconds * 1000.0).ceil();
    if milliseconds < 0.0 {
        return Err(Stop::text("ERR timeout is negative"));
    }
    if milliseconds > MAX_MS {
        return Err(Stop::text("ERR timeout is out of range"));
    }
    Ok((milliseconds > 0.0).then(|| Duration::from_millis(milliseconds as u64)))
}

fn blpop(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    pop_element(keyspace, call, End::Head)
}

fn brpop(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    pop_element(keyspace, call, End::Tail)
}

fn pop_element(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, end: End) -> Outcome<Reply> {
    let (last, keys) = call.from(1).split_last().ok_or(super::text::SYNTAX)?;
    timeout(last)?;
    let metas = gather(keys.iter().map(|key| keyspace.meta(key)))?;
    let Some((key, _)) = mpop::first_present(keys, &metas, Kind::List)? else { return Ok(Reply::NullArray) };
    let element = keyspace.list_pop(key, end)?;
    keyspace.notify_of_change(Class::List, list::pop_event(end), key);
    Ok(Reply::Array(vec![Reply::bulk(key), Reply::bulk_or_null(element)]))
}

fn blmove(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    list::ends_of_move(call.arg(3), call.arg(4))?;
    timeout(call.arg(5))?;
    list::lmove(keyspace, call)
}

fn brpoplpush(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    timeout(call.arg(3))?;
    list::rpoplpush(keyspace, call)
}

/// `BLMPOP timeout`, followed by the arguments of LMPOP.
fn blmpop(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    mpop::parse(call.from(2), list::parse_end)?;
    timeout(call.arg(1))?;
    list::lmpop(keyspace, &Call { args: call.from(1), ..*call })
}

fn bzpopmin(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    pop_member(keyspace, call, Direction::Forward)
}

fn bzpopmax(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    pop_member(keyspace, call, Direction::Backward)
}

fn pop_member(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, end: Direction) -> Outcome<Reply> {
    let (last, keys) = call.from(1).split_last().ok_or(super::text::SYNTAX)?;
    timeout(last)?;
    let pop = MultiPop { keys, end, count: 1 };
    let Some((key, popped)) = zset::pop_first_present(keyspace, pop)? else { return Ok(Reply::NullArray) };
    let popped = popped.into_iter().flat_map(|(member, score)| [Reply::Bulk(member), Reply::Double(score)]);
    Ok(Reply::Array(std::iter::once(Reply::bulk(key)).chain(popped).collect()))
}

/// `BZMPOP timeout`, followed by the arguments of ZMPOP.
fn bzmpop(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    mpop::parse(call.from(2), zset::parse_end)?;
    timeout(call.arg(1))?;
    zset::zmpop(keyspace, &Call { args: call.from(1), ..*call })
}

#[cfg(test)]
mod tests {
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::command::{lookup, write};
    use crate::transcript::words as split;

    fn run(keyspace: &mut MemoryKeyspace, call: &[&[u8]]) -> Reply {
        write(keyspace, call, 1).unwrap_or_else(Reply::from)
    }

    #[test]
    fn a_blocked_command_is_retried_for_the_ready_key_and_can_be_undone() {
        for (call, for_b, content, back) in [
            ("BLPOP a b 0", "BLPOP b 0", "RPUSH b 1 2 3", "LPUSH b 1"),
            ("brpop a b 1.5", "brpop b 1.5", "RPUSH b 1 2 3", "RPUSH b 3"),
            ("BLMPOP 0 2 a b LEFT COUNT 2", "BLMPOP 0 1 b LEFT COUNT 2", "RPUSH b 1 2 3", "LPUSH b 2 1"),
            ("BLMPOP 0 2 a b RIGHT COUNT 2", "BLMPOP 0 1 b RIGHT COUNT 2", "RPUSH b 1 2 3", "RPUSH b 2 3"),
            ("BZPOPMIN a b 0", "BZPOPMIN b 0", "ZADD b 1 x 2.5 y", "ZADD b 1 x"),
            ("BZPOPMAX a b 0", "BZPOPMAX b 0", "ZADD b 1 x 2.5 y", "ZADD b 2.5 y"),
            (
                "BZMPOP 0 2 a b MIN COUNT 9",
                "BZMPOP 0 1 b MIN COUNT 9",
                "ZADD b 1 x 2.5 y",
                "ZADD b 1 x 2.5 y",
            ),
        ] {
            let args = split(call);
            let wait = Wait::of(lookup(args[0]).unwrap(), &args).unwrap();
            assert_eq!(wait.keys, ["a", "b"], "{call}");
            let made = wait.call_for(&"b".into());
            assert_eq!(made, split(for_b), "{call}");
            let mut keyspace = MemoryKeyspace::new(0);
            assert_eq!(run(&mut keyspace, &args), Reply::NullArray, "{call}");
            run(&mut keyspace, &split(content));
            let before = adapter_api::snapshot::digest_keyspace(&keyspace).unwrap();
            let made: Vec<&[u8]> = made.iter().map(|arg| &arg[..]).collect();
            let reply = run(&mut keyspace, &made);
            let undo = wait.put_back(&reply).unwrap_or_else(|| panic!("{call}: {reply:?}"));
            assert_eq!(undo, split(back), "{call}");
            run(&mut keyspace, &undo.iter().map(|arg| &arg[..]).collect::<Vec<_>>());
            assert_eq!(adapter_api::snapshot::digest_keyspace(&keyspace).unwrap(), before, "{call}");
        }
        // A moved element needs no undo.
        let args = split("BLMOVE a b LEFT RIGHT 0");
        let wait = Wait::of(lookup(args[0]).unwrap(), &args).unwrap();
        assert_eq!((&wait.keys[..], wait.call_for(&"a".into())), (&["a".into()][..], wait.args.clone()));
        assert_eq!(wait.put_back(&Reply::bulk(b"x")), None);
    }

    #[test]
    fn timeouts_are_read_as_redis_reads_them() {
        let ms = |ms| Ok(Some(Duration::from_millis(ms)));
        for (text, expected) in [
            ("0", Ok(None)),
            ("0.0001", ms(1)),
            ("1.5", ms(1500)),
            ("0x10", ms(16000)),
            ("-0.0001", Ok(None)),
            ("-1", Err("ERR timeout is negative")),
            ("x", Err("ERR timeout is not a float or out of range")),
            ("inf", Err("ERR timeout is out of range")),
        ] {
            let read = timeout(text.as_bytes()).map_err(Reply::from);
            assert_eq!(read, expected.map_err(Reply::error), "{text}");
        }
    }

    #[test]
    fn the_longest_timeout_is_accepted() {
        let longest = (i64::MAX / 2) as f64 / 1000.0;
        let is_valid = |seconds: f64| timeout(seconds.to_string().as_bytes()).is_ok();
        assert_eq!([longest.next_down(), longest, longest.next_up()].map(is_valid), [true, true, false]);
    }
}
