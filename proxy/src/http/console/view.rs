//! `/ui/state`: the state that the console polls, filtered by the user's permissions.
//!
//! The status is 200 for every user. Each part requires permission for the equivalent command, and is null without it.

use adapter::clock::unix_ms;
use serde_json::{Map, Value, json};

use super::disk::DiskUsage;
use crate::conditions::Verdict;
use crate::http::answer::{Failure, HttpResponse};
use crate::http::call::HttpRequest;
use crate::http::credentials::{self, Login};
use crate::http::timeline::Timeline;
use crate::http::{audited, origin};
use crate::local_commands::{info, parameters};
use crate::shared::Shared;
use crate::stats::slow_log::Excerpt;
use crate::telemetry::text::printable;

/// The maximum number of slow log entries in a response.
const SLOW_ENTRIES: usize = 128;

const INFO: &[&str] = &["INFO"];
const SLOW_LOG: &[&str] = &["SLOWLOG", "GET"];
/// The commands behind the console's buttons.
const ACTIONS: [&[&str]; 6] = [
    &["RAFT.TRANSFER_LEADER"],
    &["RAFT.NODE", "ADD"],
    &["RAFT.NODE", "REPLACE"],
    &["RAFT.NODE", "REMOVE"],
    &["RAFT.NODE", "PROMOTE"],
    &["RAFT.NODE", "DEMOTE"],
];

pub(in crate::http) async fn answer(
    shared: &Shared,
    timeline: &Timeline,
    call: &HttpRequest,
) -> Result<HttpResponse, Failure> {
    let (config, wants_slow_log) = (shared.config.load_full(), call.switch("slow_log")?);
    // Unlike a change, this does not wait for the cluster: the console must work without a quorum.
    let confirmed = credentials::confirmed(shared);
    let login = credentials::identify(shared, call).await?;
    audited::signed_in(shared, call, &login).await;
    let user = if matches!(login, Login::Wrong) { None } else { credentials::user(shared, &login) };
    let Some(user) = user else {
        return HttpResponse::json(&json!({ "user": null }));
    };

    // The slow log holds keys and values, so it is guarded like a change, also against DNS rebinding.
    let guarded = |command: &[&str]| {
        origin::check(&config, call, matches!(login, Login::User(_)))?;
        credentials::check(shared, call, &login, command)
    };
    let slow_log = guarded(SLOW_LOG).and(confirmed);
    let info = credentials::permits(&user, INFO);
    let checks = [(INFO, &info), (SLOW_LOG, &slow_log)].map(|(command, check)| denial(command, check));
    let actions = ACTIONS.map(|command| denial(command, &guarded(command)));
    let denied: Map<String, Value> = checks.into_iter().chain(actions).flatten().collect();

    let cluster = if info.is_ok() { Some(cluster(shared, timeline).await) } else { None };
    let slow_log = if wants_slow_log && slow_log.is_ok() { Some(slow_commands(shared).await) } else { None };
    let disk = match (call.switch("disk")? && info.is_ok()).then(|| config.node.data_dir.clone()) {
        Some(directory) => tokio::task::spawn_blocking(move || DiskUsage::of(&directory)).await.ok(),
        None => None,
    };
    let aliases = call.switch("aliases")?.then(|| parameters::aliases().collect::<Vec<_>>());
    let method = match login {
        Login::User(_) => "password",
        Login::Certified(_) => "certificate",
        Login::None | Login::Wrong => "none",
    };
    HttpResponse::json(&json!({
        "user": { "name": printable(&user.name), "method": method },
        "denied": denied,
        "cluster": cluster,
        "slow_log": slow_log,
        "disk": disk,
        "aliases": aliases,
    }))
}

/// A command and why it is refused, if it is.
fn denial(command: &[&str], check: &Result<(), Failure>) -> Option<(String, Value)> {
    check.as_ref().err().map(|failure| (command.join(" "), failure.why().1.into()))
}

async fn cluster(shared: &Shared, timeline: &Timeline) -> Value {
    // First, because it can take a second.
    let Verdict { members, conditions, contents, shards } =
        Verdict::with_contents(shared, shared.members().await).await;
    let config = shared.config.load_full();
    let history = (!config.metrics.history_retention.is_zero()).then_some(config.metrics.history_interval);
    json!({
        "time_ms": unix_ms(),
        "node": shared.handle.status(),
        "members": members,
        "conditions": conditions,
        "contents": contents,
        "shards": shards,
        "sites": shared.handle.sites(),
        "size": config.cluster.size,
        "rejoin": config.cluster.rejoin,
        "health": shared.handle.health_view(),
        "events_revision": timeline.revision(),
        "history_interval_seconds": history.map(|interval| interval.as_secs_f64()),
        "storage": section(shared, "storage").await,
        "backup": section(shared, "backup").await,
    })
}

/// The fields of a section of `INFO`.
async fn section(shared: &Shared, name: &str) -> Map<String, Value> {
    let mut text = String::new();
    info::write_node_section(shared, name, &mut text).await;
    let fields = text.lines().filter_map(|line| line.split_once(':'));
    fields.map(|(name, value)| (name.to_owned(), value.into())).collect()
}

async fn slow_commands(shared: &Shared) -> Value {
    let Excerpt { entries, total, silent } =
        shared.slow_log.merged(&shared.handle, &shared.members().await, SLOW_ENTRIES).await;
    let threshold = shared.config.load().log.slow_command_us;
    json!({ "threshold_us": threshold, "total": total, "entries": entries, "silent": silent })
}
