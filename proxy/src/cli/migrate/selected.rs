//! The keys that a migration copies.

use std::collections::{BTreeMap, BTreeSet};

use adapter::command::selection::Selection;
use adapter::keyspace::Kind;
use adapter::rdb::shown;
use bytes::Bytes;

use super::server::{Call, Server, keyed};
use crate::cli::Failure;
use crate::resp::client::Value;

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

    /// Like [`Server::scan`], for the selected keys. Prints each skipped key once.
    pub(super) fn scan(
        &mut self,
        source: &mut Server,
        cursor: &str,
    ) -> Result<(Vec<Bytes>, Option<String>), Failure> {
        let (mut keys, next) = source.scan(cursor)?;
        keys.retain(|key| self.selection.selects(key));
        if !self.selection.skips_unsupported {
            return Ok((keys, next));
        }
        let kinds = source.pipeline(&keys.iter().map(|key| keyed("TYPE", key, &[])).collect::<Vec<_>>())?;
        for (key, reply) in std::mem::take(&mut keys).into_iter().zip(kinds) {
            if let Value::Error(error) = reply {
                return Err(source.refusal(b"TYPE", &error));
            }
            let kind = reply.text();
            if kind == "none" || Kind::all().any(|known| known.name() == kind) {
                keys.push(key);
            } else if self.reported.insert((source.database, key.clone())) {
                println!(
                    "Skipped: key {} of database {} has the type {}",
                    shown(&key),
                    source.database,
                    kind.escape_debug()
                );
            }
        }
        Ok((keys, next))
    }

    /// Prints the skipped keys, where no comparison does.
    pub(super) fn list_skipped(&mut self, source: &mut Server) -> Result<(), Failure> {
        for database in source.info(&["keyspace"])?.counts("keys").into_keys() {
            source.database = database;
            let mut cursor = self.selection.skips_unsupported.then(|| "0".to_owned());
            while let Some(at) = cursor {
                cursor = self.scan(source, &at)?.1;
            }
        }
        Ok(())
    }
}
