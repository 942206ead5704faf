//! Detects reads whose CPU time is not proportional to the data that they read.

use super::arg::parse_i64;
use super::{Group, Spec, json};

/// The largest count of random picks that is still treated as a short read.
const FEW_PICKS: u64 = 1024;
/// The largest number of keys for which PFCOUNT is still treated as a short read.
const FEW_SKETCHES: usize = 4;

/// Whether a call may run long on little data, so that a storage cannot bound it by counting what it reads.
pub fn computes_long(spec: &Spec, args: &[&[u8]]) -> bool {
    match spec.name {
        "lcs" | "sort_ro" | "vsim" | "vlinks" => true,
        "pfcount" => args.len() > 1 + FEW_SKETCHES,
        "hrandfield" | "srandmember" | "zrandmember" | "vrandmember" => args
            .get(2)
            .and_then(|count| parse_i64(count))
            .is_some_and(|count| count.unsigned_abs() > FEW_PICKS),
        _ if spec.group == Group::Json => json::may_search(args),
        _ => spec.group == Group::Scripting,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::resolve;

    #[test]
    fn a_read_is_long_only_above_each_limit() {
        let check = |limit: usize, line: fn(usize) -> String| {
            for n in limit - 1..=limit + 1 {
                let line = line(n);
                let args: Vec<_> = line.split(' ').map(str::as_bytes).collect();
                assert_eq!(computes_long(resolve(&args).unwrap(), &args), n > limit, "{line}");
            }
        };
        check(FEW_PICKS as usize, |n| format!("HRANDFIELD k {n}"));
        check(FEW_PICKS as usize, |n| format!("ZRANDMEMBER k -{n}"));
        check(FEW_SKETCHES, |n| format!("PFCOUNT{}", " k".repeat(n)));
        check(json::MAX_SHORT_READ_ARGS, |n| format!("JSON.GET{}", " k".repeat(n - 1)));
    }
}
