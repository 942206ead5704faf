//! Judges the digests that members compare, and records that a storage has diverged.
//!
//! Nodes must have the same digest after the same entry. A node whose digest differs from that of a majority of the
//! voters has diverged. Without such a majority, the faulty node cannot be identified.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use adapter::durable_file;

use crate::integrity::quarantine::Fault;
use crate::integrity::witnesses::Witnesses;
use crate::node::error::StartError;
use crate::types::NodeId;

/// Marks a storage that has diverged and is not rebuilt yet. It says how that was found, and on a second line which
/// members have the right content. Release 80ee39d writes only the first line, and refuses to start with the file.
pub(super) const NOTE: &str = "diverged";
/// Follows the members for [`Fault::settles_dispute`]. Release a5319ab ignores it.
const SETTLES: &str = "settles";

/// Each other voter's digests after the requested entries, in request order; `None` where unknown.
pub(crate) type Answers = BTreeMap<NodeId, Vec<Option<u64>>>;

/// The result of comparing digests.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// No node is known to differ from this one.
    Equal,
    /// These nodes differ after entry `index`, but no majority agrees on another digest.
    Disputed { index: u64, with: Vec<NodeId> },
    /// These nodes agree on another digest after entry `index`, and their witnesses are a majority of the voters.
    Outvoted { index: u64, by: Vec<NodeId> },
}

/// Compares this node's digests, in ascending index order, with those of other voters.
pub(crate) fn judge(own: &[(u64, Option<u64>)], answers: &Answers, witnesses: &Witnesses) -> Verdict {
    let mut verdict = Verdict::Equal;
    for (place, (index, mine)) in own.iter().enumerate() {
        let Some(mine) = *mine else { continue };
        let mut others: BTreeMap<u64, Vec<NodeId>> = BTreeMap::new();
        for (node, answer) in answers {
            if let Some(theirs) = answer.get(place).copied().flatten().filter(|theirs| *theirs != mine) {
                others.entry(theirs).or_default().push(*node);
            }
        }
        let index = *index;
        if let Some(by) = others.values().find(|nodes| witnesses.are_majority(nodes)) {
            return Verdict::Outvoted { index, by: by.clone() };
        }
        let mut with: Vec<NodeId> = others.into_values().flatten().collect();
        with.sort_unstable();
        if verdict == Verdict::Equal && !with.is_empty() {
            verdict = Verdict::Disputed { index, with };
        }
    }
    verdict
}

/// Records that the storage in this data directory has diverged.
pub(super) fn note(data_dir: &Path, fault: &Fault) -> io::Result<()> {
    let mut sources: Vec<String> = fault.sources.iter().map(NodeId::to_string).collect();
    sources.extend(fault.settles_dispute.then(|| SETTLES.to_owned()));
    durable_file::write(&data_dir.join(NOTE), format!("{}\n{}", fault.detail, sources.join(" ")).as_bytes())
}

/// The divergence that is recorded.
pub(crate) fn noted(data_dir: &Path) -> Result<Option<Fault>, StartError> {
    let note = data_dir.join(NOTE);
    let text = match std::fs::read(&note) {
        Ok(text) => String::from_utf8_lossy(&text).into_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StartError::Config(format!("{}: {error}", note.display()))),
    };
    let (detail, sources) = text.split_once('\n').unwrap_or((&text, ""));
    let fault = Fault::diverged(detail.to_owned(), sources.split_whitespace().flat_map(str::parse).collect());
    Ok(Some(Fault { settles_dispute: sources.ends_with(SETTLES), ..fault }))
}

/// Removes the record, once the storage is rebuilt.
pub(super) fn forget(data_dir: &Path) -> io::Result<()> {
    match std::fs::remove_file(data_dir.join(NOTE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| durable_file::sync_directory(data_dir)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: &[(u64, Option<u64>)] = &[(3, Some(30)), (7, Some(70)), (9, None)];

    fn judged(voters: NodeId, answers: &[(NodeId, [Option<u64>; 3])]) -> Verdict {
        let answers = answers.iter().map(|(node, answer)| (*node, answer.to_vec())).collect();
        judge(OWN, &answers, &Witnesses::except(voters, &[]))
    }

    #[test]
    fn a_majority_that_agrees_on_another_digest_outvotes_a_node() {
        let other = [Some(30), Some(71), Some(90)];
        let outvoted = Verdict::Outvoted { index: 7, by: vec![2, 3] };
        assert_eq!(judged(3, &[(2, other), (3, other)]), outvoted);
        // One of them may be behind, or this node a learner.
        assert_eq!(judged(3, &[(1, [Some(30), None, None]), (2, other), (3, other)]), outvoted);
        // The earliest known divergence is reported.
        let early = [Some(31), Some(71), None];
        assert_eq!(judged(3, &[(2, early), (3, early)]), Verdict::Outvoted { index: 3, by: vec![2, 3] });
    }

    #[test]
    fn a_difference_without_a_majority_is_disputed() {
        let other = [Some(30), Some(71), None];
        assert_eq!(judged(3, &[(2, other)]), Verdict::Disputed { index: 7, with: vec![2] });
        assert_eq!(judged(2, &[(2, other)]), Verdict::Disputed { index: 7, with: vec![2] });
        assert_eq!(judged(4, &[(2, other), (3, other)]), Verdict::Disputed { index: 7, with: vec![2, 3] });
        // All three digests differ.
        let third = [None, Some(72), None];
        assert_eq!(judged(3, &[(2, third), (3, other)]), Verdict::Disputed { index: 7, with: vec![2, 3] });
        // Two nodes differ from this one, but at different entries.
        let early = [Some(31), None, None];
        assert_eq!(judged(3, &[(2, early), (3, other)]), Verdict::Disputed { index: 3, with: vec![2] });
    }

    #[test]
    fn a_copy_completes_no_majority() {
        let answers = (2..=5).map(|node| (node, vec![Some(31)])).collect();
        let judged = |copies| judge(OWN, &answers, &Witnesses::except(5, copies));
        assert!(matches!(judged(&[1, 2]), Verdict::Outvoted { .. }));
        assert!(matches!(judged(&[2, 3]), Verdict::Disputed { .. }));
    }

    #[test]
    fn a_fault_is_read_as_it_was_recorded() -> Result<(), Box<dyn std::error::Error>> {
        let dir = tempfile::tempdir()?;
        for settles_dispute in [false, true] {
            let fault = Fault { settles_dispute, ..Fault::diverged("why".to_owned(), vec![2, 3]) };
            note(dir.path(), &fault)?;
            assert_eq!(noted(dir.path())?, Some(fault));
        }
        Ok(())
    }

    #[test]
    fn unknown_digests_are_not_compared() {
        assert_eq!(judged(3, &[]), Verdict::Equal);
        assert_eq!(judged(3, &[(2, [None, None, Some(1)]), (3, [Some(30), None, Some(1)])]), Verdict::Equal);
        let short = BTreeMap::from([(2, vec![Some(30)]), (3, Vec::new())]);
        assert_eq!(judge(OWN, &short, &Witnesses::except(3, &[])), Verdict::Equal);
    }
}
