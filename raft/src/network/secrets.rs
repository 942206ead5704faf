//! The secrets that a node has now: `cluster.secret`, and the one beside it while the one takes the place of the other.
//!
//! They are looked up for each connection, so a change of the configuration holds from the next one on. A node proves
//! itself with its own secret, and takes from others both. So all nodes learn the next secret first, then prove
//! themselves with it, and only then forget the old one: at every moment any two of them have one in common.
//!
//! A connection that was proven with a secret that nobody has any more is closed a little later. By then nodes use none
//! of those: they open another one as soon as their own secret is the next.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use conf::{ClusterConfig, Live};

use super::secret::Key;
use crate::time::beat::beat;

/// How often is looked whether connections are still good. The second look that finds one wanting closes it.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// See the module. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Secrets(Arc<Inner>);

struct Inner {
    config: Live,
    /// The key of a node without a secret, which nobody else has.
    nobodys: Key,
    known: ArcSwap<Known>,
}

/// The keys, and the configuration that they were made from.
struct Known {
    config: Arc<ClusterConfig>,
    roots: Arc<Roots>,
}

/// The roots of a cluster's keys.
pub(crate) struct Roots {
    /// The one that this node proves itself with.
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

    /// Those that others may prove themselves with.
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

    /// The keys of now.
    pub(crate) fn roots(&self) -> Arc<Roots> {
        let (known, now) = (self.0.known.load(), self.0.config.load());
        if Arc::ptr_eq(&known.config, &now) {
            return Arc::clone(&known.roots);
        }
        let roots = Arc::new(Roots::of(&now, &self.0.nobodys));
        self.0.known.store(Arc::new(Known { config: Arc::clone(&now), roots: Arc::clone(&roots) }));
        roots
    }

    /// Ends when a connection that was proven with this one is to be closed: when nobody may prove himself with it any
    /// more, and has not been able to for a while.
    pub(crate) async fn given_up(&self, root: &Key) {
        let mut unknown = 0;
        while unknown < 2 {
            beat(LOOK_INTERVAL).await;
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
    async fn a_change_holds_at_once_and_ends_what_was_proven_before_a_little_later() {
        let live = Live::new(config("old", ""));
        let secrets = Secrets::new(live.clone());
        let old = secrets.roots().own.clone();
        assert_eq!(secrets.roots().all().count(), 1);
        live.store(config("new", "old"));
        assert!(secrets.roots().own != old && secrets.roots().all().any(|known| *known == old));
        let patience = LOOK_INTERVAL * 3;
        assert!(tokio::time::timeout(patience, secrets.given_up(&old)).await.is_err());
        live.store(config("new", ""));
        assert!(tokio::time::timeout(patience, secrets.given_up(&old)).await.is_ok());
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
