//! Dispatches the requests of peers to a member's parts.

use std::sync::Arc;

use super::{Member, acknowledgements, announce, introduction, report};
use crate::error::{OtherHistory, ProposeError, ShorterLog};
use crate::integrity;
use crate::membership::change::{Change, ChangeError, Join, Joined, View};
use crate::network::body::Outgoing;
use crate::network::message::{
    Announced, Answers, Forwarded, Introduction, PreVote, PreVoteAnswer, Proposed, ReadIndexAnswer,
    Replicated, StatusReport,
};
use crate::network::traffic::Traffic;
use crate::proposer::Waiting;
use crate::replica::Replica;
use crate::report::alarms::Alarms;
use crate::server::inbound::Inbound;
use crate::site;
use crate::snapshot::incoming_files::IncomingFiles;
use crate::snapshot::store::SnapshotStore;
use crate::snapshot::transfer::fetch::{Asked, Wanted};
use crate::snapshot::transfer::protocol::Head;
use crate::snapshot::transfer::receive::Recipient;
use crate::task::boxed::Boxed;
use crate::time::remote_clock::Reading;
use crate::types::{LogId, NodeId, Peer, Raft, Vote};

impl Recipient for Member {
    fn raft(&self) -> &Raft {
        &self.replica.raft
    }

    fn vote(&self) -> Vote {
        self.replica.vote()
    }

    fn check_history(
        &self,
        leader: Vote,
        entries: &mut dyn Iterator<Item = LogId>,
    ) -> Result<(), OtherHistory> {
        self.refusal.check_history(leader, entries)
    }

    fn alarms(&self) -> &Alarms {
        &self.replica.alarms
    }

    fn snapshots(&self) -> &SnapshotStore {
        &self.replica.snapshots
    }

    fn incoming_files(&self) -> Option<IncomingFiles> {
        self.replica.snapshots.incoming_files()
    }
}

impl Inbound for Member {
    fn replica(&self) -> &Replica {
        &self.replica
    }

    fn check_log(&self, leader: Vote, matched: u64) -> Result<(), ShorterLog> {
        self.refusal.check_log(leader, matched)
    }

    fn rejoin(&self, join: Join, cluster_id: String) -> Boxed<'_, Result<Joined, ChangeError>> {
        Box::pin(async move { self.changes.admit_replacement(&self.reads, join, &cluster_id).await })
    }

    fn propose(&self, follower: NodeId, groups: Vec<Forwarded>) -> Boxed<'_, Proposed> {
        Box::pin(async move {
            // Queue all groups before awaiting any, so that they can share an entry.
            let queue = |(deadline, group, ticket): Forwarded| match deadline.left() {
                Some(budget) => self.replica.proposer.queue_here(group, ticket, budget),
                // The deadline has passed, or refers to an earlier process of this node.
                None => Err(ProposeError::NoLeader),
            };
            let queued: Vec<_> = groups.into_iter().map(queue).collect();
            if let Some(last) = queued.iter().flatten().map(Waiting::deadline).max() {
                self.replica.proposer.leave(last).await;
            }
            let mut answers = Answers::with_capacity(queued.len());
            for group in queued {
                answers.push(match group {
                    Ok(waiting) => waiting.answer().await,
                    Err(error) => Err(error),
                });
            }
            // The follower needs the commit index soon, because its client may read its own write.
            if let Some(last) = answers.iter().flatten().map(|committed| committed.index).max() {
                self.commits.awaited(follower, last);
            }
            (answers, Reading::now())
        })
    }

    fn read_index(&self, asker: NodeId, by_lease: bool) -> Boxed<'_, ReadIndexAnswer> {
        Box::pin(async move {
            // The requester must apply the read index. Send it the current commit index while the quorum is being
            // confirmed.
            self.commits.awaited(asker, self.reads.seen_upto());
            let index = self.reads.leader_index(by_lease).await;
            self.commits.awaited(asker, index.unwrap_or_default());
            index
        })
    }

    fn replicated(&self, question: Replicated) -> Boxed<'_, Option<u32>> {
        Box::pin(acknowledgements::replicated_here(&self.replica, question))
    }

    fn may_apply(&self, committed: Option<LogId>) -> Option<LogId> {
        let applied = self.replica.applied();
        self.backlog
            .limit(applied, self.replica.log.appended_bytes())
            .map_or(committed, |limit| committed.min(Some(limit)))
    }

    fn holds_committed(&self, entry: LogId) {
        self.backlog.note(entry, self.replica.log.appended_bytes());
    }

    fn report(&self, asker: NodeId) -> StatusReport {
        report::status_report(&self.replica, asker)
    }

    fn introduction(&self, asker: NodeId) -> Introduction {
        introduction::introduce_to(&self.replica, self.beginning.as_ref(), asker)
    }

    fn traffic(&self, from: NodeId) -> Arc<Traffic> {
        self.replica.peers.traffic(from)
    }

    fn announced(&self, member: NodeId, place: Peer) -> Boxed<'_, Announced> {
        Box::pin(announce::place_announced(&self.replica, member, place))
    }

    fn integrity(&self, request: integrity::Request) -> Boxed<'_, Result<Outgoing, String>> {
        Box::pin(self.responder.answer(request))
    }

    fn fetch(&self, wanted: Wanted, arrived: Option<Head>) -> Boxed<'_, Result<Outgoing, String>> {
        Box::pin(self.responder.fetch(wanted, Asked::Resumable(arrived)))
    }

    fn site(&self, request: site::peer::Request) -> Boxed<'_, site::peer::Answer> {
        Box::pin(self.sites.answer(request))
    }

    fn pre_vote(&self, asker: NodeId, question: &PreVote) -> PreVoteAnswer {
        self.campaign.answer(asker, question)
    }

    fn join(&self, join: Join) -> Boxed<'_, Result<Joined, ChangeError>> {
        Box::pin(self.changes.admit(join))
    }

    fn change(&self, change: Change) -> Boxed<'_, Result<NodeId, ChangeError>> {
        Box::pin(async move { self.changes.accept_change(&change).await })
    }

    fn transfer(&self, target: Option<NodeId>) -> Boxed<'_, Result<NodeId, ChangeError>> {
        Box::pin(self.changes.transfer_here(target))
    }

    fn view(&self) -> Option<View> {
        self.replica.manager.view()
    }
}
