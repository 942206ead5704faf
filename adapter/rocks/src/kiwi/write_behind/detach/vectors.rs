//! Writes vector sets to a Kiwi that is being detached. Until then they are only in the index.

use std::sync::Arc;

use adapter_api::error::storage_error;
use adapter_api::keyspace::{Flow, Keyspace};
use adapter_commands::command::vector::records::Record;
use adapter_commands::command::vector::{math, visit_all};
use redis_protocol::resp2::types::BytesFrame;

use super::{AT_ONCE, join_writes};
use crate::kiwi::client::{Request, numbers};
use crate::kiwi::write_behind::Worker;
use crate::kiwi::write_behind::error::FlushError;

/// Kiwi's default limits.
const MAX_DIMENSION: u32 = 4096;
const MAX_NAME_BYTES: usize = 1 << 20;
/// The longest component in a reply to `VEMB`.
const MAX_COMPONENT_BYTES: usize = 72;

/// How much of a vector set Kiwi can hold, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fit {
    #[default]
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

/// The name and the components of each element.
type Elements = Vec<(Vec<u8>, Vec<f32>)>;

impl Worker {
    /// Writes a set that Kiwi does not have, and verifies it there.
    pub(super) fn write_vector_set(&self, keyspace: &dyn Keyspace, key: &[u8]) -> Result<(), FlushError> {
        let (mut elements, mut written, mut count) = (Elements::new(), Ok(()), 0);
        let visited = visit_all(keyspace, key, &mut |element| {
            count += 1;
            elements.push((element.name.to_vec(), element.vector()));
            self.control.progress.add_bytes(element.blob.len());
            if elements.len() == AT_ONCE {
                written = self.write_elements(key, std::mem::take(&mut elements));
            }
            if written.is_ok() { Flow::Continue(()) } else { Flow::Break(()) }
        });
        written?;
        visited.map_err(storage_error)?;
        self.write_elements(key, elements)?;
        let stored = self.runtime.block_on(self.client.call(Request::new(&[b"VCARD", key])))?;
        if stored == BytesFrame::Integer(count) { Ok(()) } else { Err(incomplete(key)) }
    }

    /// Writes elements and reads them back.
    fn write_elements(&self, key: &[u8], elements: Elements) -> Result<(), FlushError> {
        let max_dimension = self.client.large_reply() / MAX_COMPONENT_BYTES;
        let write = |(name, vector): (Vec<u8>, Vec<f32>)| {
            let (client, key) = (Arc::clone(&self.client), key.to_vec());
            async move {
                client
                    .call(Request::new(&[b"VADD", &key, b"FP32", &math::blob(&vector), &name, b"NOQUANT"]))
                    .await?;
                let is_stored = if vector.len() <= max_dimension {
                    let stored = numbers(client.call(Request::new(&[b"VEMB", &key, &name])).await?);
                    stored.is_some_and(|stored| is_close(&vector, &stored))
                } else {
                    client.call(Request::new(&[b"VISMEMBER", &key, &name])).await? == BytesFrame::Integer(1)
                };
                if is_stored { Ok(()) } else { Err(incomplete(&key)) }
            }
        };
        self.runtime.block_on(async { join_writes(elements.into_iter().map(write).collect()).await })
    }
}

/// Kiwi stores a unit vector and its norm, which rounds each component.
fn is_close(vector: &[f32], stored: &[f32]) -> bool {
    let tolerance = (math::norm(vector) * 1e-6).max(f32::MIN_POSITIVE);
    vector.len() == stored.len()
        && vector.iter().zip(stored).all(|(ours, theirs)| (ours - theirs).abs() <= tolerance)
}

fn incomplete(key: &[u8]) -> FlushError {
    FlushError::Lost(format!("Kiwi has not stored all of the vector set '{}'", key.escape_ascii()))
}
