//! XNACK: a consumer gives entries back. They stay pending without an owner, and any claim takes them first.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::KeyspaceMut;

use super::delete::parse_ids;
use super::entries;
use super::group::OpenGroup;
use super::pending::group_of;
use super::records::Pending;
use crate::command::arg::{self, int_at_least, is};
use crate::command::{Call, text};

const TOO_FEW_IDS: Stop = Stop::text("ERR number of IDs doesn't match numids");

/// How XNACK changes the delivery count.
#[derive(Clone, Copy)]
enum Count {
    /// `SILENT`: the last delivery does not count.
    Decrement,
    /// `FAIL`
    Keep,
    /// `FATAL` or `RETRYCOUNT`
    Set(u64),
}

struct Options<'c, 'a> {
    count: Count,
    ids: &'c [&'a [u8]],
    force: bool,
}

impl<'c, 'a> Options<'c, 'a> {
    fn parse(mode: &[u8], mut words: &'c [&'a [u8]]) -> Outcome<Self> {
        let count = match mode {
            _ if is(mode, "silent") => Count::Decrement,
            _ if is(mode, "fail") => Count::Keep,
            _ if is(mode, "fatal") => Count::Set(Pending::MAX_DELIVERIES),
            _ => return Err(Stop::text("ERR mode must be SILENT, FAIL, or FATAL")),
        };
        let mut options = Self { count, ids: &[], force: false };
        while let [word, rest @ ..] = words {
            words = match rest {
                _ if is(word, "force") => {
                    options.force = true;
                    rest
                }
                [count, rest @ ..] if is(word, "ids") => {
                    let count = int_at_least(count, 1, "ERR numids must be a positive integer")?;
                    let (ids, rest) = rest.split_at_checked(count as usize).ok_or(TOO_FEW_IDS)?;
                    options.ids = ids;
                    rest
                }
                [count, rest @ ..] if is(word, "retrycount") => {
                    arg::int(count)?;
                    let count = int_at_least(count, 0, "ERR Invalid RETRYCOUNT value, must be >= 0")?;
                    options.count = Count::Set(count.unsigned_abs());
                    rest
                }
                _ => return Err(Stop::say(format!("ERR Unrecognized XNACK option '{}'", text::shown(word)))),
            };
        }
        if options.ids.is_empty() {
            return Err(Stop::text("ERR syntax error, expected IDS keyword"));
        }
        Ok(options)
    }
}

/// `XNACK key group SILENT | FAIL | FATAL IDS numids id [id …] [RETRYCOUNT count] [FORCE]`
pub(super) fn xnack(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let group = group_of(keyspace, call)?;
    let options = Options::parse(call.arg(3), call.from(4))?;
    let (mut open, mut released) = (OpenGroup::new(call.key(), call.arg(2), group), 0);
    for id in parse_ids(options.ids)? {
        let before = open.pending(keyspace, id)?;
        if before.is_none() && !(options.force && entries::find(keyspace, call.key(), id)?.is_some()) {
            continue;
        }
        let count = before.map_or(0, |before| before.count);
        let count = match options.count {
            Count::Decrement => count.saturating_sub(1),
            Count::Keep => count,
            Count::Set(count) => count,
        };
        open.release(keyspace, id, before, count)?;
        released += 1;
    }
    if released > 0 {
        open.close(keyspace)?;
    }
    Ok(Reply::Integer(released))
}
