//! Who has given a wrong proof lately; the count and the log of who was refused.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::time::Instant;

use crate::listener::Guesses;
use crate::network::credentials::Verdict;
use crate::network::version::Versions;
use crate::report::observer::{self, Observed};

/// At most one line of a kind in the log in this time.
const LOG_EVERY: Duration = Duration::from_secs(10);

/// Why a connection was refused.
#[derive(Clone, Copy, Debug)]
pub(super) enum Why {
    /// It was closed before anything was said, as a probe of a load balancer's is.
    Closed,
    /// The time for the proof has passed.
    Silent,
    /// Another one came, and there was no place for both.
    Crowded,
    /// It does not speak as nodes do.
    NotANode,
    /// No version is spoken by both.
    Version(Versions),
    /// It went when it should have proved something.
    GaveUp,
    /// Its proof is wrong.
    Secret,
    /// Its certificate is that of another node than it says to be.
    Certificate,
    /// It has proved to have the secret, and is not to speak to this node.
    Verdict(Verdict),
}

impl Why {
    /// The label of the metric.
    fn name(self) -> &'static str {
        match self {
            Self::Closed => "closed",
            Self::Silent => "silent",
            Self::Crowded => "crowded",
            Self::NotANode => "not-a-node",
            Self::Version(_) => "version",
            Self::GaveUp => "gave-up",
            Self::Secret => "secret",
            Self::Certificate => "certificate",
            Self::Verdict(Verdict::OtherCluster) => "other-cluster",
            Self::Verdict(Verdict::Full) => "full",
            Self::Verdict(Verdict::OtherNode | Verdict::NoCluster | Verdict::Welcome) => "other-node",
        }
    }

    /// The sentence for the log; none for what happens where nothing is wrong.
    fn sentence(self) -> Option<String> {
        Some(match self {
            // One of these two is told by the caller, which looks for somebody else.
            Self::Closed | Self::Verdict(Verdict::OtherNode | Verdict::NoCluster | Verdict::Welcome) => {
                return None;
            }
            Self::Silent => "it did not authenticate in time".to_owned(),
            Self::Crowded => "too many connections are unauthenticated, and it was the oldest".to_owned(),
            Self::NotANode => "it does not use the peer protocol".to_owned(),
            Self::Version(theirs) => format!(
                "it supports {theirs} of the peer protocol, and this node supports {}",
                Versions::spoken()
            ),
            Self::GaveUp => "it disconnected during authentication: its cluster.secret may differ".to_owned(),
            Self::Secret => "authentication failed: its cluster.secret differs".to_owned(),
            Self::Certificate => "its certificate is for a different node than it claims to be".to_owned(),
            Self::Verdict(Verdict::OtherCluster) => "it belongs to another cluster".to_owned(),
            Self::Verdict(Verdict::Full) => "it has reached the connection limit for a member".to_owned(),
        })
    }
}

/// When something of a kind was last told, and how often it has happened since without being told.
struct Remark {
    at: Instant,
    since: u64,
}

/// See the module.
#[derive(Default)]
pub(super) struct Refusals {
    guesses: Guesses,
    told: HashMap<&'static str, Remark>,
}

impl Refusals {
    /// How long the next connection of this address waits for its answer.
    pub(super) fn delay(&self, address: IpAddr) -> Duration {
        self.guesses.delay(address)
    }

    /// Somebody was refused: counts it, and tells if it is time to.
    pub(super) fn refused(&mut self, address: SocketAddr, why: Why) {
        if matches!(why, Why::Secret | Why::NotANode) {
            self.guesses.failed(address.ip());
        }
        metrics::counter!("raft_proxy_network_refused_connections_total", "reason" => why.name())
            .increment(1);
        let Some(reason) = why.sentence() else { return };
        observer::tell(Observed::Refused { address, reason: &reason });
        if let Some(untold) = self.tell(why.name(), Instant::now()) {
            tracing::warn!(%address, reason, untold, "a connection to the Raft port was refused");
        }
    }

    /// How many of this kind were not told since the last one was, if this one is to be told.
    fn tell(&mut self, kind: &'static str, now: Instant) -> Option<u64> {
        match self.told.get_mut(kind) {
            Some(told) if now.saturating_duration_since(told.at) < LOG_EVERY => {
                told.since += 1;
                None
            }
            known => {
                let untold = known.map_or(0, |told| told.since);
                self.told.insert(kind, Remark { at: now, since: 0 });
                Some(untold)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_is_told_once_in_a_while_with_the_number_of_those_between() {
        let (mut refusals, start) = (Refusals::default(), Instant::now());
        assert_eq!(refusals.tell("secret", start), Some(0));
        assert_eq!(refusals.tell("secret", start), None);
        assert_eq!(refusals.tell("secret", start), None);
        assert_eq!(refusals.tell("silent", start), Some(0), "another kind");
        assert_eq!(refusals.tell("secret", start + LOG_EVERY), Some(2));
    }
}
