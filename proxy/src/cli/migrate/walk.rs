//! Visits all selected keys of all sources.

use std::io::{BufReader, BufWriter, Seek, Write};

use adapter::aof;
use adapter_pager::Pager;
use bytes::Bytes;

use super::Migration;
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

    /// Visits the keys in pages.
    pub(super) fn walk(
        &mut self,
        mut each: impl FnMut(&mut Self, Place, Vec<Bytes>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        for place in self.places()? {
            if self.dialect.counts_keys {
                self.scan(place, &mut each)?;
                continue;
            }
            // Other servers remember only their latest cursors, and reading a large collection would restart the scan.
            let failed = |error: &dyn std::fmt::Display| {
                Failure::Failed(format!("cannot list the keys in TMPDIR: {error}"))
            };
            let mut list = BufWriter::new(tempfile::spooled_tempfile(IN_MEMORY));
            self.scan(place, |_, _, keys| {
                let page = Pipeline::of(&keys.iter().map(|key| &key[..]).collect::<Vec<_>>());
                list.write_all(&page.bytes).map_err(|error| failed(&error))
            })?;
            list.rewind().map_err(|error| failed(&error))?;
            for keys in aof::Commands::new(BufReader::new(list.get_mut())) {
                each(self, place, keys.map_err(|error| failed(&error))?)?;
            }
        }
        Ok(())
    }

    /// Like `walk` in one database, for a visitor that starts no scan of its own.
    pub(super) fn scan(
        &mut self,
        place: Place,
        mut each: impl FnMut(&mut Self, Place, Vec<Bytes>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut pager = Pager::keys(None, 256);
        while !pager.is_done() {
            let source = &mut self.sources.servers[place.source];
            source.client.database = place.database;
            let found = source.scan(&mut pager)?;
            let keys = self.selected.filter(source, found)?;
            if !keys.is_empty() {
                each(self, place, keys)?;
            }
        }
        Ok(())
    }
}
