//! Serves one client connection: parses pipelines, runs them, and replies in order.
//!
//! Each connection is one task. It reads, runs every complete command that has arrived, writes all replies with one
//! system call, and reads again. While a client does not read its replies, input is still accepted until they exceed
//! `reply_buffer_bytes`.
//!
//! The steps:
//!
//! | module | responsibility |
//! |---|---|
//! | [`serve`] | the loop, from the first request to the close; [`closed`] has the reasons to close |
//! | [`pipeline`] | admits, classifies and dispatches each command |
//! | [`admission`], [`routing`], [`paused`] | whether a command is rejected, redirected or delayed |
//! | [`classify`] | how an admitted command runs |
//! | [`commands`] | runs it |
//! | [`reservation`] | waits for the memory of a reply |
//! | [`proposal`], `write` | proposes writes to Raft and collects their replies |
//! | [`in_process`] | runs the console's commands, without a socket |
//! | [`replicating`] | serves a stock replica after `SYNC` or `PSYNC` |
//!
//! The parts that own the state:
//!
//! | module | state |
//! |---|---|
//! | [`caller`], [`user`] | the client's identity and its [`Session`](crate::session::Session) |
//! | [`socket`] | the stream, its buffers and its slot |
//! | [`store`] | the connection's position in the log |
//! | [`counts`] | the statistics of the current pipeline |
//! | [`pushed_keys`] | the keys to which the client has recently pushed |

mod admission;
mod caller;
mod classify;
mod closed;
mod commands;
mod counts;
#[cfg(test)]
pub(crate) mod fixture;
pub(crate) mod in_process;
mod paused;
mod pipeline;
mod proposal;
mod pushed_keys;
mod replicating;
mod reservation;
mod routing;
mod script_cache;
mod serve;
mod socket;
mod store;
mod user;
mod write;

use std::sync::Arc;

use adapter::Reply;
pub(crate) use commands::time_slice::SliceQueue;
use raft::listener::Slot;
pub(crate) use serve::TOO_MANY;
use tokio::io::{AsyncRead, AsyncWrite};

use self::caller::Caller;
use self::closed::Closed;
use self::commands::pubsub::Publisher;
use self::counts::Counts;
use self::pushed_keys::PushedKeys;
use self::socket::Socket;
use self::store::Store;
use crate::clients::Client;
use crate::shared::Shared;

/// A client's connection.
pub(crate) struct Connection<S> {
    // Dropped first: the registry must forget the client before its descriptor is closed.
    caller: Caller,
    socket: Socket<S>,
    store: Store,
    counts: Counts,
    fed: PushedKeys,
    publisher: Publisher,
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// A connection that is registered as `client`. It leaves the registry and frees its slot when it is dropped.
    pub(crate) fn new(shared: Arc<Shared>, client: Arc<Client>, stream: S, slot: Slot) -> Self {
        Self::with_slot(shared, client, stream, Some(slot))
    }

    fn with_slot(shared: Arc<Shared>, client: Arc<Client>, stream: S, slot: Option<Slot>) -> Self {
        Self {
            caller: Caller::new(shared, client),
            socket: Socket::new(stream, slot),
            store: Store::default(),
            counts: Counts::default(),
            fed: PushedKeys::default(),
            publisher: Publisher::default(),
        }
    }

    /// Sets whether the client has connected to `listen.sentinel`.
    pub(crate) fn at_sentinel(mut self, is_sentinel: bool) -> Self {
        self.caller.session.is_sentinel = is_sentinel;
        self
    }

    /// Adds the reply to the current command. Not `async`, which would enlarge the future.
    fn put(&mut self, reply: &Reply) -> impl Future<Output = Result<(), Closed>> {
        self.socket.put(&self.caller, reply)
    }

    /// Like `put`, for a reply that may be large.
    fn put_owned(&mut self, reply: Reply) -> impl Future<Output = Result<(), Closed>> {
        self.socket.put_owned(&self.caller, reply)
    }
}
