//! `LATENCY`: latency spikes and per-command histograms.

use std::fmt::Write as _;

use adapter::clock::unix_time;
use adapter::command::{arg, text};
use adapter::error::Outcome;
use adapter::{Reply, Stop};

use super::help;
use crate::local_commands::context::Context;
use crate::local_commands::help::reply;
use crate::metrics::histogram::Counts;
use crate::metrics::latency::{Latency, Samples};

/// The height of a graph. Each row has one level per character in `MARKS`.
const ROWS: u64 = 4;
const MARKS: [char; 3] = ['_', 'o', '#'];

pub(super) fn run(context: &Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    let latency = &context.shared.latency;
    match (name, &args[2..]) {
        ("help", _) => Ok(reply(help::LATENCY)),
        ("latest", _) => Ok(Reply::Array(latency.all().iter().filter_map(latest).collect())),
        ("history", [event]) => {
            let recent = samples_of(latency, event).map(|samples| samples.recent).unwrap_or_default();
            let pairs =
                recent.iter().map(|sample| Reply::Array([sample.at, sample.ms].map(Reply::count).into()));
            Ok(Reply::Array(pairs.collect()))
        }
        ("reset", events) => {
            let is_chosen = |name: &str| events.is_empty() || events.iter().any(|event| arg::is(event, name));
            Ok(Reply::count(latency.reset(is_chosen) as u64))
        }
        ("graph", [event]) => {
            let samples = samples_of(latency, event).ok_or_else(|| {
                Stop::say(format!("ERR No samples available for event '{}'", text::shown(event)))
            })?;
            let name = String::from_utf8_lossy(event).to_ascii_lowercase();
            Ok(Reply::Verbatim(graph(&name, &samples, unix_time().as_secs()).into()))
        }
        ("doctor", _) => {
            let threshold = context.shared.config.load().log.latency_threshold_ms;
            Ok(Reply::Verbatim(report(threshold, &latency.all()).into()))
        }
        ("histogram", names) => Ok(histograms(context, names)),
        _ => Err(text::unknown_subcommand("latency", args[1])),
    }
}

fn samples_of(latency: &Latency, event: &[u8]) -> Option<Samples> {
    latency.all().into_iter().find(|(name, _)| arg::is(event, name)).map(|(_, samples)| samples)
}

