//! The result of a comparison of all content: which members are equal, and the first keys that differ.

use std::collections::{BTreeMap, BTreeSet};

use adapter::command::derived_keys;
use adapter::snapshot::{KeyDigest, SliceStart};
use serde::{Deserialize, Serialize};

use super::verdict::Verdict;
use super::witnesses::Witnesses;
use crate::types::NodeId;

/// The most keys that are named.
const MAX_NAMED_KEYS: usize = 100;

/// What the slices so far have shown.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Tally {
    /// The members that have read every slice. Those of one group are equal in all of them.
    groups: Vec<Vec<NodeId>>,
    /// No slice was read before this log index.
    pub(crate) index: u64,
    /// The first keys that differ. They must stay out of alarms, which are read without credentials.
    pub(crate) named: Vec<String>,
    differing_keys: usize,
    /// The [derived keys](derived_keys) that differ. They are neither named nor counted.
    #[serde(skip)]
    derived: Vec<Vec<u8>>,
}

impl Tally {
    pub(crate) fn new(members: Vec<NodeId>, index: u64) -> Self {
        Self { groups: vec![members], index, named: Vec::new(), differing_keys: 0, derived: Vec::new() }
    }

    pub(crate) fn members(&self) -> Vec<NodeId> {
        self.groups.concat()
    }

    pub(crate) const fn is_equal(&self) -> bool {
        self.groups.len() == 1
    }

    /// Splits the groups by the digests of a slice. A member without one drops out.
    pub(crate) fn split(&mut self, digest: impl Fn(NodeId) -> Option<u64>) {
        let mut groups: BTreeMap<_, Vec<NodeId>> = BTreeMap::new();
        for (number, group) in self.groups.iter().enumerate() {
            for (digest, member) in group.iter().filter_map(|member| Some((digest(*member)?, *member))) {
                groups.entry((number, digest)).or_default().push(member);
            }
        }
        self.groups = groups.into_values().collect();
    }

    /// Records the keys before `end` that are not the same in all slices.
    pub(crate) fn name_keys(&mut self, slices: &[Vec<KeyDigest>], end: Option<SliceStart>) {
        let mut copies: BTreeMap<&KeyDigest, usize> = BTreeMap::new();
        for key in slices.iter().flatten().filter(|key| end.is_none_or(|end| key.at < end)) {
            *copies.entry(key).or_default() += 1;
        }
        copies.retain(|_, copies| *copies < slices.len());
        let keys = copies.keys().map(|key| (key.at, &key.name));
        let (derived, keys): (BTreeSet<_>, _) =
            keys.partition(|(at, name)| derived_keys::contains(at.database, name));
        self.derived.extend(derived.into_iter().map(|(_, name)| name.clone()));
        self.differing_keys += keys.len();
        let names = keys.iter().map(|(at, name)| format!("'{}' (db {})", name.escape_ascii(), at.database));
        self.named.extend(names.take(MAX_NAMED_KEYS - self.named.len()));
    }

    /// The verdict on one of the members.
    pub(crate) fn judge(&self, node: NodeId, witnesses: &Witnesses) -> Verdict {
        let others = || self.groups.iter().filter(|group| !group.contains(&node));
        match self.groups.iter().find(|group| witnesses.are_majority(group)) {
            Some(by) if !by.contains(&node) => Verdict::Outvoted { index: self.index, by: by.clone() },
            None if others().next().is_some() => {
                Verdict::Disputed { index: self.index, with: others().flatten().copied().collect() }
            }
            _ => Verdict::Equal,
        }
    }

    /// Whether the content of `node` is that of a majority of witnesses, or the only one that the cluster has.
    pub(crate) fn confirms(&self, node: NodeId, witnesses: &Witnesses) -> bool {
        let Some(own) = self.groups.iter().find(|group| group.contains(&node)) else { return false };
        let has_all_voters = witnesses.voters.iter().flatten().all(|voter| own.contains(voter));
        witnesses.are_majority(own) || (has_all_voters && self.is_equal())
    }

    /// The derived keys that differ, if nothing else does.
    pub(crate) fn only_derived_keys(&self) -> Option<&[Vec<u8>]> {
        (self.differing_keys == 0 && !self.derived.is_empty()).then_some(&self.derived)
    }

    /// The number of differing keys, for an alarm.
    pub(crate) fn describe(&self) -> String {
        format!("differing keys ({})", self.differing_keys)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_must_be_equal_in_every_slice() {
        let (mut tally, voters) = (Tally::new(vec![1, 2, 3, 4], 9), Witnesses::except(3, &[]));
        tally.split(|member| Some([1, 4].contains(&member).into()));
        assert_eq!(tally.judge(1, &voters), Verdict::Outvoted { index: 9, by: vec![2, 3] });
        assert_eq!(tally.judge(2, &voters), Verdict::Equal);
        tally.split(|member| (member != 4).then_some((member == 3).into()));
        assert_eq!(tally.judge(1, &voters), Verdict::Disputed { index: 9, with: vec![2, 3] });
    }

    #[test]
    fn a_copy_is_confirmed_by_a_majority_of_witnesses_or_by_all_voters() {
        let confirms = |groups: &[&[NodeId]], copies: &[NodeId]| {
            let groups = groups.iter().map(|group| group.to_vec()).collect();
            Tally { groups, ..Tally::new(Vec::new(), 0) }.confirms(1, &Witnesses::except(5, copies))
        };
        assert!(confirms(&[&[1, 2, 3, 4], &[5]], &[1]));
        assert!(!confirms(&[&[1], &[2, 3, 4, 5]], &[1]));
        assert!(!confirms(&[&[1, 2, 3, 4]], &[1, 2]));
        assert!(confirms(&[&[1, 2, 3, 4, 5]], &[1, 2, 3, 4, 5]));
        assert!(!confirms(&[&[1, 2, 3, 4, 5], &[6]], &[1, 2, 3, 4, 5]));
    }

    #[test]
    fn changed_and_missing_keys_are_named_up_to_the_common_end() {
        let at = |point| SliceStart { database: 2, point };
        let key = |point, digest| KeyDigest { at: at(point), name: format!("k\n{point}").into(), digest };
        let mut tally = Tally::new(vec![1, 2], 0);
        tally.name_keys(
            &[vec![key(1, 0), key(2, 0), key(3, 0)], vec![key(1, 0), key(2, 1), key(4, 0)]],
            Some(at(4)),
        );
        assert_eq!(tally.describe(), "differing keys (2)");
        assert_eq!(tally.named.join(", "), r"'k\n2' (db 2), 'k\n3' (db 2)");
        tally.name_keys(&[(0..200).map(|point| key(point, 0)).collect(), Vec::new()], None);
        assert_eq!((tally.named.len(), tally.differing_keys), (MAX_NAMED_KEYS, 202));
    }
}
