//! The peer server on the Raft port.
//!
//! | Module | Purpose |
//! |---|---|
//! | this one | the listener and request routing |
//! | [`inbound`] | the interface to the node |
//! | [`rpc`] | handlers for replication, election and read index RPCs |
//! | [`frames`] | serves those RPCs on an upgraded connection |
//!
//! | Path | Response |
//! |---|---|
//! | `/frames` | upgrades the connection to [frames](crate::network::frames) |
//! | `/raft/append`, `/raft/vote`, `/raft/snapshot` | the Raft RPCs, passed to openraft |
//! | `/raft/pre-vote` | whether this node would vote for the sender; changes nothing |
//! | `/raft/snapshot/offset` | the bytes received of an interrupted snapshot transfer |
//! | `/raft/snapshot/files` | the bytes received of each offered file, if this node's storage can use them |
//! | `/raft/snapshot/fetch` | this node's newest snapshot, or its rest, for a peer that rebuilds its storage |
//! | `/raft/give-way` | one byte: 1 if this node has yielded to the vote in the body, which ends its leader's lease |
//! | `/raft/elect` | empty; this node starts an election for the outgoing leader whose vote is in the body |
//! | `/raft/confirm` | one byte: 1 if the vote in the body is this node's current vote; never waits for openraft |
//! | `/forward/propose` | the replies or an error for each group of commands, and this node's clock reading |
//! | `/forward/read-index` | the leader's read index, confirmed by a quorum or, if allowed, by its lease |
//! | `/forward/replicated` | how many other nodes have a log entry, once enough do or the wait times out |
//! | `/health` | this node's link health report, in exchange for the sender's |
//! | `/proxy` | the response of this node's proxy to the sender's proxy |
//! | `/raft/announce` | whether the membership now has the sender's announced address, or else the leader's ID |
//! | `/membership/join` | the cluster's ID and members, for an admitted node; only for callers without a cluster |
//! | `/membership/rejoin` | the same, for a node that replaces the member at its address |
//! | `/shard` | the result of a [request](crate::shard::local::Request) of another shard |
//! | `/site` | the result of a [request](crate::site::peer::Request) about sites |
//! | `/integrity` | the result of a [request](crate::integrity::Request) that compares or rebuilds a replica |
//! | `/void` | this node's pledges and decisions about [voided commands](crate::voiding); also served before Raft starts |
//! | `/witness` | evidence of this node's committed history, for a starting node |
//! | `/membership/change`, `/membership/transfer` | the affected node's ID; rejected after the deadline in the body |
//! | `/membership/finalize` | the cluster version, which the leader raises if all members support a newer one |
//! | `/membership` | the leader's view of the members |
//! | `/status` | this node's status, and the sender's match index |
//! | `/introduction` | this node's state and what it knows about a starting sender; also served before Raft starts |

