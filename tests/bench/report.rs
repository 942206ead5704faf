//! The final table: medians over the rounds, and each system's throughput relative to its baseline.

use std::path::Path;

use crate::Load;
use crate::chart::{self, Line};
use crate::operation::Operation;
use crate::systems::{System, Usage};

/// One measurement.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sample {
    /// Operations answered: commands, or pairs of them.
    pub commands: usize,
    /// How long it was measured.
    pub seconds: f64,
    /// The resource usage of the system's processes during the sample.
    pub used: Usage,
    /// Their system calls, if those were counted.
    pub calls: u64,
    /// The share of the machine's CPU time in which it was not idle, 0 to 1.
    pub busy: f64,
    /// Microseconds from sending a pipeline to its last reply, one for each pipeline.
    pub batches_us: Vec<u32>,
}

impl Sample {
    /// Commands per second.
    pub(crate) fn throughput(&self) -> f64 {
        self.commands as f64 / self.seconds
    }

    /// CPU seconds of 100,000 operations.
    pub(crate) fn cpu_per_100k(&self) -> f64 {
        self.used.cpu * 100_000.0 / self.commands.max(1) as f64
    }

    /// A quantile of pipeline latency, in milliseconds.
    pub(crate) fn quantile(&self, q: f64) -> f64 {
        let mut times = self.batches_us.clone();
        times.sort_unstable();
        quantile(&times, q)
    }
}

/// All measurements.
#[derive(Default)]
pub(crate) struct Report(Vec<Row>);

struct Row {
    load: Load,
    system: String,
    /// The system that it is compared with.
    beside: String,
    samples: Vec<Sample>,
}

impl Row {
    fn throughput(&self) -> f64 {
        median(self.samples.iter().map(Sample::throughput).collect())
    }
}

impl Report {
    pub(crate) fn add(&mut self, load: Load, system: &System, sample: Sample) {
        match self.0.iter_mut().find(|row| row.load == load && row.system == system.name) {
            Some(row) => row.samples.push(sample),
            None => self.0.push(Row {
                load,
                system: system.name.clone(),
                beside: system.beside.clone(),
                samples: vec![sample],
            }),
        }
    }

    /// The throughput of the system that a row is compared with, if it was measured.
    fn base(&self, row: &Row) -> Option<f64> {
        self.0.iter().find(|base| base.load == row.load && base.system == row.beside).map(Row::throughput)
    }

    /// Draws each system's rate of unpipelined SET, if it was measured with several numbers of clients.
    pub(crate) fn draw(&self, directory: &Path) {
        let mut lines: Vec<Line> = Vec::new();
        for row in self.0.iter().filter(|row| row.load.operation == Operation::Set && row.load.pipeline == 1)
        {
            let point = (row.load.clients as f64, row.throughput());
            match lines.iter_mut().find(|line| line.name == row.system) {
                Some(line) => line.points.push(point),
                None => lines.push(Line { name: row.system.clone(), points: vec![point] }),
            }
        }
        if lines.iter().any(|line| line.points.len() > 1) {
            std::fs::create_dir_all(directory).unwrap();
            chart::draw(&directory.join("systems.svg"), ("clients", "SET per second"), &lines);
        }
    }

    /// Prints the table as Markdown.
    pub(crate) fn print(&self) {
        println!(
            "| load | system | ops/s | ratio | beside | p50 ms | p99 ms | p99.9 ms | CPU s / 100k | busy |"
        );
        println!("|---|---|--:|--:|---|--:|--:|--:|--:|--:|");
        for row in &self.0 {
            let Row { load, system, beside, samples } = row;
            let throughput = row.throughput();
            let ratio = self.base(row).map_or_else(String::new, |base| format!("{:.2}", throughput / base));
            let mut times: Vec<u32> = samples.iter().flat_map(|sample| sample.batches_us.clone()).collect();
            times.sort_unstable();
            println!(
                "| {}, {} clients, pipeline {} | {system} | {throughput:.0} | {ratio} | {beside} | {:.2} | {:.2} | {:.2} | {:.2} | {:.0} % |",
                load.operation,
                load.clients,
                load.pipeline,
                quantile(&times, 0.5),
                quantile(&times, 0.99),
                quantile(&times, 0.999),
                median(samples.iter().map(Sample::cpu_per_100k).collect()),
                100.0 * median(samples.iter().map(|sample| sample.busy).collect()),
            );
        }
    }
}

/// The median, or 0 of no values.
pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(0.0)
}

/// Milliseconds at a quantile of sorted microseconds.
pub(crate) fn quantile(sorted: &[u32], q: f64) -> f64 {
    let index = ((sorted.len() as f64 * q) as usize).min(sorted.len().saturating_sub(1));
    f64::from(sorted.get(index).copied().unwrap_or(0)) / 1000.0
}
