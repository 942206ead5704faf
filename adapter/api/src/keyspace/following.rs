//! Keyspace state for following another server.

use super::{Keyspace, SHARED_STATE};
use crate::error::Outcome;

/// The sorted set in [`SHARED_STATE`] whose only score is the code of [`Following`].
pub const KEY: &[u8] = b"following";

/// Whether the content is a copy of another server's. Later variants are more restrictive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Following {
    /// Clients read and write.
    No = 0,
    /// Clients only read.
    Yes = 1,
    /// The copy is incomplete, so clients do not read either.
    Loading = 2,
}

impl Following {
    /// Decodes the stored number.
    pub fn from_code(code: u8) -> Self {
        match code {
            0 => Self::No,
            1 => Self::Yes,
            _ => Self::Loading,
        }
    }
}

/// Looks up the stored value.
pub fn stored(keyspace: &(impl Keyspace + ?Sized)) -> Outcome<Following> {
    let selected = keyspace.selected();
    keyspace.select(SHARED_STATE);
    let code = keyspace.zset_score(KEY, b"");
    keyspace.select(selected);
    Ok(Following::from_code(code?.unwrap_or_default() as u8))
}

/// How a command of the followed server sees time. No key or field has expired for it: it may have been executed there
/// long ago, and that server sends a deletion for whatever expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replay {
    /// [`Keyspace::now_ms`] is the log time.
    Now,
    /// [`Keyspace::now_ms`] is 0, so every absolute deadline is in the future.
    Epoch,
    /// The write comes from another shard, where it ran at this time. What had expired then has expired for it.
    At(u64),
}

/// The [`Replay`] in progress, with the log time. The storage's own clock decides what has expired meanwhile.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReplayClock(Option<(Replay, u64)>);

impl ReplayClock {
    /// Begins, changes or ends a replay on the storage's `clock`.
    pub fn set(&mut self, clock: &mut u64, replay: Option<Replay>) {
        let log_time = self.0.map_or(*clock, |(_, log_time)| log_time);
        *clock = match replay {
            None => log_time,
            Some(Replay::Now | Replay::Epoch) => 0,
            Some(Replay::At(time)) => time,
        };
        self.0 = replay.map(|replay| (replay, log_time));
    }

    /// Whether a replay is in progress.
    pub fn is_on(self) -> bool {
        self.0.is_some()
    }

    /// The time that commands see.
    pub fn shown(self, clock: u64) -> u64 {
        if let Some((Replay::Now, log_time)) = self.0 { log_time } else { clock }
    }
}
