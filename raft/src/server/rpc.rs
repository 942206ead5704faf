//! Handlers for the replication, election and read index RPCs, shared by HTTP and framed connections.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use openraft::raft::{AppendEntriesResponse, VoteRequest};

use super::inbound::Inbound;
use super::superseded;
use super::{Failure, Server, copied, fenced, starting, stopping};
use crate::election::state::Trust;
use crate::log_store::LogStore;
use crate::network::frames::RpcKind;
use crate::network::gate::Caller;
use crate::network::message::{self, PreVote};
use crate::network::wire;
use crate::replication::matched::AppendRange;
use crate::report::alarms::Kind;
use crate::report::logger::RaftLogger;
use crate::types::NodeId;

impl Server {
    /// Handles an RPC and returns the encoded response.
    pub(super) async fn reply(
        &self,
        node: &Arc<dyn Inbound>,
        caller: Caller,
        question: RpcKind,
        body: Bytes,
    ) -> Result<Bytes, Failure> {
        let sender = caller.node;
        if !self.credentials.ledger.agrees_with(sender) {
            return Err(fenced());
        }
        if self.elections.is_fenced() {
            return Err(superseded());
        }
        Ok(match question {
            RpcKind::Append if self.elections.trust() == Trust::Nothing => {
                let append = wire::decode_append(body)?;
                node.check_log(append.rpc.vote, append.matched).map_err(stopping)?;
                return Err(copied());
            }
            RpcKind::Confirm if self.elections.trust() == Trust::Nothing => {
                return Err(copied());
            }
            RpcKind::Append => {
                let bytes = body.len();
                let mut append = wire::decode_append(body)?;
                // A declined append still counts as a heartbeat.
                let is_declined = !append.rpc.entries.is_empty() && declines(&node.replica().log, bytes);
                if is_declined {
                    append.rpc.entries.clear();
                    append.rpc.leader_commit = append.rpc.leader_commit.min(append.rpc.prev_log_id);
                }
                let (leader, last) = (append.rpc.vote, AppendRange::by(&append.rpc).last());
                let entries = append.rpc.entries.iter().map(|entry| entry.log_id);
                node.check_history(leader, &mut entries.chain(append.rpc.prev_log_id)).map_err(stopping)?;
                let end = append.rpc.entries.last().map(|entry| entry.log_id).or(append.rpc.prev_log_id);
                let committed = append.rpc.leader_commit.min(end);
                let is_caught_up = committed.is_some() && committed == append.rpc.leader_commit;
                append.rpc.leader_commit = node.may_apply(append.rpc.leader_commit);
                let taking = self.elections.taking();
                let answer = node.raft().append_entries(append.rpc).await.map_err(stopping)?;
                if matches!(answer, AppendEntriesResponse::Conflict) {
                    node.check_log(leader, append.matched).map_err(stopping)?;
                }
                if matches!(answer, AppendEntriesResponse::Success) {
                    if let Some(committed) = committed {
                        node.holds_committed(committed);
                    }
                    if is_caught_up {
                        // Another leader may not need the snapshot that failed.
                        node.alarms().clear(Kind::CatchUpFailed);
                    }
                    // The entries may date from this node's own time as leader, when appends completed before they were
                    // durable.
                    node.replica().log.durable().reaches(last).await;
                }
                let promise = match answer {
                    AppendEntriesResponse::HigherVote(_) => Duration::ZERO,
                    _ => self.elections.leader_heard(&taking),
                };
                if is_declined && matches!(answer, AppendEntriesResponse::Success) {
                    return Err(Failure(StatusCode::INSUFFICIENT_STORAGE, "its disk is full".to_owned()));
                }
                wire::encode_appended(&answer, promise).into()
            }
            RpcKind::Vote if self.elections.has_inherited_promise() && node.vote().committed => {
                return Err(starting());
            }
            RpcKind::Vote => {
                let rpc: VoteRequest<NodeId> = wire::decode(&body)?;
                let (candidate, its_log) = (rpc.vote, rpc.last_log_id);
                node.replica().check_generation(candidate).map_err(stopping)?;
                if !self.elections.may_vote_for(its_log) {
                    return Err(copied());
                }
                let ballot = self.elections.ballot();
                let answer = node.raft().vote(rpc.clone()).await.map_err(stopping)?;
                ballot.end(answer.vote_granted);
                RaftLogger::of(node.raft()).voted(&rpc, &answer);
                if !answer.vote_granted && answer.last_log_id > its_log {
                    self.elections.lesser_candidate(candidate);
                }
                wire::encode(&answer).into()
            }
            RpcKind::PreVote => {
                let question: PreVote = wire::decode(&body)?;
                node.replica().check_generation(question.vote).map_err(stopping)?;
                wire::encode(&node.pre_vote(sender, &question)).into()
            }
            RpcKind::Confirm => {
                let vote = wire::decode_vote(body)?;
                Bytes::from_static(if node.vote() == vote { &[1] } else { &[0] })
            }
            RpcKind::ReadIndex => {
                let by_lease = body[..] == [message::BY_LEASE];
                wire::encode(&node.read_index(sender, by_lease).await).into()
            }
        })
    }
}

/// Whether this node has no disk space for an append of this size, which the others can commit without it.
fn declines(log: &LogStore, bytes: usize) -> bool {
    log.space().declines(bytes, || log.free_disk_bytes())
}
