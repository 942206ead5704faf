//! `--targets`: the performance targets of the storage engine. Each part prints a Markdown table with the measured
//! value, the target, and whether the target is met.

mod applications;
mod bloom;
mod bullmq;
mod churn;
mod cold;
mod commands;
mod kiwi;
mod large;
mod latency;
mod paired;
mod probe;
mod rates;
mod redisraft;
mod scaling;
mod shards;
mod sites;
mod stalls;
mod table;
mod template;
mod vectors;
mod wire;

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::others::ExternalLoad;
use crate::systems::REDISRAFT_MODULE;

use self::table::Table;

/// A group of targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Every part.
    All,
    /// CPU time per command with N and with 10 N elements.
    Scaling,
    /// CPU time of every data command relative to Redis 8, with 1,000 and 100,000 elements.
    Commands,
    /// CPU time per step before and after many elements have passed through.
    Churn,
    /// Throughput of three nodes, and the CPU time of the busiest, relative to a single and a replicated Redis.
    Rates,
    /// Rounds of mixed commands, as libraries send them, relative to a replicated Redis with WAITAOF.
    Applications,
    /// SET and GET relative to the RedisRaft of REDISRAFT_MODULE. Without that, `all` omits it.
    Redisraft,
    /// The latency of a write in round trips, with 10 ms and 100 ms between the nodes.
    RoundTrips,
    /// The pause of writes after a leader is killed.
    Failover,
    /// CPU time per write with the comparison of effects, relative to without.
    Effects,
    /// CPU time per command relative to the binary of --baseline.
    Baseline,
    /// CPU time per BullMQ job relative to Redis.
    Bullmq,
    /// Disk, memory and latency with more data than memory.
    Large,
    /// Rates beside the Kvrocks of KVROCKS_BIN, and pauses, with data that is only on a slow disk.
    Cold,
    /// The longest wait of a SET during a very large write or COPY.
    Stalls,
    /// Three sidecars relative to a bare Kiwi at its peak rate, and to the embedded engine.
    Kiwi,
    /// The time of VSIM relative to Redis's exact search, and to Kiwi's with KIWI_BIN.
    Vectors,
    /// CPU time of BF.ADD on a filter of 100 MB, relative to one of 1 MB.
    Bloom,
    /// CPU time per command by the number of shards, and a move beside a restore and beside Valkey 9.
    Shards,
    /// The latency beside a standby site, and the pause of a switch.
    Sites,
}

/// The options of `--targets`.
#[derive(Args)]
#[command(next_help_heading = "Targets")]
pub(crate) struct Selection {
    /// Measure these targets instead of the comparison with other systems
    #[arg(long, value_delimiter = ',')]
    targets: Vec<Part>,
    /// Measure only the rows whose names contain one of these texts, ignoring case
    #[arg(long, value_delimiter = ',', requires = "targets")]
    rows: Vec<String>,
    /// Use shorter samples, fewer rounds and less data
    #[arg(long, requires = "targets")]
    short: bool,
    /// baseline: the raft-proxy to compare with
    #[arg(long, requires = "targets", required_if_eq("targets", "baseline"))]
    baseline: Option<std::path::PathBuf>,
    /// scaling: the smaller number of elements; the larger is ten times as many
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(100..=10_000_000))]
    elements: u64,
    /// churn: the number of elements or keys that pass through
    #[arg(long, default_value_t = 200_000)]
    passed: u64,
    /// bullmq: jobs per round [default: 20000, short: 3000]
    #[arg(long)]
    jobs: Option<u64>,
    /// large: GB of data [default: 10, short: 1]; shards: the same [default: 1, short: 0.1]
    #[arg(long)]
    data_gb: Option<f64>,
    /// large: the memory budget in MiB [default: 1024, short: 256]
    #[arg(long)]
    budget_mib: Option<u64>,
    /// stalls: MB of the large string [default: 500, short: 100]
    #[arg(long)]
    string_mb: Option<usize>,
    /// stalls, shards: arguments of a large command, and elements of a copied collection [default: 1000000, short: 200000]
    #[arg(long)]
    arguments: Option<u64>,
    /// A node option, as in storage.record_cache_bytes=16MiB; may be repeated
    #[arg(long = "set", value_parser = parse_setting, requires = "targets")]
    settings: Vec<(String, String)>,
}

