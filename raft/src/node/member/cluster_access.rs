//! The view of the cluster that a member gives its storage.

use std::sync::Weak;
use std::time::Duration;

use adapter::{ClusterAccess, MemberIdentity, ReadCall, Reply};
use async_trait::async_trait;

use crate::applied_metadata::AppliedMetadata;
use crate::integrity::guarded::{Answered, Forwarded};
use crate::integrity::{Request, ask};
use crate::replica::Replica;

/// A peer that lacks the same value answers only after its own repair.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Access {
    pub(super) own: MemberIdentity,
    /// Weak, because the replica owns the storage.
    pub(super) replica: Weak<Replica>,
}

#[async_trait]
impl ClusterAccess for Access {
    fn own(&self) -> MemberIdentity {
        self.own
    }

    fn members(&self) -> Vec<MemberIdentity> {
        let applied = self.replica.upgrade().map(|replica| replica.adapter.applied());
        let Some(Ok(mark)) = applied.map(|applied| AppliedMetadata::of(&applied.position)) else {
            return Vec::new();
        };
        let members = mark.membership.membership().nodes();
        members
            .map(|(node, peer)| MemberIdentity { node: *node, directory: peer.data.map(|id| id.0) })
            .collect()
    }

    async fn read_from_peers(&self, calls: Vec<ReadCall>) -> Vec<Vec<Reply>> {
        let Some(leadership) = self.replica.upgrade().map(|replica| replica.leadership.clone()) else {
            return Vec::new();
        };
        let request = Request::Read(Forwarded::new(0, &calls, 0));
        let answers = ask::<Answered>(&leadership, leadership.others(), &request, READ_TIMEOUT).await;
        answers.into_values().map(|answer| answer.replies).collect()
    }
}
