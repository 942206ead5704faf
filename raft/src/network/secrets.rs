//! A node's current secrets: `cluster.secret` and, during rotation, `cluster.other_secret`.
//!
//! They are looked up for each new connection, so a configuration change applies immediately. A node authenticates with
//! its own secret and accepts both. To rotate, all nodes first accept the new secret, then use it, and only then drop
//! the old one, so that any two always share a secret.
//!
//! A connection authenticated with a dropped secret is closed shortly afterwards. By then it is unused, because nodes
//! reconnect when their own secret changes.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use conf::{ClusterConfig, Live};

use super::secret::Key;
use crate::time::aligned_tick::beat;

/// How often a connection's secret is rechecked. Two consecutive failed checks close the connection.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The root keys of the live configuration. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Secrets(Arc<Inner>);

struct Inner {
    config: Live,
    /// The random key that is used when no secret is configured.
    nobodys: Key,
    known: ArcSwap<Known>,
}

/// The cached keys, and the configuration from which they were derived.
struct Known {
    config: Arc<ClusterConfig>,
    roots: Arc<Roots>,
}

/// The root keys of the configured secrets.
pub(crate) struct Roots {
    /// The key with which this node authenticates.
    pub(crate) own: Key,
    other: Option<Key>,
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("secrets")
    }
}

impl Roots {
    fn of(config: &ClusterConfig, nobodys: &Key) -> Self {
        let root = |secret: &str| (!secret.is_empty()).then(|| Key::of_secret(secret));
        Self {
            own: root(&config.cluster.secret).unwrap_or_else(|| nobodys.clone()),
            other: root(&config.cluster.other_secret),
        }
    }

    /// The keys that are accepted from peers.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Key> {
        std::iter::once(&self.own).chain(&self.other)
    }
}

impl Secrets {
    pub(crate) fn new(config: Live) -> Self {
        let (nobodys, now) = (Key::of_secret(""), config.load_full());
        let roots = Arc::new(Roots::of(&now, &nobodys));
        let known = ArcSwap::from_pointee(Known { config: now, roots });
        Self(Arc::new(Inner { config, nobodys, known }))
    }

    /// The current keys, derived again if the configuration has changed.
    pub(crate) fn roots(&self) -> Arc<Roots> {
        let (known, now) = (self.0.known.load(), self.0.config.load());
        if Arc::ptr_eq(&known.config, &now) {
            return Arc::clone(&known.roots);
        }
        let roots = Arc::new(Roots::of(&now, &self.0.nobodys));
        self.0.known.store(Arc::new(Known { config: Arc::clone(&now), roots: Arc::clone(&roots) }));
        roots
    }

    /// Completes once `root` has been invalid for two consecutive checks. Its connections must then be closed.
    pub(crate) async fn given_up(&self, root: &Key) {
        let mut unknown = 0;
        while unknown < 2 {
            beat(RECHECK_INTERVAL).await;
            unknown = if self.roots().all().any(|known| known == root) { 0 } else { unknown + 1 };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(own: &str, other: &str) -> ClusterConfig {
        let mut config = ClusterConfig::default();
        (config.cluster.secret, config.cluster.other_secret) = (own.to_owned(), other.to_owned());
        config
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_secret_applies_at_once_and_a_dropped_one_is_revoked_shortly_after() {
        let live = Live::new(config("old", ""));
        let secrets = Secrets::new(live.clone());
        let old = secrets.roots().own.clone();
        assert_eq!(secrets.roots().all().count(), 1);
        live.store(config("new", "old"));
        assert!(secrets.roots().own != old && secrets.roots().all().any(|known| *known == old));
        let timeout = RECHECK_INTERVAL * 3;
        assert!(tokio::time::timeout(timeout, secrets.given_up(&old)).await.is_err());
        live.store(config("new", ""));
        assert!(tokio::time::timeout(timeout, secrets.given_up(&old)).await.is_ok());
    }

    #[test]
    fn without_a_secret_a_node_has_one_key_as_long_as_it_runs() {
        let live = Live::new(config("", ""));
        let secrets = Secrets::new(live.clone());
        let first = secrets.roots().own.clone();
        live.store(config("", ""));
        assert!(secrets.roots().own == first);
        assert!(Secrets::new(live).roots().own != first);
    }
}
