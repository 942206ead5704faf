//! Why a connection ended.

use std::io;

use crate::resp::ProtocolError;

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Closed {
    #[error("the client closed it")]
    ByClient,
    #[error("the client closed it while the process was stalled")]
    Abandoned,
    #[error("it was asked to close")]
    Asked,
    #[error("its user was removed, or lost the permission for a subscribed channel")]
    NoUser,
    #[error("it sent an HTTP request")]
    Http,
    #[error("the cluster could not serve its request")]
    Failed,
    #[error("it was idle for too long")]
    Idle,
    #[error("it had sent no command, and another connection needed its slot")]
    MadeRoom,
    #[error("it did not authenticate in time")]
    Unproven,
    #[error("max_clients is reached, and the command is not administrative")]
    TooMany,
    #[error("{0}")]
    Replication(String),
    #[error("protocol error: {0}")]
    Protocol(#[from] ProtocolError),
    #[error("a reply of about {0} bytes is larger than reply_buffer_bytes")]
    LargeReply(usize),
    #[error("{0}")]
    Io(#[from] io::Error),
}

/// Why the commands of a pipeline stop being dispatched.
#[derive(Debug)]
pub(crate) enum Interrupt {
    Closed(Closed),
    /// A command has blocked. The pipeline continues at the request with this index, which may have been admitted before.
    Resume(usize),
}

impl From<Closed> for Interrupt {
    fn from(closed: Closed) -> Self {
        Self::Closed(closed)
    }
}
