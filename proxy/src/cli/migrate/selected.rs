//! The keys that a migration copies.

use std::collections::{BTreeMap, BTreeSet};

use adapter::command::selection::Selection;
use adapter::keyspace::Kind;
use adapter::rdb::shown;
use bytes::Bytes;

use super::by_type;
use super::server::{Server, keyed};
use crate::cli::Failure;
use crate::resp::client::Call;

pub(super) struct Selected {
    pub(super) selection: Selection,
    /// Whether keys are copied by type, which not all types allow.
    pub(super) is_by_type: bool,
    /// The keys that have been listed as skipped.
    reported: BTreeSet<(u64, Bytes)>,
}

impl Selected {
    pub(super) const fn new(selection: Selection) -> Self {
        Self { selection, is_by_type: false, reported: BTreeSet::new() }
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
        let Selection { included, excluded, databases, skips_unsupported } = &self.selection;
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

    /// The selected ones of a source's keys. Prints each skipped key once.
    pub(super) fn filter(
        &mut self,
        source: &mut Server,
        mut keys: Vec<Bytes>,
    ) -> Result<Vec<Bytes>, Failure> {
        keys.retain(|key| self.selection.selects(key));
        if !self.selection.skips_unsupported && !self.is_by_type {
            return Ok(keys);
        }
        let kinds =
            source.checked(&keys.iter().map(|key| keyed("TYPE", key, &[])).collect::<Vec<_>>(), |_| false)?;
        for (key, kind) in std::mem::take(&mut keys).into_iter().zip(kinds.iter().map(|reply| reply.text())) {
            let text = || {
                format!(
                    "key {} of database {} has the type {}",
                    shown(&key),
                    source.client.database,
                    kind.escape_debug()
                )
            };
            if kind == "none"
                || by_type::TYPES.contains(&&*kind)
                || !self.is_by_type && Kind::all().any(|known| known.name() == kind)
            {
                keys.push(key);
            } else if !self.selection.skips_unsupported {
                return Err(Failure::Failed(format!(
                    "{}, which cannot be copied from this source; --skip-unsupported leaves it out",
                    text()
                )));
            } else if self.reported.insert((source.client.database, key.clone())) {
                println!("Skipped: {}", text());
            }
        }
        Ok(keys)
    }
}
