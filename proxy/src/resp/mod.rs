//! The Redis protocol: request parsing, reply encoding, and a blocking client.
//!
//! Requests are untrusted, so they have a dedicated incremental parser that checks every declared length against the
//! limits. Replies use redis-protocol's encoders.

pub(crate) mod client;
pub(crate) mod errors;
pub(crate) mod inline;
pub(crate) mod lookup;
pub mod output;
pub mod reply;
mod request;

pub use output::Output;
pub use reply::Protocol;
pub use request::{ProtocolError, RequestLimits, RequestParser, Requests};
