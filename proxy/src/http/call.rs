//! A parsed HTTP request.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, HeaderMap};
use hyper::{Method, Request, StatusCode};
use serde::de::DeserializeOwned;

use super::answer::Failure;
use super::console::commands;

/// The maximum size of a request body.
const MAX_BODY_BYTES: usize = 64 * 1024;
/// How long a body may take to arrive.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// The client of a connection.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    pub(super) address: SocketAddr,
    /// Candidate user names from the client certificate; `None` without a certificate.
    pub(super) certified: Option<Vec<String>>,
}

/// A request whose body has arrived.
#[derive(Debug)]
pub(super) struct HttpRequest {
    pub(super) peer: Peer,
    /// HEAD is treated as GET; hyper omits the response body.
    pub(super) method: Method,
    pub(super) path: String,
    arguments: Vec<(String, String)>,
    pub(super) headers: HeaderMap,
    /// The host in the request line, if that names one.
    pub(super) authority: Option<String>,
    body: Bytes,
}

impl HttpRequest {
    pub(super) async fn read(peer: Peer, request: Request<Incoming>) -> Result<Self, Failure> {
        let (head, body) = request.into_parts();
        let arguments = arguments(head.uri.query().unwrap_or_default());
        let body = tokio::time::timeout(BODY_TIMEOUT, Limited::new(body, MAX_BODY_BYTES).collect()).await;
        let body =
            body.map_err(|_| Failure::new(StatusCode::REQUEST_TIMEOUT, "the body did not arrive in time"))?;
        let body = body.map_err(|error| match error.downcast_ref::<LengthLimitError>() {
            Some(_) => Failure::new(
                StatusCode::PAYLOAD_TOO_LARGE,
                format!("the body is longer than {MAX_BODY_BYTES} bytes"),
            ),
            None => Failure::bad(format!("the body could not be read: {error}")),
        })?;
        Ok(Self {
            peer,
            method: if head.method == Method::HEAD { Method::GET } else { head.method },
            path: head.uri.path().to_owned(),
            authority: head.uri.authority().map(|authority| authority.as_str().to_owned()),
            headers: head.headers,
            arguments,
            body: body.to_bytes(),
        })
    }

    /// The Authorization header, if it is text.
    pub(super) fn authorization(&self) -> Option<&str> {
        self.headers.get(AUTHORIZATION)?.to_str().ok()
    }

    /// The request as one audit line, with its query and body. The console's commands may hold secrets.
    pub(super) fn line(&self) -> String {
        let (method, path) = (&self.method, &self.path);
        let body = String::from_utf8_lossy(if path.starts_with(commands::PATH) { &[] } else { &self.body });
        let arguments: Vec<String> =
            self.arguments.iter().map(|(name, value)| format!(" {name}={value}")).collect();
        format!("{method} {path}{} {}", arguments.concat(), body.trim()).trim_end().to_owned()
    }

    pub(super) fn has_body(&self) -> bool {
        !self.body.is_empty()
    }

    /// Deserializes the JSON body.
    pub(super) fn json<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        serde_json::from_slice(&self.body)
            .map_err(|error| Failure::bad(format!("the body is invalid: {error}")))
    }

    /// The names of the query parameters.
    pub(super) fn argument_names(&self) -> impl Iterator<Item = &str> {
        self.arguments.iter().map(|(name, _)| &**name)
    }

    /// The value of a query parameter; the last one if it is repeated.
    pub(super) fn argument(&self, name: &str) -> Option<&str> {
        self.arguments.iter().rev().find(|(other, _)| other == name).map(|(_, value)| &**value)
    }

    /// All values of a query parameter.
    pub(super) fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.arguments.iter().filter(move |(other, _)| other == name).map(|(_, value)| &**value)
    }

    /// A boolean query parameter, which is on if its value is empty, `true` or `1`.
    pub(super) fn switch(&self, name: &str) -> Result<bool, Failure> {
        match self.argument(name) {
            None | Some("false" | "0") => Ok(false),
            Some("" | "true" | "1") => Ok(true),
            Some(other) => Err(Failure::bad(format!("{name} must be true or false, not {other:?}"))),
        }
    }

    /// A duration such as `500ms` or `5s`, up to `most`.
    pub(super) fn duration(&self, name: &str, most: Duration) -> Result<Option<Duration>, Failure> {
        let parse = |text| {
            conf::value::duration(text, Duration::ZERO..=most)
                .map_err(|wanted| Failure::bad(format!("{name} must be {wanted}, not {text:?}")))
        };
        self.argument(name).map(parse).transpose()
    }
}

#[cfg(test)]
impl HttpRequest {
    /// A request with these headers, for tests.
    pub(super) fn with_body(headers: &[(&str, &str)], body: &'static str) -> Self {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            let parsed = (hyper::header::HeaderName::from_bytes(name.as_bytes()), value.parse());
            if let (Ok(name), Ok(value)) = parsed {
                map.append(name, value);
            }
        }
        Self {
            peer: Peer { address: ([127, 0, 0, 1], 1).into(), certified: None },
            method: Method::POST,
            path: "/".to_owned(),
            arguments: Vec::new(),
            headers: map,
            authority: None,
            body: Bytes::from_static(body.as_bytes()),
        }
    }
}

fn arguments(query: &str) -> Vec<(String, String)> {
    form_urlencoded::parse(query.as_bytes()).into_owned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_split_and_decoded() {
        let found = arguments("verbose&timeout=5s&exclude=a%20b&&x=+%2B");
        let expected = [("verbose", ""), ("timeout", "5s"), ("exclude", "a b"), ("x", " +")];
        assert_eq!(found, expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }

    #[tokio::test]
    async fn a_body_is_rejected_only_above_the_limit() {
        use hyper::server::conn::http1::Builder;
        use tokio::io::AsyncWriteExt;

        for length in MAX_BODY_BYTES - 1..=MAX_BODY_BYTES + 1 {
            let (mut client, server) = tokio::io::duplex(2 * MAX_BODY_BYTES);
            let head = format!("PUT / HTTP/1.1\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n");
            client.write_all((head + &"x".repeat(length)).as_bytes()).await.unwrap();
            let outcome = std::cell::Cell::new(None);
            let service = hyper::service::service_fn(|request| async {
                let read = HttpRequest::read(HttpRequest::with_body(&[], "").peer, request).await;
                outcome.set(Some(read.map(|call| call.body.len()).map_err(|failure| failure.why().0)));
                hyper::Response::builder().body(String::new())
            });
            Builder::new().serve_connection(hyper_util::rt::TokioIo::new(server), service).await.unwrap();
            let expected =
                if length <= MAX_BODY_BYTES { Ok(length) } else { Err(StatusCode::PAYLOAD_TOO_LARGE) };
            assert_eq!(outcome.get(), Some(expected));
        }
    }
}
