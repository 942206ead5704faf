//! Reading one key from Kiwi, with requests small enough for complete replies.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use adapter_api::ImportError;
use adapter_api::clock::unix_ms;
use adapter_api::keyspace::Kind;
use adapter_commands::command::adoption::Op;
use adapter_pager::{Content, Pager};
use bytes::Bytes;
use redis_protocol::resp2::types::BytesFrame;
use tokio::sync::{Mutex, mpsc};
use tokio::time::timeout;

use crate::kiwi::client::{Client, Request, RequestError};
use crate::kiwi::progress::Progress;

/// A reply that is incomplete after this long is treated as truncated.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Kiwi reads a whole string to answer any range of it, so ranges of long strings are larger.
const LONG_STRING: u64 = 16 << 20;
/// How much smaller pages get after a truncated one.
pub(super) const SHRINK: u64 = 8;

/// Why a read failed.
pub(super) enum ReadError {
    /// The reply was not complete.
    Truncated,
    /// Kiwi has executed the request, and answered with this error.
    Refused(String),
    /// Anything else.
    Other(ImportError),
}

impl From<ImportError> for ReadError {
    fn from(error: ImportError) -> Self {
        Self::Other(error)
    }
}

/// What is known of a key before it is read, which saves requests.
#[derive(Clone, Copy)]
pub(super) struct Expected {
    pub(super) kind: Kind,
    pub(super) len: Option<u64>,
}

impl From<Kind> for Expected {
    fn from(kind: Kind) -> Self {
        Self { kind, len: None }
    }
}

/// Reads keys from Kiwi. Cheap to clone.
#[derive(Clone)]
pub(super) struct Scanner {
    client: Arc<Client>,
    pub(super) progress: Arc<Progress>,
    /// For temporary files.
    pub(super) directory: Arc<Path>,
    answer_timeout: Duration,
    large_reply: usize,
    reads_deadlines: bool,
    /// Held for a page that takes much memory, or much of Kiwi's time. Kiwi executes one request at a time, so
    /// concurrent ones would only time out.
    pub(super) costly_page: Arc<Mutex<()>>,
}

impl Scanner {
    pub(super) fn new(client: Arc<Client>, progress: Arc<Progress>, directory: Arc<Path>) -> Self {
        let answer_timeout = ANSWER_TIMEOUT.min(client.timeout() * 3 / 4);
        let large_reply = client.large_reply();
        let costly_page = Arc::default();
        Self { client, progress, directory, answer_timeout, large_reply, reads_deadlines: true, costly_page }
    }

    /// Reads keys as if none had an expiry time.
    pub(super) fn without_deadlines(self) -> Self {
        Self { reads_deadlines: false, ..self }
    }

    /// Bytes of values to ask for in one reply.
    pub(super) fn page_bytes(&self, reads_whole_key: bool) -> usize {
        if reads_whole_key { self.large_reply } else { self.client.safe_reply() }
    }

