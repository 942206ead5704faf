//! Reads a vector set from Kiwi. Only `VSIM` lists its elements, all at once.

use adapter_api::{ImportError, Op};
use adapter_commands::command::vector::{MAX_DIMENSION, math};
use adapter_pager::Reply;
use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::scan::{ReadError, Scanner, changed, import_error, send, unreadable};
use crate::kiwi::client::{Request, numbers};

/// Elements that are read concurrently: one of Kiwi's batches.
const AT_ONCE: usize = 100;

impl Scanner {
    /// The names of all `len` elements. Fails with advice if Kiwi's limits prevent listing them.
    pub(super) async fn vector_names(&self, key: &Bytes, len: u64) -> Result<Vec<Bytes>, ImportError> {
        let dimension = self.number("VDIM", key).await?;
        if !(1..=i64::from(MAX_DIMENSION)).contains(&dimension) {
            return Err(unreadable(
                key,
                format!("it has {dimension} dimensions, but the limit is {MAX_DIMENSION}"),
            ));
        }
        let query = math::blob(&vec![1.0; dimension as usize]);
        let request = Request::new(&[b"VSIM", key, b"FP32", &query, b"COUNT", len.to_string().as_bytes()]);
        let reply = match self.ask(key, request).await {
            // Kiwi has just answered `VDIM`, so one of its search limits is the cause.
            Err(ReadError::Refused(error)) => {
                let advice = format!(
                    "restart Kiwi with vector-max-k {len}, and vector-flat-* limits that allow a full scan"
                );
                return Err(unreadable(key, format!("its vectors cannot be listed ({error}): {advice}")));
            }
            reply => reply.map_err(|error| import_error(key, error))?,
        };
        reply.strings().filter(|names| names.len() as u64 == len).ok_or_else(|| changed(key))
    }

    /// Sends all elements of a vector set.
    pub(super) async fn vectors(
        &self,
        key: &Bytes,
        len: u64,
        pieces: &mpsc::Sender<Op>,
    ) -> Result<(), ImportError> {
        if len == 0 {
            return send(pieces, Op::New(key.clone())).await;
        }
        let names = self.vector_names(key, len).await?;
        send(pieces, Op::New(key.clone())).await?;
        for names in names.chunks(AT_ONCE) {
            let reading: JoinSet<_> =
                names.iter().map(|name| self.clone().element(key.clone(), name.clone())).collect();
            let pairs = reading.join_all().await.into_iter().collect::<Result<Vec<_>, _>>()?.into_flattened();
            self.progress.add_bytes(pairs.iter().map(Bytes::len).sum());
            send(pieces, Op::Vectors(key.clone(), pairs)).await?;
        }
        Ok(())
    }

    async fn element(self, key: Bytes, name: Bytes) -> Result<[Bytes; 2], ImportError> {
        let reply = self.ask(&key, Request::new(&[b"VEMB", &key, &name])).await;
        let vector =
            numbers(reply.map_err(|error| import_error(&key, error))?).ok_or_else(|| changed(&key))?;
        let invalid = || unreadable(&key, format!("the vector of '{}' is not finite", name.escape_ascii()));
        let vector = Some(vector).filter(|vector| math::is_valid(vector)).ok_or_else(invalid)?;
        Ok([name, math::blob(&vector).into()])
    }
}
