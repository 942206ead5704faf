//! `ctl adopt`: moves the data of a running Kiwi into the cluster. The node beside that Kiwi does the work.

use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use adapter::command::adoption::HAS_DATA;
use adapter::{Claim, ImportProgress};
use clap::{Command, value_parser};
use indicatif::{HumanBytes, HumanDuration, ProgressBar, ProgressStyle};
use serde_json::json;

use super::POLL;
use super::call::{Call, fields};
use crate::cli::client::Client;
use crate::cli::failure::Failure;
use crate::cli::flags::{option, switch};
use crate::cli::status;
use crate::cluster::adoption::PAUSES;
use crate::cluster::adoption::report::{Reports, candidates, claiming};
use crate::conditions::{Verdict, unavailability};

const ADOPT: [&str; 3] = ["RAFT.CLUSTER", "INIT", "ADOPT"];

pub(super) fn command() -> Command {
    let pause =
        |text: &str| conf::value::duration(text, PAUSES).map_err(|expected| format!("expected {expected}"));
    Command::new("adopt").about("Replicate the data of a running Kiwi, while the sidecars serve it").args([
        switch("dry-run", "Read all data, report its size and any obstacles, and change nothing"),
        switch("abort", "Discard the copy; Kiwi keeps its data, and goes on serving")
            .conflicts_with_all(["dry-run", "node"]),
        option("max-pause", "DURATION", "How long clients may wait at the switch")
            .default_value("2s")
            .value_parser(pause),
        option("node", "ID", "The node to adopt from, if several Kiwis have data")
            .value_parser(value_parser!(u64)),
    ])
}

pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    if call.args.get_flag("abort") {
        return call.change(
            &[&ADOPT[..], &["ABORT"]].concat(),
            "No adoption is running any more, and no data is lost",
        );
    }
    let verdict = status::ask_verdict(call.address, &call.login, call.patience)?;
    if let Some(condition) = unavailability(&verdict.members) {
        return Err(Failure::Failed(format!("the cluster cannot adopt data: {}", condition.message)));
    }
    let reports = reports(&mut call.client()?)?;
    let Some(node) =
        choose(&reports, &verdict, call.args.get_one("node").copied()).map_err(Failure::Failed)?
    else {
        return call
            .show("No Kiwi has data left to adopt; the cluster serves its own", json!({ "adopted": false }));
    };
    let of_others = verdict.conditions.iter().filter(|condition| condition.node.is_some_and(|id| id != node));
    let warnings = Vec::from_iter(of_others.map(ToString::to_string));
    warnings
        .iter()
        .filter(|_| !call.args.get_flag("json"))
        .for_each(|warning| eprintln!("Warning: {warning}"));
    // The given address may be the only one that reaches the node, as through a tunnel.
    let own_id =
        call.client()?.text(&["INFO", "raft"])?.lines().any(|line| line == format!("raft_node_id:{node}"));
    let address = if own_id || reports.len() == 1 { call.address } else { &reports[&node].address };
    let at_source = Call { address, login: call.login.clone(), ..*call };
    if call.args.get_flag("dry-run") { dry_run(&at_source, node) } else { adopt(&at_source, node, &warnings) }
}

fn reports(client: &mut Client) -> Result<Reports, Failure> {
    let text = client.text(&["RAFT.STATUS", "ADOPTION"])?;
    serde_json::from_str(&text).map_err(Failure::because("the node's report has an unexpected format"))
}

/// The node to adopt from; `None` if that has been done.
fn choose(reports: &Reports, verdict: &Verdict, wanted: Option<u64>) -> Result<Option<u64>, String> {
    let (found, has_data) = (candidates(reports), reports.values().any(|report| report.has_data));
    let unknown = [Claim::Unknown, Claim::Foreign].map(|claim| claiming(reports, claim)).concat();
    let node = match (&found[..], wanted) {
        ([], _) if has_data => return Ok(None),
        (_, Some(node)) if found.contains(&node) => node,
        _ if !unknown.is_empty() => {
            let status =
                verdict.members.iter().flat_map(|member| &member.node).find(|node| node.id == unknown[0]);
            let detail = status.map_or("", |node| &node.storage.detail);
            return Err(format!("node {} cannot use its storage: {detail}", unknown[0]));
        }
        ([], _) => {
            return Err(
                "no node has a Kiwi with data to adopt; check storage.kind and storage.address".to_owned()
            );
        }
        ([node], None) => *node,
        _ => return Err(format!("give --node with one of the nodes whose Kiwi has data: {found:?}")),
    };
    match reports.get(&node) {
        None => Err(format!("node {node} has the data, but does not answer; start it, and run this again")),
        Some(report) if report.has_data => Err(HAS_DATA.to_owned()),
        Some(_) => Ok(Some(node)),
    }
}

