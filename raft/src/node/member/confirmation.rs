//! Keeps a member on a [copied](crate::repair::copy) data directory out of Raft until that is safe, and then
//! [stamps](crate::repair::stamp) the directory as the original.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::introduction::standing;
use crate::election::leadership::STATUS_TIMEOUT;
use crate::election::state::Trust;
use crate::host::blocking_io;
use crate::network::introductions::ask_all;
use crate::repair::copy::{self, Floor};
use crate::repair::stamp;
use crate::replica::Replica;
use crate::report::alarms::Kind;
use crate::types::{LogId, Members, Peer};

const ASK_PAUSE: Duration = Duration::from_millis(100);
/// The shortest time between two stamps.
const STAMP_PAUSE: Duration = Duration::from_millis(250);

/// Checks the directory. Call it before the member answers peers.
pub(super) fn check(replica: &Replica) {
    // An empty log has passed admission, which is stricter.
    let is_copy = !replica.log.is_new()
        && stamp::is_copy(&replica.config.load().node.data_dir)
            .inspect_err(|error| tracing::warn!(%error, "the data directory's stamps cannot be read"))
            .unwrap_or(true);
    if is_copy {
        tracing::warn!("the data directory is a copy: this node asks the other members what it may lack");
        replica.elections.set_trust(Trust::Nothing);
    }
}

/// Runs until openraft stops.
pub(super) async fn run(replica: Arc<Replica>) {
    if replica.elections.trust() != Trust::OwnLog {
        let Floor { vote, last } = find_floor(&replica).await;
        if replica.elections.adopt(&replica.raft, replica.id, replica.vote(), vote).await.is_err() {
            return;
        }
        replica.elections.set_trust(Trust::LogsFrom(last));
        while let Some(last) = last.filter(|_| !has_durably(&replica, last)) {
            let awaited = format!("entry {last} from a leader; it votes only for a node that has it");
            report(&replica, &awaited);
            sleep(ASK_PAUSE).await;
        }
        replica.elections.set_trust(Trust::OwnLog);
        replica.alarms.clear(Kind::CopiedDirectory);
        tracing::info!("the copied data directory is up to date: this node is an ordinary member");
    }
    keep_stamps(&replica).await;
}

fn has_durably(replica: &Replica, entry: Option<LogId>) -> bool {
    replica.log.last_log_id() >= entry && entry.is_none_or(|entry| replica.log.durable_upto() >= entry.index)
}

async fn find_floor(replica: &Replica) -> Floor {
    // The metrics have no membership until openraft's loop runs, and the configured members may be long gone.
    let _ = replica.raft.with_raft_state(|_| ()).await;
    let own = standing(replica);
    let mut members: Members = own.membership.nodes().map(|(id, peer)| (*id, peer.clone())).collect();
    if members.is_empty() {
        let configured = replica.peers.configured().iter();
        members.extend(configured.map(|(id, raft)| (*id, Peer { raft: raft.clone(), ..Peer::default() })));
    }
    let mut logged = None;
    loop {
        let heard = ask_all(&replica.peers, replica.id, &members, STATUS_TIMEOUT).await;
        let unheard = match copy::floor(replica.id, &own, &heard) {
            Ok(floor) => return floor,
            Err(unheard) => unheard,
        };
        // The copy may predate members, or their addresses.
        let standings = heard.values().filter_map(|heard| heard.given()?.standing.as_ref());
        if let Some(newest) = standings.max_by_key(|said| said.last).filter(|said| said.last > own.last) {
            members.extend(newest.membership.nodes().map(|(id, peer)| (*id, peer.clone())));
        }
        let awaited = format!(
            "nodes {:?}, or for a leader that has a majority without this node. Until then it neither \
             votes nor counts for a quorum. If those nodes are gone for good, see \
             docs/recovery.md#a-copied-directory (raft-proxy recover)",
            Vec::from_iter(&unheard)
        );
        if logged.replace(unheard.clone()).is_some_and(|logged| logged != unheard) {
            tracing::warn!(?unheard, "the copied data directory now waits for other nodes");
        }
        report(replica, &awaited);
        sleep(ASK_PAUSE).await;
    }
}

fn report(replica: &Replica, awaited: &str) {
    let detail =
        format!("the data directory is a copy, and may lack acknowledged writes: it waits for {awaited}");
    replica.alarms.raise(Kind::CopiedDirectory, detail);
}

/// Stamps the directory, and again whenever its log or vote has changed.
async fn keep_stamps(replica: &Replica) {
    let (mut leadership, mut is_stamped) = (replica.leadership.clone(), false);
    loop {
        let (data_dir, stamped_upto) =
            (replica.config.load().node.data_dir.clone(), replica.log.durable_upto());
        let write = if is_stamped { stamp::renew } else { stamp::write };
        match blocking_io(move || write(&data_dir)).await {
            Ok(()) => is_stamped = true,
            // The disk may be full. The old stamps stay in place.
            Err(error) => tracing::debug!(%error, "the data directory was not stamped"),
        }
        sleep(STAMP_PAUSE).await;
        tokio::select! {
            biased;
            () = replica.log.durable().reaches(stamped_upto + 1) => {}
            goes_on = leadership.changed() => if !goes_on { return },
        }
    }
}
