//! A batch with a label that only the Raft layer reads. The storage receives the inner batch.

use bytes::{BufMut, Bytes, BytesMut};

use super::{Batch, COMMANDS, CommandBuffer, HEADER, LAST, WRAPPED, put_header, read_u32};
use crate::error::StorageError;

impl Batch {
    /// The same as [`Self::new`] followed by [`Self::wrap`], without copying the commands twice.
    pub fn wrapped(label: &[u8], now_ms: u64, seed: u64, groups: &[CommandBuffer]) -> Self {
        Self::after(&prefix(label, now_ms, seed), now_ms, seed, groups)
    }

    /// Adds a label to commands or to the end of an upload.
    pub fn wrap(&self, label: &[u8]) -> Self {
        let mut raw = prefix(label, self.now_ms(), self.seed());
        raw.put_slice(&self.raw);
        Self::of(raw.freeze())
    }

    /// The label and the inner batch, if this batch is wrapped.
    pub fn unwrapped(&self) -> Option<(Bytes, Self)> {
        let mut rest = self.raw.get(HEADER..).filter(|_| self.raw[0] == WRAPPED)?;
        let length = read_u32(&mut rest).ok()?;
        let (label, inner) = rest.split_at_checked(length as usize)?;
        inner.first().filter(|form| [COMMANDS, LAST].contains(form))?;
        Some((self.raw.slice_ref(label), Self::decode(self.raw.slice_ref(inner)).ok()?))
    }

    /// A batch of those commands for which `keep` yields true, with the same time and seed.
    pub fn retain(&self, mut keep: impl Iterator<Item = bool>) -> Result<Self, StorageError> {
        let kept = self.commands().rewrite(|_| keep.next() == Some(true))?;
        Ok(Self::new(self.now_ms(), self.seed(), [&kept]))
    }
}

fn prefix(label: &[u8], now_ms: u64, seed: u64) -> BytesMut {
    let mut raw = BytesMut::with_capacity(HEADER + size_of::<u32>() + label.len());
    put_header(&mut raw, WRAPPED, now_ms, seed, 0);
    raw.put_u32_le(label.len() as u32);
    raw.put_slice(label);
    raw
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_and_batch_round_trip_and_malformed_ones_are_rejected() {
        let mut group = CommandBuffer::default();
        group.push_in(Some(2), &[b"INCR", b"n"]);
        let plain = Batch::new(7, 9, [&group]);
        let wrapped = Batch::wrapped(b"label", 7, 9, &[group]);
        assert_eq!(wrapped, plain.wrap(b"label"));
        assert_eq!(Batch::decode(wrapped.raw().clone()).unwrap().unwrapped(), Some(("label".into(), plain)));
        assert!(Batch::decode(wrapped.wrap(b"").raw().clone()).is_err());
        let last = Batch::last(7, 9, 1, 2, 3).wrap(b"label");
        for length in 0..last.raw().len() {
            assert!(Batch::decode(last.raw().slice(..length)).is_err(), "cut at {length}");
        }
    }
}
