//! `/cluster/…`: JSON equivalents of `RAFT.STATUS`, `RAFT.NODE` and `RAFT.TRANSFER_LEADER`, and the health monitor's
//! view.

use hyper::StatusCode;
use raft::handle::{Change, ChangeError};
use raft::health::HealthView;
use raft::status::{MemberStatus, NodeStatus};
use serde::{Deserialize, Serialize};

use super::answer::{Failure, HttpResponse};
use super::call::HttpRequest;
use super::credentials;
use crate::resp::errors::RespError;
use crate::shared::Shared;

/// `/cluster/status`
#[derive(Serialize)]
struct Status {
    cluster_id: String,
    leader: Option<u64>,
    term: u64,
    voters: usize,
    members: usize,
    node: NodeStatus,
}

/// `/cluster/members`
#[derive(Serialize)]
struct Members {
    members: Vec<MemberStatus>,
}

/// The body of `POST /cluster/members`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewMember {
    /// The node's id. If it is 0 or absent, the cluster allocates one.
    #[serde(default)]
    id: u64,
    /// `host:port` of its Raft listener.
    raft: String,
    /// The member to remove once the new one is a voter.
    replaces: Option<u64>,
    /// Proceed even if no node with the cluster secret responds at the address.
    #[serde(default)]
    force: bool,
}

/// The body of a change that concerns one member.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Target {
    id: u64,
}

/// The response to a membership change or a leadership transfer.
#[derive(Serialize)]
struct Changed {
    id: u64,
    cluster_id: String,
}

/// `/cluster/health`
#[derive(Serialize)]
struct Health {
    healthy: bool,
    #[serde(flatten)]
    view: HealthView,
}

pub(super) async fn status(shared: &Shared) -> Result<HttpResponse, Failure> {
    let (node, view) = (shared.handle.status(), shared.handle.health_view());
    HttpResponse::json(&Status {
        cluster_id: node.cluster_id.clone(),
        leader: node.leader,
        term: node.term,
        voters: view.members.iter().filter(|member| member.voter).count(),
        members: view.members.len(),
        node,
    })
}

pub(super) async fn members(shared: &Shared) -> Result<HttpResponse, Failure> {
    HttpResponse::json(&Members { members: shared.members().await })
}

pub(super) async fn add_member(shared: &Shared, call: &HttpRequest) -> Result<HttpResponse, Failure> {
    let NewMember { id, raft, replaces, force } = call.json()?;
    let raft = conf::value::host_port(&raft)
        .map_err(|wanted| Failure::bad(format!("raft must be {wanted}, not {raft:?}")))?;
    let change = match replaces {
        None => Change::Add { id, raft, fresh: false, force },
        Some(old) => Change::Replace { old, new: id, raft, force },
    };
    changed(shared, change).await
}

pub(super) async fn remove_member(shared: &Shared, call: &HttpRequest) -> Result<HttpResponse, Failure> {
    changed(shared, Change::Remove { id: member_id(call)?, force: call.switch("force")? }).await
}

pub(super) async fn promote(shared: &Shared, call: &HttpRequest) -> Result<HttpResponse, Failure> {
    let Target { id } = call.json()?;
    changed(shared, Change::Promote { id }).await
}

pub(super) async fn demote(shared: &Shared, call: &HttpRequest) -> Result<HttpResponse, Failure> {
    changed(shared, Change::Demote { id: member_id(call)?, force: call.switch("force")? }).await
}

pub(super) async fn transfer(shared: &Shared, call: &HttpRequest) -> Result<HttpResponse, Failure> {
    let Target { id } = call.json()?;
    let id = shared.handle.transfer_leadership(Some(id)).await.map_err(refused)?;
    HttpResponse::json(&Changed { id, cluster_id: shared.handle.status().cluster_id })
}

/// Whether the request is a `POST /cluster/members` that also removes a member.
pub(super) fn is_replacement(call: &HttpRequest) -> bool {
    call.json::<NewMember>().is_ok_and(|member| member.replaces.is_some())
}

fn member_id(call: &HttpRequest) -> Result<u64, Failure> {
    let id = call.argument("id").and_then(|id| id.parse().ok());
    id.ok_or_else(|| Failure::bad("id must be the id of a member"))
}

async fn changed(shared: &Shared, change: Change) -> Result<HttpResponse, Failure> {
    let id = shared.handle.change_membership(change).await.map_err(refused)?;
    HttpResponse::json(&Changed { id, cluster_id: shared.handle.status().cluster_id })
}

fn refused(error: ChangeError) -> Failure {
    let status = match &error {
        ChangeError::NoSuchNode => StatusCode::NOT_FOUND,
        ChangeError::NoLeader | ChangeError::NoCluster => StatusCode::SERVICE_UNAVAILABLE,
        ChangeError::Unknown | ChangeError::GoesOn(_) | ChangeError::TransferTimedOut => {
            StatusCode::GATEWAY_TIMEOUT
        }
        ChangeError::Unreachable(_) => StatusCode::BAD_GATEWAY,
        _ => StatusCode::CONFLICT,
    };
    Failure::new(status, error.text())
}

pub(super) fn divergence(shared: &Shared) -> Result<HttpResponse, Failure> {
    credentials::confirmed(shared)?;
    HttpResponse::json(&serde_json::json!({ "keys": shared.handle.proxies().differing_keys() }))
}

pub(super) fn health(shared: &Shared) -> Result<HttpResponse, Failure> {
    let view = shared.handle.health_view();
    HttpResponse::json(&Health { healthy: view.is_healthy(), view })
}
