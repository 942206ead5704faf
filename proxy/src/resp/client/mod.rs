//! The blocking RESP2 client, used by the command line and by the replication link to a source.
//!
//! | module | subject |
//! |---|---|
//! | [`connection`] | connecting, TLS, authentication and timeouts |
//! | [`pipeline`] | encoding commands |
//! | [`value`] | parsing replies |
//! | [`reconnect`] | the client that reconnects, fails over and repeats its commands |

mod connection;
#[cfg(test)]
pub(crate) mod mock;
mod pipeline;
mod reconnect;
mod value;

pub(crate) use connection::{Connection, Login};
pub(crate) use pipeline::{Pipeline, put_argument};
pub(crate) use reconnect::{Call, Client, ClientError, Endpoints};
pub(crate) use value::{Value, closed, read_line, read_reply, read_value};
