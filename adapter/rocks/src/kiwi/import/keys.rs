//! Listing Kiwi's keys.
//!
//! Kiwi keeps only its newest 5,000 cursors, so the scans of clients evict one that waits. All names are therefore
//! listed without a pause, into a temporary file.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};

use adapter_api::error::StorageError;
use adapter_api::keyspace::Kind;
use adapter_api::{ImportError, RESERVED, blocking};
use adapter_pager::Pager;
use bytes::Bytes;
use tokio::task::JoinSet;

use super::KINDS;
use super::scan::{ReadError, SHRINK, Scanner, import_error, unreadable};
use crate::kiwi::client::{Request, bulk};

/// Keys per SCAN call, at first.
const SCAN_KEYS: u64 = 1000;
/// The keys that a live copy reads, or verifies, in one go.
pub(super) const PAGE_KEYS: usize = 4000;
/// How often a scan is started before a cursor that Kiwi has lost is an error.
pub(super) const MAX_SCANS: u32 = 5;

/// The result of one complete scan.
pub(super) struct KeyList {
    /// The clients' keys, each after its length.
    file: BufReader<File>,
    /// How many of those have not been read yet.
    pub(super) remaining: u64,
    pub(super) reserved: Vec<Bytes>,
}

impl KeyList {
    /// The next distinct client keys, unless all have been read.
    pub(super) fn next_page(&mut self) -> Result<Option<Vec<Bytes>>, ImportError> {
        let count = self.remaining.min(PAGE_KEYS as u64);
        self.remaining -= count;
        let mut page: Vec<_> = on_disk(|| (0..count).map(|_| self.read_key()).collect())?;
        page.sort_unstable();
        page.dedup();
        Ok((count > 0).then_some(page))
    }

    fn read_key(&mut self) -> io::Result<Bytes> {
        let mut len = [0; size_of::<usize>()];
        self.file.read_exact(&mut len)?;
        let mut key = vec![0; usize::from_ne_bytes(len)];
        self.file.read_exact(&mut key).map(|()| key.into())
    }
}

fn on_disk<T>(work: impl FnOnce() -> io::Result<T>) -> Result<T, ImportError> {
    Ok(blocking(work).map_err(StorageError::engine("list Kiwi's keys in a temporary file"))?)
}

impl Scanner {
    /// Runs `task` for each client key of these types, up to `at_once` at a time, and passes the results to `collect`.
    pub(super) async fn for_each_key<F>(
        &self,
        kinds: &[Kind],
        at_once: usize,
        task: impl Fn(Self, Kind, Bytes) -> F,
        mut collect: impl FnMut(F::Output) -> Result<(), ImportError>,
    ) -> Result<(), ImportError>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let mut running = JoinSet::new();
        for &kind in kinds {
            let mut keys = self.list(Some(kind)).await?;
            while let Some(page) = keys.next_page()? {
                for key in page {
                    if running.len() >= at_once
                        && let Some(done) = running.join_next().await
                    {
                        collect(done.map_err(|_| ImportError::BrokenOff)?)?;
                    }
                    running.spawn(task(self.clone(), kind, key));
                }
            }
        }
        while let Some(done) = running.join_next().await {
            collect(done.map_err(|_| ImportError::BrokenOff)?)?;
        }
        Ok(())
    }

    /// Lists all keys, or those of one type.
    pub(super) async fn list(&self, kind: Option<Kind>) -> Result<KeyList, ImportError> {
        let unanswered = |how| ImportError::Unreachable(format!("SCAN {how}"));
        let mut scans = 1;
        loop {
            match self.scan_all(kind).await {
                Ok(keys) => return Ok(keys),
                Err(ReadError::Refused(error)) if error.contains("invalid cursor") && scans < MAX_SCANS => {
                    scans += 1
                }
                Err(ReadError::Refused(error)) => return Err(unanswered(format!("fails: {error}"))),
                Err(ReadError::Truncated) => return Err(unanswered("times out".to_owned())),
                Err(ReadError::Other(error)) => return Err(error),
            }
        }
    }

    async fn scan_all(&self, kind: Option<Kind>) -> Result<KeyList, ReadError> {
        let mut file = BufWriter::new(on_disk(|| tempfile::tempfile_in(&self.directory))?);
        let (mut pager, mut remaining, mut reserved) =
            (Pager::keys(kind.map(Kind::name), SCAN_KEYS), 0, Vec::new());
        while !pager.is_done() {
            let mut keys = self.scan(&mut pager).await?;
            reserved.extend(keys.extract_if(.., |key| key.starts_with(RESERVED)));
            remaining += keys.len() as u64;
            let write =
                |key: &Bytes| file.write_all(&key.len().to_ne_bytes()).and_then(|()| file.write_all(key));
            on_disk(|| keys.iter().try_for_each(write))?;
        }
        let file = on_disk(|| file.rewind().and_then(|()| Ok(file.into_inner()?)))?;
        Ok(KeyList { file: BufReader::new(file), remaining, reserved })
    }

    /// The keys of one reply.
    async fn scan(&self, pager: &mut Pager) -> Result<Vec<Bytes>, ReadError> {
        pager.page_size = SCAN_KEYS;
        loop {
            match self.page(b"", pager).await {
                Err(ReadError::Truncated) if pager.page_size > 1 => {
                    pager.page_size = (pager.page_size / SHRINK).max(1)
                }
                keys => return keys?.ok_or_else(|| ReadError::Refused("its reply is malformed".to_owned())),
            }
        }
    }

    /// The type of a key, if it exists. Fails if that cannot be adopted.
    pub(super) async fn kind(&self, key: &[u8]) -> Result<Option<Kind>, ImportError> {
        let reply = self.ask(key, Request::new(&[b"TYPE", key])).await;
        let name = bulk(reply.map_err(|error| import_error(key, error))?).unwrap_or_default();
        match KINDS.into_iter().find(|known| known.name() == name) {
            None if name != "none" => Err(unreadable(
                key,
                format!("it is of type {}, which cannot be adopted", name.escape_ascii()),
            )),
            kind => Ok(kind),
        }
    }

    /// An error for each of these keys that has an unsupported type.
    pub(super) async fn unsupported_keys(&self, mut keys: KeyList) -> Result<Vec<ImportError>, ImportError> {
        let mut found = Vec::new();
        while let Some(page) = keys.next_page()? {
            let mut asking = JoinSet::new();
            for key in page {
                let scanner = self.clone();
                asking.spawn(async move { scanner.kind(&key).await });
            }
            for error in asking.join_all().await.into_iter().filter_map(Result::err) {
                let ImportError::Unreadable { .. } = error else { return Err(error) };
                found.push(error);
            }
        }
        Ok(found)
    }
}
