//! The endpoint table and request routing.

use std::sync::Arc;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::{Method, Request, Response, StatusCode};
use serde_json::json;

use super::answer::{Failure, HttpResponse};
use super::call::{HttpRequest, Peer};
use super::credentials::Login;
use super::state::State;
use super::{audited, cluster, console, credentials, history, origin, probes, settings};
use crate::metrics;
use crate::shared::Shared;

struct Endpoint {
    path: &'static str,
    method: &'static str,
    /// The accepted query parameters. Others are rejected, so that typos are noticed.
    arguments: &'static [&'static str],
    /// The equivalent command, whose ACL permission it requires. Empty if it is open, or checks permissions itself.
    command: &'static [&'static str],
    about: &'static str,
}

const fn endpoint(method: &'static str, path: &'static str, about: &'static str) -> Endpoint {
    Endpoint { path, method, arguments: &[], command: &[], about }
}

impl Endpoint {
    const fn taking(self, arguments: &'static [&'static str]) -> Self {
        Self { arguments, ..self }
    }

    const fn needing(self, command: &'static [&'static str]) -> Self {
        Self { command, ..self }
    }
}

/// The commands of the endpoints that only show status. These need no majority and no local client.
const INFO: &[&str] = &["INFO"];
const CONFIG_GET: &[&str] = &["CONFIG", "GET"];

const ENDPOINTS: &[Endpoint] = &[
    endpoint("GET", "/", "the list of endpoints"),
    endpoint("GET", "/livez", "200 while the process is alive").taking(&["verbose"]),
    endpoint("GET", "/readyz", "200 if this node can serve clients now")
        .taking(&["verbose", "timeout", "exclude"]),
    endpoint("GET", "/cluster/status", "the status of this node and its cluster").needing(INFO),
    endpoint("GET", "/cluster/members", "the members, with the status that each reports").needing(INFO),
    endpoint("POST", "/cluster/members", "adds a node, or replaces another with it")
        .needing(&["RAFT.NODE", "ADD"]),
    endpoint("DELETE", "/cluster/members", "removes a member")
        .taking(&["id", "force"])
        .needing(&["RAFT.NODE", "REMOVE"]),
    endpoint("POST", "/cluster/voters", "promotes a learner").needing(&["RAFT.NODE", "PROMOTE"]),
    endpoint("DELETE", "/cluster/voters", "demotes a voter")
        .taking(&["id", "force"])
        .needing(&["RAFT.NODE", "DEMOTE"]),
    endpoint("PUT", "/cluster/leader", "transfers leadership").needing(&["RAFT.TRANSFER_LEADER"]),
    endpoint(
        "GET",
        "/cluster/events",
        "the elections, alarms, conditions and membership changes that this node has observed",
    )
    .needing(INFO),
    endpoint("GET", "/cluster/health", "all links between the members, and the resulting health")
        .needing(INFO),
    endpoint("GET", "/cluster/divergence", "the keys in which the replicas differ").needing(&["KEYS"]),
    endpoint("GET", "/metrics", "metrics in Prometheus's text format"),
    endpoint("GET", "/metrics/history", "earlier values of one metric on this node")
        .taking(&["name", "from", "to", "step"]),
    endpoint("GET", "/config", "every option; secrets are hidden").needing(CONFIG_GET),
    endpoint("GET", "/log-level", "the log levels, by target").needing(CONFIG_GET),
    endpoint("PUT", "/log-level", "changes the log levels").needing(&["CONFIG", "SET"]),
    endpoint("GET", "/ui", "the web console"),
    endpoint("GET", "/ui/state", "what the console shows to the request's user")
        .taking(&["slow_log", "disk", "aliases"]),
    endpoint("POST", console::commands::PATH, "runs the console's commands, each with its own permissions"),
];

/// Handles a request, turning any failure into an error response.
pub(super) async fn answer(state: &State, peer: Peer, request: Request<Incoming>) -> Response<Full<Bytes>> {
    let answered = match HttpRequest::read(peer, request).await {
        // A script that sends this header prompts for the password itself.
        Ok(call) if call.headers.contains_key("x-requested-with") => {
            route(state, &call).await.map_err(Failure::without_challenge)
        }
        Ok(call) => route(state, &call).await,
        Err(failure) => Err(failure),
    };
    answered.unwrap_or_else(Failure::into_answer).into_response()
}

async fn route(state: &State, call: &HttpRequest) -> Result<HttpResponse, Failure> {
    let endpoint = find(call)?;
    // Probes are exempt from protected mode: they reveal no data, and the orchestrator may be remote.
    if !matches!(endpoint.path, "/livez" | "/readyz") {
        let admitted = credentials::admit(state, call);
        if let (Err(failure), Some(node)) = (&admitted, state.node.get()) {
            audited::refused(node, call, &Login::None, failure).await;
        }
        admitted?;
    }
    if let Some(unknown) = call.argument_names().find(|name| !endpoint.arguments.contains(name)) {
        let known = match endpoint.arguments {
            [] => "none".to_owned(),
            some => some.join(", "),
        };
        return Err(Failure::bad(format!("{} has no argument {unknown:?}; it has {known}", endpoint.path)));
    }
    if call.method == Method::GET && endpoint.command.is_empty() {
        return serve(state, endpoint, call).await;
    }
    let node = node(state)?;
    let login = match is_status(endpoint) {
        true => credentials::identify_for_status(node, call).await,
        false => credentials::login(node, call).await?,
    };
    if endpoint.path == console::commands::PATH {
        return console::commands::answer(node, call, &login, &state.repeats).await;
    }
    if let Err(failure) = authorize(node, endpoint, call, &login) {
        audited::refused(node, call, &login, &failure).await;
        return Err(failure);
    }
    if call.method == Method::GET {
        return serve(state, endpoint, call).await;
    }
    let user = login.name();
    audited::begun(node, call, &user).await;
    let answered = serve(state, endpoint, call).await;
    audited::ended(node, call, &user, &answered).await;
    answered
}

