//! Converts committed entries to a run that the adapter can apply.

use adapter::{Batch, Run, StorageError};
use openraft::EntryPayload;

use super::admission::Admission;
use super::chunk_assembler::ChunkAssembler;
use crate::applied_metadata::{AppliedMetadata, MarkError};
use crate::generation::of_entry;
use crate::history;
use crate::types::{Entry, LogId, StoredMembership};
use crate::voided::decision::Void;

/// Takes the place of a voided command. No release may define it: it must fail without any effect.
const VOIDED: &[&[u8]] = &[b"(voided by an operator)"];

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
        let mut previous = mark.applied;
        for entry in entries {
            let before = previous.replace(entry.log_id);
            mark.forks.extend(before.filter(|before| of_entry(*before) != of_entry(entry.log_id)));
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
                    if let Some(version) = membership.nodes().find_map(|(_, peer)| peer.founded_at) {
                        mark.raise_version(version)?;
                    }
                    mark.set_membership(StoredMembership::new(Some(entry.log_id), membership));
                }
            }
            has_batch.push(batches.len() > before);
        }
        mark.applied = Some(last);
        let position = mark.position()?;
        Ok(Some(Self { run: Run { batches, position }, last, has_batch, admissions, hashes }))
    }

    /// The index of the first entry.
    pub(super) fn first(&self) -> u64 {
        (self.last.index + 1).saturating_sub(self.has_batch.len() as u64)
    }

    /// Substitutes the voided commands. Returns whether one was in an upload, whose staged arguments are then unused.
    pub(crate) fn void(&mut self, voids: &[Void]) -> Result<bool, StorageError> {
        let indexes =
            (self.first()..).zip(&self.has_batch).filter_map(|(index, has_batch)| has_batch.then_some(index));
        let mut was_uploaded = false;
        for ((batch, admission), index) in self.run.batches.iter_mut().zip(&self.admissions).zip(indexes) {
            if voids.iter().any(|void| void.index == index) {
                let numbers = admission.numbers(batch);
                let voided = voids.iter().map(|void| void.positions(index, batch, &numbers));
                let voided: Vec<_> = voided.collect::<Result<_, _>>()?;
                let is_voided = |position: u32| voided.iter().any(|range| range.contains(&position));
                was_uploaded |= batch.upload().is_some();
                *batch = batch.replace(is_voided, VOIDED)?;
            }
        }
        Ok(was_uploaded)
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

#[cfg(test)]
mod tests {
    use adapter::CommandBuffer;
    use adapter::batch::Scope;
    use adapter::usage::Usage;

    use super::*;
    use crate::dedup::{Ticket, encode_label};

    const SCOPE: Scope = Scope::new(Usage::new(1, 2, 3));

    /// The keys that are left of an entry whose second command is a retry of its first.
    fn keys_without(void: Void) -> String {
        let groups = [b"a", b"a", b"b", b"c"].map(|key| {
            let mut group = CommandBuffer::default();
            group.push(&[b"INCR", key]);
            group.in_scope(SCOPE)
        });
        let tickets = [1, 1, 2, 3].map(|sequence| Some(Ticket { origin: 1, sequence, floor: 0, since: 3 }));
        let batch = Batch::wrapped(&encode_label(&groups, &tickets).unwrap(), 0, 9, &groups);
        let entry = |index, payload| Entry { log_id: LogId { index, ..LogId::default() }, payload };
        let entries = vec![entry(4, EntryPayload::Blank), entry(5, EntryPayload::Normal(batch))];
        let mut prepared =
            Prepared::new(entries, &mut Default::default(), &mut Default::default()).unwrap().unwrap();
        prepared.void(&[void]).unwrap();
        let (mut commands, mut args, mut keys) =
            (prepared.run.batches[0].commands(), Vec::new(), String::new());
        while commands.next_into(&mut args).unwrap() {
            assert_eq!(commands.scope(), Some(SCOPE));
            keys.push(if args == VOIDED { '-' } else { args[1][0].into() });
        }
        keys
    }

    #[test]
    fn voiding_counts_skipped_retries_and_keeps_the_other_commands_in_place() {
        assert_eq!(
            [0, 1, 2, 3, 4].map(|number| keys_without(Void::new(5, 9, number))),
            ["---", "-bc", "abc", "a-c", "ab-"]
        );
        assert_eq!([Void::new(4, 9, 0), Void::new(5, 8, 0)].map(keys_without), ["abc"; 2]);
    }
}
