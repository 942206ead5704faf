//! Vector sets, as in Redis 8 and Kiwi. Search is exact, so every node gives the same answer.
//!
//! | Module | Contents |
//! |---|---|
//! | [`records`] | the stored layout |
//! | [`math`] | similarity, projection and quantization |
//! | [`mod@write`], [`read`], [`search`] | the commands |
//! | [`sketch`] | compact copies of the vectors, which speed up a search |
//! | [`filter`], [`attributes`] | the expressions of `FILTER`, and their fields |
//! | [`graph`] | the search graph that Redis expects in a dump |

mod attributes;
mod filter;
pub(in crate::command) mod graph;
pub mod math;
mod read;
pub mod records;
mod search;
mod sketch;
#[cfg(test)]
mod tests;
mod write;

use adapter_api::error::{Outcome, Stop};

pub use self::records::{Element, Layout, Quantization, VectorSet, visit_all};
use super::arg::{self, is};
use super::{Flags, Group, Spec};

/// The limit on the dimension, as in Redis.
pub const MAX_DIMENSION: u32 = 1 << 16;
/// The limit on `EF`, as in Redis.
const MAX_EFFORT: u32 = 1_000_000;

const INVALID_VECTOR: Stop = Stop::text("ERR invalid vector specification");
const G: Group = Group::VectorSet;
const SINCE: &str = "8.0.0";
const SCAN: &str = "O(N*D) where N is the number of elements and D is their dimension";
const ONE: &str = "O(D) where D is the dimension";
const RETURNED: &str = "O(N) where N is the number of elements returned";

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    Spec::write("vadd", -5, G, write::vadd)
        .with(Flags::DENYOOM, SINCE, ONE, "Adds an element to a vector set, or replaces its vector.")
        .syntax(
            "key [REDUCE dim:integer] format(FP32 | VALUES) vector... element [CAS] [quant(NOQUANT | Q8 | \
             BIN)] [EF effort:integer] [SETATTR attributes] [M links:integer]",
        ),
    Spec::write("vrem", 3, G, write::vrem)
        .doc(SINCE, "Removes an element from a vector set.")
        .syntax("key element"),
    Spec::write("vsetattr", 4, G, write::vsetattr)
        .with(Flags::FAST.or(Flags::DENYOOM), SINCE, ONE, "Sets or removes the attributes of an element.")
        .syntax("key element attributes"),
    Spec::read("vsim", -4, G, search::vsim)
        .with(Flags::SLOW, SINCE, SCAN, "Returns the elements that are most similar to a vector.")
        .syntax(
            "key format(ELE | FP32 | VALUES) vector... [WITHSCORES] [WITHATTRIBS] [COUNT count:integer] \
             [EPSILON delta:double] [EF effort:integer] [FILTER expression] [FILTER-EF \
             filter-effort:integer] [TRUTH] [NOTHREAD]",
        ),
    Spec::read("vlinks", -3, G, search::vlinks)
        .with(Flags::SLOW, SINCE, SCAN, "Returns the nearest neighbors of an element.")
        .syntax("key element [WITHSCORES]"),
    Spec::read("vcard", 2, G, read::vcard)
        .with(Flags::FAST, SINCE, "O(1)", "Returns the number of elements in a vector set.")
        .syntax("key"),
    Spec::read("vdim", 2, G, read::vdim)
        .with(Flags::FAST, SINCE, "O(1)", "Returns the dimension of a vector set.")
        .syntax("key"),
    Spec::read("vinfo", 2, G, read::vinfo)
        .with(Flags::FAST, SINCE, "O(1)", "Returns the size and the options of a vector set.")
        .syntax("key"),
    Spec::read("vismember", 3, G, read::vismember)
        .with(Flags::FAST, SINCE, "O(1)", "Determines whether an element is in a vector set.")
        .syntax("key element"),
    Spec::read("vemb", -3, G, read::vemb)
        .with(Flags::FAST, SINCE, ONE, "Returns the vector of an element.")
        .syntax("key element [RAW]"),
    Spec::read("vgetattr", 3, G, read::vgetattr)
        .with(Flags::FAST, SINCE, "O(1)", "Returns the attributes of an element.")
        .syntax("key element"),
    Spec::read("vrange", -4, G, read::vrange)
        .with(Flags::SLOW, SINCE, RETURNED, "Returns the elements in a lexicographical range.")
        .syntax("key start end [count:integer]"),
    Spec::read("vrandmember", -2, G, read::vrandmember)
        .with(Flags::SLOW, SINCE, RETURNED, "Returns random elements of a vector set.")
        .syntax("key [count:integer]"),
];

/// Parses `FP32 blob` or `VALUES n v…` from the start of `args`, and advances past it.
fn parse_vector(args: &mut &[&[u8]]) -> Outcome<Vec<f32>> {
    let (vector, rest): (Vec<f32>, _) = match *args {
        [format, blob, rest @ ..] if is(format, "fp32") && blob.len().is_multiple_of(4) => {
            (math::components(blob).take(MAX_DIMENSION as usize + 1).collect(), rest)
        }
        [format, count, rest @ ..] if is(format, "values") => {
            let count = in_range(count, 1..=MAX_DIMENSION).ok_or(INVALID_VECTOR)?;
            let (values, rest) = rest.split_at_checked(count as usize).ok_or(INVALID_VECTOR)?;
            let parse = |text: &&[u8]| arg::float(text).map(|value| value as f32).map_err(|_| INVALID_VECTOR);
            (values.iter().map(parse).collect::<Outcome<_>>()?, rest)
        }
        _ => return Err(INVALID_VECTOR),
    };
    *args = rest;
    if math::is_valid(&vector) { Ok(vector) } else { Err(INVALID_VECTOR) }
}

fn in_range(text: &[u8], range: std::ops::RangeInclusive<u32>) -> Option<u32> {
    u32::try_from(arg::parse_i64(text)?).ok().filter(|number| range.contains(number))
}

fn dimension_mismatch(given: usize, layout: &Layout) -> Stop {
    Stop::say(format!("ERR Vector dimension mismatch - got {given} but set has {}", layout.dimension))
}

fn input_mismatch(given: usize, layout: &Layout) -> Stop {
    let expected = layout.input_dimension;
    Stop::say(format!(
        "ERR Input dimension mismatch for projection - got {given} but projection expects {expected}"
    ))
}
