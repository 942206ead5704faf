//! Why two nodes do not come together.

use std::io;

use crate::network::version::Versions;

/// Why there is no connection. Each is about who is at the other end.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    /// It does not speak as nodes do.
    #[error("{0}")]
    NotANode(Protocol),
    /// No version is spoken by both.
    #[error(
        "it supports {theirs} of the peer protocol, and this node supports {ours}: upgrade the older node \
         in smaller steps"
    )]
    NoCommonVersion {
        /// What the other one speaks.
        theirs: Versions,
        /// What this node speaks.
        ours: Versions,
    },
    /// It does not know the secret.
    #[error("its cluster.secret differs")]
    Secret,
    /// It has closed the connection where a frame should come.
    #[error("it closed the connection without a reply")]
    Closed {
        /// Whether anything has come of it.
        silent: bool,
    },
    /// A frame has not the form that it must have.
    #[error("its reply is malformed")]
    Malformed,
    /// The connection failed.
    #[error(transparent)]
    Connection(io::Error),
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset};
        match error.kind() {
            // It has closed before this side had said all; a reset may have thrown away what it said.
            BrokenPipe | ConnectionAborted | ConnectionReset => Self::Closed { silent: true },
            _ => Self::Connection(error),
        }
    }
}

/// What somebody seems to speak who is not a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Protocol {
    #[error("the address serves HTTP and is not a node's listen.raft")]
    Http,
    #[error("the address serves the Redis protocol and is not a node's listen.raft")]
    Redis,
    #[error("the address serves an unknown protocol and is not a node's listen.raft")]
    Other,
}
