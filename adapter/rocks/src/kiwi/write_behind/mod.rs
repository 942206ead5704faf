//! Write-behind: flushes changes to Kiwi in batches, after clients have received their replies.
//!
//! A flush takes a batch, which makes it durable locally, then plans and sends the requests, advances the markers and
//! confirms the batch. If a step fails, the changes stay in the dirty log and are planned again from the store's
//! current state.
//!
//! A request whose reply was lost or was an error may still take effect later, even more than once. Flushing therefore
//! pauses until that is ruled out: either Kiwi's port refuses connections, so its process has exited, or Kiwi must have
//! abandoned the request (`storage.settle_time`). Then the whole batch is retried. So a delayed request never
//! overwrites newer data. A *conflict*, such as `WRONGTYPE`, is final: the key is repaired, and the batch is retried at
//! once.

mod archiving;
mod control;
mod detach;
mod error;
mod failures;
mod fencing;
mod flush;
mod pacing;
mod plan;
mod repair;
mod rewrite_budget;
mod saving;
mod send;
mod take_over;
mod worker;

pub(super) use control::Control;
pub(super) use detach::DetachRequest;
pub(super) use plan::{InlineLimits, resolve_pending_op};
pub(super) use worker::Worker;
