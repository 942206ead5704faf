//! A mock peer on a loopback port, for testing the client side.

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};

use super::body::Outgoing;
use super::credentials::Credentials;
use super::peers::Peers;
use super::pool::read_body;
use super::{gate, path};
use crate::types::NodeId;

pub(crate) const SECRET: &str = "a secret of the tests";

/// The body of each request, with the sender for its response.
pub(crate) type Requests = mpsc::UnboundedReceiver<(Bytes, oneshot::Sender<Vec<u8>>)>;

/// Starts node 1, which declines frames. Returns node 2's peers and node 1's address.
pub(crate) async fn start() -> (Peers, String, Requests) {
    start_as(1, 2).await
}

/// Like [`start`], with other ids.
pub(crate) async fn start_as(server: NodeId, client: NodeId) -> (Peers, String, Requests) {
    start_without(server, client, path::FRAMES).await
}

/// Like [`start_as`], for a peer that does not serve the path `unknown`.
pub(crate) async fn start_without(
    server: NodeId,
    client: NodeId,
    unknown: &'static str,
) -> (Peers, String, Requests) {
    let credentials = |node| Credentials::new(node, "c", SECRET).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (received, requests) = mpsc::unbounded_channel();
    let service = service_fn(move |request: Request<Incoming>| {
        let (received, (respond, response)) = (received.clone(), oneshot::channel());
        async move {
            if [path::FRAMES, unknown].contains(&request.uri().path()) {
                return Ok(Response::builder()
                    .status(StatusCode::NOT_FOUND)
                    .body(Vec::new().into())
                    .unwrap());
            }
            if let Ok(body) = read_body(request.into_body(), usize::MAX).await {
                drop(received.send((body, respond)));
            } else {
                drop(respond);
            }
            response.await.map(|body: Vec<u8>| Response::new(Outgoing::from(body)))
        }
    });
    tokio::spawn(gate::run(credentials(server), listener.into(), move |stream, _| {
        let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone());
        async move { drop(connection.await) }
    }));
    (Peers::new(credentials(client), Default::default()), address, requests)
}