fn is_status(endpoint: &Endpoint) -> bool {
    [INFO, CONFIG_GET].contains(&endpoint.command)
}

/// Rejects a request that is unauthorized, or may be a cross-site request.
fn authorize(shared: &Shared, endpoint: &Endpoint, call: &HttpRequest, login: &Login) -> Result<(), Failure> {
    let user = credentials::user(shared, login);
    if is_status(endpoint) {
        return credentials::permits(&*user.ok_or_else(Failure::unauthorized)?, endpoint.command);
    }
    origin::check(&shared.config.load(), call, matches!(login, Login::User(_)))?;
    if endpoint.command == ["KEYS"] && user.is_some_and(|user| !user.sees_all_keys()) {
        return Err(Failure::new(StatusCode::FORBIDDEN, "this request needs read access to all keys"));
    }
    let is_replacement = endpoint.command == ["RAFT.NODE", "ADD"] && cluster::is_replacement(call);
    let command = if is_replacement { &["RAFT.NODE", "REPLACE"] } else { endpoint.command };
    credentials::check(shared, call, login, command)
}

async fn serve(state: &State, endpoint: &Endpoint, call: &HttpRequest) -> Result<HttpResponse, Failure> {
    match (endpoint.method, endpoint.path) {
        (_, "/") => index(),
        (_, "/livez") => probes::live(call),
        (_, "/readyz") => probes::ready(&state.node, call).await,
        (_, "/metrics") => Ok(scrape(state).await),
        (_, "/metrics/history") => history::query(state, call).await,
        (_, "/config") => settings::config(state),
        ("GET", "/log-level") => settings::log_level(state),
        ("PUT", "/log-level") => settings::set_log_level(node(state)?, call),
        (_, "/cluster/status") => cluster::status(node(state)?).await,
        ("GET", "/cluster/members") => cluster::members(node(state)?).await,
        ("POST", "/cluster/members") => cluster::add_member(node(state)?, call).await,
        ("DELETE", "/cluster/members") => cluster::remove_member(node(state)?, call).await,
        (_, "/cluster/health") => cluster::health(node(state)?),
        (_, "/cluster/divergence") => cluster::divergence(node(state)?),
        ("POST", "/cluster/voters") => cluster::promote(node(state)?, call).await,
        ("DELETE", "/cluster/voters") => cluster::demote(node(state)?, call).await,
        (_, "/cluster/leader") => cluster::transfer(node(state)?, call).await,
        (_, "/cluster/events") => node(state).and_then(|_| state.timeline.answer()),
        (_, "/ui/state") => console::view::answer(node(state)?, &state.timeline, call).await,
        (_, other) => console::assets::find(&call.path)
            .ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, format!("there is no endpoint {other}"))),
    }
}

fn find(call: &HttpRequest) -> Result<&'static Endpoint, Failure> {
    // Ignore trailing slashes.
    let path = &call.path;
    let path = if path.len() > 1 { path.trim_end_matches('/') } else { path };
    let listed = if console::assets::contains(path) { "/ui" } else { path };
    let there = || ENDPOINTS.iter().filter(|endpoint| endpoint.path == listed);
    if let Some(found) = there().find(|endpoint| endpoint.method == call.method.as_str()) {
        return Ok(found);
    }
    let allowed: Vec<&str> = there().map(|endpoint| endpoint.method).collect();
    Err(if allowed.is_empty() {
        Failure::new(StatusCode::NOT_FOUND, format!("there is no endpoint {path}; GET / lists the endpoints"))
    } else {
        Failure::method(call.method.as_str(), path, &allowed.join(", "))
    })
}

/// Returns the node, or 503 while it is starting.
fn node(state: &State) -> Result<&Arc<Shared>, Failure> {
    state.node.get().ok_or_else(|| {
        Failure::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "this node is starting and waiting for the other members",
        )
    })
}

fn index() -> Result<HttpResponse, Failure> {
    let rows = ENDPOINTS.iter().map(|endpoint| {
        json!({
            "path": endpoint.path,
            "method": endpoint.method,
            "arguments": endpoint.arguments,
            "command": endpoint.command.join(" "),
            "about": endpoint.about,
        })
    });
    HttpResponse::json(&json!({ "endpoints": rows.collect::<Vec<_>>() }))
}

async fn scrape(state: &State) -> HttpResponse {
    tls::refresh();
    if let Some(shared) = state.node.get() {
        metrics::refresh(shared);
        crate::conditions::publish(shared).await;
    }
    HttpResponse::typed(metrics::text::MEDIA_TYPE, metrics::text::render(&state.registry))
}
