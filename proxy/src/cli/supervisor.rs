//! State notifications for systemd (`Type=notify`). Without `NOTIFY_SOCKET` they do nothing.

use sd_notify::NotifyState;

/// The node has opened its storage and accepts connections.
///
/// Readiness must not depend on other nodes: `systemctl start` blocks until it is reported, so an operator who starts
/// the members one after the other would wait forever for the first. `/readyz` tells whether the node can serve data.
pub(super) fn listening() {
    notify(&[NotifyState::Ready, NotifyState::Status("Listening; waiting for the cluster")]);
}

/// The node's startup is complete.
pub(super) fn started() {
    notify(&[NotifyState::Status("Running")]);
}

/// The node has begun a graceful shutdown.
pub(super) fn stopping() {
    notify(&[NotifyState::Stopping, NotifyState::Status("Stopping")]);
}

fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!(%error, "cannot notify the service manager through NOTIFY_SOCKET");
    }
}
