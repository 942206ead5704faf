//! The health of a Kiwi storage, and the fields of `RAFT.BACKEND`.

use std::sync::atomic::Ordering;

use adapter_api::{Adapter, Claim, Fact, Health};

use super::{KiwiAdapter, MAX_PENDING_CHANGES};
use crate::kiwi::client::{SAFE_ARGS, SAFE_BYTES};
use crate::kiwi::connection_state::ConnectionState;

impl KiwiAdapter {
    pub(super) fn describe_health(&self) -> Health {
        let (state, progress) = (self.state(), self.control.progress.sentence());
        let is_rebuilding = self.rebuilding.load(Ordering::SeqCst);
        let mut parts = vec![format!("Kiwi at {}", self.config.address)];
        let is_source = matches!(state, ConnectionState::Refused(_))
            && self.import.relay.claim() == Claim::Unowned
            && self.index.store().is_loading();
        match state.trouble() {
            Some(_) if is_source => parts.push("its data is not adopted yet".to_owned()),
            Some(reason) => parts.push(reason.to_owned()),
            None if is_rebuilding => {
                let index = self.applied().position.index;
                parts.push(format!("it has lost data, and the node is being rebuilt (at index {index})"));
            }
            None => parts.push(self.describe_backlog()),
        }
        parts.extend(progress);
        let failing = self.control.failures.report().filter(|_| state.trouble().is_none());
        let ok = (is_source || state.trouble().is_none()) && !is_rebuilding && failing.is_none();
        parts.extend(failing);
        Health { ok, detail: parts.join("; "), bytes: self.index.health().bytes }
    }

    fn describe_backlog(&self) -> String {
        let mut text = format!("{} changes pending", self.pending_changes());
        if let Some(left) = self.control.paused_for() {
            text +=
                &format!(", in {} s, because an earlier request may still take effect", left.as_secs() + 1);
        }
        if self.index.store().worker_state().is_ok_and(|state| state.refill.is_some()) {
            text += &format!(
                "; it is being refilled: {} keys so far",
                self.control.refilled_keys.load(Ordering::Relaxed)
            );
        }
        text
    }

    pub(super) fn list_facts(&self) -> Vec<Fact> {
        let connection = self.state();
        let state_name = match connection {
            ConnectionState::Up { .. } if self.control.failures.report().is_some() => "failing",
            ConnectionState::Up { .. } if self.control.paused_for().is_some() => "settling",
            _ => connection.state(),
        };
        let instances = match connection {
            ConnectionState::Up { instances: 2.. } => "several",
            ConnectionState::Up { .. } => "one",
            _ => "unknown",
        };
        let state = self.index.store().worker_state().unwrap_or_default();
        let (hits, misses, cached) = self.fetcher.cache().counts();
        let Health { detail, bytes, .. } = self.health();
        vec![
            Fact::text("address", &*self.config.address),
            Fact::text("state", state_name),
            Fact::text("detail", detail),
            Fact::text("mode", if instances == "unknown" { "unknown" } else { "standalone" }),
            Fact::text("instances", instances),
            Fact::level("connections_limit", self.config.connections as u64),
            Fact::level("request_arguments_limit", SAFE_ARGS as u64),
            Fact::level("request_bytes_limit", SAFE_BYTES as u64),
            Fact::level("reply_bytes_limit", self.client.safe_reply() as u64),
            Fact::level("pending_changes", self.pending_changes() as u64),
            Fact::level("pending_changes_limit", MAX_PENDING_CHANGES as u64),
            Fact::count("flushes", state.sequence),
            Fact::level("refilling", state.refill.is_some().into()),
            Fact::level("rebuilding", self.rebuilding.load(Ordering::SeqCst).into()),
            Fact::count("repaired_keys", self.control.repaired_keys.load(Ordering::Relaxed)),
            Fact::count("apply_fetches", self.apply_fetches.load(Ordering::Relaxed)),
            Fact::count("cache_hits", hits),
            Fact::count("cache_misses", misses),
            Fact::level("cache_bytes", cached),
            Fact::level("cache_bytes_limit", self.config.cache_size as u64),
            Fact::level("index_bytes", bytes),
            Fact::level("archive_bytes", self.index.store().archive_bytes()),
            Fact::text("snapshots", if self.has_prepared_checkpoints() { "incremental" } else { "full" }),
        ]
    }
}
