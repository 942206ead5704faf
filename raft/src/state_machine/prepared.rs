//! Converts committed entries to a run that the adapter can apply.

use adapter::{Batch, Run};
use openraft::EntryPayload;

use super::admission::Admission;
use super::applied_metadata::{AppliedMetadata, MarkError};
use super::chunk_assembler::ChunkAssembler;
use super::history;
use crate::types::{Entry, LogId, StoredMembership};

/// A run, and the metadata needed to map its replies back to entries.
pub(crate) struct Prepared {
    pub(crate) run: Run,
    pub(super) last: LogId,
    /// For each entry, whether it has a batch.
    pub(super) has_batch: Vec<bool>,
    /// One for each batch of the run.
    pub(super) admissions: Vec<Admission>,
    /// The running hash after each of the last entries.
    pub(super) hashes: Vec<u64>,
}

impl Prepared {
    /// Builds a run from the entries that follow `mark`, and advances `mark` to the last of them. Returns `None` if
    /// there are no entries. `pieces` holds the chunks of the mark's upload.
    pub(crate) fn new(
        entries: Vec<Entry>,
        mark: &mut AppliedMetadata,
        pieces: &mut ChunkAssembler,
    ) -> Result<Option<Self>, MarkError> {
        let Some(last) = entries.last().map(|entry| entry.log_id) else { return Ok(None) };
        let mut has_batch = Vec::with_capacity(entries.len());
        let mut batches = Vec::with_capacity(entries.len());
        let mut admissions = Vec::with_capacity(entries.len());
        let mut hashes = Vec::with_capacity(entries.len());
        // The position after the newest batch. It is attached once another batch follows.
        let mut end = None;
        for entry in entries {
            mark.history = mark.history.map(|before| history::chain(before, &entry));
            hashes.extend(mark.history);
            pieces.meet(mark, entry.log_id);
            let before = batches.len();
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(batch) => {
                    if let Some((batch, admission)) = commands(batch, entry.log_id, mark, pieces)? {
                        if let Some(end) = end.take() {
                            let previous = batches.pop().map(|previous: Batch| previous.may_end_run_at(end));
                            batches.extend(previous);
                        }
                        if entry.log_id != last {
                            mark.applied = Some(entry.log_id);
                            end = Some(mark.position()?);
                        }
                        batches.push(
                            batch.at_revision(mark.revision(entry.log_id.index)).at_version(mark.version),
                        );
                        admissions.push(admission);
                    }
                }
                EntryPayload::Membership(membership) => {
                    mark.set_membership(StoredMembership::new(Some(entry.log_id), membership));
                }
            }
            has_batch.push(batches.len() > before);
        }
        mark.applied = Some(last);
        let position = mark.position()?;
        Ok(Some(Self { run: Run { batches, position }, last, has_batch, admissions, hashes }))
    }
}

/// The commands that an entry applies, if it has any.
fn commands(
    batch: Batch,
    log_id: LogId,
    mark: &mut AppliedMetadata,
    pieces: &mut ChunkAssembler,
) -> Result<Option<(Batch, Admission)>, MarkError> {
    let (label, inner) = batch.unwrapped().unzip();
    let Some(mut batch) = pieces.take(mark, log_id, inner.unwrap_or(batch))? else { return Ok(None) };
    let Some(label) = label else { return Ok(Some((batch, Admission::default()))) };
    let upload = batch.upload();
    let admission = Admission::new(&label, &mut batch, log_id.index, &mut mark.tickets)?;
    if batch.upload() != upload {
        pieces.discard_staged();
    }
    Ok(Some((batch, admission)))
}
