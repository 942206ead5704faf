//! A connection's slot at the listener. It can be taken away until the client has sent a command and authenticated.

use std::sync::Arc;
use std::time::{Duration, Instant};

use raft::listener::Slot;

use crate::connection::caller::Caller;
use crate::connection::closed::Closed;

/// How long a connection in a reserved slot may take to send its first command.
const RESERVED_FIRST: Duration = Duration::from_secs(1);
/// The idle timeout in a reserved slot, since there are few of them.
const RESERVED_IDLE: Duration = Duration::from_secs(60);

/// A connection's listener slot, and whether the listener may still revoke it.
pub(crate) struct ConnectionPermit {
    /// `None` for the console's connections, which hold a slot of the HTTP listener.
    slot: Option<Arc<Slot>>,
    /// The client has sent a command.
    pub(super) has_spoken: bool,
    /// The slot can no longer be taken away.
    is_proven: bool,
}

impl ConnectionPermit {
    pub(super) fn new(slot: Option<Slot>) -> Self {
        Self { slot: slot.map(Arc::new), has_spoken: false, is_proven: false }
    }

    /// Whether the slot is beyond `max_clients`, and so only for administration.
    pub(crate) fn is_reserved(&self) -> bool {
        self.slot.as_deref().is_some_and(Slot::is_reserved)
    }

    /// Whether the slot is reserved and the client has sent no command.
    pub(crate) fn is_reserved_and_silent(&self) -> bool {
        self.is_reserved() && !self.has_spoken
    }

    /// Makes the slot irrevocable once the client has sent a command and authenticated.
    pub(crate) fn prove(&mut self, caller: &Caller) -> Result<(), Closed> {
        if self.is_proven || !self.has_spoken || caller.must_authenticate() {
            return Ok(());
        }
        self.is_proven = self.slot.as_deref().is_none_or(Slot::prove);
        if self.is_proven { Ok(()) } else { Err(Closed::MadeRoom) }
    }

    /// The slot, while it can be taken away.
    pub(super) fn unproven(&self) -> Option<Arc<Slot>> {
        self.slot.as_ref().filter(|_| !self.is_proven).cloned()
    }

    /// The deadline for authenticating, or for the first command in a reserved slot.
    pub(super) fn proof_deadline(&self, caller: &Caller) -> Option<Instant> {
        let patience = caller.shared.config.load().limits.handshake_timeout;
        let for_password = (caller.must_authenticate() && !patience.is_zero()).then_some(patience);
        let for_reserved = self.is_reserved_and_silent().then_some(RESERVED_FIRST);
        let patience = [for_password, for_reserved].into_iter().flatten().min()?;
        Some(caller.client.connected() + patience)
    }

    /// How long the client may be idle; zero for no limit.
    pub(super) fn idle_timeout(&self, caller: &Caller) -> Duration {
        // Subscribers and monitors wait for other clients.
        if caller.session.subscribed.is_some() || caller.client.is_monitor() {
            return Duration::ZERO;
        }
        let idle = caller.shared.config.load().limits.idle_timeout;
        match self.is_reserved() {
            true if idle.is_zero() => RESERVED_IDLE,
            true => idle.min(RESERVED_IDLE),
            false => idle,
        }
    }
}
