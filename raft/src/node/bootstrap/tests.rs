//! Tests of the admission decision.

use super::*;
use crate::network::message::RequesterInfo;
use crate::types::Vote;

const MINE: DataId = DataId(1);

fn beginning() -> InitialState {
    InitialState { members: BTreeSet::from([1, 2, 3]), ..InitialState::default() }
}

/// Node 1 of three.
fn me() -> Newcomer {
    Newcomer { id: 1, data: MINE, beginning: beginning(), may_form: true }
}

fn introduction(id: NodeId, term: u64, stage: Stage, asker: RequesterInfo) -> Answer {
    Answer::Given(Introduction {
        data: DataId(u128::from(id)),
        vote: Vote::new_committed(term, id),
        stage,
        asker,
        standing: None,
        newest: crate::version::CURRENT,
    })
}

fn empty(id: NodeId) -> Answer {
    let stage = Stage::Empty { beginning: beginning(), runs: false };
    Answer::Given(Introduction {
        data: DataId(u128::from(id)),
        vote: Vote::default(),
        stage,
        asker: RequesterInfo::default(),
        standing: None,
        newest: crate::version::CURRENT,
    })
}

fn member(id: NodeId, term: u64, leads: bool, asker: RequesterInfo) -> Answer {
    introduction(id, term, Stage::Member { leads, voters: vec![beginning().members] }, asker)
}

/// A follower of node 2.
fn follower(id: NodeId, term: u64) -> Answer {
    let stage = Stage::Member { leads: false, voters: vec![beginning().members] };
    let vote = Vote::new_committed(term, 2);
    Answer::Given(Introduction {
        data: DataId(u128::from(id)),
        vote,
        stage,
        asker: RequesterInfo::default(),
        standing: None,
        newest: crate::version::CURRENT,
    })
}

fn leader(id: NodeId, term: u64) -> Answer {
    member(id, term, true, RequesterInfo::default())
}

fn known_as(data: u128) -> RequesterInfo {
    RequesterInfo { data: Some(DataId(data)), ..RequesterInfo::default() }
}

fn decided(two: Answer, three: Answer) -> Option<Result<Admission, StartError>> {
    decide(&me(), &Answers::from([(2, two), (3, three)]))
}

fn wiped(decision: Option<Result<Admission, StartError>>) -> String {
    match decision.unwrap() {
        Err(StartError::Wiped { node: 1, how }) => how,
        other => format!("not wiped: {other:?}"),
    }
}

#[test]
fn a_cluster_is_formed_when_every_member_has_said_that_it_is_empty() {
    let data = || (1..=3).map(|id| (id, DataId(u128::from(id)))).collect();
    for (newest, version) in [(0, 0), (version::CURRENT, version::CURRENT), (u16::MAX, version::CURRENT)] {
        let three = Answer::Given(Introduction { newest, ..empty(3).given().unwrap().clone() });
        assert_eq!(
            decided(empty(2), three).unwrap().unwrap(),
            Admission::Form(Founders { data: data(), version })
        );
    }
    for missing in [Answer::Nothing, Answer::Starting, Answer::Refusal("401".to_owned()), follower(3, 1)] {
        assert!(decided(empty(2), missing.clone()).is_none(), "{missing:?}");
    }
    let alone = Newcomer { beginning: InitialState { members: BTreeSet::from([1]), ..beginning() }, ..me() };
    assert!(matches!(decide(&alone, &Answers::new()), Some(Ok(Admission::Form(_)))));
}

#[test]
fn a_node_that_is_starting_is_waited_for_and_not_taken_for_empty() {
    assert!(decided(Answer::Starting, Answer::Starting).is_none());
    assert!(decided(Answer::Starting, Answer::Nothing).is_none());
}

