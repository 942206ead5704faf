//! Reads one metric from the history.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::time::Duration;

use conf::ClusterConfig;
use serde::Serialize;

use super::{segment, store};

/// The maximum number of values in a result.
const MAX_VALUES: usize = 250_000;

type Labels = BTreeMap<String, String>;

/// Asks for the last sample of each step from `from` to `to`, in Unix milliseconds.
#[derive(Clone, Debug)]
pub(crate) struct Query {
    pub(crate) name: String,
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) step: Duration,
}

/// One series of a result.
#[derive(Debug, Serialize)]
pub(crate) struct Found {
    labels: Labels,
    /// The time of the sample in Unix seconds, and the value.
    pub(super) values: Vec<(f64, f64)>,
}

/// Why a query has no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum QueryError {
    #[error("the result has more than {MAX_VALUES} values; use a longer step or a shorter range")]
    TooLarge,
    /// The files cannot be opened.
    #[error("the metric history cannot be read: {0}")]
    Io(#[from] io::Error),
}

impl Query {
    /// Blocks. Samples that are past the retention at `now` are left out, also if their file still exists.
    pub(crate) fn run(&self, config: &ClusterConfig, now: u64) -> Result<Vec<Found>, QueryError> {
        let oldest = now.saturating_sub(config.metrics.history_retention.as_millis() as u64);
        let (range, step) = (self.from.max(oldest)..=self.to, (self.step.as_millis() as u64).max(1));
        // Each series has a slot, which maps a step's number to its sample.
        let (mut slots, mut steps, mut count) = (BTreeMap::<Labels, usize>::new(), Vec::new(), 0);
        for (start, path) in store::files(&super::directory(config))? {
            if start > self.to || start.saturating_add(store::SPAN) <= *range.start() {
                continue;
            }
            let file = match File::open(path) {
                // It has just been pruned.
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                file => file?,
            };
            // The slots and current values of the wanted series, by their numbers in this file.
            let (mut wanted, mut numbers) = (HashMap::new(), 0..);
            for frame in segment::frames(file) {
                for (series, number) in frame.added.into_iter().zip(&mut numbers) {
                    if series.name == self.name {
                        let slot = slots.entry(series.labels).or_insert_with(|| {
                            steps.push(BTreeMap::new());
                            steps.len() - 1
                        });
                        wanted.insert(number, (*slot, None));
                    }
                }
                for (number, value) in frame.changed {
                    wanted.entry(number).and_modify(|(_, current)| *current = value);
                }
                for (slot, value) in wanted.values().filter(|_| range.contains(&frame.at)) {
                    let Some(value) = *value else { continue };
                    let sample = (frame.at as f64 / 1000.0, value);
                    count +=
                        usize::from(steps[*slot].insert((frame.at - self.from) / step, sample).is_none());
                }
                if count > MAX_VALUES {
                    return Err(QueryError::TooLarge);
                }
            }
        }
        let found = |(labels, slot): (Labels, usize)| Found {
            labels,
            values: steps[slot].values().copied().collect(),
        };
        Ok(slots.into_iter().map(found).filter(|found| !found.values.is_empty()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_rejected_only_above_the_limit() {
        const SERIES: usize = 2000;
        let (directory, mut config) = (tempfile::tempdir().unwrap(), ClusterConfig::default());
        config.node.data_dir = directory.path().to_owned();
        let mut store = store::Store::new(super::super::directory(&config), config.metrics.clone());
        let series =
            |n: usize| segment::Series { name: "a".into(), labels: [("n".into(), n.to_string())].into() };
        let sample: Vec<_> = (0..SERIES).map(|n| (series(n), 1.0)).collect();
        let (mut stored, mut to) = (0, 0);
        for count in MAX_VALUES - 1..=MAX_VALUES + 1 {
            while stored < count {
                let more = SERIES.min(count - stored);
                (stored, to) = (stored + more, to + 1);
                store.append(to, &sample[..more]).unwrap();
            }
            let query = Query { name: "a".into(), from: 0, to, step: Duration::from_millis(1) };
            let found = query.run(&config, to).ok().map(|all| all.iter().map(|one| one.values.len()).sum());
            assert_eq!(found, (count <= MAX_VALUES).then_some(count));
        }
    }
}
