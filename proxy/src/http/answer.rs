//! HTTP responses: JSON, text and errors.

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{
    ALLOW, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE,
    X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Response, StatusCode};
use serde::Serialize;
use serde_json::json;

/// The content security policy: pages run only this node's scripts, connect only to this node, cannot turn text into
/// markup, and cannot be framed.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

/// An HTTP response.
#[derive(Debug)]
pub(super) struct HttpResponse {
    pub(super) status: StatusCode,
    media_type: &'static str,
    body: Vec<u8>,
    header: Option<(hyper::header::HeaderName, HeaderValue)>,
}

/// The status and message for a rejected or failed request.
#[derive(Debug)]
pub(super) struct Failure {
    status: StatusCode,
    reason: String,
    header: Option<(hyper::header::HeaderName, HeaderValue)>,
}

impl HttpResponse {
    /// A plain-text response.
    pub(super) fn text(status: StatusCode, text: String) -> Self {
        Self { status, media_type: "text/plain; charset=utf-8", body: text.into_bytes(), header: None }
    }

    /// A 200 response with the given media type.
    pub(super) fn typed(media_type: &'static str, text: String) -> Self {
        Self { status: StatusCode::OK, media_type, body: text.into_bytes(), header: None }
    }

    pub(super) fn json(value: &impl Serialize) -> Result<Self, Failure> {
        let mut body = serde_json::to_vec_pretty(value)
            .map_err(|error| Failure::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
        body.push(b'\n');
        Ok(Self { status: StatusCode::OK, media_type: "application/json", body, header: None })
    }

    pub(super) fn into_response(self) -> Response<Full<Bytes>> {
        let mut response = Response::new(Full::new(Bytes::from(self.body)));
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(self.media_type));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        if let Some((name, value)) = self.header {
            headers.insert(name, value);
        }
        response
    }
}

impl Failure {
    pub(super) fn new(status: StatusCode, reason: impl Into<String>) -> Self {
        Self { status, reason: reason.into(), header: None }
    }

    /// 400 Bad Request.
    pub(super) fn bad(reason: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, reason)
    }

    /// 405 Method Not Allowed, with an `Allow` header.
    pub(super) fn method(given: &str, path: &str, allowed: &str) -> Self {
        let header = HeaderValue::from_str(allowed).ok().map(|value| (ALLOW, value));
        let reason = format!("{path} allows {allowed}, not {given}");
        Self { status: StatusCode::METHOD_NOT_ALLOWED, reason, header }
    }

    /// 401 Unauthorized, with a Basic challenge.
    pub(super) fn unauthorized() -> Self {
        let header = (WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"raft-proxy\""));
        let reason =
            "this request needs listen.password or an ACL user, as Basic or Bearer credentials".to_owned();
        Self { status: StatusCode::UNAUTHORIZED, reason, header: Some(header) }
    }

    /// Removes `WWW-Authenticate`, which would make a browser open its own password dialog.
    pub(super) fn without_challenge(self) -> Self {
        Self { header: self.header.filter(|(name, _)| name != WWW_AUTHENTICATE), ..self }
    }

    /// The status and the message.
    pub(super) fn why(&self) -> (StatusCode, &str) {
        (self.status, &self.reason)
    }

    pub(super) fn into_answer(self) -> HttpResponse {
        let mut body = json!({ "error": self.reason }).to_string().into_bytes();
        body.push(b'\n');
        HttpResponse { status: self.status, media_type: "application/json", body, header: self.header }
    }
}
