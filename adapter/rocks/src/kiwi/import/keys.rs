//! Listing Kiwi's keys.

use adapter_api::keyspace::Kind;
use adapter_api::{ImportError, RESERVED};
use bytes::Bytes;
use tokio::task::JoinSet;

use super::KINDS;
use super::scan::{ReadError, Scanner, import_error, unreadable};
use crate::kiwi::client::{Request, bulk, scanned};

/// Keys per SCAN call, at first.
const SCAN_KEYS: usize = 1000;
/// The keys that a live copy reads, or verifies, in one go.
pub(super) const PAGE_KEYS: usize = 4000;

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
            let mut cursor = Some(b"0".to_vec());
            while let Some(from) = cursor {
                let (next, mut keys) = self.scan(&from, Some(kind)).await?;
                reserved.extend(keys.extract_if(.., |key| key.starts_with(RESERVED)));
                for key in keys {
                    if running.len() >= at_once
                        && let Some(done) = running.join_next().await
                    {
                        collect(done.map_err(|_| ImportError::BrokenOff)?)?;
                    }
                    running.spawn(task(self.clone(), kind, key));
                }
                cursor = Some(next).filter(|next| next != b"0");
            }
        }
        while let Some(done) = running.join_next().await {
            collect(done.map_err(|_| ImportError::BrokenOff)?)?;
        }
        Ok(reserved)
    }

    /// The next distinct client keys. Advances the cursor, to `None` after the last page.
    pub(super) async fn next_page(&self, cursor: &mut Option<Vec<u8>>) -> Result<Vec<Bytes>, ImportError> {
        let mut page = Vec::new();
        while let Some(from) = cursor.take_if(|_| page.len() < PAGE_KEYS) {
            let (next, keys) = self.scan(&from, None).await?;
            page.extend(keys.into_iter().filter(|key| !key.starts_with(RESERVED)));
            *cursor = Some(next).filter(|next| next != b"0");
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

    /// The next cursor and the next keys.
    async fn scan(&self, cursor: &[u8], kind: Option<Kind>) -> Result<(Vec<u8>, Vec<Bytes>), ImportError> {
        let mut count = SCAN_KEYS;
        loop {
            let mut request = Request::new(&[b"SCAN", cursor, b"COUNT", count.to_string().as_bytes()]);
            if let Some(kind) = kind {
                request.push(b"TYPE");
                request.push(kind.name().as_bytes());
            }
            match self.ask(b"", request).await {
                Ok(reply) => {
                    return scanned(reply).ok_or_else(|| {
                        ImportError::Unreachable("it does not answer SCAN as Kiwi does".to_owned())
                    });
                }
                Err(ReadError::Truncated) if count > 1 => count /= 8.min(count),
                Err(ReadError::Truncated) => {
                    return Err(ImportError::Unreachable("it does not answer SCAN in time".to_owned()));
                }
                Err(ReadError::Other(error)) => return Err(error),
            }
        }
    }

    /// The number of keys of one type, or of all.
    pub(super) async fn count(&self, kind: Option<Kind>) -> Result<u64, ImportError> {
        let (mut count, mut cursor) = (0, b"0".to_vec());
        loop {
            let (next, keys) = self.scan(&cursor, kind).await?;
            count += keys.iter().filter(|key| !key.starts_with(RESERVED)).count() as u64;
            if next == b"0" {
                return Ok(count);
            }
            cursor = next;
        }
    }

    /// An error for each key of an unsupported type.
    pub(super) async fn unsupported_keys(&self) -> Result<Vec<ImportError>, ImportError> {
        let (mut cursor, mut found) = (b"0".to_vec(), Vec::new());
        loop {
            let (next, keys) = self.scan(&cursor, None).await?;
            let mut asking = JoinSet::new();
            for key in keys {
                let scanner = self.clone();
                asking.spawn(async move { scanner.kind(&key).await });
            }
            for error in asking.join_all().await.into_iter().filter_map(Result::err) {
                let ImportError::Unreadable { .. } = error else { return Err(error) };
                found.push(error);
            }
            if next == b"0" {
                return Ok(found);
            }
            cursor = next;
        }
    }
}
