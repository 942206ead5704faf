//! A node without usable data rejoins under a new id, with the configuration that it had.
//!
//! Under its old id it could undo acknowledged writes. So it asks the members, as a node without a cluster, to replace
//! the member at its address. They commit that without it; it then joins as a learner and takes over the old vote once
//! it has caught up. The file `replaces` holds the configured id, which from then on only names the data directory.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use adapter::durable_file;
use conf::{ClusterConfig, Live};
use tokio::time::{Instant, sleep};

use crate::discovery;
use crate::discovery::roll::ResolvedSeeds;
use crate::enrollment::{self, Enrollment};
use crate::host::PeerListener;
use crate::identity::{EXTENT_FILE, Identity};
use crate::membership::change::{ChangeError, Join, Joined};
use crate::network::credentials::Credentials;
use crate::network::pool::{CallError, Pool};
use crate::network::{gate, path, wire};
use crate::start_error::{StartError, failed};
use crate::version;

const FILE: &str = "replaces";
/// Marks a data directory whose content will be discarded. It holds addresses of members, one per line.
pub(super) const CORRUPT_MARKER: &str = "corrupt";
/// Marks the data directory of a [fenced](crate::site::fence) node.
pub(crate) const FENCED_MARKER: &str = "fenced";
/// What a member keeps in its data directory. The identity goes first: without it, nothing starts on the rest.
pub(crate) const MEMBER_FILES: [&str; 12] = [
    "identity",
    "log",
    EXTENT_FILE,
    super::stamp::DURABLE,
    super::stamp::RECENT,
    "snapshots",
    "entry",
    FILE,
    super::divergence::NOTE,
    crate::snapshot::provenance::MARKER,
    crate::integrity::bookmark::FILE,
    FENCED_MARKER,
];
/// How long a seed has to complete the handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY: Duration = Duration::from_millis(500);
/// The retries when no member is reachable, for a node whose secret is known to be right.
pub(crate) const RETRIES: u32 = 2;
/// The wait is logged once in this many rounds.
const NOTICE_EVERY: u32 = 20;

/// Whether the data directory is that of a node that has replaced the configured one.
pub(crate) fn is_in(config: &ClusterConfig) -> Result<bool, StartError> {
    let data_dir = &config.node.data_dir;
    let replaced = match fs::read_to_string(data_dir.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        read => read.map_err(failed(data_dir))?,
    };
    Ok(replaced.trim().parse() == Ok(config.own_id()) && Identity::load(data_dir)?.is_some())
}

/// Whether a startup error means that the node is empty and the members reject its id.
pub(crate) fn may_cure(error: &StartError) -> bool {
    // `Stranger` can mean that the configured members have themselves been replaced.
    matches!(error, StartError::Wiped { .. } | StartError::Removed { .. } | StartError::Stranger { .. })
}

/// The addresses of other members, as far as the configuration and the data directory know them.
pub(super) fn seeds(config: &ClusterConfig) -> Vec<String> {
    let (data_dir, own) = (&config.node.data_dir, config.advertised_raft());
    let noted = fs::read_to_string(data_dir.join(CORRUPT_MARKER)).unwrap_or_default();
    if data_dir.join(FENCED_MARKER).exists() {
        // The other nodes of the old site may still take themselves for the cluster.
        return noted.lines().map(str::to_owned).collect();
    }
    let joined = enrollment::read(data_dir, 0, &own).map(|how| how.places()).unwrap_or_default();
    let configured = config.cluster.members.iter().map(|member| member.address.clone());
    let all = noted.lines().map(str::to_owned).chain(configured).chain(config.cluster.join.clone());
    let mut seeds: Vec<String> = all.chain(joined.into_values()).filter(|seed| *seed != own).collect();
    seeds.sort_unstable();
    seeds.dedup();
    seeds
}

/// Requests to replace the member at this node's address, retrying while the cluster has no leader or is busy.
/// Meanwhile `listener` proves to probes that no member runs there. If no member is reachable, retries `retries` times
/// in a row.
pub(crate) async fn obtain(live: &Live, listener: PeerListener, retries: u32) -> Result<Joined, ChangeError> {
    let credentials =
        Credentials::of(live, 0, "").map_err(|error| ChangeError::Refused(error.to_string()))?;
    tokio::select! {
        answer = keep_asking(|| ask(live), retries) => answer,
        () = gate::run(credentials, listener, |_, _| async {}) => Err(ChangeError::NoCluster),
    }
}

async fn keep_asking<F>(mut ask: impl FnMut() -> F, retries: u32) -> Result<Joined, ChangeError>
where
    F: Future<Output = Result<Joined, ChangeError>>,
{
    let (mut waits, mut unreachable) = (0_u32, 0);
    loop {
        match ask().await {
            Err(error @ (ChangeError::NoLeader | ChangeError::Busy(_) | ChangeError::Unknown)) => {
                if waits.is_multiple_of(NOTICE_EVERY) {
                    tracing::warn!(%error, "this node waits to rejoin its cluster under a new id");
                }
                (waits, unreachable) = (waits.wrapping_add(1), 0);
            }
            Err(ChangeError::Unreachable(_)) if unreachable < retries => unreachable += 1,
            answer => return answer,
        }
        sleep(RETRY).await;
    }
}

