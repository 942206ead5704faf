//! A member's lag is the time since it was last known to have every committed entry in its log.
//!
//! The leader measures it at each exchange. The others copy the result, and let it grow while they hear no leader.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

use super::peer::Standing;
use crate::types::{LogId, Membership, NodeId};

/// Beyond this many samples, every second one is dropped.
const MAX_SAMPLES: usize = 1024;

/// What the leader had committed at a time.
type Sample = (Instant, Option<LogId>);

#[derive(Default)]
pub(super) struct Lags {
    /// The samples that some member has not reached, oldest first.
    samples: VecDeque<Sample>,
    /// Each member's lag when the last exchange began.
    lags: BTreeMap<NodeId, Duration>,
    updated: Option<Instant>,
}

impl Lags {
    /// Takes the result of an exchange. `sample` is from its beginning.
    pub(super) fn update(
        &mut self,
        me: NodeId,
        sample: Sample,
        members: &Membership,
        heard: &BTreeMap<NodeId, Standing>,
    ) {
        let now = sample.0;
        // An operator's exchange may overtake another.
        let Some(passed) = now.checked_duration_since(self.updated.unwrap_or(now)) else { return };
        let grown = |id| self.lags.get(id).map_or(Duration::ZERO, |lag| *lag + passed);
        (self.lags, self.updated) = (members.nodes().map(|(id, _)| (*id, grown(id))).collect(), Some(now));
        let leaders =
            heard.iter().filter_map(|(id, standing)| Some((*id, standing, standing.lags.as_ref()?)));
        let Some((leader, standing, told)) = leaders.max_by_key(|(_, standing, _)| standing.last) else {
            return;
        };
        if leader != me {
            self.samples.clear();
            return self.lags.extend(told.iter().filter(|(id, _)| members.get_node(id).is_some()));
        }
        self.samples.push_back(sample);
        for (id, lag) in &mut self.lags {
            let member = heard.get(id).filter(|member| member.is_in(standing.generation.number));
            let reached = member.and_then(|member| self.samples.iter().rfind(|(_, had)| *had <= member.last));
            *lag = reached.map_or(*lag, |(at, _)| now - *at);
        }
        let longest = self.lags.values().copied().max().unwrap_or_default();
        self.samples.retain(|(at, _)| now - *at <= longest);
        if self.samples.len() > MAX_SAMPLES {
            self.samples = self.samples.iter().copied().step_by(2).collect();
        }
    }

    pub(super) fn all(&self) -> BTreeMap<NodeId, Duration> {
        self.lags.clone()
    }
}
