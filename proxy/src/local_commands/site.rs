//! `RAFT.SITE`. Any member accepts it, and it concerns that member's shard. Every call may be repeated.
//!
//! | call | reply |
//! |---|---|
//! | `STATUS` | the [`Report`] as JSON; it needs no majority |
//! | `SWITCH site` | `OK` once the site's nodes are the only voters |
//! | `TAKEOVER site` | what a takeover would keep, as JSON |
//! | `TAKEOVER site CONFIRM index` | the same, once it has begun with at least the log up to this index |
//! | `REJOIN site` | the fenced nodes that now restart, as JSON |

use adapter::command::{arg, text};
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use raft::handle::Change;
use raft::site::SiteStatus;
use serde::{Deserialize, Serialize};

use super::nodes::failed;
use super::{help, json};
use crate::sharding::status::Status;
use crate::shared::Shared;

/// The reply to `RAFT.SITE STATUS`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) sites: Vec<SiteStatus>,
    /// What this node has applied, which may be outdated.
    pub(crate) sharding: Status,
}

/// Runs a subcommand.
pub(super) async fn run(shared: &Shared, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    let handle = &shared.handle;
    match (name, &args[2..]) {
        ("help", _) => Ok(help::from_table("RAFT.SITE subcommands are:", "raft.site")),
        ("status", _) => json(&Report { sites: handle.survey_sites().await, sharding: Status::of(shared) }),
        ("switch", [site]) => {
            let site = label(site)?;
            // A switch that had to wait would happen at a time that nobody has chosen.
            check_majority(&handle.survey_sites().await, &site)
                .map_err(|why| Stop::say(format!("ERR {why}")))?;
            handle.change_membership(Change::Switch { site }).await.map(|_| Reply::OK).map_err(failed)
        }
        ("takeover", [site]) => json(&handle.take_over(label(site)?, None).await.map_err(failed)?),
        ("takeover", [site, word, index]) if arg::is(word, "confirm") => {
            let index = u64::try_from(arg::int(index)?).map_err(|_| text::SYNTAX)?;
            json(&handle.take_over(label(site)?, Some(index)).await.map_err(failed)?)
        }
        ("rejoin", [site]) => json(&handle.rejoin_site(label(site)?).await.map_err(failed)?),
        _ => Err(text::SYNTAX),
    }
}

/// Fails unless a majority of the named site takes part in the cluster.
pub(crate) fn check_majority(sites: &[SiteStatus], name: &str) -> Result<(), String> {
    let site = sites.iter().find(|site| site.name == name);
    let nodes = &site.ok_or_else(|| format!("no member has the node.site {name:?}"))?.nodes;
    let ready = nodes.iter().filter(|node| node.takes_part()).count();
    if ready * 2 > nodes.len() {
        return Ok(());
    }
    Err(format!("{ready} of the {} nodes of site {name} can take part, and a majority must", nodes.len()))
}

fn label(given: &[u8]) -> Outcome<String> {
    let name = std::str::from_utf8(given).ok().and_then(|name| conf::value::label(name).ok());
    name.filter(|name| !name.is_empty()).ok_or(Stop::text("ERR invalid site name"))
}
