//! Adapts the commands in a replication stream or an AOF of Redis or Valkey, where executing them as a client's commands
//! would fail or give another result.

use adapter_api::effects::MODULE_GUARD;
use bytes::Bytes;

use super::arg::{is, parse_i64};
use super::hash::MAX_FIELD_DEADLINE;
use super::number::format_u64;
use super::stream;

/// The command to execute for a replicated one; none if it has changed nothing at its source.
pub fn translate(mut args: Vec<Bytes>) -> Option<Vec<Bytes>> {
    match &mut args[..] {
        [name, _, words @ ..] if is(name, "xadd") => {
            let words: Vec<&[u8]> = words.iter().map(|word| &word[..]).collect();
            if stream::is_unapplied_duplicate(&words) {
                return None;
            }
        }
        [name, _, deadline, ..] if is(name, "hpexpireat") => clamp(deadline),
        // Redis also replicates an addition that a full filter has refused. `BF.MADD` then does not fail as a whole.
        [name, _, _] if is(name, "bf.add") => *name = Bytes::from_static(b"BF.MADD"),
        // The source is another raft-proxy.
        [name, script, _, _, ..] if is(name, "eval") && *script == MODULE_GUARD => drop(args.drain(..3)),
        [name, ..] if is(name, "hsetex") => keep_last_expiry(&mut args),
        _ => {}
    }
    Some(args)
}

/// Valkey accepts any expiry time for a field. Here, as in Redis, the maximum is in the year 4199.
fn clamp(deadline: &mut Bytes) {
    if parse_i64(deadline).is_some_and(|deadline| deadline > MAX_FIELD_DEADLINE.cast_signed()) {
        *deadline = format_u64(MAX_FIELD_DEADLINE);
    }
}

/// Valkey lets a client repeat an option of `HSETEX`, and replicates all of them. The last one counts.
fn keep_last_expiry(args: &mut Vec<Bytes>) {
    let Some(fields) = args.iter().skip(2).position(|word| is(word, "fields")).map(|at| at + 2) else {
        return;
    };
    let is_timed = |word: &Bytes| ["ex", "px", "exat", "pxat"].iter().any(|option| is(word, option));
    let Some(last) = (2..fields).rfind(|at| is_timed(&args[*at]) || is(&args[*at], "keepttl")) else {
        return;
    };
    if is(&args[last], "pxat") {
        clamp(&mut args[last + 1]);
    }
    // Each removal shifts the option that is kept.
    let mut kept = last;
    for at in (2..last).rev() {
        if is_timed(&args[at]) {
            kept -= args.drain(at..(at + 2).min(kept)).len();
        } else if is(&args[at], "keepttl") {
            args.remove(at);
            kept -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(line: &'static str) -> Vec<Bytes> {
        line.split(' ').map(Bytes::from).collect()
    }

    #[test]
    fn only_commands_that_would_execute_differently_are_rewritten() {
        for line in [
            "SET k v",
            "XADD s * idmp p",
            "XADD s IDMP p i 5-0 f v",
            "HPEXPIREAT h 5 FIELDS 1 f",
            "HSETEX h FIELDS 2 ex 1 ex 2 PXAT 5",
            "HSETEX h",
        ] {
            assert_eq!(translate(split(line)), Some(split(line)));
        }
        assert_eq!(translate(split("xadd s maxlen 5 idmpauto p * f v")), None);
        for (line, expected) in [
            ("hpexpireat h 9223372036854775807 fields 1 f", "hpexpireat h 70368744177663 fields 1 f"),
            ("hsetex h ex 9 PXAT 99999999999999 fields 1 f v", "hsetex h PXAT 70368744177663 fields 1 f v"),
            ("hsetex h keepttl keepttl fields 1 f v", "hsetex h keepttl fields 1 f v"),
        ] {
            assert_eq!(translate(split(line)), Some(split(expected)));
        }
    }

    #[test]
    fn a_field_expiry_time_is_clamped_above_the_maximum() {
        let command = |time| vec!["HPEXPIREAT".into(), "h".into(), format_u64(time)];
        for time in MAX_FIELD_DEADLINE - 1..=MAX_FIELD_DEADLINE + 1 {
            assert_eq!(translate(command(time)), Some(command(time.min(MAX_FIELD_DEADLINE))));
        }
    }

    #[test]
    fn repeated_expiry_options_without_values_do_not_panic() {
        assert_eq!(translate(split("hsetex h ex ex ex ex ex fields")), Some(split("hsetex h ex fields")));
    }
}
