//! Records ACL denials for `ACL LOG` and `INFO`.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use adapter::Reply;
use adapter::acl::Denied;
use adapter::clock::unix_time;
use bytes::Bytes;
use conf::{Live, redis_parameters};

use crate::clients::Client;

/// The default length of the log, as in Redis.
const DEFAULT_MAX_ENTRIES: usize = 128;

/// The number of recent entries that are searched for a duplicate.
const MERGE_SEARCH_DEPTH: usize = 10;
/// Duplicates are merged only within this interval.
const MERGE_WINDOW: Duration = Duration::from_secs(60);

/// Why access was denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// A wrong user name or password.
    Login,
    Command,
    Key,
    Channel,
    /// The client's certificate names no enabled user.
    Certificate,
}

impl Reason {
    pub(crate) fn of(denied: Denied) -> Self {
        match denied {
            Denied::Command => Self::Command,
            Denied::Key(_) => Self::Key,
            Denied::Channel(_) => Self::Channel,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Login => "auth",
            Self::Command => "command",
            Self::Key => "key",
            Self::Channel => "channel",
            Self::Certificate => "tls-cert",
        }
    }
}

/// The context of a denied command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// Outside transactions and scripts.
    TopLevel,
    /// In a transaction, when queued or at `EXEC`.
    Transaction,
    /// In a script.
    Script,
}

impl Place {
    fn name(self) -> &'static str {
        match self {
            Self::TopLevel => "toplevel",
            Self::Transaction => "multi",
            Self::Script => "lua",
        }
    }
}

struct Entry {
    id: u64,
    count: u64,
    reason: Reason,
    place: Place,
    /// The command, the key or the channel.
    object: Bytes,
    user: Bytes,
    client: String,
    /// The Unix time of the first occurrence.
    created: Duration,
    updated: Duration,
}

/// The ACL log, and the denial counts by reason.
pub(crate) struct Denials {
    config: Live,
    entries: Mutex<VecDeque<Entry>>,
    next_id: AtomicU64,
    counts: [AtomicU64; 5],
}

impl Denials {
    pub(super) fn new(config: Live) -> Self {
        Self { config, entries: Mutex::default(), next_id: AtomicU64::new(0), counts: Default::default() }
    }

    /// Records a denial. `client` is `None` if it has disconnected.
    pub(crate) fn note(
        &self,
        reason: Reason,
        place: Place,
        object: &[u8],
        user: &[u8],
        client: Option<&Client>,
    ) {
        let client = client.map(Client::line).unwrap_or_default();
        self.counts[reason as usize].fetch_add(1, Ordering::Relaxed);
        let now = unix_time();
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let goes_on = |entry: &Entry| {
            entry.reason == reason
                && entry.place == place
                && entry.object == object
                && entry.user == user
                && now.saturating_sub(entry.updated) <= MERGE_WINDOW
        };
        let known = entries.iter().take(MERGE_SEARCH_DEPTH).position(goes_on);
        if let Some(mut entry) = known.and_then(|index| entries.remove(index)) {
            (entry.count, entry.updated, entry.client) = (entry.count + 1, now, client);
            entries.push_front(entry);
            return;
        }
        entries.push_front(Entry {
            id: self.next_id.fetch_add(1, Ordering::Relaxed),
            count: 1,
            reason,
            place,
            object: Bytes::copy_from_slice(object),
            user: Bytes::copy_from_slice(user),
            client,
            created: now,
            updated: now,
        });
        entries.truncate(self.most());
    }

    /// How many entries are kept (`acllog-max-len`).
    fn most(&self) -> usize {
        let remembered = |parameter| self.config.load().redis.parameters.value(parameter).parse().ok();
        redis_parameters::by_name("acllog-max-len").and_then(remembered).unwrap_or(DEFAULT_MAX_ENTRIES)
    }

    /// The number of denials for `reason`.
    pub(crate) fn count(&self, reason: Reason) -> u64 {
        self.counts[reason as usize].load(Ordering::Relaxed)
    }

    /// `ACL LOG RESET`
    pub(crate) fn forget(&self) {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    /// `ACL LOG`: the newest first.
    pub(crate) fn show(&self, most: usize) -> Reply {
        let now = unix_time();
        let entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        Reply::Array(entries.iter().take(most).map(|entry| entry.show(now)).collect())
    }
}

impl Entry {
    fn show(&self, now: Duration) -> Reply {
        let text = |text: &str| Reply::bulk(text.as_bytes());
        let millis = |time: Duration| Reply::count(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        let age = now.saturating_sub(self.updated).as_millis() as f64 / 1000.0;
        let fields = [
            ("count", Reply::count(self.count)),
            ("reason", text(self.reason.name())),
            ("context", text(self.place.name())),
            ("object", Reply::Bulk(self.object.clone())),
            ("username", Reply::Bulk(self.user.clone())),
            ("age-seconds", Reply::Double(age)),
            ("client-info", text(&self.client)),
            ("entry-id", Reply::count(self.id)),
            ("timestamp-created", millis(self.created)),
            ("timestamp-last-updated", millis(self.updated)),
        ];
        Reply::Map(fields.into_iter().map(|(name, value)| (text(name), value)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The length of the log after denials of these keys.
    fn entries(keys: impl Iterator<Item = usize>) -> usize {
        let denials = Denials::new(Live::new(conf::ClusterConfig::default()));
        keys.for_each(|key| denials.note(Reason::Key, Place::TopLevel, &key.to_be_bytes(), b"ann", None));
        denials.entries.into_inner().unwrap().len()
    }

    #[test]
    fn log_length_is_limited() {
        for n in DEFAULT_MAX_ENTRIES - 1..=DEFAULT_MAX_ENTRIES + 1 {
            assert_eq!(entries(0..n), n.min(DEFAULT_MAX_ENTRIES));
        }
    }

    #[test]
    fn only_recent_duplicates_are_merged() {
        for n in MERGE_SEARCH_DEPTH - 1..=MERGE_SEARCH_DEPTH + 1 {
            assert_eq!(entries((0..n).chain([0])), n + usize::from(n > MERGE_SEARCH_DEPTH));
        }
    }
}
