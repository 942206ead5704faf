//! Whether this node's storage holds other data than the others', by the running digests of what scripts have written.
//!
//! Where nodes have applied the same entry, they must have the same digest. Who has another one than a majority of the
//! voters has computed something else, and is wrong. Without a majority nobody can tell who is.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use adapter::durable_file;

use super::error::StartError;
use crate::integrity::quarantine::Fault;
use crate::types::NodeId;

/// Marks a storage that has diverged and is not rebuilt yet. It says how that was found, and on a second line which
/// members have the right content. Release 80ee39d writes only the first line, and refuses to start with the file.
pub(super) const NOTE: &str = "diverged";

/// What other voters say that their digests were behind the entries that were asked about, in their order; none where
/// they do not know it.
pub(super) type Answers = BTreeMap<NodeId, Vec<Option<u64>>>;

/// What the answers say together.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Nobody is known to have other data than this node.
    Equal,
    /// These have, behind this entry, and are no majority with the same data.
    Disputed { index: u64, with: Vec<NodeId> },
    /// These have, behind this entry: a majority of the voters with the same data.
    Outvoted { index: u64, by: Vec<NodeId> },
}

/// Compares this node's digests behind some entries, ascending, with the answers of others. `voters` is how many there
/// are, this node included if it is one.
pub(super) fn judge(own: &[(u64, Option<u64>)], answers: &Answers, voters: usize) -> Verdict {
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
        if let Some(by) = others.values().find(|nodes| nodes.len() * 2 > voters) {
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
    let sources: Vec<String> = fault.sources.iter().map(NodeId::to_string).collect();
    durable_file::write(&data_dir.join(NOTE), format!("{}\n{}", fault.detail, sources.join(" ")).as_bytes())
}

/// The divergence that is recorded.
pub(super) fn noted(data_dir: &Path) -> Result<Option<Fault>, StartError> {
    let note = data_dir.join(NOTE);
    let text = match std::fs::read(&note) {
        Ok(text) => String::from_utf8_lossy(&text).into_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StartError::Config(format!("{}: {error}", note.display()))),
    };
    let (detail, sources) = text.split_once('\n').unwrap_or((&text, ""));
    Ok(Some(Fault::diverged(detail.to_owned(), sources.split_whitespace().flat_map(str::parse).collect())))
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

    fn judged(voters: usize, answers: &[(NodeId, [Option<u64>; 3])]) -> Verdict {
        let answers = answers.iter().map(|(node, answer)| (*node, answer.to_vec())).collect();
        judge(OWN, &answers, voters)
    }

    #[test]
    fn a_majority_with_the_same_other_data_outvotes_a_node() {
        let other = [Some(30), Some(71), Some(90)];
        let outvoted = Verdict::Outvoted { index: 7, by: vec![2, 3] };
        assert_eq!(judged(3, &[(2, other), (3, other)]), outvoted);
        // One of them may be behind, or this node a learner.
        assert_eq!(judged(3, &[(1, [Some(30), None, None]), (2, other), (3, other)]), outvoted);
        // It shows where the data became another, if that is known.
        let early = [Some(31), Some(71), None];
        assert_eq!(judged(3, &[(2, early), (3, early)]), Verdict::Outvoted { index: 3, by: vec![2, 3] });
    }

    #[test]
    fn without_such_a_majority_it_is_not_known_who_is_wrong() {
        let other = [Some(30), Some(71), None];
        assert_eq!(judged(3, &[(2, other)]), Verdict::Disputed { index: 7, with: vec![2] });
        assert_eq!(judged(2, &[(2, other)]), Verdict::Disputed { index: 7, with: vec![2] });
        assert_eq!(judged(4, &[(2, other), (3, other)]), Verdict::Disputed { index: 7, with: vec![2, 3] });
        // Each has other data than each.
        let third = [None, Some(72), None];
        assert_eq!(judged(3, &[(2, third), (3, other)]), Verdict::Disputed { index: 7, with: vec![2, 3] });
        // Two differ, but behind entries of which not both know.
        let early = [Some(31), None, None];
        assert_eq!(judged(3, &[(2, early), (3, other)]), Verdict::Disputed { index: 3, with: vec![2] });
    }

    #[test]
    fn what_is_not_known_on_both_sides_is_not_compared() {
        assert_eq!(judged(3, &[]), Verdict::Equal);
        assert_eq!(judged(3, &[(2, [None, None, Some(1)]), (3, [Some(30), None, Some(1)])]), Verdict::Equal);
        let short = BTreeMap::from([(2, vec![Some(30)]), (3, Vec::new())]);
        assert_eq!(judge(OWN, &short, 3), Verdict::Equal);
    }
}
