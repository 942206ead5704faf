//! Writes vector sets to a Kiwi that is being detached. Until then they are only in the index.

use adapter_api::error::storage_error;
use adapter_api::keyspace::{Flow, Keyspace};
use adapter_commands::command::vector::records::Record;
use adapter_commands::command::vector::visit_all;
use redis_protocol::resp2::types::BytesFrame;

use crate::kiwi::client::Request;
use crate::kiwi::write_behind::Worker;
use crate::kiwi::write_behind::error::FlushError;
use crate::kiwi::write_behind::send::Job;

/// Kiwi's default limits.
const MAX_DIMENSION: u32 = 4096;
const MAX_NAME_BYTES: usize = 1 << 20;
/// Elements that are sent together, one request each.
const AT_ONCE: usize = 1000;

/// How much of a vector set Kiwi can hold, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fit {
    Whole,
    /// Kiwi has neither attributes nor projections.
    VectorsOnly,
    Nothing,
}

impl Fit {
    pub(super) fn of(record: &Record<'_>) -> Self {
        match record {
            Record::Head(layout) if layout.dimension > MAX_DIMENSION => Self::Nothing,
            Record::Element(element) if element.name.len() > MAX_NAME_BYTES => Self::Nothing,
            Record::Head(layout) if layout.input_dimension > 0 => Self::VectorsOnly,
            Record::Element(element) if !element.attributes.is_empty() => Self::VectorsOnly,
            _ => Self::Whole,
        }
    }
}

impl Worker {
    /// Writes a set that Kiwi does not have, and checks its size there.
    pub(super) fn write_vector_set(&self, keyspace: &dyn Keyspace, key: &[u8]) -> Result<(), FlushError> {
        let (mut jobs, mut sent, mut count) = (Vec::new(), Ok(()), 0);
        let visited = visit_all(keyspace, key, &mut |element| {
            count += 1;
            jobs.push(Job::ordered(vec![Request::new(&[
                b"VADD",
                key,
                b"FP32",
                element.blob,
                element.name,
                b"NOQUANT",
            ])]));
            if jobs.len() == AT_ONCE {
                sent = self.send(std::mem::take(&mut jobs));
            }
            if sent.is_ok() { Flow::Continue(()) } else { Flow::Break(()) }
        });
        sent?;
        visited.map_err(storage_error)?;
        self.send(jobs)?;
        if self.runtime.block_on(self.client.call(Request::new(&[b"VCARD", key])))?
            != BytesFrame::Integer(count)
        {
            return Err(FlushError::Lost(format!(
                "Kiwi has not stored all of the vector set '{}'",
                key.escape_ascii()
            )));
        }
        Ok(())
    }
}
