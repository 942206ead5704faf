//! Replaces commands of a batch.

use bytes::{BufMut, BytesMut};

use super::{Batch, CommandBuffer};
use crate::error::StorageError;

impl Batch {
    /// Puts `command` in the place of each command whose position, from 0, is selected. The others keep their positions,
    /// and so their random seeds. The result belongs to no upload.
    pub fn replace(
        &self,
        is_selected: impl Fn(u32) -> bool,
        command: &[&[u8]],
    ) -> Result<Self, StorageError> {
        let mut replacement = CommandBuffer::default();
        replacement.push(command);
        let (mut commands, mut args) = (self.commands(), Vec::new());
        let start = commands.rest.as_ptr().addr() - self.raw.as_ptr().addr();
        let (mut raw, end) = (BytesMut::from(&self.raw[..start]), start + commands.rest.len());
        for position in 0..self.count() {
            let before = commands.rest;
            commands.next_into(&mut args)?;
            let original = &before[..before.len() - commands.rest.len()];
            raw.put_slice(if is_selected(position) { replacement.bytes() } else { original });
        }
        raw.put_slice(&self.raw[end..]);
        Ok(Self { raw: raw.freeze(), upload: None, ..self.clone() })
    }
}
