//! Throttles, counts and logs the connections that the Raft port refuses.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::time::Instant;

use crate::listener::AuthThrottle;
use crate::network::credentials::Verdict;
use crate::network::version::Versions;
use crate::report::observer::{self, Observed};

/// The minimum interval between log messages for the same reason.
const LOG_EVERY: Duration = Duration::from_secs(10);

/// Why a connection was refused.
#[derive(Clone, Copy, Debug)]
pub(super) enum RefusalReason {
    /// The peer disconnected without sending anything, as a load balancer's probe does.
    Closed,
    /// The handshake timed out.
    Silent,
    /// The connection was evicted to make room for a new one.
    Crowded,
    /// The peer does not use the peer protocol.
    NotANode,
    /// There is no common protocol version.
    Version { theirs: Versions, ours: Versions },
    /// The peer disconnected during the handshake.
    GaveUp,
    /// The peer's proof of the secret is wrong.
    Secret,
    /// The peer's certificate names a different node than its claim.
    Certificate,
    /// The peer knows the secret, but its claim was rejected.
    Verdict(Verdict),
}

impl RefusalReason {
    /// The label of the metric.
    fn name(self) -> &'static str {
        match self {
            Self::Closed => "closed",
            Self::Silent => "silent",
            Self::Crowded => "crowded",
            Self::NotANode => "not-a-node",
            Self::Version { .. } => "version",
            Self::GaveUp => "gave-up",
            Self::Secret => "secret",
            Self::Certificate => "certificate",
            Self::Verdict(Verdict::OtherCluster) => "other-cluster",
            Self::Verdict(Verdict::Full) => "full",
            Self::Verdict(Verdict::OtherNode | Verdict::NoCluster | Verdict::Welcome) => "other-node",
        }
    }

    /// The log message, or `None` for reasons that occur in normal operation.
    fn sentence(self) -> Option<String> {
        Some(match self {
            // The caller, which expected a different node, reports these verdicts itself.
            Self::Closed | Self::Verdict(Verdict::OtherNode | Verdict::NoCluster | Verdict::Welcome) => {
                return None;
            }
            Self::Silent => "it did not authenticate in time".to_owned(),
            Self::Crowded => "too many connections are unauthenticated, and it was the oldest".to_owned(),
            Self::NotANode => "it does not use the peer protocol".to_owned(),
            Self::Version { theirs, ours } => {
                format!("it supports {theirs} of the peer protocol, and this node supports {ours}")
            }
            Self::GaveUp => "it disconnected during authentication: its cluster.secret may differ".to_owned(),
            Self::Secret => "authentication failed: its cluster.secret differs".to_owned(),
            Self::Certificate => "its certificate is for a different node than it claims to be".to_owned(),
            Self::Verdict(Verdict::OtherCluster) => "it belongs to another cluster".to_owned(),
            Self::Verdict(Verdict::Full) => "it has reached the connection limit for a member".to_owned(),
        })
    }
}

/// When a reason was last logged, and how many messages have been suppressed since.
struct LastLogged {
    at: Instant,
    since: u64,
}

/// The authentication throttle and the log rate limits of the Raft port.
#[derive(Default)]
pub(super) struct Refusals {
    guesses: AuthThrottle,
    told: HashMap<&'static str, LastLogged>,
}

impl Refusals {
    /// The delay before the next handshake from this address is answered.
    pub(super) fn delay(&self, address: IpAddr) -> Duration {
        self.guesses.delay(address)
    }

    /// Counts a refused connection and logs it, subject to the rate limit.
    pub(super) fn refused(&mut self, address: SocketAddr, why: RefusalReason) {
        if matches!(why, RefusalReason::Secret | RefusalReason::NotANode) {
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

    /// If this reason may be logged now, returns the number of messages suppressed since the last one.
    fn tell(&mut self, kind: &'static str, now: Instant) -> Option<u64> {
        match self.told.get_mut(kind) {
            Some(told) if now.saturating_duration_since(told.at) < LOG_EVERY => {
                told.since += 1;
                None
            }
            known => {
                let untold = known.map_or(0, |told| told.since);
                self.told.insert(kind, LastLogged { at: now, since: 0 });
                Some(untold)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_is_rate_limited_and_reports_suppressed_messages() {
        let (mut refusals, start) = (Refusals::default(), Instant::now());
        assert_eq!(refusals.tell("secret", start), Some(0));
        assert_eq!(refusals.tell("secret", start), None);
        assert_eq!(refusals.tell("secret", start), None);
        assert_eq!(refusals.tell("silent", start), Some(0), "another kind");
        assert_eq!(refusals.tell("secret", start + LOG_EVERY), Some(2));
    }
}
