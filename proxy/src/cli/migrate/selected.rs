//! The keys that a migration copies.

use std::collections::{BTreeMap, BTreeSet};

use adapter::command::selection::Selection;
use adapter::rdb::shown;
use bytes::Bytes;

use super::dialect::Dialect;
use super::obstacles::{self, Obstacle};
use super::server::Server;
use crate::cli::Failure;
use crate::resp::client::Call;

#[derive(Clone)]
pub(super) struct Selected {
    pub(super) selection: Selection,
    /// The keys that have been listed as skipped.
    reported: BTreeSet<(u64, Bytes)>,
}

impl Selected {
    pub(super) const fn new(selection: Selection) -> Self {
        Self { selection, reported: BTreeSet::new() }
    }

    /// Whether the target may have fewer keys than the sources.
    pub(super) fn omits_keys(&self) -> bool {
        self.selection.has_patterns() || self.selection.skips_unsupported
    }

    pub(super) fn target(&self, database: u64) -> u64 {
        u8::try_from(database).map_or(database, |number| self.selection.target(number).into())
    }

    /// Moves counts by database to their targets.
    pub(super) fn mapped(&self, counts: BTreeMap<u64, u64>) -> BTreeMap<u64, u64> {
        counts.into_iter().map(|(database, count)| (self.target(database), count)).collect()
    }

    /// The options of `RAFT.FOLLOW`.
    pub(super) fn options(&self) -> Call {
        let Selection { included, excluded, databases, skips_unsupported, slots: _ } = &self.selection;
        let mut options = Call::new();
        options.extend(included.iter().flat_map(|pattern| ["MATCH".into(), Bytes::from(pattern.clone())]));
        options.extend(excluded.iter().flat_map(|pattern| ["EXCLUDE".into(), Bytes::from(pattern.clone())]));
        options.extend(
            databases.iter().flat_map(|(from, to)| {
                ["MAPDB".to_owned(), from.to_string(), to.to_string()].map(Bytes::from)
            }),
        );
        options.extend(skips_unsupported.then(|| "SKIPUNSUPPORTED".into()));
        options
    }

    /// Removes the keys that cannot be copied. Prints each skipped one once, and describes the others.
    pub(super) fn inspect(
        &mut self,
        source: &mut Server,
        keys: &mut Vec<Bytes>,
        dialect: Dialect,
    ) -> Result<Vec<String>, Failure> {
        let (obstacles, database, mut refusals) =
            (obstacles::find(source, keys, dialect)?, source.client.database, Vec::new());
        for (key, obstacle) in std::mem::take(keys).into_iter().zip(obstacles) {
            let Some(Obstacle { reason, can_skip }) = obstacle else {
                keys.push(key);
                continue;
            };
            let text = format!("key {} of database {database} {reason}", shown(&key));
            if !can_skip {
                refusals.push(text);
            } else if !self.selection.skips_unsupported {
                refusals.push(format!("{text}; --skip-unsupported leaves it out"));
            } else if self.reported.insert((database, key)) {
                println!("Skipped: {text}");
            }
        }
        Ok(refusals)
    }
}
