//! A node without a majority disconnects the clients that would otherwise wait for it without noticing.

use std::sync::Arc;
use std::time::Duration;

use crate::clients::Directive;
use crate::shared::Shared;

/// How often the sweep repeats, to catch new clients.
const INTERVAL: Duration = Duration::from_secs(1);

/// Disconnects blocked clients, subscribers, and the clients whose caches rely on invalidations. Never returns.
pub(crate) async fn run(shared: Arc<Shared>) {
    loop {
        shared.handle.proxies().majority_lost().await;
        for client in shared.clients.all() {
            let shown = client.shown();
            if shown.is_blocked || client.is_subscriber() || shown.tracks.is_some() {
                client.ask(Directive::Drain);
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
