//! The count of SRANDMEMBER and ZRANDMEMBER: positive for different members, negative for members that may repeat.

use adapter_api::error::{Outcome, Stop};
use bytes::Bytes;

use crate::command::arg;
use crate::command::random::{SeededRng, Visit, pick_distinct, pick_with_repeats};

pub(in crate::command) fn parse(count: &[u8]) -> Outcome<i64> {
    match arg::int(count)? {
        i64::MIN => Err(Stop::text(
            "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807",
        )),
        count => Ok(count),
    }
}

/// Picks `|count|` random members from a collection of `len` members.
pub(in crate::command) fn pick(
    chance: &mut SeededRng,
    len: u64,
    count: i64,
    visit: &mut Visit<'_>,
) -> Outcome<Vec<Bytes>> {
    let number = count.unsigned_abs();
    match count {
        0 => Ok(Vec::new()),
        1.. => pick_distinct(chance, len, number, visit),
        _ => pick_with_repeats(chance, len, number, visit),
    }
}
