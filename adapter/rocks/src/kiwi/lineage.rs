//! The marker that ties a Kiwi to a member of one cluster, so that the member's successor may reclaim it.
//!
//! A cluster's name proves nothing: a cluster that is created anew may have the same one, while the Kiwis hold the only
//! copy of the old data. So the marker lists the random ids of the members' data directories.

use std::fmt;

use adapter_api::MemberIdentity;

/// The content of the marker: `owner node directory witness…`, in hexadecimal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lineage {
    /// The id in the ownership markers.
    pub(super) owner: u128,
    node: u64,
    directory: u128,
    /// The data directories of the other members.
    witnesses: Vec<u128>,
}

impl Lineage {
    /// The marker of a node, once it is among the members.
    pub(super) fn of(owner: u128, own: MemberIdentity, members: &[MemberIdentity]) -> Option<Self> {
        let directory = own.directory.filter(|_| members.iter().any(|member| member.node == own.node))?;
        let others = members.iter().filter(|member| member.node != own.node);
        Some(Self {
            owner,
            node: own.node,
            directory,
            witnesses: others.filter_map(|member| member.directory).collect(),
        })
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let numbers: Vec<u128> =
            text.split(' ').map(|word| u128::from_str_radix(word, 16).ok()).collect::<Option<_>>()?;
        let ([owner, node, directory], witnesses) = numbers.split_first_chunk()?;
        Some(Self {
            owner: *owner,
            node: u64::try_from(*node).ok()?,
            directory: *directory,
            witnesses: witnesses.to_vec(),
        })
    }

    /// Whether the marker was written by `own` with an earlier index, or by a member that left its cluster before `own`
    /// joined.
    pub(super) fn passes_to(&self, own: MemberIdentity, members: &[MemberIdentity]) -> bool {
        let is_member = |node| members.iter().any(|member| member.node == node);
        let is_witness =
            |member: &MemberIdentity| member.directory.is_some_and(|id| self.witnesses.contains(&id));
        // A writer that knew this node may have joined after the last membership that is applied here.
        let has_left = is_member(own.node) && !is_member(self.node) && !is_witness(&own);
        own.directory == Some(self.directory) || has_left && members.iter().any(is_witness)
    }
}

impl fmt::Display for Lineage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x} {:x} {:x}", self.owner, self.node, self.directory)?;
        self.witnesses.iter().try_for_each(|witness| write!(f, " {witness:x}"))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test fails by panicking")]
mod tests {
    use super::*;

    fn member(cluster: u128, node: u64) -> MemberIdentity {
        MemberIdentity { node, directory: Some(cluster << 64 | u128::from(node)) }
    }

    #[test]
    fn only_the_same_node_or_a_successor_in_the_same_cluster_may_reclaim() {
        let written = Lineage::of(7, member(1, 3), &[1, 2, 3].map(|node| member(1, node))).unwrap();
        let marker = Lineage::parse(&written.to_string()).unwrap();
        assert_eq!(marker, written);
        for (case, cluster, own, members, expected) in [
            ("the index was lost", 1, 3, &[1, 2, 3][..], true),
            ("the node was replaced", 1, 4, &[1, 2, 4], true),
            ("the owner is still a member", 1, 4, &[1, 2, 3, 4], false),
            ("an old membership is being replayed", 1, 4, &[1, 2], false),
            ("a lagging member", 1, 2, &[1, 2], false),
            ("a new cluster with the same ids", 2, 3, &[1, 2, 3], false),
            ("a replacement in another cluster", 2, 4, &[1, 2, 4], false),
        ] {
            let members: Vec<_> = members.iter().map(|node| member(cluster, *node)).collect();
            assert_eq!(marker.passes_to(member(cluster, own), &members), expected, "{case}");
        }
        assert_eq!(["", "1 2", "1 2 x"].map(Lineage::parse), [None, None, None]);
    }
}
