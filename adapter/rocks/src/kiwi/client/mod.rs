//! The Kiwi client: a connection pool, requests, replies, and the size limits they keep to.

mod error;
mod framing;
mod limits;
mod liveness;
mod pool;
mod reply;
mod request;
mod sockets;

pub(super) use error::RequestError;
pub(super) use limits::{SAFE_ARGS, SAFE_BYTES};
pub(super) use pool::Client;
pub(super) use reply::{bulk, numbers};
pub(super) use request::{Request, RequestPacker};
pub(super) use sockets::Peers;