mod frames;
pub(crate) mod inbound;
mod rpc;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Incoming};
use hyper::header::{CONNECTION, HeaderValue, UPGRADE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::upgrade::OnUpgrade;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tls::Stream;

use self::inbound::Inbound;
use crate::election::state::Elections;
use crate::error::ProposeError;
use crate::host::PeerListener;
use crate::membership::change::{Change, ChangeError};
use crate::network::body::Outgoing;
use crate::network::credentials::GENERATION;
use crate::network::credentials::{Credentials, FENCED};
use crate::network::frames::{PROTOCOL, RpcKind};
use crate::network::gate::{self, Caller};
use crate::network::message::Introduction;
use crate::network::pool::{BodyError, read_body};
use crate::network::wire::{self, Malformed};
use crate::network::{MAX_IDLE_AGE, introductions, path};
use crate::repair::conflict;
use crate::shard;
use crate::snapshot::transfer::receive::{ReceiveError, Receiving};
use crate::time::remote_clock::Reading;
use crate::voiding::Voiding;

/// The timeout for receiving a request's header, which is also the idle timeout.
const HEADER_TIMEOUT: Duration = MAX_IDLE_AGE.saturating_mul(2);
/// The longest body of a request that carries no entries and no commands.
const SMALL_BODY_BYTES: usize = 64 * 1024;

/// The peer server. It responds with 503 until a node is attached.
pub(crate) struct Server {
    credentials: Credentials,
    max_body_bytes: usize,
    receiving: Receiving,
    elections: Arc<Elections>,
    node: OnceLock<Arc<dyn Inbound>>,
    /// The response to `/introduction` until a node is attached.
    introduction: OnceLock<Introduction>,
    voiding: OnceLock<Arc<Voiding>>,
}

/// An error response.
struct Failure(StatusCode, String);

impl Server {
    /// `max_body_bytes` bounds requests that carry entries or commands.
    pub(crate) fn new(
        credentials: Credentials,
        max_body_bytes: usize,
        elections: Arc<Elections>,
    ) -> Arc<Self> {
        Arc::new(Self {
            credentials,
            max_body_bytes,
            receiving: Receiving::default(),
            elections,
            node: OnceLock::new(),
            introduction: OnceLock::new(),
            voiding: OnceLock::new(),
        })
    }

    /// Attaches the node. Later calls are ignored.
    pub(crate) fn open(&self, node: Arc<dyn Inbound>) {
        let _ = self.node.set(node);
    }

    /// Sets the response to `/introduction` for the time before a node is attached. Later calls are ignored.
    pub(crate) fn introduce(&self, introduction: Introduction) {
        let _ = self.introduction.set(introduction);
    }

    /// Serves `/void`, and the status of a parked node. Later calls are ignored.
    pub(crate) fn serve_voiding(&self, voiding: Arc<Voiding>) {
        let _ = self.voiding.set(voiding);
    }

    /// Serves peers. Dropping the future closes all connections.
    pub(crate) async fn run(self: Arc<Self>, listener: PeerListener) {
        let serve = |stream, caller| Arc::clone(&self).serve(stream, caller);
        tokio::select! {
            () = gate::run(self.credentials.clone(), listener, serve) => {}
            never = self.receiving.forget(|| self.node.get().map(|node| &**node as _)) => match never {},
        }
    }

    async fn serve(self: Arc<Self>, stream: Stream, caller: Caller) {
        let upgrade = Mutex::new(None);
        let service = service_fn(|request| self.answer(caller, request, &upgrade));
        let served = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEADER_TIMEOUT)
            .serve_connection(TokioIo::new(stream), service)
            .with_upgrades();
        // The peer reports a broken connection through its failed requests.
        drop(served.await);
        let upgrade = upgrade.into_inner().unwrap_or_else(PoisonError::into_inner);
        if let Some(upgrade) = upgrade
            && let Ok(upgraded) = upgrade.await
        {
            self.serve_frames(caller, upgraded).await;
        }
    }

    async fn answer(
        &self,
        caller: Caller,
        mut request: Request<Incoming>,
        upgrade: &Mutex<Option<OnUpgrade>>,
    ) -> Result<Response<Outgoing>, Infallible> {
        if request.uri().path() == path::FRAMES && !caller.joins {
            *upgrade.lock().unwrap_or_else(PoisonError::into_inner) = Some(hyper::upgrade::on(&mut request));
            return Ok(switch_to_frames());
        }
        let answer =
            if caller.joins == [path::JOIN, path::REJOIN, path::SHARD].contains(&request.uri().path()) {
                self.route(caller, request).await
            } else {
                let reason =
                    "only a node outside the cluster may join or call as a shard, and it may do nothing else";
                Err(Failure(StatusCode::FORBIDDEN, reason.to_owned()))
            };
        let (status, body) = match answer {
            Ok(body) => (StatusCode::OK, body),
            Err(Failure(status, reason)) => (status, Bytes::from(reason).into()),
        };
        let mut response = Response::new(body);
        *response.status_mut() = status;
        Ok(response)
    }

    async fn route(&self, caller: Caller, request: Request<Incoming>) -> Result<Outgoing, Failure> {
        if request.method() != Method::POST {
            return Err(Failure(StatusCode::METHOD_NOT_ALLOWED, "only POST is served".to_owned()));
        }
        if self.credentials.fences(caller.node, request.uri().path()) {
            return Err(fenced());
        }
        if self.elections.is_fenced()
            && ![path::SITE, path::STATUS, path::HEALTH].contains(&request.uri().path())
        {
            return Err(superseded());
        }
        if request.headers().get(GENERATION) != self.credentials.generation_for(request.uri().path()).as_ref()
        {
            return Err(unavailable("the two nodes are in different generations".to_owned()));
        }
        let voiding_at = |path: &str| self.voiding.get().filter(|_| request.uri().path() == path);
        if let Some(report) = voiding_at(path::STATUS).and_then(|voiding| voiding.status_report()) {
            return Ok(wire::encode_status(&report).into());
        }
        if let Some(voiding) = voiding_at(path::VOID) {
            let body = read_body(request.into_body(), self.max_body_bytes).await?;
            return Ok(voiding.answer(caller.node, &body).await.map_err(stopping)?.into());
        }
        let Some(node) = self.node.get() else {
            if let Some(introduction) =
                self.introduction.get().filter(|_| request.uri().path() == path::INTRODUCTION)
            {
                return Ok(introductions::encode(introduction).into());
            }
            return Err(starting());
        };
        let (head, body) = request.into_parts();
        let sender = caller.node;
        if !caller.joins && sender != 0 {
            node.traffic(sender).received(body.size_hint().lower());
        }
        if let Some(question) = RpcKind::at(head.uri.path()) {
            let most = if question == RpcKind::Append { self.max_body_bytes } else { SMALL_BODY_BYTES };
            return Ok(self.reply(node, caller, question, read_body(body, most).await?).await?.into());
        }
        let small = |body| read_body(body, SMALL_BODY_BYTES);
        match head.uri.path() {
            path::SNAPSHOT => {
                let received = tokio::select! {
                    biased;
                    () = self.credentials.ledger.until_fenced(sender) => return Err(fenced()),
                    received = self.receiving.receive(sender, Arc::clone(node) as _, body) => received,
                };
                let (answer, is_led) = received.inspect_err(|error| error.report(&**node))?;
                if is_led {
                    // The leader sent no heartbeats during the transfer, so the transfer counts as one.
                    self.elections.leader_heard(&self.elections.taking());
                }
                Ok(answer)
            }
            path::SNAPSHOT_OFFSET => Ok(self.receiving.offset(sender, &small(body).await?)?),
            path::SNAPSHOT_FILES => {
                let offer = wire::decode(&read_body(body, self.max_body_bytes).await?)?;
                let accepted = self.receiving.offered(sender, &**node, offer).await;
                Ok(wire::encode(&accepted.inspect_err(|error| error.report(&**node))?).into())
            }
            path::SNAPSHOT_FETCH => {
                let (wanted, arrived) = wire::decode(&read_body(body, self.max_body_bytes).await?)?;
                node.fetch(wanted, arrived).await.map_err(unavailable)
            }
            path::PROPOSE => {
                let mut groups = wire::decode_groups(&read_body(body, self.max_body_bytes).await?)?;
                if let Some(respondent) = node.replica().proxies.respondent() {
                    groups.iter_mut().for_each(|(_, commands, _)| respondent.review(commands));
                }
                Ok(wire::encode(&node.propose(sender, groups).await).into())
            }
            path::REPLICATED => {
                let question = wire::decode(&small(body).await?)?;
                Ok(wire::encode(&node.replicated(question).await).into())
            }
            path::GIVE_WAY => {
                let (gives_up, vote) = wire::decode(&small(body).await?)?;
                node.replica().check_generation(gives_up).map_err(stopping)?;
                let given = self.elections.give_way(node.raft(), || node.vote(), gives_up, vote).await;
                Ok(Bytes::from_static(if given.map_err(stopping)? { &[1] } else { &[0] }).into())
            }
            path::ELECT => {
                let gives_up = wire::decode_vote(small(body).await?)?;
                node.replica().check_generation(gives_up).map_err(stopping)?;
                let stood = self.elections.take_over(node.raft(), || node.vote(), gives_up).await;
                stood.map_err(stopping)?;
                Ok(Bytes::new().into())
            }
            path::HEALTH => Ok(node.replica().health.answer(sender, &small(body).await?)?.into()),
            path::DIGESTS => {
                let (_, after): (Vec<u64>, Vec<u64>) = wire::decode(&small(body).await?)?;
                let hashes =
                    Vec::from_iter(after.iter().map(|index| node.replica().machine.history.after(*index)));
                Ok(wire::encode(&(crate::network::NO_DIGESTS, hashes)).into())
            }
            path::WITNESS => {
                let index = wire::decode(&small(body).await?)?;
                Ok(wire::encode(&conflict::witness(&node.replica().log, index).await).into())
            }
            path::INTEGRITY => {
                let request = wire::decode(&read_body(body, self.max_body_bytes).await?)?;
                node.integrity(request).await.map_err(unavailable)
            }
            path::PROXY => {
                let question = read_body(body, self.max_body_bytes).await?;
                let respondent = node.replica().proxies.respondent().ok_or_else(starting)?;
                Ok(respondent.respond(sender, question).await.into())
            }
            path::SHARD => {
                let request = wire::decode(&read_body(body, self.max_body_bytes).await?)?;
                Ok(shard::local::answer(node.replica(), request).await.into())
            }
            path::SITE => {
                let request = wire::decode(&small(body).await?)?;
                Ok(wire::encode(&node.site(request).await).into())
            }
            path::ANNOUNCE => {
                let place = wire::decode_place(&small(body).await?)?;
                Ok(wire::encode(&node.announced(sender, place).await).into())
            }
            path::JOIN => Ok(wire::encode(&node.join(wire::decode(&small(body).await?)?).await).into()),
            path::REJOIN => {
                let (join, cluster_id) = wire::decode(&small(body).await?)?;
                Ok(wire::encode(&node.rejoin(join, cluster_id).await).into())
            }
            path::CHANGE => {
                let (deadline, change): (Reading, Change) = wire::decode(&small(body).await?)?;
                let made =
                    if is_over(deadline) { Err(ChangeError::NoLeader) } else { node.change(change).await };
                Ok(wire::encode(&made).into())
            }
            path::TRANSFER => {
                let (deadline, target) = wire::decode(&small(body).await?)?;
                let made =
                    if is_over(deadline) { Err(ChangeError::NoLeader) } else { node.transfer(target).await };
                Ok(wire::encode(&made).into())
            }
            path::FINALIZE => Ok(wire::encode(&node.replica().manager.finalize().await).into()),
            path::MEMBERSHIP => Ok(wire::encode(&node.view()).into()),
            path::INTRODUCTION => Ok(introductions::encode(&node.introduction(sender)).into()),
            path::STATUS => Ok(wire::encode_status(&node.report(sender)).into()),
            other => Err(Failure(StatusCode::NOT_FOUND, format!("unknown path {other}"))),
        }
    }
}

