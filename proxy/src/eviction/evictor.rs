//! The leader's eviction rounds. Each samples keys and deletes the coldest through the log.

use adapter::Reply;
use adapter::command::eviction::{Candidate, Pool};
use adapter::command::follow;
use conf::{Consistency, EvictionOrder, EvictionPolicy};
use rand::seq::SliceRandom;

use super::usage::{self, Usage};
use super::{Eviction, Settings, Verdict};

/// The smallest sample, in keys. The sample doubles after a round that frees too little.
const MIN_SAMPLE: usize = 256;
const MAX_SAMPLE: usize = 8192;
/// A round evicts at most one key per this many sampled keys.
const SAMPLED_PER_VICTIM: usize = 8;
/// Writes wait when the data exceeds the ceiling by more than `limit / MARGIN`.
const MARGIN: u64 = 20;

/// The state of a leader between rounds.
pub(super) struct Evictor {
    sample: usize,
    /// The size that writes must stay near. It is the limit, except after that was lowered: then it comes down by half of
    /// what is evicted, so that writes continue meanwhile.
    ceiling: u64,
}

impl Default for Evictor {
    fn default() -> Self {
        Self { sample: MIN_SAMPLE, ceiling: u64::MAX }
    }
}

impl Evictor {
    /// Publishes a verdict on writes, and evicts keys if `size` is above the limit. Returns whether any were evicted.
    pub(super) async fn round(&mut self, eviction: &Eviction, settings: Settings, size: Option<u64>) -> bool {
        let publish = |verdict| eviction.publish(Some((settings, verdict)));
        let verdict = size.map_or(Verdict::Admit, |size| self.judge(size, settings.limit));
        if size.is_none_or(|size| size <= settings.limit) {
            publish(verdict);
            return false;
        }
        // Admit writes, so that they report the underlying error themselves.
        let Some(victims) = self.victims(eviction, settings).await else {
            publish(Verdict::Admit);
            return false;
        };
        if victims.is_empty() {
            publish(Verdict::Refuse);
            return false;
        }
        publish(verdict);
        let committed = eviction.handle.propose(Candidate::evict(&victims)).await;
        if !committed.is_ok_and(|committed| !committed.replies.iter().any(Reply::is_error)) {
            publish(Verdict::Admit);
            return false;
        }
        self.ceiling =
            self.ceiling.saturating_sub(victims.iter().map(|victim| victim.bytes).sum::<u64>() / 2);
        true
    }

    fn judge(&mut self, size: u64, limit: u64) -> Verdict {
        self.ceiling = self.ceiling.min(size).max(limit);
        if size > self.ceiling.saturating_add(limit / MARGIN) { Verdict::Wait } else { Verdict::Admit }
    }

    /// The keys to evict, empty if the policy allows none. None if that cannot be decided now, or is no longer needed.
    async fn victims(&mut self, eviction: &Eviction, settings: Settings) -> Option<Vec<Candidate>> {
        let (handle, adapter) = (&eviction.handle, eviction.handle.adapter());
        // A new leader may not have applied the evictions of the last one.
        handle.read_barrier(Consistency::Linearizable, 0).await.ok()?;
        // While the cluster replicates an external source, that source decides evictions.
        if follow::is_read_only(adapter).await {
            return None;
        }
        let pool = match settings.policy {
            EvictionPolicy::Volatile(EvictionOrder::Ttl) => Pool::FirstToExpire,
            EvictionPolicy::Volatile(_) => Pool::Volatile,
            EvictionPolicy::AllKeys(_) | EvictionPolicy::NoEviction => Pool::All,
        };
        let now_ms = handle.now_ms();
        let mut sample = Candidate::from_reply(
            &adapter.read(0, Candidate::sample(pool, self.sample), now_ms).await.reply,
        )?;
        let excess = adapter.live_bytes()?.checked_sub(settings.limit).filter(|excess| *excess > 0)?;
        // The limit may just have been raised.
        if eviction.settings() != Some(settings) {
            return None;
        }
        rank(&mut sample, settings.order, &eviction.usage());
        let is_enough = keep_first(&mut sample, excess);
        self.sample = if is_enough { self.sample / 2 } else { self.sample * 2 }.clamp(MIN_SAMPLE, MAX_SAMPLE);
        Some(sample)
    }
}

/// Sorts the keys that should go first to the front.
fn rank(sample: &mut [Candidate], order: EvictionOrder, usage: &Usage) {
    sample.shuffle(&mut rand::rng());
    sample.sort_by_cached_key(|candidate| {
        let (last_use, uses) = usage.of(usage::hash(candidate.key.database, &candidate.key.key));
        // A key that exists was written, whether or not that is remembered.
        let (last_use, uses) = (last_use.max(candidate.revision), uses.max(1));
        match order {
            EvictionOrder::Lru => (0, last_use),
            EvictionOrder::Lfu => (uses, last_use),
            EvictionOrder::Ttl => (0, candidate.deadline),
            EvictionOrder::Random => (0, 0),
        }
    });
}

/// Truncates a ranked sample to the fewest keys that free `excess` bytes, up to the round's quota. Returns whether they
/// free enough.
fn keep_first(sample: &mut Vec<Candidate>, excess: u64) -> bool {
    sample.truncate(sample.len().div_ceil(SAMPLED_PER_VICTIM));
    let mut freed = 0;
    sample.retain(|candidate| {
        let is_needed = freed < excess;
        freed += candidate.bytes;
        is_needed
    });
    freed >= excess
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_wait_while_they_outrun_eviction_but_not_because_the_limit_was_lowered() {
        let mut evictor = Evictor::default();
        for (size, limit, expected) in [
            (500, 1000, Verdict::Admit),
            (1050, 1000, Verdict::Admit),
            (1051, 1000, Verdict::Wait),
            (1000, 100, Verdict::Admit),
            (600, 100, Verdict::Admit),
            (700, 100, Verdict::Wait),
            (700, 1000, Verdict::Admit),
        ] {
            assert_eq!(evictor.judge(size, limit), expected, "{size} of {limit}");
        }
    }

    #[test]
    fn quota_of_a_round_is_rounded_up() {
        for n in SAMPLED_PER_VICTIM - 1..=SAMPLED_PER_VICTIM + 1 {
            let candidate = |_| Candidate {
                key: adapter::DatabaseKey::of_first("k"),
                revision: 1,
                deadline: 0,
                bytes: 1,
            };
            let mut sample: Vec<_> = (0..n).map(candidate).collect();
            let expected = if n > SAMPLED_PER_VICTIM { (true, 2) } else { (false, 1) };
            assert_eq!((keep_first(&mut sample, 2), sample.len()), expected, "{n}");
        }
    }
}
