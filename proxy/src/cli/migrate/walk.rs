//! Visits all selected keys of all sources.

use std::io::{BufReader, BufWriter, Seek, Write};

use adapter::aof;
use adapter_pager::Pager;
use bytes::Bytes;

use super::Migration;
use super::dialect::Method;
use super::server::Server;
use crate::cli::Failure;
use crate::resp::client::Pipeline;

/// A longer list of keys is kept in a temporary file, bytes.
const IN_MEMORY: usize = 64 << 20;

/// A database of a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) source: usize,
    pub(super) database: u64,
}

/// One reply of `SCAN`.
pub(super) struct Page {
    scanned: u64,
    /// Those that are copied.
    pub(super) keys: Vec<Bytes>,
    /// Describes those that are selected, but cannot be copied.
    pub(super) refusals: Vec<String>,
}

/// How many keys `SCAN` has returned, and how many of them were visited.
#[derive(Clone, Copy, Default)]
pub(super) struct Walked {
    pub(super) scanned: u64,
    pub(super) selected: u64,
}

impl Migration {
    /// Selects a database on its source and on the target, and returns the two.
    pub(super) fn at(&mut self, place: Place) -> (&mut Server, &mut Server) {
        let source = &mut self.sources.servers[place.source];
        (source.client.database, self.target.client.database) =
            (place.database, self.selected.target(place.database));
        (source, &mut self.target)
    }

    pub(super) fn places(&mut self) -> Result<Vec<Place>, Failure> {
        let mut places = Vec::new();
        for (source, server) in self.sources.servers.iter_mut().enumerate() {
            places.extend(
                self.dialect.databases(server)?.into_iter().map(|database| Place { source, database }),
            );
        }
        Ok(places)
    }

    /// Visits the keys in pages, and fails at one that cannot be copied.
    pub(super) fn walk(
        &mut self,
        mut each: impl FnMut(&mut Self, Place, Vec<Bytes>) -> Result<(), Failure>,
    ) -> Result<Walked, Failure> {
        let mut walked = Walked::default();
        let inspects = self.selected.selection.skips_unsupported || self.dialect.method == Method::ByType;
        let mut accept = |page: Page| {
            (walked.scanned, walked.selected) =
                (walked.scanned + page.scanned, walked.selected + page.keys.len() as u64);
            page.refusals.into_iter().next().map_or(Ok(page.keys), |refusal| Err(Failure::Failed(refusal)))
        };
        for place in self.places()? {
            if self.dialect.counts_keys {
                self.scan(place, inspects, |migration, page| {
                    let keys = accept(page)?;
                    if keys.is_empty() { Ok(()) } else { each(migration, place, keys) }
                })?;
                continue;
            }
            // Other servers remember only their latest cursors, and reading a large collection would restart the scan.
            let failed = |error: &dyn std::fmt::Display| {
                Failure::Failed(format!("cannot list the keys in TMPDIR: {error}"))
            };
            let mut list = BufWriter::new(tempfile::spooled_tempfile(IN_MEMORY));
            self.scan(place, inspects, |_, page| {
                let keys = accept(page)?;
                if keys.is_empty() {
                    return Ok(());
                }
                let page = Pipeline::of(&keys.iter().map(|key| &key[..]).collect::<Vec<_>>());
                list.write_all(&page.bytes).map_err(|error| failed(&error))
            })?;
            list.rewind().map_err(|error| failed(&error))?;
            for keys in aof::Commands::new(BufReader::new(list.get_mut())) {
                each(self, place, keys.map_err(|error| failed(&error))?)?;
            }
        }
        Ok(walked)
    }

    /// Scans one database, for a visitor that starts no scan of its own. `inspects` looks for keys that cannot be copied.
    pub(super) fn scan(
        &mut self,
        place: Place,
        inspects: bool,
        mut each: impl FnMut(&mut Self, Page) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut pager = Pager::keys(None, 256);
        while !pager.is_done() {
            let source = &mut self.sources.servers[place.source];
            source.client.database = place.database;
            let mut keys = source.scan(&mut pager)?;
            let scanned = keys.len() as u64;
            keys.retain(|key| self.selected.selection.selects(key));
            let refusals =
                if inspects { self.selected.inspect(source, &mut keys, self.dialect)? } else { Vec::new() };
            each(self, Page { scanned, keys, refusals })?;
        }
        Ok(())
    }
}
