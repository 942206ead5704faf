//! Keeps this member's addresses and labels in the membership up to date.
//!
//! The membership holds each member's Raft and client address, zone and site. A member whose entry differs from its configuration
//! tells the leader, which commits the change. A node that restarts at a new address therefore contacts its peers at
//! their known addresses, and they learn its new one. A member can change only its own entry, and never a vote.

use std::sync::Arc;
use std::time::Duration;

use adapter::Backoff;
use tokio::time::{Instant, sleep};

use crate::election::leadership::Route;
use crate::network::message::Announced;
use crate::network::pool::CallError;
use crate::network::wire::Malformed;
use crate::network::{path, wire};
use crate::replica::Replica;
use crate::types::{NodeId, Peer};
use crate::version::WITH_SITES;

/// How often a member checks its entry, in addition to after every cluster change.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The first and the longest delay before a retry.
const PAUSE: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(3));
/// The reply timeout, in addition to the time allowed for committing the change.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest `host:port`: a name of 255 bytes, in brackets, and a port.
const MAX_ADDRESS_BYTES: usize = 263;

/// Why an announcement failed.
#[derive(Debug, thiserror::Error)]
enum AnnounceError {
    #[error("there is no member to notify")]
    NobodyToTell,
    #[error("node {0} is no longer a member")]
    NoMember(NodeId),
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Malformed(#[from] Malformed),
}

/// The addresses that this node advertises.
fn own_place(config: &conf::ClusterConfig) -> Peer {
    let reachable = |address: String| {
        // A wildcard address cannot be advertised.
        let is_unspecified = address.parse().is_ok_and(|at: std::net::SocketAddr| at.ip().is_unspecified());
        if is_unspecified { String::new() } else { address }
    };
    Peer {
        raft: reachable(config.advertised_raft()),
        resp: reachable(config.advertised_resp()),
        zone: config.node.zone.clone(),
        site: config.node.site.clone(),
        ..Peer::default()
    }
}

/// Announces this member's addresses whenever the membership has different ones.
pub(super) async fn run(replica: Arc<Replica>) {
    let mut backoff = PAUSE;
    // Each clone tracks the changes that it has seen, so all rounds share one.
    let mut leadership = replica.leadership.clone();
    loop {
        if is_announced(&replica) {
            backoff = PAUSE;
            tokio::select! {
                goes_on = leadership.changed() => if !goes_on { return },
                () = sleep(CHECK_INTERVAL) => {}
            }
            continue;
        }
        match announce(&replica).await {
            Ok(Announced::Committed) => {}
            Ok(Announced::LedBy(_)) => {
                tracing::debug!("no leader yet to announce this node's addresses to")
            }
            Ok(Announced::Refused(reason)) => {
                tracing::info!(reason, "the leader does not accept this node's addresses yet");
            }
            Err(error) => tracing::debug!(%error, "cannot announce this node's addresses to the leader"),
        }
        sleep(backoff.next_delay()).await;
    }
}

/// Whether this node's entry is up to date. A non-member has no entry to update.
fn is_announced(replica: &Replica) -> bool {
    let Some(known) = replica.leadership.place(replica.id) else { return true };
    let own = own_place_beside(replica, &known);
    let has_labels = replica.cluster_version() >= WITH_SITES;
    known == if has_labels { own } else { Peer { zone: known.zone.clone(), site: known.site.clone(), ..own } }
}

/// This member's entry. An address that it cannot advertise keeps its `known` value.
fn own_place_beside(replica: &Replica, known: &Peer) -> Peer {
    let own = own_place(&replica.config.load());
    let or = |own: String, known: &str| if own.is_empty() { known.to_owned() } else { own };
    let (raft, resp) = (or(own.raft, &known.raft), or(own.resp, &known.resp));
    Peer { raft, resp, data: Some(replica.log.data()), zone: own.zone, site: own.site, ..*known }
}

async fn announce(replica: &Replica) -> Result<Announced, AnnounceError> {
    let Some(known) = replica.leadership.place(replica.id) else {
        return Ok(Announced::Committed);
    };
    let place = own_place_beside(replica, &known);
    let ask = match replica.leadership.route() {
        Route::Here => return Ok(set_addresses(replica, replica.id, place).await),
        Route::To(leader) => vec![leader],
        // The leader may be unable to reach a node whose address has changed, so ask the others for the leader.
        Route::Nowhere => replica.leadership.others(),
    };
    let mut last = Err(AnnounceError::NobodyToTell);
    for node in ask {
        last = announce_to(replica, node, &place).await;
        if let Ok(Announced::LedBy(Some(leader))) = last
            && leader != node
            && leader != replica.id
        {
            last = announce_to(replica, leader, &place).await;
        }
        if !matches!(last, Err(_) | Ok(Announced::LedBy(_))) {
            break;
        }
    }
    last
}

async fn announce_to(replica: &Replica, node: NodeId, place: &Peer) -> Result<Announced, AnnounceError> {
    let pool = replica.leadership.peer(node).ok_or(AnnounceError::NoMember(node))?;
    let deadline = Instant::now() + replica.request_timeout() + ANSWER_TIMEOUT;
    Ok(wire::decode(&pool.call(path::ANNOUNCE, wire::encode_place(place), deadline).await?)?)
}

/// Handles another member's announcement.
pub(super) async fn place_announced(replica: &Replica, node: NodeId, place: Peer) -> Announced {
    match replica.leadership.route() {
        Route::Here => {}
        Route::To(leader) => return Announced::LedBy(Some(leader)),
        Route::Nowhere => return Announced::LedBy(None),
    }
    for address in [&place.raft, &place.resp] {
        let is_unknown = address.is_empty() && *address == place.resp;
        if !is_unknown && !is_valid(address) {
            return Announced::Refused(format!("{address:?} is not a valid address"));
        }
    }
    if let Some(label) = [&place.zone, &place.site].into_iter().find(|it| conf::value::label(it).is_err()) {
        return Announced::Refused(format!("{label:?} is not a valid label"));
    }
    set_addresses(replica, node, place).await
}

async fn set_addresses(replica: &Replica, node: NodeId, place: Peer) -> Announced {
    match replica.manager.set_addresses(node, place).await {
        Ok(()) => Announced::Committed,
        Err(error) => Announced::Refused(error.to_string()),
    }
}

fn is_valid(address: &str) -> bool {
    address.len() <= MAX_ADDRESS_BYTES && conf::value::host_port(address).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_host_name_fits_with_any_port() {
        let fits = |len| is_valid(&format!("[{}]:65535", "a".repeat(len)));
        assert_eq!([254, 255, 256].map(fits), [true, true, false]);
    }
}
