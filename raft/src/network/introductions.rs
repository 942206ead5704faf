//! A starting node asks the other members for their [`Introduction`].

use std::collections::BTreeMap;
use std::time::Duration;

use hyper::StatusCode;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::message::Introduction;
use super::peers::Peers;
use super::pool::CallError;
use super::{path, wire};
use crate::types::{Members, NodeId};

/// A member's response to an introduction request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Answer {
    Nothing,
    /// The member is still opening its data.
    Starting,
    Given(Introduction),
    Refusal(String),
}

impl Answer {
    pub(crate) fn given(&self) -> Option<&Introduction> {
        match self {
            Self::Given(said) => Some(said),
            _ => None,
        }
    }
}

/// The responses by member.
pub(crate) type Answers = BTreeMap<NodeId, Answer>;

/// Requests an introduction from all other members concurrently, with a timeout of `timeout`.
pub(crate) async fn ask_all(peers: &Peers, me: NodeId, members: &Members, timeout: Duration) -> Answers {
    let mut asking = JoinSet::new();
    for (id, peer) in members.iter().filter(|(id, _)| **id != me) {
        let (id, pool) = (*id, peers.at(*id, &peer.raft));
        asking.spawn(async move {
            let answer = pool.call(path::INTRODUCTION, Vec::new(), Instant::now() + timeout).await;
            (id, hear(answer.map(|answer| decode(&answer))))
        });
    }
    asking.join_all().await.into_iter().collect()
}

/// Encodes a response. The previous release ignores the fields at its end.
pub(crate) fn encode(said: &Introduction) -> Vec<u8> {
    wire::encode(&(said, &said.standing, said.newest))
}

fn decode(body: &[u8]) -> Result<Introduction, wire::Malformed> {
    let whole = wire::decode(body).map(|(said, standing, newest): (Introduction, _, _)| Introduction {
        standing,
        newest,
        ..said
    });
    whole.or_else(|_| wire::decode(body))
}

fn hear(answer: Result<Result<Introduction, wire::Malformed>, CallError>) -> Answer {
    match answer {
        Ok(Ok(said)) => Answer::Given(said),
        Err(CallError::Refused { status: StatusCode::SERVICE_UNAVAILABLE, .. }) => Answer::Starting,
        Err(error @ CallError::Refused { .. }) => Answer::Refusal(error.to_string()),
        Ok(Err(_)) | Err(_) => Answer::Nothing,
    }
}
