//! Listing Kiwi's keys.

use adapter_api::keyspace::Kind;
use adapter_api::{ImportError, RESERVED};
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

/// Starts a scan of all keys, or of those of one type.
pub(super) fn all_keys(kind: Option<Kind>) -> Pager {
    Pager::keys(kind.map(Kind::name), SCAN_KEYS)
}

impl Scanner {
    /// Runs `task` for each client key of these types, up to `at_once` at a time, and passes the results to `collect`.
    /// Returns the reserved keys.
    pub(super) async fn for_each_key<F>(
        &self,
        kinds: &[Kind],
        at_once: usize,
        task: impl Fn(Self, Kind, Bytes) -> F,
        mut collect: impl FnMut(F::Output) -> Result<(), ImportError>,
    ) -> Result<Vec<Bytes>, ImportError>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let (mut running, mut reserved) = (JoinSet::new(), Vec::new());
        for &kind in kinds {
            let mut pager = all_keys(Some(kind));
            while !pager.is_done() {
                let mut keys = self.scan(&mut pager).await?;
                reserved.extend(keys.extract_if(.., |key| key.starts_with(RESERVED)));
                for key in keys {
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
        Ok(reserved)
    }

    /// The next distinct client keys.
    pub(super) async fn next_page(&self, pager: &mut Pager) -> Result<Vec<Bytes>, ImportError> {
        let mut page = Vec::new();
        while !pager.is_done() && page.len() < PAGE_KEYS {
            page.extend(self.scan(pager).await?.into_iter().filter(|key| !key.starts_with(RESERVED)));
        }
        page.sort_unstable();
        page.dedup();
        Ok(page)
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

    /// The keys of one reply.
    async fn scan(&self, pager: &mut Pager) -> Result<Vec<Bytes>, ImportError> {
        let unanswered = |how| ImportError::Unreachable(format!("it does not answer SCAN {how}"));
        pager.page_size = SCAN_KEYS;
        loop {
            match self.page(b"", pager).await {
                Ok(keys) => return keys.ok_or_else(|| unanswered("as Kiwi does")),
                Err(ReadError::Truncated) if pager.page_size > 1 => {
                    pager.page_size = (pager.page_size / SHRINK).max(1)
                }
                Err(ReadError::Truncated) => return Err(unanswered("in time")),
                Err(ReadError::Other(error)) => return Err(error),
            }
        }
    }

    /// The number of keys of one type, or of all.
    pub(super) async fn count(&self, kind: Option<Kind>) -> Result<u64, ImportError> {
        let (mut count, mut pager) = (0, all_keys(kind));
        while !pager.is_done() {
            count +=
                self.scan(&mut pager).await?.iter().filter(|key| !key.starts_with(RESERVED)).count() as u64;
        }
        Ok(count)
    }

    /// An error for each key of an unsupported type.
    pub(super) async fn unsupported_keys(&self) -> Result<Vec<ImportError>, ImportError> {
        let (mut pager, mut found) = (all_keys(None), Vec::new());
        while !pager.is_done() {
            let mut asking = JoinSet::new();
            for key in self.scan(&mut pager).await? {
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
