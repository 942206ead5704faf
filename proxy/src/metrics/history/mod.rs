//! A bounded history of this node's metrics, in its data directory.
//!
//! | module | subject |
//! |---|---|
//! | [`segment`] | the file format |
//! | [`store`] | appends samples, and deletes old files |
//! | [`query`] | reads a metric back |

pub(crate) mod query;
mod segment;
mod store;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use adapter::clock::unix_ms;
use conf::ClusterConfig;
use tokio::task::spawn_blocking;
use tokio::time::{MissedTickBehavior, interval};

use super::registry::{Cell, Registry};
use crate::shared::Shared;
use segment::Series;
use store::Store;

/// The histogram whose buckets are left out: it has 26 for each command.
const WITHOUT_BUCKETS: &str = "raft_proxy_command_duration_seconds";

/// Where the history is kept.
pub(crate) fn directory(config: &ClusterConfig) -> PathBuf {
    config.node.data_dir.join("metrics")
}

/// Takes a sample every `metrics.history_interval`, if the history is on and can be queried. Never returns.
pub(crate) async fn record(shared: Arc<Shared>) {
    let config = shared.config.load_full();
    if config.listen.http.is_some() && !config.metrics.history_retention.is_zero() {
        let (mut store, mut was_failing) = (Store::new(directory(&config), config.metrics.clone()), false);
        let mut ticks = interval(config.metrics.history_interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            ticks.tick().await;
            let shared = Arc::clone(&shared);
            let append = move || {
                super::refresh(&shared);
                let appended = store.append(unix_ms(), &sample(&super::registry()));
                (store, appended)
            };
            // It fails only while the runtime shuts down.
            let Ok((returned, appended)) = spawn_blocking(append).await else { break };
            if let Err(error) = &appended
                && !was_failing
            {
                tracing::warn!(%error, "the metric history cannot be written");
            }
            (store, was_failing) = (returned, appended.is_err());
        }
    }
    std::future::pending().await
}

/// The current values, under the names and labels that a scrape has.
fn sample(registry: &Registry) -> Vec<(Series, f64)> {
    let mut values = Vec::new();
    for (key, cell) in registry.cells().into_iter().filter(|(key, cell)| !cell.is_hidden(key)) {
        let mut add = |suffix: &str, bound: Option<String>, value: f64| {
            let labels = key.labels().map(|label| (label.key().to_owned(), label.value().to_owned()));
            let labels = labels.chain(bound.map(|bound| ("le".to_owned(), bound))).collect();
            values.push((Series { name: format!("{}{suffix}", key.name()), labels }, value));
        };
        match cell {
            Cell::Counter(count) => add("", None, count.load(Relaxed) as f64),
            Cell::Gauge(bits) => add("", None, f64::from_bits(bits.load(Relaxed))),
            Cell::Histogram(histogram) => {
                let counts = histogram.counts();
                add("_sum", None, counts.sum);
                add("_count", None, counts.count() as f64);
                if key.name() != WITHOUT_BUCKETS {
                    counts.cumulative().for_each(|(bound, count)| add("_bucket", Some(bound), count as f64));
                }
            }
        }
    }
    values
}
