//! `/metrics/history`.

use std::time::Duration;

use adapter::clock::unix_ms;
use hyper::StatusCode;
use serde::Serialize;
use tokio::sync::Semaphore;

use super::answer::{Failure, HttpResponse};
use super::call::HttpRequest;
use super::state::State;
use crate::metrics::catalog::{self, Kind};
use crate::metrics::history::query::{Found, Query, QueryError};

/// The default range, in milliseconds.
const RANGE: u64 = 3_600_000;
/// The default step divides the range into at most this many intervals.
const STEPS: u64 = 1000;
/// The end of the year 9999 in Unix seconds. A larger number is probably in milliseconds.
const LAST_SECOND: f64 = 253_402_300_799.0;

/// Queries need no credentials, so they may occupy only one thread.
static QUERIES: Semaphore = Semaphore::const_new(1);

/// The response. Times are in seconds.
#[derive(Serialize)]
struct History {
    name: String,
    from: f64,
    to: f64,
    step: f64,
    series: Vec<Found>,
}

/// Answers a query. Without arguments, lists the metrics.
pub(super) async fn query(state: &State, call: &HttpRequest) -> Result<HttpResponse, Failure> {
    let (config, now) = (state.config.load_full(), unix_ms());
    if config.metrics.history_retention.is_zero() {
        return Err(Failure::new(
            StatusCode::NOT_FOUND,
            "the history is off: metrics.history_retention is 0",
        ));
    }
    if call.argument_names().next().is_none() {
        let names: Vec<&str> = catalog::CATALOG.iter().map(|metric| metric.name).collect();
        return HttpResponse::json(&serde_json::json!({ "metrics": names }));
    }
    let name = name(call)?;
    let to = time(call, "to", now)?.unwrap_or(now);
    let from = time(call, "from", now)?.unwrap_or(to.saturating_sub(RANGE));
    let range = to.checked_sub(from).ok_or_else(|| Failure::bad("from must not be after to"))?;
    let step = match call.argument("step") {
        Some(text) => {
            milliseconds(text).filter(|step| *step > 0).map(Duration::from_millis).ok_or_else(|| {
                Failure::bad(format!(
                    "step must be a number of seconds or a duration such as 5m, not {text:?}"
                ))
            })?
        }
        None => Duration::from_millis(range.div_ceil(STEPS)).max(config.metrics.history_interval),
    };
    let (query, permit) = (Query { name, from, to, step }, QUERIES.acquire().await);
    let internal = |reason: String| Failure::new(StatusCode::INTERNAL_SERVER_ERROR, reason);
    let answer = move || {
        let _permit = permit;
        let series = query.run(&config, now).map_err(|error| match error {
            QueryError::TooLarge => Failure::bad(error.to_string()),
            QueryError::Io(_) => internal(error.to_string()),
        })?;
        let (from, to) = (from as f64 / 1000.0, to as f64 / 1000.0);
        let history = History { name: query.name, from, to, step: step.as_secs_f64(), series };
        let json = serde_json::to_string(&history).map_err(|error| internal(error.to_string()))?;
        Ok(HttpResponse::typed("application/json", json + "\n"))
    };
    tokio::task::spawn_blocking(answer).await.map_err(|error| internal(error.to_string()))?
}

/// The name of a series, as in a scrape.
fn name(call: &HttpRequest) -> Result<String, Failure> {
    let name = call
        .argument("name")
        .ok_or_else(|| Failure::bad("name is missing; GET /metrics/history lists the metrics"))?;
    let is_histogram =
        |name: &str| catalog::find(name).is_some_and(|metric| matches!(metric.kind, Kind::Histogram(_)));
    if is_histogram(name) {
        return Err(Failure::bad(format!("{name} is a histogram; append _count, _sum or _bucket")));
    }
    let is_part =
        ["_count", "_sum", "_bucket"].iter().filter_map(|part| name.strip_suffix(part)).any(is_histogram);
    if !is_part && catalog::find(name).is_none() {
        return Err(Failure::new(StatusCode::NOT_FOUND, format!("there is no metric {name:?}")));
    }
    Ok(name.to_owned())
}

/// Unix milliseconds, from Unix seconds or from a time before now such as `-2h`.
fn time(call: &HttpRequest, name: &str, now: u64) -> Result<Option<u64>, Failure> {
    let Some(text) = call.argument(name) else { return Ok(None) };
    let time = match text.strip_prefix('-') {
        Some(ago) => milliseconds(ago).map(|ago| now.saturating_sub(ago)),
        None => seconds(text),
    };
    let wrong =
        || format!("{name} must be a Unix time in seconds, or a time before now such as -2h, not {text:?}");
    time.map(Some).ok_or_else(|| Failure::bad(wrong()))
}

/// A duration. As in Prometheus's API, a bare number is seconds.
fn milliseconds(text: &str) -> Option<u64> {
    if text.parse::<f64>().is_ok() {
        return seconds(text);
    }
    conf::value::duration(text, Duration::ZERO..=Duration::MAX)
        .ok()
        .map(|duration| duration.as_millis() as u64)
}

/// A number of seconds, in milliseconds.
fn seconds(text: &str) -> Option<u64> {
    let seconds = text.parse::<f64>().ok().filter(|seconds| (0.0..=LAST_SECOND).contains(seconds))?;
    Some((seconds * 1000.0).round() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_rejected_only_above_the_limit() {
        let last = LAST_SECOND as u64;
        for time in last - 1..=last + 1 {
            assert_eq!(seconds(&time.to_string()), (time <= last).then_some(time * 1000));
        }
    }
}
