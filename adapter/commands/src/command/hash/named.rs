//! Parses the `FIELDS numfields field [field …]` clause.

use adapter_api::error::{Outcome, Stop};

use crate::command::arg::{int_at_least, is};

/// The error of `HEXPIRE` and its variants for an invalid `numfields`.
pub(super) const BAD_COUNT_TO_EXPIRE: &str = "ERR Parameter `numFields` should be greater than 0";
/// The error of the other commands for an invalid `numfields`.
pub(super) const BAD_COUNT: &str = "ERR Number of fields must be a positive integer";

const MISSING: Stop = Stop::text("ERR Mandatory argument FIELDS is missing or not at the right position");
const OTHER_COUNT: Stop = Stop::text("ERR The `numfields` parameter must match the number of arguments");

/// Returns the fields. `args` starts at the `FIELDS` keyword.
pub(super) fn parse<'a, 'b>(args: &'a [&'b [u8]], bad_count: &'static str) -> Outcome<&'a [&'b [u8]]> {
    let [word, count, fields @ ..] = args else { return Err(MISSING) };
    if !is(word, "fields") {
        return Err(MISSING);
    }
    let count = int_at_least(count, 1, bad_count)?;
    if count as u64 == fields.len() as u64 { Ok(fields) } else { Err(OTHER_COUNT) }
}