fn dry_run(call: &Call<'_>, node: u64) -> Result<(), Failure> {
    let spinner = ProgressBar::new_spinner().with_message(format!("reading the Kiwi of node {node}"));
    spinner.enable_steady_tick(POLL);
    let mut found = fields(&call.patient_client()?.call(&[&ADOPT[..], &["DRYRUN"]].concat())?);
    spinner.finish_and_clear();
    found["node"] = node.into();
    let number = |name: &str| found[name].as_u64().unwrap_or(0);
    let mut text = format!(
        "The Kiwi of node {node} has {} keys, {}.\nAn adoption takes about {}, and {} of disk space on each node.",
        number("keys"),
        HumanBytes(number("bytes")),
        HumanDuration(Duration::from_secs(number("estimated_seconds"))),
        HumanBytes(number("estimated_disk_bytes")),
    );
    let obstacles = found["obstacles"].as_array().cloned().unwrap_or_default();
    text.extend(
        obstacles.iter().map(|obstacle| format!("\nObstacle: {}", obstacle.as_str().unwrap_or_default())),
    );
    call.show(&text, found)?;
    if obstacles.is_empty() {
        Ok(())
    } else {
        Err(Failure::Failed("the data cannot be adopted as it is".to_owned()))
    }
}

fn adopt(call: &Call<'_>, node: u64, warnings: &[String]) -> Result<(), Failure> {
    let pause =
        call.args.get_one::<Duration>("max-pause").copied().unwrap_or_default().as_millis().to_string();
    let (mut worker, mut watcher, began) = (call.patient_client()?, call.client()?, Instant::now());
    let bar = ProgressBar::new(0);
    if let Ok(style) =
        ProgressStyle::with_template("{msg} {wide_bar} {human_pos}/{human_len} keys, {eta} left")
    {
        bar.set_style(style);
    }
    let ended = scope(|scope| {
        let adopting = scope.spawn(|| worker.call(&[&ADOPT[..], &["MAXPAUSE", &pause]].concat()));
        while !adopting.is_finished() && !call.args.get_flag("json") {
            // The other connection reports any failure.
            if let Some(progress) = reports(&mut watcher).ok().and_then(|mut all| all.remove(&node)?.progress)
            {
                show(&bar, progress);
            }
            sleep(POLL);
        }
        adopting.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    });
    bar.finish_and_clear();
    ended.map_err(|error| {
        let reason = error.to_string();
        Failure::Failed(format!(
            "{}. No data is lost, and this command can be run again",
            reason.trim_start_matches("ERR ")
        ))
    })?;
    let (keys, seconds) = (super::call::plain(&worker.call(&["DBSIZE"])?), began.elapsed().as_secs_f64());
    call.show(
        &format!("The data of node {node}'s Kiwi is verified and adopted: {keys} keys in {seconds:.1} s"),
        json!({ "adopted": true, "node": node, "keys": keys, "seconds": seconds, "warnings": warnings }),
    )
}

/// Without a terminal, prints a line for each step.
fn show(bar: &ProgressBar, ImportProgress { step, keys, total_keys, .. }: ImportProgress) {
    if bar.message() != step {
        match total_keys {
            _ if !bar.is_hidden() => bar.reset_eta(),
            0 => eprintln!("{step}"),
            _ => eprintln!("{step}: {total_keys} keys"),
        }
        bar.set_message(step);
    }
    bar.set_length(total_keys.max(keys));
    bar.set_position(keys);
}
