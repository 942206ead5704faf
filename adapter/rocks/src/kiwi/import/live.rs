//! Copies a Kiwi while clients use it through the [relay](super::relay).
//!
//! 1. Copy all keys, a page at a time.
//! 2. [Verify](super::verify) them.
//! 3. Copy the keys that clients have written meanwhile, until such a round is short.
//! 4. Hold writes for one more round, and close the relay.
//!
//! A direct client could change a key after its verification. If one has connected since step 2 began, that is repeated.
//!
//! Pages and rounds never overlap, so the chunks of a key stay in order.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use adapter_api::{Adapter, Claim, ImportError, ImportProgress, LiveSource, Loader, Relayed, failpoint};
use async_trait::async_trait;
use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};

use super::keys::KeyList;
use super::named::{Findings, NamedReader, QUEUED_CHUNKS};
use super::relay::{Held, Notes};
use super::scan::Scanner;
use super::{KEYS_AT_ONCE, KiwiImport};
use crate::kiwi::direct_clients::{Watch, used_directly};

/// With this many noted keys, a round comes before the next page. That bounds their memory.
const MAX_NOTED: usize = 200_000;
/// The copy fails after this many rounds that were not a tenth shorter than all before.
const MAX_STALLED_ROUNDS: u32 = 8;
/// The copy fails when direct clients have connected during this many verifications.
const MAX_VERIFICATIONS: usize = 3;
const UNSETTLED_PAUSE: Duration = Duration::from_millis(500);

#[async_trait]
impl LiveSource for KiwiImport {
    fn claim(&self) -> Claim {
        self.relay.claim()
    }

    fn direct_clients(&self) -> Vec<SocketAddr> {
        self.control.direct_clients.get()
    }

    fn is_relaying(&self) -> bool {
        self.relay.is_open()
    }

    fn start_relaying(&self) {
        self.relay.open();
    }

    async fn relay(&self, args: Vec<Bytes>) -> Relayed {
        self.relay.run(&args).await
    }

    async fn copy(&self, loader: &dyn Loader, max_hold: Duration) -> Result<(), ImportError> {
        self.client.reset();
        let progress = &self.control.progress;
        let scanner =
            Scanner::new(Arc::clone(&self.client), Arc::clone(progress), Arc::clone(&self.directory));
        let reader = NamedReader::new(scanner, KEYS_AT_ONCE.min(self.connections));
        let mut copy = LiveCopy { import: self, loader, reader, notes: self.relay.begin_notes()? };
        let _running = progress.begin("listing keys");
        let keys = copy.reader.scanner.list(None).await?;
        let mut obstacles = copy.reader.scanner.obstacles(&keys.reserved).await?;
        obstacles.extend(Watch::begin(&self.client).await.err().map(|error| error.to_string()));
        if !obstacles.is_empty() {
            return Err(ImportError::Obstacles(obstacles));
        }
        self.request_refill()?;
        let (total, mut visitors) = (keys.remaining, Vec::new());
        progress.restart("copying", total);
        copy.all_keys(keys).await?;
        while visitors.len() < MAX_VERIFICATIONS {
            let watch = Watch::begin(&self.client).await?;
            let Some(visitor) = watch.during(copy.verify_and_switch(total, max_hold, &watch)).await? else {
                return Ok(());
            };
            tracing::warn!(%visitor, "a client has connected to Kiwi directly, which voids the verification");
            visitors.push(visitor);
        }
        Err(used_directly(&visitors))
    }

    fn progress(&self) -> Option<ImportProgress> {
        self.control.progress.current()
    }
}

pub(super) struct LiveCopy<'a> {
    pub(super) import: &'a KiwiImport,
    loader: &'a dyn Loader,
    pub(super) reader: NamedReader,
    pub(super) notes: Notes<'a>,
}

impl<'a> LiveCopy<'a> {
    async fn all_keys(&mut self, mut keys: KeyList) -> Result<(), ImportError> {
        while let Some(page) = keys.next_page()? {
            self.copy(page).await?;
            failpoint::reached("adoption-copying");
            self.limit_notes().await?;
        }
        Ok(())
    }

    /// Returns a direct client that has prevented the switch. Otherwise the relay is closed.
    async fn verify_and_switch(
        &mut self,
        total: u64,
        max_hold: Duration,
        watch: &Watch<'_>,
    ) -> Result<Option<SocketAddr>, ImportError> {
        let progress = &self.import.control.progress;
        progress.restart("verifying values", total);
        self.verify_values().await?;
        progress.restart("verifying names", total);
        self.verify_names().await?;
        failpoint::reached("adoption-verified");
        progress.restart("waiting for the other nodes", 0);
        // The hand-over flushes again, while clients wait.
        self.import.index.flush().await?;
        self.loader.wait_for_members().await;
        let held = self.converge(max_hold).await?;
        let visitor = watch.visitor().await?;
        if visitor.is_none() {
            self.import.relay.close(held);
        }
        Ok(visitor)
    }

