//! Following a Redis or Valkey server by `PSYNC`. The state is replicated (`adapter::command::follow`), and the leader
//! holds one link to each source:
//!
//! ```text
//! socket ── receiver thread ──► spool ── decoder thread ──► batches ── link task ──► Raft log
//! ```
//!
//! | module | responsibility |
//! |---|---|
//! | [`link`] | connects, proposes, and reports failures |
//! | [`receiver`] | the handshake; then reads the socket and acknowledges offsets |
//! | [`spool`] | buffers the stream, so that the source's output buffer does not overflow |
//! | [`decoder`] | turns the snapshot and the stream into batches |
//! | [`selected`] | leaves out the keys that are not selected |
//! | [`origins`] | finds sources that have the same data |
//! | [`password`] | encrypts the password for the replicated state |

mod decoder;
mod link;
pub(crate) mod origins;
pub(crate) mod password;
mod receiver;
mod selected;
mod spool;

use std::sync::Arc;
use std::time::Duration;

use adapter::command::follow;
use raft::proxies::LeaderPlace;
use tokio::task::JoinSet;

pub(crate) use self::selected::key_of_other_type;
use crate::shared::Shared;

/// How often the leader looks for changes that were made through another node.
const POLL: Duration = Duration::from_secs(1);

/// Keeps a link to every source while this node leads. Never returns.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut leaders = shared.handle.proxies().leader();
    let mut links = JoinSet::new();
    loop {
        let leads = leaders.borrow_and_update().place == LeaderPlace::Here;
        let wanted = match leads {
            true => follow::read(shared.handle.adapter())
                .await
                .map_or(links.len(), |state| state.map_or(0, |state| state.sources.len())),
            false => 0,
        };
        if links.len() != wanted {
            // Dropping the old set aborts its tasks.
            links = (0..wanted).map(|index| link::run(Arc::clone(&shared), index)).collect();
        }
        tokio::select! {
            _ = leaders.changed() => {}
            () = shared.sources_changed.notified() => {}
            () = tokio::time::sleep(POLL), if leads => {}
        }
    }
}
