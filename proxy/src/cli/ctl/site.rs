//! `raft-proxy ctl site`: shows the sites, and changes the active one. Each subcommand covers all shards.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::Command;
use raft::site::{SiteNode, SiteStatus, Takeover};
use serde_json::json;

use super::call::{Call, by_shard, table_by_shard};
use super::shard::claim::claim;
use super::shard::shards::{Shards, parse, prefix};
use crate::cli::failure::Failure;
use crate::cli::flags::{operand, switch};
use crate::cli::terminal::confirm;
use crate::local_commands::site::{Report, check_majority};
use crate::telemetry::utc;

const STATUS: [&str; 2] = ["RAFT.SITE", "STATUS"];
const POLL: Duration = Duration::from_millis(100);

pub(super) fn command() -> Command {
    let of_site = |name, about| Command::new(name).about(about).arg(operand("site", "SITE", "Its node.site"));
    Command::new("site")
        .about("Show the sites, or change the active one")
        .subcommand_required(true)
        .subcommands([
            Command::new("status").about("Show each site's nodes, role and lag"),
            of_site("switch", "Make a standby site the active one; nothing is lost"),
            of_site(
                "takeover",
                "Make a standby site the active one after a disaster; the newest writes may be lost",
            )
            .arg(switch("yes", "Do not ask for confirmation").short('y')),
            of_site("rejoin", "Bring a site that was taken over back as the standby"),
        ])
}

pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    let (name, call) = call.inner();
    let mut shards = Shards::all(&call)?;
    match name {
        "status" => status(&call, &mut shards),
        "switch" => switch_to(&call, &mut shards, call.text("site")),
        "takeover" => take_over(&call, &mut shards, call.text("site")),
        _ => rejoin(&call, &mut shards, call.text("site")),
    }
}

fn sites(shards: &mut Shards<'_>) -> Result<BTreeMap<String, Vec<SiteStatus>>, Failure> {
    Ok(shards.ask_all::<Report>(&STATUS)?.into_iter().map(|(id, report)| (id, report.sites)).collect())
}

fn status(call: &Call<'_>, shards: &mut Shards<'_>) -> Result<(), Failure> {
    let (all, mut rows, mut notes) = (sites(shards)?, Vec::new(), String::new());
    for (shard, sites) in &all {
        for site in sites {
            for node in &site.nodes {
                let (name, role) = (site.name.clone(), site.role.name().to_owned());
                let (id, lag) = (node.id.to_string(), format!("{:.1} s", node.lag_seconds));
                rows.push((
                    &**shard,
                    [name, role, id, node.address.clone(), node.zone.clone(), node.state.clone(), lag],
                ));
                notes.extend(lost(shard, node).map(|line| format!("\n{line}")));
            }
        }
    }
    let text = match rows.is_empty() {
        true => "no member has a node.site".to_owned(),
        false => table_by_shard(["site", "role", "node", "address", "zone", "state", "lag"], rows) + &notes,
    };
    call.show(
        &text,
        by_shard(&all.iter().map(|(id, sites)| (id.clone(), json!({ "sites": sites }))).collect()),
    )
}

fn lost(shard: &str, node: &SiteNode) -> Option<String> {
    let (saved, id) = (node.lost.as_ref()?, node.id);
    let purged =
        if saved.purged > 0 { format!("; {} earlier ones were purged", saved.purged) } else { String::new() };
    Some(format!(
        "{}node {id} has saved {} lost log entries to {}{purged}",
        prefix(shard),
        saved.entries,
        saved.path
    ))
}

fn switch_to(call: &Call<'_>, shards: &mut Shards<'_>, site: &str) -> Result<(), Failure> {
    for (id, sites) in sites(shards)? {
        check_majority(&sites, site).map_err(|reason| Failure::Failed(prefix(&id) + &reason))?;
    }
    for id in shards.ids() {
        shards.ask(&id, &["RAFT.SITE", "SWITCH", site])?;
    }
    call.show(&format!("site {site} is active"), json!({ "active": site }))
}

