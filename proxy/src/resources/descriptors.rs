//! Divides the process's file descriptor limit (`ulimit -n`) among its uses.
//!
//! A storage fails if it cannot open a file, so files and peers are budgeted first, and clients get the rest.

use adapter::Location;
use adapter::disk::checkpoint_files;
use conf::ClusterConfig;
use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// Standard streams, listeners, the log, epoll, and connections that are about to be closed.
const OTHERS: u64 = 64;
/// What a database opens beyond `max_open_files`: its logs, manifest, compaction output and directories.
const DATABASE_EXTRA_FILES: u64 = 32;
/// Files of the Raft log; see `raft::log_store`.
const RAFT_LOG: u64 = 64;
/// Connections to and from fourteen other members, about ten each way.
const PEERS: u64 = 280;
/// Connections over HTTP.
const HTTP: u64 = 256;
/// A node refuses to start with room for fewer clients.
const MIN_CLIENTS: u64 = 32;
/// The smallest workable `max_open_files`.
const MIN_FILES: u64 = 32;
/// A limit that suffices for every storage kind with default settings.
const ENOUGH: u64 = 1024;

/// The file descriptor budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Descriptors {
    /// The limit of the process.
    pub(crate) limit: u64,
    /// The maximum number of client connections.
    pub(crate) clients: usize,
    /// The maximum number of open storage files.
    pub(crate) files: usize,
    /// The maximum number of HTTP connections.
    pub(crate) http: usize,
    /// The descriptors reserved for connections to and from other members.
    pub(crate) peers: usize,
}

/// The limit is so low that a node could not work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the limit of open files is {limit}: too low for the files of the storage, the other members and clients; set it to \
     {ENOUGH} or more (ulimit -n, LimitNOFILE)"
)]
pub(crate) struct TooFew {
    limit: u64,
}

impl Descriptors {
    /// Raises the soft limit to the hard limit, and divides it.
    pub(crate) fn of_process(config: &ClusterConfig) -> Result<Self, TooFew> {
        let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) else {
            tracing::warn!("the limit of open files cannot be read; {ENOUGH} is assumed");
            return Self::divide(ENOUGH, config);
        };
        let limit = match setrlimit(Resource::RLIMIT_NOFILE, hard, hard) {
            _ if soft >= hard => soft,
            Ok(()) => hard,
            Err(error) => {
                tracing::warn!(%error, soft, hard, "the limit of open files cannot be raised");
                soft
            }
        };
        Self::divide(limit, config)
    }

    /// Divides `limit`. A low limit shrinks every share.
    fn divide(limit: u64, config: &ClusterConfig) -> Result<Self, TooFew> {
        let clustered = config.cluster.enabled;
        let files = (config.storage.max_open_files as u64).min((limit / 8).max(MIN_FILES));
        let peers = if clustered { PEERS.min(limit / 8) } else { 0 };
        let log = if clustered { RAFT_LOG + DATABASE_EXTRA_FILES } else { 0 };
        let http = if config.listen.http.is_some() { HTTP.min(limit / 16) } else { 0 };
        let is_external = adapter::location(config) == Location::External;
        let storage = if is_external { config.storage.connections as u64 } else { 0 };
        let reserved =
            OTHERS + checkpoint_files(limit) + files + DATABASE_EXTRA_FILES + peers + log + http + storage;
        let clients = limit.saturating_sub(reserved);
        if clients < MIN_CLIENTS {
            return Err(TooFew { limit });
        }
        let [clients, files, http, peers] = [clients, files, http, peers].map(|count| count as usize);
        Ok(Self { limit, clients, files, http, peers })
    }

    /// Caps the configured limits at the budget.
    pub(crate) fn lower(&self, config: &mut ClusterConfig) {
        config.limits.max_clients = config.limits.max_clients.min(self.clients);
        config.storage.max_open_files = config.storage.max_open_files.min(self.files);
    }

    /// Logs a warning for each configured limit that was lowered.
    pub(crate) fn tell(&self, asked: &ClusterConfig) {
        let Self { limit, clients, files, .. } = *self;
        if asked.limits.max_clients > clients {
            tracing::warn!(
                limit,
                asked = asked.limits.max_clients,
                max_clients = clients,
                "limits.max_clients is lowered to what the limit of open files allows, minus files and peers"
            );
        }
        if asked.storage.max_open_files > files {
            tracing::warn!(
                limit,
                asked = asked.storage.max_open_files,
                max_open_files = files,
                "storage.max_open_files is lowered: the limit of open files is low"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use conf::StorageKind;

    use super::*;

    fn divide(limit: u64, kind: StorageKind) -> Result<Descriptors, TooFew> {
        let mut config = ClusterConfig::default();
        config.storage.kind = kind;
        config.listen.http = Some(([127, 0, 0, 1], 1).into());
        Descriptors::divide(limit, &config)
    }

    #[test]
    fn high_limit_covers_the_defaults_and_low_limit_shrinks_every_share() {
        let config = ClusterConfig::default();
        let many = divide(65536, StorageKind::Embedded).unwrap();
        assert!(many.clients >= config.limits.max_clients);
        assert_eq!((many.files, many.http), (config.storage.max_open_files, HTTP as usize));
        let few = divide(ENOUGH, StorageKind::Embedded).unwrap();
        assert_eq!((few.clients, few.files, few.http), (480, 128, 64));
        assert!(divide(ENOUGH, StorageKind::Kiwi).unwrap().clients >= 300);
    }

    #[test]
    fn shares_never_exceed_the_limit() {
        for limit in (0..4096).chain([65536, 1 << 20, u64::MAX]) {
            for kind in [StorageKind::Embedded, StorageKind::Kiwi] {
                let Ok(given) = divide(limit, kind) else { continue };
                assert!(
                    (given.clients + given.files + given.http + given.peers) as u64
                        + OTHERS
                        + checkpoint_files(limit)
                        <= limit,
                    "{limit}"
                );
            }
        }
        assert_eq!(divide(100, StorageKind::Embedded), Err(TooFew { limit: 100 }));
    }

    #[test]
    fn node_needs_room_for_a_minimum_of_clients() {
        let mut config = ClusterConfig::default();
        (config.cluster.enabled, config.listen.http, config.storage.kind) =
            (false, None, StorageKind::Embedded);
        for n in MIN_CLIENTS - 1..=MIN_CLIENTS + 1 {
            let clients = Descriptors::divide(
                OTHERS + checkpoint_files(0) + MIN_FILES + DATABASE_EXTRA_FILES + n,
                &config,
            )
            .map(|budget| budget.clients as u64);
            assert_eq!(clients.ok(), (n >= MIN_CLIENTS).then_some(n));
        }
    }

    #[test]
    fn shares_are_clamped() {
        for n in PEERS - 1..=PEERS + 1 {
            assert_eq!(divide(8 * n, StorageKind::Embedded).unwrap().peers as u64, n.min(PEERS));
        }
        for n in HTTP - 1..=HTTP + 1 {
            assert_eq!(divide(16 * n, StorageKind::Embedded).unwrap().http as u64, n.min(HTTP));
        }
        let mut config = ClusterConfig::default();
        (config.cluster.enabled, config.storage.kind) = (false, StorageKind::Embedded);
        for n in MIN_FILES - 1..=MIN_FILES + 1 {
            assert_eq!(Descriptors::divide(8 * n, &config).unwrap().files as u64, n.max(MIN_FILES));
        }
    }
}