/// Asks each seed once. A refusal counts only if no seed says to wait.
pub(crate) async fn ask(live: &Live) -> Result<Joined, ChangeError> {
    let config = ClusterConfig::clone(&live.load());
    // With a certificate that names the old id, this claim fails, as any under a new id would.
    let credentials =
        Credentials::of(live, 0, "").map_err(|error| ChangeError::Refused(error.to_string()))?;
    // Resolve the seeds first, since that may discover this node's address.
    let listed =
        if config.cluster.size > 0 { Some(ResolvedSeeds::resolve(&config).await.others()) } else { None };
    let seeds = match listed.filter(|_| !config.node.data_dir.join(FENCED_MARKER).exists()) {
        Some(listed) => listed,
        None => discovery::find_seeds(&seeds(&config)).await,
    };
    let join = Join { id: 0, raft: config.advertised_raft(), newest_version: version::newest() };
    let body = wire::encode(&(join, &config.cluster.id));
    let mut outcome = ChangeError::Unreachable("no member answers".to_owned());
    for seed in seeds {
        let pool = Pool::uncounted(0, &seed, credentials.clone());
        if pool.open_ahead(Instant::now() + CONNECT_TIMEOUT).await.is_err() {
            continue;
        }
        let error = match pool.call(path::REJOIN, body.clone(), Instant::now() + ANSWER_TIMEOUT).await {
            Ok(answer) => match wire::decode(&answer) {
                Ok(Ok(joined)) => return Ok(joined),
                Ok(Err(error)) => error,
                Err(error) => ChangeError::Refused(error.to_string()),
            },
            Err(error @ CallError::Refused { status, .. }) if status.is_client_error() => {
                ChangeError::Refused(error.to_string())
            }
            Err(_) => ChangeError::NoLeader,
        };
        if !matches!(outcome, ChangeError::NoLeader | ChangeError::Busy(_) | ChangeError::Unknown) {
            outcome = error;
        }
    }
    Err(outcome)
}

/// Moves the files of the old member, and those named in `more`, into the directory `to`. After a crash in between,
/// the next start requests the replacement again.
pub(super) fn vacate(data_dir: &Path, more: &[&str], to: &Path) -> Result<(), StartError> {
    let (marker, io_error) = (data_dir.join(CORRUPT_MARKER), || failed(data_dir));
    if !marker.exists() {
        durable_file::write(&marker, b"").map_err(io_error())?;
    }
    durable_file::create_directory(to).map_err(io_error())?;
    for name in MEMBER_FILES.iter().chain(more).filter(|name| data_dir.join(name).exists()) {
        durable_file::rename(&data_dir.join(name), &to.join(name)).map_err(io_error())?;
        durable_file::sync_directory(data_dir).map_err(io_error())?;
    }
    fs::remove_file(marker).and_then(|()| durable_file::sync_directory(data_dir)).map_err(io_error())
}

/// Enrolls a vacant data directory as the replacement member.
pub(crate) fn enroll(config: &ClusterConfig, joined: Joined) -> Result<Enrollment, StartError> {
    let (id, data_dir) = (joined.id, &config.node.data_dir);
    durable_file::create_directory(data_dir).map_err(failed(data_dir))?;
    durable_file::write(&data_dir.join(FILE), format!("{}\n", config.own_id()).as_bytes())
        .map_err(failed(data_dir))?;
    let enrollment = enrollment::enroll(config, joined)?;
    tracing::warn!(configured = config.own_id(), node = id, "this node rejoins its cluster under a new id");
    Ok(enrollment)
}

/// Removes what a start has created in a data directory that was empty, and enrolls it.
pub(crate) fn start_over(config: &ClusterConfig, joined: Joined) -> Result<Enrollment, StartError> {
    clear(&config.node.data_dir)?;
    enroll(config, joined)
}

/// Removes what a start has created in a data directory that was empty.
pub(crate) fn clear(data_dir: &Path) -> Result<(), StartError> {
    let empty = data_dir.join(format!("empty-{:08x}.tmp", rand::random::<u32>()));
    vacate(data_dir, &[], &empty)?;
    fs::remove_dir_all(empty).map_err(failed(data_dir))
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::network::mock;

    /// The address of a member that drops its first connections, and then refuses the request.
    async fn member(dropped: u32) -> String {
        let (_, address, mut requests) = mock::start().await;
        let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let relayed = relay.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            for _ in 0..dropped {
                relay.accept().await.unwrap();
            }
            let (mut client, _) = relay.accept().await?;
            tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(address).await?).await
        });
        let refusal = wire::encode(&Err::<Joined, _>(ChangeError::Refused("reached".to_owned())));
        tokio::spawn(async move { requests.recv().await?.1.send(refusal).ok() });
        relayed
    }

    #[tokio::test]
    async fn an_unreachable_member_is_asked_up_to_the_last_retry() {
        for dropped in RETRIES - 1..=RETRIES + 1 {
            let (directory, mut config) = (tempfile::tempdir().unwrap(), ClusterConfig::default());
            config.node.data_dir = directory.path().to_owned();
            (config.cluster.secret, config.cluster.join) =
                (mock::SECRET.to_owned(), vec![member(dropped).await]);
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            match obtain(&Live::new(config), listener.into(), RETRIES).await.err() {
                Some(ChangeError::Refused(reason)) if dropped <= RETRIES => assert_eq!(reason, "reached"),
                Some(ChangeError::Unreachable(_)) if dropped > RETRIES => {}
                other => panic!("after {dropped} dropped connections: {other:?}"),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_consecutive_failed_connections_use_up_the_retries() {
        let unreachable = |rounds| (0..rounds).map(|_| ChangeError::Unreachable(String::new()));
        for failed in RETRIES - 1..=RETRIES + 1 {
            let waits = (0..=RETRIES).map(|_| ChangeError::NoLeader);
            let mut answers = unreachable(RETRIES).chain(waits).chain(unreachable(failed));
            let refusal = || ChangeError::Refused("reached".to_owned());
            let ask = || std::future::ready(Err(answers.next().unwrap_or_else(refusal)));
            let error = keep_asking(ask, RETRIES).await.err();
            assert_eq!(matches!(error, Some(ChangeError::Refused(_))), failed <= RETRIES, "{error:?}");
        }
    }
}
