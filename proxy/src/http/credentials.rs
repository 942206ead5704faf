//! HTTP authentication and authorization. A request needs a user with permission for the equivalent command. Clients
//! authenticate with Basic credentials, with the password of `default` as a Bearer token, or with a certificate. While
//! `default` needs no password, only local clients may make changes ([`crate::users::protection`]).

use std::net::SocketAddr;
use std::sync::Arc;

use adapter::Stop;
use adapter::acl::{DEFAULT, User};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use conf::ClusterConfig;
use hyper::StatusCode;

use super::answer::Failure;
use super::call::HttpRequest;
use super::state::State;
use crate::resp::lookup::named;
use crate::shared::Shared;
use crate::users::{Table, protection};

/// The result of authenticating a request.
pub(super) enum Login {
    /// No credentials.
    None,
    /// Invalid credentials.
    Wrong,
    /// Authenticated by password.
    User(Arc<User>),
    /// Authenticated by certificate. A browser presents its certificate even for requests that another site triggers.
    Certified(Arc<User>),
}

impl Login {
    /// The user name; `default` for an unauthenticated request.
    pub(super) fn name(&self) -> String {
        match self {
            Self::User(user) | Self::Certified(user) => String::from_utf8_lossy(&user.name).into_owned(),
            Self::None | Self::Wrong => String::from_utf8_lossy(DEFAULT).into_owned(),
        }
    }
}

/// Authenticates a request for a change.
pub(super) async fn login(shared: &Shared, call: &HttpRequest) -> Result<Login, Failure> {
    // Catch up with the cluster's ACL changes first. If that fails, use the local users.
    let _ = shared.users.learn().await;
    identify(shared, call).await
}

/// Authenticates a request against this node's users.
pub(super) async fn identify(shared: &Shared, call: &HttpRequest) -> Result<Login, Failure> {
    // A request without credentials needs the current users too: `default` may just have been given a password.
    let not_ready = |_| Failure::new(StatusCode::SERVICE_UNAVAILABLE, "this node's storage is not ready");
    let users = shared.users.now().await.map_err(not_ready)?;
    Ok(identify_among(shared, &users, call).await)
}

/// Authenticates a request for status, which must also be answered while the storage is down.
pub(super) async fn identify_for_status(shared: &Shared, call: &HttpRequest) -> Login {
    identify_among(shared, &*shared.users.last_known().await, call).await
}

/// Recent failed logins from the same address delay the result.
async fn identify_among(shared: &Shared, users: &Table, call: &HttpRequest) -> Login {
    let (config, address) = (shared.config.load_full(), call.peer.address.ip());
    let Some(header) = call.authorization() else { return certified(users, &config, call) };
    shared.users.guesses.wait(address).await;
    let user = name_and_password(header).and_then(|(name, password)| {
        let user = users.find(&config, if name.is_empty() { DEFAULT } else { &name })?;
        // A `nopass` user accepts any password, so it proves nothing.
        (!user.has_no_password && user.is(&password)).then_some(user)
    });
    if user.is_none() && !shared.users.is_open(&config) {
        shared.users.guesses.failed(address);
    }
    user.map_or(Login::Wrong, Login::User)
}

/// Authenticates a request by its client certificate.
fn certified(users: &Table, config: &ClusterConfig, call: &HttpRequest) -> Login {
    let names = call.peer.certified.as_deref().unwrap_or_default();
    let user = users.certified(config, names).and_then(|(name, _)| users.find(config, name.as_bytes()));
    user.map_or(Login::None, Login::Certified)
}

/// Enforces protected mode, which rejects remote clients while no password is set.
pub(super) fn admit(state: &State, call: &HttpRequest) -> Result<(), Failure> {
    let config = state.config.load();
    // A starting node has not loaded its users yet.
    let is_open =
        state.node.get().map_or(config.listen.password.is_empty(), |shared| shared.users.is_open(&config));
    if protection::denies(&config, is_open, call.peer.address, at(&config)) {
        return Err(Failure::new(StatusCode::FORBIDDEN, protection::DENIED));
    }
    Ok(())
}

/// The listen address. With a wildcard address, only loopback clients count as local.
pub(super) fn at(config: &ClusterConfig) -> SocketAddr {
    config.listen.http.unwrap_or(SocketAddr::from(([0, 0, 0, 0], 0)))
}

/// Rejects a client that may not run the equivalent command.
pub(super) fn check(
    shared: &Shared,
    call: &HttpRequest,
    login: &Login,
    command: &[&str],
) -> Result<(), Failure> {
    permits(&*actor(shared, call, login)?, command)
}

/// The user of a request for a change or for data. Without a password, the client must be local.
pub(super) fn actor(shared: &Shared, call: &HttpRequest, login: &Login) -> Result<Arc<User>, Failure> {
    let config = shared.config.load();
    if protection::denies_changes(shared.users.is_open(&config), call.peer.address, at(&config)) {
        return Err(Failure::new(StatusCode::FORBIDDEN, protection::CHANGES_DENIED));
    }
    user(shared, login).ok_or_else(Failure::unauthorized)
}

/// The user whose permissions apply. Without valid credentials, that is `default` if it needs no password.
pub(super) fn user(shared: &Shared, login: &Login) -> Option<Arc<User>> {
    match login {
        Login::None | Login::Wrong => shared.users.anonymous(&shared.config.load()),
        Login::User(user) | Login::Certified(user) => Some(Arc::clone(user)),
    }
}

/// Refuses access to data while a restarted node may not know the current permissions.
pub(super) fn confirmed(shared: &Shared) -> Result<(), Failure> {
    let reason = "this node has not confirmed the users with the cluster since it started";
    shared
        .users
        .has_caught_up()
        .then_some(())
        .ok_or_else(|| Failure::new(StatusCode::SERVICE_UNAVAILABLE, reason))
}

/// Refuses a user whose ACL rules do not allow a command.
pub(super) fn permits(user: &User, command: &[&str]) -> Result<(), Failure> {
    let args: Vec<&[u8]> = command.iter().map(|word| word.as_bytes()).collect();
    let Some(found) = named(&args) else { return Err(Failure::unauthorized()) };
    user.check((found.spec, found.parent, &args)).map_err(|stop| match stop {
        Stop::Error(text) => Failure::new(StatusCode::FORBIDDEN, text),
        _ => Failure::unauthorized(),
    })
}

/// The name and the password of an Authorization header; a token has no name.
fn name_and_password(header: &str) -> Option<(Vec<u8>, Vec<u8>)> {
    let (scheme, value) = header.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some((Vec::new(), value.trim().as_bytes().to_vec()));
    }
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let pair = STANDARD.decode(value.trim()).ok()?;
    let colon = pair.iter().position(|byte| *byte == b':')?;
    Some((pair[..colon].to_vec(), pair[colon + 1..].to_vec()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_schemes_carry_the_password() {
        let basic = |pair: &str| format!("Basic {}", STANDARD.encode(pair));
        let pair =
            |name: &str, password: &str| Some((name.as_bytes().to_vec(), password.as_bytes().to_vec()));
        assert_eq!(name_and_password("Bearer p:w"), pair("", "p:w"));
        assert_eq!(name_and_password(&basic("default:p:w")), pair("default", "p:w"));
        assert_eq!(name_and_password(&basic(":x")), pair("", "x"));
        for bad in ["", "p", "Digest x", "Basic ???", &basic("no colon")] {
            assert_eq!(name_and_password(bad), None, "{bad}");
        }
    }
}
