//! Audit records for HTTP requests: the start and outcome of changes, denials and console logins.

use hyper::StatusCode;

use super::answer::{Failure, HttpResponse};
use super::call::HttpRequest;
use super::credentials::Login;
use crate::audit::{Event, Kind, Outcome, UNKNOWN};
use crate::shared::Shared;

/// Records that a change is about to start.
pub(super) async fn begun(shared: &Shared, call: &HttpRequest, user: &str) {
    note(shared, call, (Kind::Change, user), Outcome::Begun).await;
}

/// Records the outcome of a change.
pub(super) async fn ended(
    shared: &Shared,
    call: &HttpRequest,
    user: &str,
    answered: &Result<HttpResponse, Failure>,
) {
    let outcome =
        answered.as_ref().map_or_else(|failure| Outcome::Failed(failure.why().1), |_| Outcome::Done);
    note(shared, call, (Kind::Change, user), outcome).await;
}

/// Records a denied request or a failed login.
pub(super) async fn refused(shared: &Shared, call: &HttpRequest, login: &Login, failure: &Failure) {
    let (status, reason) = failure.why();
    let name = login.name();
    let kind = match login {
        Login::Wrong if status == StatusCode::UNAUTHORIZED => (Kind::Login, UNKNOWN),
        Login::None | Login::Wrong => (Kind::Denied, ""),
        Login::User(_) | Login::Certified(_) => (Kind::Denied, &*name),
    };
    note(shared, call, kind, Outcome::Failed(reason)).await;
}

/// Records a console login attempt, if the request has credentials.
pub(super) async fn signed_in(shared: &Shared, call: &HttpRequest, login: &Login) {
    let (user, outcome) = match login {
        Login::None => return,
        Login::Wrong => (UNKNOWN.to_owned(), Outcome::Failed("wrong user name or password")),
        Login::User(_) | Login::Certified(_) => (login.name(), Outcome::Done),
    };
    note(shared, call, (Kind::Login, &user), outcome).await;
}

async fn note(shared: &Shared, call: &HttpRequest, (kind, user): (Kind, &str), outcome: Outcome<'_>) {
    if shared.audit.is_on() {
        let event = Event { kind, user, address: Some(call.peer.address), what: &call.line(), outcome };
        shared.audit.note(event).await;
    }
}