    /// Sends a request. Kiwi drops what does not fit into the socket buffer, so a truncated reply shows as a
    /// timeout.
    pub(super) async fn ask(&self, key: &[u8], request: Request) -> Result<BytesFrame, ReadError> {
        match timeout(self.answer_timeout, self.client.call(request)).await {
            Err(_) => Err(ReadError::Truncated),
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(failure)) if failure.is_wrong_type() || failure.is_missing_key() => {
                Err(changed(key).into())
            }
            Ok(Err(failure)) if failure.is_runtime_error() => Err(ReadError::Other(failure.into())),
            Ok(Err(RequestError::Refused { error, .. })) => Err(ReadError::Refused(error)),
            Ok(Err(failure)) => Err(ReadError::Other(failure.into())),
        }
    }

    /// The next page, unless the reply is none. After an error the pager has not moved.
    pub(super) async fn page(&self, key: &[u8], pager: &mut Pager) -> Result<Option<Vec<Bytes>>, ReadError> {
        let reply = self.ask(key, Request::page(pager)).await?;
        Ok(pager.advance(&reply))
    }

    /// Sends a command with an integer reply.
    pub(super) async fn number(&self, command: &str, key: &[u8]) -> Result<i64, ImportError> {
        let reply = self.ask(key, Request::new(&[command.as_bytes(), key])).await;
        match reply.map_err(|error| import_error(key, error))? {
            BytesFrame::Integer(number) => Ok(number),
            _ => Err(unreadable(key, format!("{command} did not return a number"))),
        }
    }

    /// The reply of `PTTL`.
    pub(super) async fn time_left(&self, key: &[u8]) -> Result<i64, ImportError> {
        if self.reads_deadlines { self.number("PTTL", key).await } else { Ok(-1) }
    }

    /// Sends a key's content and expiry time. Returns false if the key has expired, or has no elements.
    pub(super) async fn key(
        &self,
        expected: Expected,
        key: &Bytes,
        pieces: mpsc::Sender<Op>,
    ) -> Result<bool, ImportError> {
        let left = self.time_left(key).await?;
        if left == -2 {
            return Ok(false);
        }
        let deadline = u64::try_from(left).ok().map(|left| unix_ms().saturating_add(left));
        match (self.content(expected, key, &pieces).await, deadline) {
            (Ok(true), Some(at)) => send(&pieces, Op::Deadline(key.clone(), at)).await.map(|()| true),
            (Err(_), Some(_)) if self.number("EXISTS", key).await? == 0 => {
                send(&pieces, Op::New(key.clone())).await.map(|()| false)
            }
            (read, _) => read,
        }
    }

    /// Kiwi's count of a key's bytes or elements.
    pub(super) async fn count(&self, kind: Kind, key: &[u8]) -> Result<u64, ImportError> {
        let command = match kind {
            Kind::String => "STRLEN",
            Kind::List => "LLEN",
            Kind::Set => "SCARD",
            Kind::SortedSet => "ZCARD",
            Kind::Hash => "HLEN",
            Kind::VectorSet => "VCARD",
            // Unreachable: these types are not in `KINDS`.
            Kind::Stream | Kind::Json | Kind::RedisBloom | Kind::ValkeyBloom => "XLEN",
        };
        // Kiwi's count of a set or a sorted set can be negative.
        Ok(u64::try_from(self.number(command, key).await?).unwrap_or(0))
    }

    /// Returns whether there is any.
    async fn content(
        &self,
        expected: Expected,
        key: &Bytes,
        pieces: &mpsc::Sender<Op>,
    ) -> Result<bool, ImportError> {
        let kind = expected.kind;
        let len = match expected.len {
            // These are read until Kiwi has no more. The others end at the length, so that must be Kiwi's own.
            Some(len) if matches!(kind, Kind::Hash | Kind::Set | Kind::SortedSet) => len,
            _ => self.count(kind, key).await?,
        };
        self.progress.add_key();
        match Content::of_type(kind.name()) {
            Some(Content::String) => self.string(key, len, pieces).await.map(|()| true),
            Some(Content::SortedSet) => self.collection(Content::SortedSetByScore, key, len, pieces).await,
            Some(content) => self.collection(content, key, len, pieces).await,
            None => self.vectors(key, len, pieces).await.map(|()| len > 0),
        }
    }

    async fn string(&self, key: &Bytes, len: u64, pieces: &mpsc::Sender<Op>) -> Result<(), ImportError> {
        if len == 0 {
            return send(pieces, Op::Piece(key.clone(), 0, Bytes::new())).await;
        }
        let _turn = if len > LONG_STRING { Some(self.costly_page.lock().await) } else { None };
        let (mut page, safe) = (len.min(self.page_bytes(len > LONG_STRING) as u64), self.page_bytes(false));
        let (mut pager, mut start) = (Pager::new(Content::String, key.clone(), page), 0);
        while start < len {
            pager.page_size = page.min(len - start);
            let reply = match self.page(key, &mut pager).await {
                Err(ReadError::Truncated) if page > safe as u64 => {
                    page /= SHRINK;
                    continue;
                }
                reply => reply.map_err(|error| import_error(key, error))?,
            };
            let bytes = reply.and_then(|mut page| page.pop()).filter(|_| !pager.is_done());
            let bytes = bytes.ok_or_else(|| changed(key))?;
            for piece in bytes.chunks(safe) {
                self.progress.add_bytes(piece.len());
                send(pieces, Op::Piece(key.clone(), start, bytes.slice_ref(piece))).await?;
                start += piece.len() as u64;
            }
        }
        Ok(())
    }
}

/// Sends an import operation, waiting for channel capacity.
pub(super) async fn send(pieces: &mpsc::Sender<Op>, piece: Op) -> Result<(), ImportError> {
    pieces.send(piece).await.map_err(|_| ImportError::BrokenOff)
}

/// Converts the error of a request that cannot be retried with a smaller size.
pub(super) fn import_error(key: &[u8], error: ReadError) -> ImportError {
    match error {
        ReadError::Other(error) => error,
        ReadError::Refused(error) => unreadable(key, format!("Kiwi cannot read it: {error}")),
        ReadError::Truncated => unreadable(
            key,
            "Kiwi does not return it completely; first remove or shrink any value that is larger than Kiwi \
             can deliver over this connection"
                .to_owned(),
        ),
    }
}

pub(super) fn unreadable(key: &[u8], reason: String) -> ImportError {
    ImportError::Unreadable { key: key.escape_ascii().to_string(), reason }
}

pub(super) fn changed(key: &[u8]) -> ImportError {
    ImportError::Changed(format!("key '{}' has changed while it was read", key.escape_ascii()))
}
