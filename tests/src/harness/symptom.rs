//! Whether `/cluster/health` on a healthy node names a fault while it lasts.

use raft::health::{HealthView, LinkState, MemberState};
use raft::types::NodeId;

use super::deployment::Deployment;
use super::failure::{Failure, Result};
use super::plan::Kind;
use crate::cluster::SECRET;
use crate::http;

/// What health must report about a fault's target node.
#[derive(Clone, Copy, Debug)]
pub(super) enum Symptom {
    State(MemberState),
    BrokenLink,
    Alarm(&'static str),
    /// This alarm, or silence: short reads run on the node's worker threads, so a stalled disk can block all of them.
    Stall(&'static str),
}

impl Symptom {
    /// None for operations, for faults that end by themselves, and for those that may be too mild to show.
    pub(super) fn of(kind: Kind) -> Option<Self> {
        Some(match kind {
            Kind::Kill | Kind::LargeLog => Self::State(MemberState::Dead),
            Kind::Pause | Kind::Isolate => Self::State(MemberState::Unreachable),
            Kind::OneWay | Kind::CutLink | Kind::OneFollower | Kind::LinkMatrix => Self::BrokenLink,
            Kind::FullDisk => Self::Alarm("disk-full"),
            Kind::SlowDisk => Self::Alarm("slow-disk"),
            Kind::StalledDisk => Self::Stall("stalled-disk"),
            Kind::StalledApply => Self::Stall("stalled-storage"),
            Kind::NoSnapshotSpace => Self::Alarm("snapshot-failed"),
            Kind::KillStorage | Kind::HungStorage => Self::Alarm("storage-down"),
            _ => return None,
        })
    }

    fn is_in(self, view: &HealthView, node: NodeId) -> bool {
        let Some(member) = view.member(node) else { return false };
        match self {
            Self::State(state) => member.state == state,
            Self::Alarm(name) => member.alarms.iter().any(|alarm| alarm.name == name),
            Self::Stall(name) => {
                member.state == MemberState::Unreachable || Self::Alarm(name).is_in(view, node)
            }
            Self::BrokenLink => view.links.iter().any(|link| {
                [link.from, link.to].contains(&node)
                    && matches!(link.state, LinkState::Down | LinkState::OneWay)
            }),
        }
    }

    /// Waits until an unaffected node reports this symptom for the first node in `struck`.
    pub(super) fn wait(self, deployment: &mut Deployment, struck: &[usize]) -> Result<String> {
        let witness = deployment.members().into_iter().find(|slot| !struck.contains(slot));
        let witness = witness.ok_or_else(|| Failure::Machine("every node is struck".to_owned()))?;
        let (address, node) = (deployment.slots[witness].http_address(), deployment.id(struck[0]));
        let (credentials, mut body) = (format!("Bearer {SECRET}"), String::new());
        let named = deployment.until(&format!("health to report {self:?} of node {node}"), |_| {
            body =
                http::call(&address, "GET", "/cluster/health", &[("Authorization", &credentials)], "").body;
            serde_json::from_str(&body)
                .is_ok_and(|view: HealthView| self.is_in(&view, node) && !view.is_healthy())
        });
        named.map_err(|error| Failure::Broken(format!("{error}\n{body}")))?;
        Ok(format!("health reported {self:?} of node {node}"))
    }
}
