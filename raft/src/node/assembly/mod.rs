//! How nodes with one identical configuration, `cluster.join` and `cluster.size`, become one cluster.
//!
//! A node without an identity resolves `cluster.join` ([`crate::discovery::roll`]), asks every address what is there
//! ([`survey`]), and takes the step that [`decide`] returns:
//! - if a member of a cluster answers, it joins that cluster;
//! - if exactly `cluster.size` addresses are listed, and all are empty and have resolved the same list, the first of
//!   them picks a random cluster id and enrolls as a founder;
//! - a node that finds a founder enrolls too, with its position in the list as its id.
//!
//! Founders go through [`super::bootstrap`] like static members, so the cluster forms only when an empty data directory
//! at every listed address is durably bound to its id. Only listed nodes found or join. A second cluster would therefore
//! need the directories of all members of the first. Silence never counts as empty.
//!
//! A listed member that was removed comes back as a new one ([`removal`]).

pub(super) mod removal;
pub(super) mod survey;

use std::collections::BTreeMap;

use conf::ClusterConfig;

use self::survey::Seen;
use crate::discovery::roll::ResolvedSeeds;
use crate::types::{Members, NodeId, Peer};

/// What a node without an identity does next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Joins through the members at these addresses.
    Join(Vec<String>),
    /// Enrolls under `id` as a founder of `cluster`, or of a new cluster if that is `None`.
    Found { id: NodeId, cluster: Option<String> },
    /// Retries later, for this reason.
    Wait(String),
}

/// The founders, numbered from 1 in the order of their resolved addresses.
pub(super) fn founders(roll: &ResolvedSeeds) -> Members {
    (1..)
        .zip(&roll.addresses)
        .map(|(id, raft)| (id, Peer { raft: raft.clone(), ..Peer::default() }))
        .collect()
}

/// The token that an empty node sends in the handshake instead of an id, to agree to be the founder at `index` of this
/// address list.
pub(super) fn consent(config: &ClusterConfig, roll: &ResolvedSeeds, index: usize) -> NodeId {
    let terms = format!("{} {} {index} {}", config.cluster.id, config.cluster.size, roll.addresses.join(","));
    // Above every node id.
    xxhash_rust::xxh3::xxh3_64(terms.as_bytes()) | 1 << 63
}

/// The next step. `seen` is the survey of the other addresses; `is_empty` says that this node holds no cluster's data.
pub(super) fn decide(
    config: &ClusterConfig,
    roll: &ResolvedSeeds,
    seen: &BTreeMap<String, Seen>,
    is_empty: bool,
) -> Step {
    let (size, found) = (config.cluster.size, roll.addresses.len());
    let miscounted =
        || Step::Wait(format!("cluster.join resolves to {found} nodes, but cluster.size is {size}"));
    let own = match &roll.own {
        _ if found > size => return miscounted(),
        Ok(own) => *own,
        Err(unplaced) => return Step::Wait(unplaced.to_string()),
    };
    let members = seen.iter().filter(|(_, seen)| matches!(seen, Seen::Member { .. }));
    let members: Vec<String> = members.map(|(address, _)| address.clone()).collect();
    if !members.is_empty() {
        return Step::Join(members);
    }
    if found < size {
        return miscounted();
    }
    if !is_empty {
        return Step::Wait("it was removed, and no member of its cluster answers".to_owned());
    }
    let (id, mut obstacles) = (own as NodeId + 1, Vec::new());
    for (index, address) in roll.addresses.iter().enumerate().filter(|(index, _)| *index != own) {
        match seen.get(address) {
            Some(Seen::Founder { cluster, founders }) if *founders == size => {
                return Step::Found { id, cluster: Some(cluster.clone()) };
            }
            Some(Seen::Vacant { consent: given }) if *given == consent(config, roll, index) => {}
            Some(Seen::Unknown(reason)) => obstacles.push(reason.clone()),
            _ => obstacles
                .push(format!("{address} has old data, or does not see the same nodes and cluster.size")),
        }
    }
    if !obstacles.is_empty() {
        return Step::Wait(format!("a new cluster needs all {size} nodes: {}", obstacles.join("; ")));
    }
    match own {
        0 => Step::Found { id, cluster: None },
        _ => Step::Wait(format!("{} is about to form the cluster", roll.addresses[0])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Goes through every state of three other nodes, for each position and size.
    #[test]
    fn a_cluster_begins_only_at_the_first_address_and_with_the_consent_of_all() {
        let addresses: Vec<String> = ["a:1", "b:1", "c:1", "d:1"].map(str::to_owned).into();
        let mut beginnings = Vec::new();
        for (size, own, is_empty) in
            (3..=5).flat_map(|size| (0..4).flat_map(move |own| [(size, own, true), (size, own, false)]))
        {
            let mut config = ClusterConfig::default();
            config.cluster.size = size;
            let roll = ResolvedSeeds { addresses: addresses.clone(), own: Ok(own) };
            for states in 0..6_u32.pow(3) {
                let others = (0..4).filter(|index| *index != own).zip(0..);
                let state = |(index, digit): (usize, u32)| {
                    let seen = match states / 6_u32.pow(digit) % 6 {
                        0 => Seen::Vacant { consent: consent(&config, &roll, index) },
                        // The node of another address, as when two names lead to one machine.
                        1 => Seen::Vacant { consent: consent(&config, &roll, own) },
                        2 => Seen::Vacant { consent: 0 },
                        3 => Seen::Unknown("silent".to_owned()),
                        4 => Seen::Founder { cluster: "new".to_owned(), founders: 4 },
                        _ => Seen::Member { cluster: "old".to_owned(), has_removed_asker: false },
                    };
                    (addresses[index].clone(), seen)
                };
                let seen: BTreeMap<String, Seen> = others.map(state).collect();
                let has_member = seen.values().any(|seen| matches!(seen, Seen::Member { .. }));
                match decide(&config, &roll, &seen, is_empty) {
                    Step::Found { cluster: None, .. } => beginnings.push((size, own, is_empty, states)),
                    Step::Found { id, cluster: Some(cluster) } => {
                        assert_eq!((size, id, &*cluster), (4, own as NodeId + 1, "new"));
                        assert!(is_empty && !has_member);
                    }
                    Step::Join(_) => assert!(has_member && size >= 4),
                    Step::Wait(_) => assert!(!has_member || size == 3),
                }
            }
        }
        assert_eq!(beginnings, [(4, 0, true, 0)]);
    }
}
