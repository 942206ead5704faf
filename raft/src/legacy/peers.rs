//! Connections with nodes of release 0.3, whose peer protocol has no encryption of its own.
//!
//! A node offers that protocol until it applies the finalization. The handshake authenticates both sides' versions, so
//! two newer nodes never use it. A file records the end, because the Raft port opens before the log is replayed, and a
//! crash can set the storage back.

use std::path::{Path, PathBuf};

use adapter::durable_file;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::apply::Progress;
use crate::host;

/// The peer protocol version of release 0.3.
const PLAINTEXT: u16 = 2;
/// The cluster version from which all members encrypt.
const WITH_ENCRYPTION: u16 = 8;
/// An empty file in the data directory.
const FILE: &str = "peers-encrypted";

/// Whether this peer protocol version leaves a connection as it is.
pub(crate) const fn is_plaintext(protocol: u16) -> bool {
    protocol <= PLAINTEXT
}

/// Whether a node still talks to nodes of release 0.3. Clones share their state.
#[derive(Clone)]
pub(crate) struct PlaintextPeers {
    file: PathBuf,
    ended: CancellationToken,
}

impl PlaintextPeers {
    pub(crate) fn of(data_dir: &Path) -> Self {
        let (file, ended) = (data_dir.join(FILE), CancellationToken::new());
        if file.exists() {
            ended.cancel();
        }
        Self { file, ended }
    }

    /// The oldest protocol version to offer, given the oldest that is implemented.
    pub(crate) fn oldest(&self, implemented: u16) -> u16 {
        if self.refuses(implemented) { PLAINTEXT + 1 } else { implemented }
    }

    /// Whether a connection of this protocol version may no longer be used.
    pub(crate) fn refuses(&self, protocol: u16) -> bool {
        is_plaintext(protocol) && self.ended.is_cancelled()
    }

    /// Completes once a connection of this protocol version must be closed.
    pub(crate) async fn refused(&self, protocol: u16) {
        if is_plaintext(protocol) { self.ended.cancelled().await } else { std::future::pending().await }
    }

    /// Waits for the finalization, and then refuses plaintext for good.
    pub(crate) async fn end_at_finalization(self, mut progress: watch::Receiver<Progress>) {
        if self.ended.is_cancelled()
            || progress.wait_for(|progress| progress.version >= WITH_ENCRYPTION).await.is_err()
        {
            return;
        }
        self.ended.cancel();
        // A simulated network has no encryption to insist on.
        if host::simulated().is_none()
            && let Ok(Err(error)) = host::spawn_blocking(move || durable_file::write(&self.file, b"")).await
        {
            tracing::warn!(%error, "cannot create {FILE} in the data directory; the next start tries again");
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn plaintext_ends_with_the_finalization_and_does_not_return_with_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        for (version, is_refused) in [(WITH_ENCRYPTION - 1, false), (WITH_ENCRYPTION, true)] {
            let running = PlaintextPeers::of(directory.path());
            let (_, progress) = watch::channel(Progress { version, ..Progress::default() });
            running.clone().end_at_finalization(progress).await;
            for peers in [running, PlaintextPeers::of(directory.path())] {
                assert_eq!(peers.oldest(PLAINTEXT), PLAINTEXT + u16::from(is_refused));
                let closes = |protocol| peers.refused(protocol).now_or_never().is_some();
                assert_eq!([PLAINTEXT, PLAINTEXT + 1].map(closes), [is_refused, false]);
            }
        }
    }
}
