//! `/livez` and `/readyz`, in the format of etcd and Kubernetes: one line per check, with `?verbose` or if a check
//! fails.
//!
//! | check | passes if |
//! |---|---|
//! | `started` | the node has joined its cluster, or has none and awaits a command to form or join one |
//! | `leader` | the node knows a leader |
//! | `linearizable_read` | a quorum confirms the leader, and this node has applied up to the read index |
//! | `storage` | the storage can read and write |
//! | `applied_lag` | at most 1000 log entries are unapplied |
//! | `loading` | no adoption or import keeps clients from being served |

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use adapter::command::follow;
use conf::Consistency;
use hyper::StatusCode;
use raft::ReadError;
use raft::status::Role;
use tokio::time::{Instant, sleep, timeout};

use super::answer::{Failure, HttpResponse};
use super::call::HttpRequest;
use crate::conditions::{Condition, Verdict};
use crate::local_commands::is_loading;
use crate::resp::errors::RespError;
use crate::shared::Shared;

/// The timeout for one linearizable read.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval between rounds of checks.
const PAUSE: Duration = Duration::from_millis(100);
/// The longest `?timeout=`.
const MAX_TIMEOUT: Duration = Duration::from_secs(600);
/// The maximum number of unapplied entries on a ready node.
const MAX_LAG: u64 = 1000;
/// The names of the checks.
const CHECKS: [&str; 6] = ["started", "leader", "linearizable_read", "storage", "applied_lag", "loading"];

/// The outcome of one check.
struct Check {
    name: &'static str,
    failure: Option<String>,
}

/// `/livez`: always passes, because a node exits by itself after a fatal Raft error.
pub(super) fn live(call: &HttpRequest) -> Result<HttpResponse, Failure> {
    let checks = [Check { name: "process", failure: None }];
    Ok(report("livez", &checks, &[], call.switch("verbose")?))
}

/// `/readyz`: with `timeout`, waits up to this long until all checks pass.
pub(super) async fn ready(node: &OnceLock<Arc<Shared>>, call: &HttpRequest) -> Result<HttpResponse, Failure> {
    let verbose = call.switch("verbose")?;
    let patience = call.duration("timeout", MAX_TIMEOUT)?.unwrap_or_default();
    let excluded: Vec<&str> = call.all("exclude").collect();
    if let Some(unknown) = excluded.iter().find(|name| !CHECKS.contains(name)) {
        let reason = format!("there is no check {unknown:?}; there are {}", CHECKS.join(", "));
        return Err(Failure::bad(reason));
    }
    let deadline = Instant::now() + patience;
    loop {
        let mut checks = match node.get() {
            Some(shared) => checks(shared, &excluded).await,
            None => {
                // No check can pass yet, so report only the first.
                let first = CHECKS.into_iter().filter(|name| !excluded.contains(name)).take(1);
                first
                    .map(|name| Check::new(name, Some("it waits for the other members".to_owned())))
                    .collect()
            }
        };
        checks.retain(|check| !excluded.contains(&check.name));
        let is_ready = checks.iter().all(|check| check.failure.is_none());
        if is_ready || Instant::now() + PAUSE > deadline {
            let conditions = match node.get().filter(|_| verbose) {
                Some(shared) => Verdict::new(shared, shared.members().await).await.conditions,
                None => Vec::new(),
            };
            return Ok(report("readyz", &checks, &conditions, verbose));
        }
        sleep(PAUSE).await;
    }
}

impl Check {
    fn new(name: &'static str, failure: Option<String>) -> Self {
        Self { name, failure }
    }
}

async fn checks(shared: &Shared, excluded: &[&str]) -> Vec<Check> {
    let status = shared.handle.status();
    let health = shared.handle.adapter().health();
    let read = if excluded.contains(&"linearizable_read") { Ok(()) } else { read(shared).await };
    let read = read.err().map(|error| error.text().into_owned());
    let has_leader = status.role == Role::Standalone || status.leader.is_some();
    let unless = |fine: bool, why: &dyn Fn() -> String| (!fine).then(why);
    // A probe needs no login, and a storage's error may name a key.
    let is_open = shared.users.is_open(&shared.config.load());
    let detail = if is_open { health.detail } else { "see /cluster/status".to_owned() };
    let is_importing = follow::is_importing(shared.handle.adapter()).await;
    vec![
        Check::new("started", None),
        Check::new("leader", unless(has_leader, &|| "this node knows no leader".to_owned())),
        Check::new("linearizable_read", read),
        Check::new("storage", unless(health.ok, &|| detail.clone())),
        Check::new("applied_lag", excessive_lag(status.applied, status.last_log)),
        Check::new(
            "loading",
            unless(!is_loading(shared).await, &|| "existing data is not adopted yet".to_owned())
                .or(unless(!is_importing, &|| "an import is not finished".to_owned())),
        ),
    ]
}

fn excessive_lag(applied: u64, last: u64) -> Option<String> {
    let lag = last.saturating_sub(applied);
    (lag > MAX_LAG).then(|| format!("{lag} entries up to {last} are not applied yet"))
}

async fn read(shared: &Shared) -> Result<(), ReadError> {
    let barrier = shared.handle.read_barrier(Consistency::Linearizable, 0);
    timeout(READ_TIMEOUT, barrier).await.unwrap_or_else(|_| Err(why_late(shared)))
}

/// Why a read has taken longer than the probe waits.
fn why_late(shared: &Shared) -> ReadError {
    let status = shared.handle.status();
    let has_quorum = status.leader.is_some() && shared.handle.health_view().quorum;
    if has_quorum && status.busy.duration().is_some() { ReadError::Busy } else { ReadError::NoQuorum }
}

fn report(probe: &str, checks: &[Check], conditions: &[Condition], verbose: bool) -> HttpResponse {
    let passed = checks.iter().all(|check| check.failure.is_none());
    if passed && !verbose {
        return HttpResponse::text(StatusCode::OK, "ok\n".to_owned());
    }
    let mut lines: Vec<String> = checks
        .iter()
        .map(|check| match &check.failure {
            None => format!("[+]{} ok", check.name),
            Some(why) => format!("[-]{} failed: {}", check.name, why.replace(['\r', '\n'], " ")),
        })
        .collect();
    // A probe needs no login, and a message may name keys or addresses.
    lines.extend(
        conditions
            .iter()
            .map(|Condition { name, severity, remedy, .. }| format!("[!]{name} {severity}: see {remedy}")),
    );
    lines.dedup();
    lines.push(format!("{probe} check {}\n", if passed { "passed" } else { "failed" }));
    let status = if passed { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    HttpResponse::text(status, lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_ready_up_to_the_lag_limit() {
        let failure = "1001 entries up to 1006 are not applied yet".to_owned();
        assert_eq!(
            [0, 1004, 1005, 1006].map(|last| excessive_lag(5, last)),
            [None, None, None, Some(failure)]
        );
    }
}