    pub(super) async fn limit_notes(&mut self) -> Result<(), ImportError> {
        if self.notes.len() >= MAX_NOTED {
            self.copy(self.notes.take()).await?;
        }
        Ok(())
    }

    async fn copy(&mut self, keys: Vec<Bytes>) -> Result<Findings, ImportError> {
        let (sender, chunks) = mpsc::channel(QUEUED_CHUNKS);
        let (read, loaded) =
            tokio::join!(self.reader.read(keys, Vec::new(), sender), self.loader.load(chunks));
        let findings = loaded.and(read)?;
        match findings.changed.iter().find(|key| !self.notes.covers(key)) {
            Some(key) => Err(written_directly(key)),
            None => Ok(findings),
        }
    }

    /// Returns when the copy has all relayed writes, and further ones are held.
    async fn converge(&mut self, max_hold: Duration) -> Result<Held<'a>, ImportError> {
        let (mut rounds, progress) = (Rounds::NEW, &self.import.control.progress);
        loop {
            let (keys, began) = (self.notes.take(), Instant::now());
            let count = keys.len();
            progress.restart("copying changed keys", count as u64);
            let slowest = self.copy(keys).await?.slowest;
            let took = began.elapsed();
            tracing::debug!(keys = count, ms = took.as_millis(), "changed keys are copied again");
            if self.notes.is_unsettled() {
                progress.restart("waiting for a failed write, which Kiwi may still execute", 0);
                sleep(UNSETTLED_PAUSE).await;
                continue;
            }
            if took < max_hold
                && let Some(held) = self.last_round(max_hold).await?
            {
                return Ok(held);
            }
            if !rounds.may_continue_after(took) {
                return Err(too_busy(count, took, &slowest));
            }
        }
    }

    /// Holds writes, and copies the rest. Returns `None`, and lets them go on, if that takes longer than `max_hold`.
    async fn last_round(&mut self, max_hold: Duration) -> Result<Option<Held<'a>>, ImportError> {
        let (relay, deadline) = (&self.import.relay, Instant::now() + max_hold);
        let Ok(held) = timeout_at(deadline, relay.hold()).await else { return Ok(None) };
        failpoint::reached("adoption-held");
        let (keys, is_unsettled) = (self.notes.take(), self.notes.is_unsettled());
        let mut copying = pin!(self.copy(keys));
        let Ok(copied) = timeout_at(deadline, &mut copying).await else {
            drop(held);
            return copying.await.map(|_| None);
        };
        copied.map(|_| (!is_unsettled).then_some(held))
    }
}

/// Whether the rounds are getting shorter.
struct Rounds {
    shortest: Duration,
    stalled: u32,
}

impl Rounds {
    const NEW: Self = Self { shortest: Duration::MAX, stalled: 0 };

    fn may_continue_after(&mut self, took: Duration) -> bool {
        self.stalled += u32::from(took > self.shortest / 10 * 9);
        self.shortest = self.shortest.min(took);
        self.stalled < MAX_STALLED_ROUNDS
    }
}

fn too_busy(keys: usize, took: Duration, (key_took, key): &(Duration, Bytes)) -> ImportError {
    ImportError::NothingToImport(format!(
        "the keys that clients keep writing cannot be copied within the allowed pause: {keys} keys took {took:.1?}, \
         and the slowest, '{}', {key_took:.1?}; allow more with `raft-proxy ctl adopt --max-pause {}s`, or write less",
        key.escape_ascii(),
        2 * took.as_secs() + 3
    ))
}

pub(super) fn written_directly(key: &[u8]) -> ImportError {
    ImportError::NothingToImport(format!(
        "key '{}' has changed on Kiwi, but not through a sidecar; shut out the clients that use Kiwi directly, and \
         run the adoption again",
        key.escape_ascii()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_go_on_while_they_get_shorter() {
        let count = |factor: f64| {
            let mut rounds = Rounds::NEW;
            (0..50)
                .take_while(|round| rounds.may_continue_after(Duration::from_secs_f64(factor.powi(*round))))
                .count()
        };
        assert_eq!([0.89, 0.91].map(count), [50, MAX_STALLED_ROUNDS as usize]);
    }
}