fn parse_setting(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

impl Selection {
    /// Whether any part is selected.
    pub(crate) fn is_requested(&self) -> bool {
        !self.targets.is_empty()
    }
}

/// What the parts measure, and for how long.
struct Plan<'a> {
    options: &'a Selection,
    seconds: Option<f64>,
    rounds: Option<usize>,
}

impl Plan<'_> {
    fn includes(&self, row: &str) -> bool {
        let (filters, row) = (&self.options.rows, row.to_lowercase());
        filters.is_empty() || filters.iter().any(|filter| row.contains(&filter.to_lowercase()))
    }

    fn by_form<T>(&self, long: T, short: T) -> T {
        if self.options.short { short } else { long }
    }

    /// The duration of one sample, given its defaults in seconds.
    fn sample_time(&self, long: f64, short: f64) -> Duration {
        Duration::from_secs_f64(self.seconds.unwrap_or(self.by_form(long, short)))
    }

    fn rounds(&self, long: usize, short: usize) -> usize {
        self.rounds.unwrap_or(self.by_form(long, short)).max(1)
    }

    fn settings(&self) -> Vec<(&str, &str)> {
        self.options.settings.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
    }
}

/// Measures the selected parts. A missed target is a result; a row that could not be measured is a failure.
pub(crate) fn measure(options: &Selection, seconds: Option<f64>, rounds: Option<usize>) -> ExitCode {
    let plan = Plan { options, seconds, rounds };
    let is_selected = |part| options.targets.contains(&part) || options.targets.contains(&Part::All);
    let (mut table, mut others) = (Table::default(), ExternalLoad::default());
    if is_selected(Part::Scaling) {
        scaling::measure(&plan, &mut table);
    }
    if is_selected(Part::Commands) {
        commands::measure(&plan, &mut table);
    }
    if is_selected(Part::Churn) {
        churn::measure(&plan, &mut table);
    }
    if is_selected(Part::Rates) {
        rates::measure(&plan, &mut table, &mut others);
    }
    if is_selected(Part::Applications) {
        applications::measure(&plan, &mut table, &mut others);
    }
    let has_module = std::env::var_os(REDISRAFT_MODULE).is_some();
    if options.targets.contains(&Part::Redisraft) || (has_module && is_selected(Part::Redisraft)) {
        redisraft::measure(&plan, &mut table, &mut others);
    }
    if is_selected(Part::RoundTrips) {
        latency::round_trips(&plan, &mut table);
    }
    if is_selected(Part::Failover) {
        latency::failover(&plan, &mut table);
    }
    if is_selected(Part::Effects) {
        paired::effects(&plan, &mut table);
    }
    if let Some(program) = &options.baseline {
        paired::baseline(&plan, program, &mut table);
    }
    if is_selected(Part::Bullmq) {
        bullmq::measure(&plan, &mut table);
    }
    if is_selected(Part::Stalls) {
        stalls::measure(&plan, &mut table);
    }
    if is_selected(Part::Large) {
        large::measure(&plan, &mut table);
    }
    if is_selected(Part::Cold) {
        cold::measure(&plan, &mut table);
    }
    if is_selected(Part::Bloom) {
        bloom::measure(&plan, &mut table);
    }
    if is_selected(Part::Kiwi) {
        kiwi::measure(&plan, &mut table);
    }
    if is_selected(Part::Vectors) {
        vectors::measure(&plan, &mut table);
    }
    if is_selected(Part::Shards) {
        shards::measure(&plan, &mut table);
    }
    if is_selected(Part::Sites) {
        sites::measure(&plan, &mut table);
    }
    let is_complete = table.finish();
    let quietness = others.exit_code();
    if is_complete { quietness } else { ExitCode::FAILURE }
}
