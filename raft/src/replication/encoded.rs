//! Encodes entries for a follower without copying large batches.

use bytes::{BufMut, Bytes, BytesMut};
use openraft::EntryPayload;

use crate::codec::{encode_batch_header, encode_entry};
use crate::types::Entry;

/// A smaller batch is copied, which costs less than a separate slice in the write.
const MIN_SHARED_BYTES: usize = 4 << 10;

/// The frames of consecutive entries.
#[derive(Default)]
pub(super) struct EncodedEntries {
    /// The number of entries.
    pub(super) count: usize,
    /// The frames, split at any points.
    pub(super) slices: Vec<Bytes>,
}

impl EncodedEntries {
    pub(super) fn of(entries: &[Entry]) -> Self {
        let (mut slices, mut copied) = (Vec::new(), BytesMut::new());
        for entry in entries {
            match &entry.payload {
                EntryPayload::Normal(batch) if batch.raw().len() >= MIN_SHARED_BYTES => {
                    let crc = encode_batch_header(entry.log_id, batch, &mut copied);
                    slices.extend([copied.split().freeze(), batch.raw().clone()]);
                    copied.put_u32_le(crc);
                }
                _ => encode_entry(entry, &mut copied),
            }
        }
        slices.push(copied.freeze());
        Self { count: entries.len(), slices }
    }

    pub(super) fn bytes(&self) -> usize {
        self.slices.iter().map(Bytes::len).sum()
    }
}

#[cfg(test)]
mod tests {
    use adapter::{Batch, CommandBuffer};
    use openraft::CommittedLeaderId;

    use super::*;
    use crate::types::LogId;

    fn batch(padding: usize) -> Batch {
        let mut commands = CommandBuffer::default();
        commands.push(&[&vec![7; padding]]);
        Batch::new(1, 2, [&commands])
    }

    #[test]
    fn a_batch_is_shared_from_the_threshold_and_the_frames_stay_the_same() {
        for size in MIN_SHARED_BYTES - 1..=MIN_SHARED_BYTES + 1 {
            let sized = batch(size - batch(0).raw().len());
            let address = sized.raw().as_ptr();
            let payloads = [sized.clone(), sized, batch(1)].map(EntryPayload::Normal);
            let entry =
                |(index, payload)| Entry { log_id: LogId::new(CommittedLeaderId::new(7, 2), index), payload };
            let entries: Vec<Entry> = (1..).zip(payloads).map(entry).collect();
            let mut frames = BytesMut::new();
            entries.iter().for_each(|entry| encode_entry(entry, &mut frames));
            let encoded = EncodedEntries::of(&entries);
            assert_eq!((encoded.count, encoded.slices.concat()), (3, frames.to_vec()));
            let shared = encoded.slices.iter().filter(|slice| slice.as_ptr() == address).count();
            assert_eq!(shared, if size < MIN_SHARED_BYTES { 0 } else { 2 });
        }
    }
}