fn latest((name, samples): &(&'static str, Samples)) -> Option<Reply> {
    let last = samples.recent.back()?;
    let numbers = [last.at, last.ms, samples.worst_ms].map(Reply::count);
    Some(Reply::Array([Reply::bulk(name.as_bytes())].into_iter().chain(numbers).collect()))
}

/// Latency histograms of the named commands, or of all. A container command selects its subcommands.
fn histograms(context: &Context<'_>, names: &[&[u8]]) -> Reply {
    let is_named = |known: &str| {
        let container = known.split('|').next().unwrap_or_default();
        names.is_empty() || names.iter().any(|name| arg::is(name, known) || arg::is(name, container))
    };
    let seen = context.shared.stats.by_command.seen().into_iter();
    let chosen = seen.filter(|seen| seen.calls.count() > 0 && is_named(seen.name));
    let told = chosen.map(|seen| {
        let distribution = Reply::Map(vec![
            (Reply::bulk(b"calls"), Reply::count(seen.calls.count())),
            (Reply::bulk(b"histogram_usec"), Reply::Map(cumulated(&seen.calls))),
        ]);
        (Reply::bulk(seen.name.as_bytes()), distribution)
    });
    Reply::Map(told.collect())
}

/// Cumulative call counts by upper bound in microseconds. Empty buckets are omitted.
fn cumulated(calls: &Counts) -> Vec<(Reply, Reply)> {
    let last = calls.bounds.last().copied().unwrap_or(0.0);
    let bounds = calls.bounds.iter().copied().chain([2.0 * last]);
    let mut below = 0;
    let mut told = Vec::new();
    for (bound, count) in bounds.zip(&calls.buckets).filter(|(_, count)| **count > 0) {
        below += count;
        told.push((Reply::count((bound * 1e6).round() as u64), Reply::count(below)));
    }
    told
}

/// The newest samples as columns, each with its age below it.
fn graph(event: &str, samples: &Samples, now: u64) -> String {
    let times = || samples.recent.iter().map(|sample| sample.ms);
    let (high, low) = (times().max().unwrap_or(0), times().min().unwrap_or(0));
    let mut text =
        format!("{event} - high {high} ms, low {low} ms (all time high {} ms)\n", samples.worst_ms);
    text.push_str(&"-".repeat(80));
    text.push('\n');
    let steps = ROWS * MARKS.len() as u64 - 1;
    for row in (0..ROWS).rev() {
        text.extend(times().map(|ms| {
            let level = ((ms - low) * steps).checked_div(high - low).unwrap_or(steps);
            match level.checked_sub(row * MARKS.len() as u64) {
                None => ' ',
                Some(mark) => MARKS.get(mark as usize).copied().unwrap_or('|'),
            }
        }));
        text.push('\n');
    }
    text.push('\n');
    let ages: Vec<String> = samples.recent.iter().map(|sample| age(now.saturating_sub(sample.at))).collect();
    for row in 0..ages.iter().map(String::len).max().unwrap_or(0) {
        text.extend(ages.iter().map(|age| age.chars().nth(row).unwrap_or(' ')));
        text.push('\n');
    }
    text
}

fn age(seconds: u64) -> String {
    match seconds {
        0..60 => format!("{seconds}s"),
        60..3600 => format!("{}m", seconds / 60),
        3600..86_400 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}

/// The `LATENCY DOCTOR` advice for an event.
fn advice(event: &str) -> &'static str {
    match event {
        "command" => "SLOWLOG GET shows the calls; LATENCY HISTOGRAM how long each command takes.",
        "fast-command" => "clients are waiting for the log or the CPU, not for their commands.",
        "aof-fsync-always" => "the disk of the Raft log is slow to sync: give the log a disk of its own.",
        "log-apply" => "the storage is slow to apply the log: large commands and scripts hold up all others.",
        "expire-cycle" => "many keys expire at once: spread their deadlines.",
        _ => "",
    }
}

/// The text of `LATENCY DOCTOR`.
fn report(threshold: u64, events: &[(&'static str, Samples)]) -> String {
    if threshold == 0 {
        return "Latency monitoring is disabled on this node. Enable it with \"CONFIG SET latency-monitor-threshold \
                <milliseconds>\".\n"
            .to_owned();
    }
    if events.is_empty() {
        return format!("No event has taken {threshold} ms or longer on this node since LATENCY RESET.\n");
    }
    let mut text = String::from("Latency spikes that this node has seen:\n\n");
    for (number, (name, samples)) in (1..).zip(events) {
        let count = samples.recent.len() as u64;
        let average = samples.recent.iter().map(|sample| sample.ms).sum::<u64>() / count.max(1);
        let deviation =
            samples.recent.iter().map(|sample| sample.ms.abs_diff(average)).sum::<u64>() / count.max(1);
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "{number}. {name}: {count} latency spikes (average {average}ms, mean deviation {deviation}ms). Worst all \
             time event {}ms.\n   {}",
            samples.worst_ms,
            advice(name)
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::latency::Sample;

    #[test]
    fn a_graph_has_a_column_for_each_sample_and_its_age_below() {
        let recent = [(100, 50), (160, 384)].map(|(at, ms)| Sample { at, ms }).into();
        let drawn = graph("command", &Samples { recent, worst_ms: 400 }, 165);
        let lines: Vec<&str> = drawn.lines().collect();
        assert_eq!(lines[0], "command - high 384 ms, low 50 ms (all time high 400 ms)");
        assert_eq!(lines[2..], [" #", " |", " |", "_|", "", "15", "ms"]);
    }

    #[test]
    fn histogram_is_cumulative_and_omits_empty_buckets() {
        let calls =
            Counts { bounds: &[0.000_001, 0.000_002, 0.000_004], buckets: vec![1, 0, 2, 3], sum: 0.0 };
        let pairs = [(1, 1), (4, 3), (8, 6)].map(|(bound, count)| (Reply::count(bound), Reply::count(count)));
        assert_eq!(cumulated(&calls), pairs);
    }
}
