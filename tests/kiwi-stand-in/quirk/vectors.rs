//! Kiwi's vector sets: no quantization, and its default limits.

use adapter::Reply;
use adapter::command::arg::{is, parse_i64};
use adapter::error::{Outcome, Stop};

use crate::store::Store;

const MAX_DIMENSION: usize = 4096;
const MAX_K: i64 = 1000;

pub(super) fn vadd(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    let values =
        if is(args[2], "values") { parse_i64(args[3]).map_or(0, |count| count.max(0) as usize) } else { 0 };
    if values.max(args[3].len() / 4) > MAX_DIMENSION {
        return Err(Stop::text("ERR vector dimension exceeds max_dimension"));
    }
    match args.get(5 + values..) {
        Some([option]) if is(option, "noquant") => store.run(args),
        _ => Err(Stop::text("ERR NOQUANT is required, and is the only option")),
    }
}

pub(super) fn vsim(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    if args[4..].windows(2).any(|pair| is(pair[0], "count") && parse_i64(pair[1]) > Some(MAX_K)) {
        return Err(Stop::text("ERR vector search count exceeds max_k"));
    }
    store.run(args)
}