#[test]
fn any_member_refuses_a_node_with_a_different_data_directory() {
    for (leads, data, refused) in [(false, 9, true), (true, 9, true), (true, 1, false)] {
        let decision = decided(member(2, 4, leads, known_as(data)), follower(3, 4));
        let how = wiped(decision);
        assert_eq!(how == "node 2 has recorded a different data directory for it", refused, "{how}");
    }
}

#[test]
fn a_node_that_lost_its_data_is_refused() {
    let known = RequesterInfo { matched: Some(7), ..RequesterInfo::default() };
    let how = wiped(decided(member(2, 4, true, known), follower(3, 4)));
    assert_eq!(how, "the cluster has seen its log up to index 7");
    let removed = RequesterInfo { removed: true, ..RequesterInfo::default() };
    let decision = decided(member(2, 4, false, removed), Answer::Nothing).unwrap();
    assert!(matches!(decision, Err(StartError::Removed { node: 1 })), "{decision:?}");
}

#[test]
fn the_latest_leader_decides() {
    // Node 2 is a partitioned stale leader; node 3 is the current leader and has replicated entries to this node.
    let known = RequesterInfo { matched: Some(7), ..RequesterInfo::default() };
    assert_eq!(
        wiped(decided(leader(2, 4), member(3, 5, true, known))),
        "the cluster has seen its log up to index 7"
    );
}

#[test]
fn a_leader_is_believed_only_with_a_majority_that_has_seen_no_later_vote() {
    assert!(decided(leader(2, 4), Answer::Nothing).is_none(), "its majority may have been this node");
    assert!(decided(leader(2, 4), Answer::Starting).is_none());
    assert!(decided(leader(2, 4), follower(3, 5)).is_none(), "node 3 has voted in a later term");
    assert_eq!(decided(leader(2, 4), follower(3, 4)).unwrap().unwrap(), Admission::Join);
}

#[test]
fn a_node_that_its_leader_does_not_count_as_a_voter_joins_at_once() {
    let voters = vec![BTreeSet::from([2, 3])];
    let said = introduction(2, 4, Stage::Member { leads: true, voters }, RequesterInfo::default());
    assert_eq!(decided(said, Answer::Nothing).unwrap().unwrap(), Admission::Join);
}

#[test]
fn one_of_two_voters_cannot_be_new_where_the_other_leads() {
    let pair = BTreeSet::from([1, 2]);
    let me = Newcomer { beginning: InitialState { members: pair.clone(), ..beginning() }, ..me() };
    let said =
        introduction(2, 4, Stage::Member { leads: true, voters: vec![pair] }, RequesterInfo::default());
    let how = wiped(decide(&me, &Answers::from([(2, said)])));
    assert_eq!(how, "its cluster cannot commit anything without it");
}

#[test]
fn members_with_different_initial_states_form_no_cluster() {
    let says = |beginning| {
        let stage = Stage::Empty { beginning, runs: false };
        match decided(empty(2), introduction(3, 0, stage, RequesterInfo::default())).unwrap() {
            Err(StartError::OtherBeginning { node: 3, how }) => how,
            other => format!("{other:?}"),
        }
    };
    let other_members = InitialState { members: BTreeSet::from([3, 4, 5]), ..beginning() };
    assert_eq!(says(other_members), "its cluster.members are {3, 4, 5}, and this node's are {1, 2, 3}");
    let restored = InitialState { origin: "f00d".to_owned(), base: 9, ..beginning() };
    assert_eq!(says(restored), "it was restored from a backup, and this node was not");
}

#[test]
fn a_node_that_joined_forms_nothing() {
    let joined = Newcomer { may_form: false, ..me() };
    assert!(decide(&joined, &Answers::from([(2, empty(2)), (3, empty(3))])).is_none());
}

#[test]
fn a_node_that_no_member_accepts_fails_to_start() {
    let refused = decided(Answer::Refusal("401".to_owned()), Answer::Nothing).unwrap();
    assert!(matches!(refused, Err(StartError::Stranger { .. })));
}