fn take_over(call: &Call<'_>, shards: &mut Shards<'_>, site: &str) -> Result<(), Failure> {
    let mut plans = shards.ask_all::<Takeover>(&["RAFT.SITE", "TAKEOVER", site])?;
    let any = |wanted: fn(&Takeover) -> bool| plans.values().any(wanted);
    // If some shards are active there, this completes an interrupted takeover.
    if !any(|plan| *plan != Takeover::NotNeeded) {
        return Err(Failure::Failed(format!(
            "the active site has a reachable majority; `raft-proxy ctl site switch {site}` loses nothing"
        )));
    }
    if any(|plan| matches!(plan, Takeover::Keeps { .. })) {
        for line in plans.iter().filter_map(|(id, plan)| describe(id, site, plan)) {
            if call.args.get_flag("json") { eprintln!("{line}") } else { println!("{line}") }
        }
        confirm(call.args, "Take over? Later writes are lost, and the other site stops serving for good.")?;
    }
    for (id, plan) in &mut plans {
        if let Takeover::Keeps { index, .. } = *plan {
            *plan = parse(&shards.ask(id, &["RAFT.SITE", "TAKEOVER", site, "CONFIRM", &index.to_string()])?)?;
        }
        if *plan == Takeover::NotNeeded {
            shards.ask(id, &["RAFT.SITE", "SWITCH", site])?;
        }
    }
    let mut leaders = Vec::new();
    for id in plans.keys() {
        let leader =
            |nodes: &[SiteNode]| Some(nodes.iter().find(|node| node.state == "leader")?.address.clone());
        leaders.push(wait(call, shards, (id, site), "has no leader", leader)?);
    }
    if !plans.contains_key("") {
        claim(call, leaders.iter().map(String::as_str), &[])?;
    }
    call.show(&format!("site {site} is active"), by_shard(&plans))
}

fn describe(shard: &str, site: &str, plan: &Takeover) -> Option<String> {
    let text = match *plan {
        Takeover::Active => return None,
        Takeover::NotNeeded => {
            "the voters still have a majority, so this shard switches without a loss".to_owned()
        }
        Takeover::Keeps { node, index, time_ms } => format!(
            "site {site} has the writes up to {} (log index {index}, on node {node})",
            utc::rfc3339(time_ms)
        ),
    };
    Some(prefix(shard) + &text)
}

fn rejoin(call: &Call<'_>, shards: &mut Shards<'_>, site: &str) -> Result<(), Failure> {
    let (before, mut lines) = (sites(shards)?, Vec::new());
    let restarted = shards.ask_all::<Vec<SiteNode>>(&["RAFT.SITE", "REJOIN", site])?;
    for (id, restarted) in &restarted {
        let old = nodes_of(before.get(id).map_or(&[], Vec::as_slice), site);
        let is_among = |nodes: &[SiteNode], node: &SiteNode| nodes.iter().any(|other| other.id == node.id);
        let is_back =
            |node: &SiteNode| !is_among(restarted, node) && (node.takes_part() || is_among(old, node));
        let done = |nodes: &[SiteNode]| {
            (nodes.len() >= old.len() && nodes.iter().all(is_back)).then(|| nodes.to_vec())
        };
        lines.extend(restarted.iter().filter_map(|node| lost(id, node)));
        for SiteNode { id: node, state, .. } in wait(call, shards, (id, site), "has not rejoined", done)? {
            if state == "unreachable" {
                lines.push(format!(
                    "{}node {node} is unreachable; run this again when it is back",
                    prefix(id)
                ));
            }
        }
    }
    lines.push(match restarted.values().map(Vec::len).sum() {
        0 => format!("site {site} has no fenced node that can be reached"),
        count => format!("{count} nodes of site {site} have rejoined as the standby"),
    });
    call.show(
        &lines.join("\n"),
        by_shard(&restarted.iter().map(|(id, it)| (id.clone(), json!({ "rejoined": it }))).collect()),
    )
}

fn nodes_of<'a>(sites: &'a [SiteStatus], name: &str) -> &'a [SiteNode] {
    sites.iter().find(|site| site.name == name).map_or(&[], |site| &site.nodes)
}

/// Polls the nodes that a shard has in a site, until `found` returns a value.
fn wait<T>(
    call: &Call<'_>,
    shards: &mut Shards<'_>,
    (shard, site): (&str, &str),
    failure: &str,
    found: impl Fn(&[SiteNode]) -> Option<T>,
) -> Result<T, Failure> {
    let deadline = Instant::now() + call.patience;
    loop {
        let Report { sites, .. } = parse(&shards.ask(shard, &STATUS)?)?;
        if let Some(found) = found(nodes_of(&sites, site)) {
            return Ok(found);
        }
        if Instant::now() >= deadline {
            return Err(Failure::Failed(format!("{}site {site} {failure} yet", prefix(shard))));
        }
        std::thread::sleep(POLL);
    }
}
