//! The health of links and members, as shown to operators.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::network::traffic::Connections;
use crate::report::alarms::Alarm;
use crate::types::NodeId;

/// The state of the link from one member to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LinkState {
    /// There is no recent report.
    #[default]
    Unknown,
    /// Probes succeed.
    Up,
    /// Probes succeed, but so slowly that heartbeats may be late.
    Slow,
    /// This direction works and the reverse does not.
    OneWay,
    /// Probes fail.
    Down,
}

/// The state of a member, derived from all available reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberState {
    /// Nothing is known yet.
    #[default]
    Unknown,
    /// Running, and reachable by all running members.
    Up,
    /// Running, but a link to another running member is broken in at least one direction.
    Partitioned,
    /// The member's machine refuses connections.
    Dead,
    /// No member is in contact with it: its machine is down, or it is paused or isolated.
    Unreachable,
}

impl MemberState {
    /// Whether no member is in contact with it.
    pub fn is_down(self) -> bool {
        matches!(self, Self::Dead | Self::Unreachable)
    }
}

/// Why a link is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// The connection was refused.
    Refused,
    /// Connecting failed: a timeout, no route or an unknown host.
    Silent,
    /// The connection was established, but the probe got no reply.
    NoAnswer,
    /// The peer rejected this node because of a mismatched secret, cluster id or node id.
    Rejected,
}

/// One link of the view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkHealth {
    /// The probing member.
    pub from: NodeId,
    /// The probed member.
    pub to: NodeId,
    /// The state of the link.
    pub state: LinkState,
    /// The smoothed round-trip time in microseconds.
    pub round_trip_us: Option<u64>,
    /// Why the link is down.
    pub fault: Option<Fault>,
}

/// One member of the view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberHealth {
    /// The node id.
    pub id: NodeId,
    /// Whether the member is a voter.
    pub voter: bool,
    /// The state of the member.
    pub state: MemberState,
    /// Milliseconds since the member's newest direct or relayed report arrived, if there is one.
    pub heard_ms: Option<u64>,
    /// Milliseconds by which the member's wall clock is ahead of the members' combined clock, if known.
    pub clock_skew_ms: Option<i64>,
    /// Connections from this node to it; none for this node itself.
    pub connections: Option<Connections>,
    /// The alarms that it reported last.
    #[serde(default)]
    pub alarms: Vec<Alarm>,
}

/// All links between all members, as one node knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthView {
    /// The node that produced this view.
    pub node: NodeId,
    /// Whether this node reaches a majority of the voters.
    pub quorum: bool,
    /// The members, by id.
    pub members: Vec<MemberHealth>,
    /// The links, sorted by source and then by target.
    pub links: Vec<LinkHealth>,
    /// Milliseconds by which the log time is ahead of the members' combined wall clock, if known.
    pub log_time_skew_ms: Option<i64>,
}

impl HealthView {
    /// The link between two members.
    pub fn link(&self, from: NodeId, to: NodeId) -> LinkState {
        let link = self.links.iter().find(|link| link.from == from && link.to == to);
        link.map_or(LinkState::Unknown, |link| link.state)
    }

    /// Looks up a member by id.
    pub fn member(&self, id: NodeId) -> Option<&MemberHealth> {
        self.members.iter().find(|member| member.id == id)
    }

    /// Whether there is a quorum and every member is up and free of alarms.
    pub fn is_healthy(&self) -> bool {
        self.quorum
            && self.members.iter().all(|member| member.state == MemberState::Up && member.alarms.is_empty())
    }
}

impl LinkState {
    /// The name shown to operators.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Up => "up",
            Self::Slow => "slow",
            Self::OneWay => "one-way",
            Self::Down => "down",
        }
    }
}

impl MemberState {
    /// All member states.
    pub const ALL: [Self; 5] = [Self::Unknown, Self::Up, Self::Partitioned, Self::Dead, Self::Unreachable];

    /// The name shown to operators.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Up => "up",
            Self::Partitioned => "partitioned",
            Self::Dead => "dead",
            Self::Unreachable => "unreachable",
        }
    }
}

impl Fault {
    /// The name shown to operators.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::Silent => "silent",
            Self::NoAnswer => "no-answer",
            Self::Rejected => "rejected",
        }
    }
}

impl fmt::Display for LinkState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for MemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
