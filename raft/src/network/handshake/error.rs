//! Peer handshake errors.

use std::io;

use crate::network::version::Versions;

/// Why a handshake failed. In the messages, "it" is the remote side.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    /// The remote side does not use the peer protocol.
    #[error("{0}")]
    NotANode(Protocol),
    /// There is no common protocol version.
    #[error(
        "it supports {theirs} of the peer protocol, and this node supports {ours}: upgrade the older node \
         in smaller steps"
    )]
    NoCommonVersion {
        /// The versions that the peer supports.
        theirs: Versions,
        /// The versions that this node supports.
        ours: Versions,
    },
    /// The peer does not know the secret.
    #[error("its cluster.secret differs")]
    Secret,
    /// The peer closed the connection while a frame was expected.
    #[error("it closed the connection without a reply")]
    Closed {
        /// Whether the peer closed without any data being received.
        silent: bool,
    },
    /// A frame is malformed.
    #[error("its reply is malformed")]
    Malformed,
    /// The connection failed.
    #[error(transparent)]
    Connection(io::Error),
}

impl HandshakeError {
    /// Whether the connection was refused, or has ended without an answer. TLS reports that as an unexpected end.
    pub(crate) fn is_hang_up(&self) -> bool {
        use io::ErrorKind::{ConnectionRefused, NotConnected, UnexpectedEof};
        match self {
            Self::Closed { silent } => *silent,
            Self::Connection(error) => {
                matches!(error.kind(), ConnectionRefused | NotConnected | UnexpectedEof)
            }
            _ => false,
        }
    }
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset};
        match error.kind() {
            // The peer closed before this side finished writing. The reset may have discarded the peer's data.
            BrokenPipe | ConnectionAborted | ConnectionReset => Self::Closed { silent: true },
            _ => Self::Connection(error),
        }
    }
}

/// The apparent protocol of a remote side that is not a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Protocol {
    #[error("the address serves HTTP and is not a node's listen.raft")]
    Http,
    #[error("the address serves the Redis protocol and is not a node's listen.raft")]
    Redis,
    #[error("the address serves an unknown protocol and is not a node's listen.raft")]
    Other,
}
