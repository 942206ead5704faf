//! Replaces commands of a batch.

use super::Batch;
use crate::error::StorageError;

impl Batch {
    /// Puts `command` in the place of each command whose position, from 0, is selected. The others keep their limits and
    /// positions, and so their random seeds. The result belongs to no upload.
    pub fn replace(
        &self,
        is_selected: impl Fn(u32) -> bool,
        command: &[&[u8]],
    ) -> Result<Self, StorageError> {
        let mut positions = 0..;
        let commands = self.commands().rewrite(|args| {
            if positions.next().is_some_and(&is_selected) {
                *args = command.to_vec();
            }
            true
        })?;
        Ok(Self { raw: Self::new(self.now_ms(), self.seed(), [&commands]).raw, upload: None, ..self.clone() })
    }
}