/// The response that upgrades a connection to frames.
fn switch_to_frames() -> Response<Outgoing> {
    let mut response = Response::new(Bytes::new().into());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("upgrade"));
    response.headers_mut().insert(UPGRADE, HeaderValue::from_static(PROTOCOL));
    response
}

fn unavailable(reason: String) -> Failure {
    Failure(StatusCode::SERVICE_UNAVAILABLE, reason)
}

/// The error for requests that arrive before a node is attached.
fn starting() -> Failure {
    unavailable("this node is starting".to_owned())
}

/// The error for requests that a node on a copied data directory must not answer yet.
fn copied() -> Failure {
    unavailable("this node's data directory is a copy that may be outdated".to_owned())
}

/// The error for a peer that may disagree about voided commands.
fn fenced() -> Failure {
    unavailable(FENCED.to_owned())
}

/// The error of a node whose site was taken over.
fn superseded() -> Failure {
    unavailable(ProposeError::Fenced.to_string())
}

/// Whether the sender's deadline has passed, or refers to the clock of an earlier process on this node.
fn is_over(deadline: Reading) -> bool {
    deadline.left().is_none()
}

/// The error for a stopped openraft core. The request's outcome is unknown.
fn stopping(error: impl std::fmt::Display) -> Failure {
    Failure(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
}

impl From<Malformed> for Failure {
    fn from(error: Malformed) -> Self {
        Self(StatusCode::BAD_REQUEST, error.to_string())
    }
}

impl From<BodyError> for Failure {
    fn from(error: BodyError) -> Self {
        let status = match error {
            BodyError::TooLong(_) => StatusCode::PAYLOAD_TOO_LARGE,
            BodyError::Connection(_) => StatusCode::BAD_REQUEST,
        };
        Self(status, error.to_string())
    }
}

impl From<ReceiveError> for Failure {
    fn from(error: ReceiveError) -> Self {
        let status = match error {
            ReceiveError::Busy => StatusCode::SERVICE_UNAVAILABLE,
            _ => {
                tracing::warn!(%error, "a snapshot was not received");
                StatusCode::BAD_REQUEST
            }
        };
        Self(status, error.to_string())
    }
}
