//! Body encodings. Bodies with entries or commands use custom framing, so that those are neither copied nor parsed in
//! transit. All others use postcard.
//!
//! ```text
//! append  := vote | log id? prev | log id? commit | matched u64 | count u32 | entry frame * count  (see crate::codec)
//! vote    := term u64 | node u64 | committed u8
//! log id? := present u8 | term u64 | node u64 | index u64
//! propose := process u64 | deadline u64 | count u32 | group * count | label?  (see crate::time::remote_clock, crate::dedup)
//! group   := milliseconds before the deadline u32 | commands u32 | length u32 | bytes
//! appended := the response, in postcard | lease promise, milliseconds, in postcard
//! status  := the report, in postcard | busy, milliseconds, in postcard | alarms and pace, in postcard
//! ```
//! `matched` is the follower's [match index](crate::replication::matched). All numbers are little-endian.

use std::time::Duration;

use adapter::CommandBuffer;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::{CommittedLeaderId, LeaderId};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::message::{Forwarded, StatusReport};
use crate::TypeConfig;
use crate::codec::decode_entry;
use crate::dedup::decode_label;
use crate::report::status::Busy;
use crate::time::remote_clock::Reading;
use crate::types::Peer;
use crate::types::{LogId, NodeId, Vote};

/// The length of an append header.
const APPEND_HEADER: usize = 17 + 25 + 25 + 8 + 4;

/// A body cannot be decoded.
#[derive(Debug, thiserror::Error)]
#[error("malformed body: {0}")]
pub(crate) struct Malformed(pub(crate) String);

/// Finds an entry or previous log ID from a later leader than the request's vote. A deposed leader may read its
/// successor's entries from its own log before it notices (openraft 0.9.26). Sent under its own vote, they would count
/// as entries that it has replicated.
pub(crate) fn newer_than_vote(rpc: &AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
    let ids = rpc.entries.iter().map(|entry| entry.log_id).chain(rpc.prev_log_id);
    ids.into_iter().find(|id| id.leader_id > rpc.vote.leader_id)
}

/// A decoded append request.
#[derive(Debug)]
pub(crate) struct Append {
    pub(crate) rpc: AppendEntriesRequest<TypeConfig>,
    /// The receiver's match index according to the leader; 0 if unknown.
    pub(crate) matched: u64,
}

/// Encodes the header of an append with `entries` entries, for a follower whose match index is `matched`.
pub(crate) fn append_header(rpc: &AppendEntriesRequest<TypeConfig>, matched: u64, entries: usize) -> Bytes {
    let mut out = BytesMut::with_capacity(APPEND_HEADER);
    put_vote(&rpc.vote, &mut out);
    put_log_id(rpc.prev_log_id.as_ref(), &mut out);
    put_log_id(rpc.leader_commit.as_ref(), &mut out);
    out.put_u64_le(matched);
    out.put_u32_le(entries as u32);
    out.freeze()
}

/// Decodes an append request; the entries' batches are slices of `body`. One with an entry that is newer than its
/// vote is refused.
pub(crate) fn decode_append(mut body: Bytes) -> Result<Append, Malformed> {
    if body.len() < APPEND_HEADER {
        return Err(Malformed("shorter than its header".to_owned()));
    }
    let vote = get_vote(&mut body);
    let prev_log_id = get_log_id(&mut body);
    let leader_commit = get_log_id(&mut body);
    let matched = body.get_u64_le();
    let count = body.get_u32_le();
    let mut entries = Vec::new();
    for _ in 0..count {
        entries.push(decode_entry(&mut body).map_err(|error| Malformed(error.to_string()))?);
    }
    if !body.is_empty() {
        return Err(Malformed("bytes after the last entry".to_owned()));
    }
    let rpc = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit };
    match newer_than_vote(&rpc) {
        None => Ok(Append { rpc, matched }),
        Some(entry) => {
            tracing::warn!(vote = %rpc.vote, %entry, "an append was refused: its entry is newer than its vote");
            Err(Malformed(format!("the entry {entry} is newer than the vote {}", rpc.vote)))
        }
    }
}

/// Encodes an append response and the follower's lease promise: how long it will not vote for another node.
pub(crate) fn encode_appended(answer: &AppendEntriesResponse<NodeId>, promise: Duration) -> Vec<u8> {
    encode(&(answer, u32::try_from(promise.as_millis()).unwrap_or(0)))
}

/// Decodes an append response and its lease promise.
pub(crate) fn decode_appended(body: &[u8]) -> Result<(AppendEntriesResponse<NodeId>, Duration), Malformed> {
    let (answer, promise_ms): (_, u32) = decode(body)?;
    Ok((answer, Duration::from_millis(promise_ms.into())))
}

/// Encodes a status response.
pub(crate) fn encode_status(report: &StatusReport) -> Vec<u8> {
    encode(&(report, report.status.busy.as_millis(), &report.status.alarms, report.pace))
}

/// Decodes a status response.
pub(crate) fn decode_status(body: &[u8]) -> Result<StatusReport, Malformed> {
    let (mut report, busy, alarms, pace): (StatusReport, _, _, _) = decode(body)?;
    (report.status.busy, report.status.alarms, report.pace) = (Busy::from_millis(busy), alarms, pace);
    Ok(report)
}

/// Encodes a member's entry for the leader. The labels follow it, where the previous release ignores them.
pub(crate) fn encode_place(place: &Peer) -> Vec<u8> {
    encode(&(Peer { zone: String::new(), site: String::new(), ..place.clone() }, &place.zone, &place.site))
}

pub(crate) fn decode_place(body: &[u8]) -> Result<Peer, Malformed> {
    decode(body)
        .map(|(place, zone, site): (Peer, _, _)| Peer { zone, site, ..place })
        .or_else(|_| decode(body))
}

pub(crate) fn encode_vote(vote: &Vote) -> Bytes {
    let mut out = BytesMut::with_capacity(17);
    put_vote(vote, &mut out);
    out.freeze()
}

pub(crate) fn decode_vote(mut body: Bytes) -> Result<Vote, Malformed> {
    if body.len() != 17 {
        return Err(Malformed("a vote has 17 bytes".to_owned()));
    }
    Ok(get_vote(&mut body))
}

/// Encodes groups of commands for the leader. Each group's deadline is `deadline`, on the leader's clock, minus the
/// group's duration. An expired group is not proposed.
pub(crate) fn encode_groups<'a>(
    deadline: Reading,
    groups: impl ExactSizeIterator<Item = (Duration, &'a CommandBuffer)>,
    label: Option<Vec<u8>>,
) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u64_le(deadline.process);
    out.put_u64_le(deadline.ms);
    out.put_u32_le(groups.len() as u32);
    for (earlier, group) in groups {
        out.reserve(12 + group.bytes().len());
        out.put_u32_le(u32::try_from(earlier.as_millis()).unwrap_or(u32::MAX));
        out.put_u32_le(group.count());
        out.put_u32_le(group.bytes().len() as u32);
        out.put_slice(group.bytes());
    }
    out.put_slice(&label.unwrap_or_default());
    out.freeze()
}

/// Decodes groups of commands for the leader, each with its deadline.
pub(crate) fn decode_groups(mut body: &[u8]) -> Result<Vec<Forwarded>, Malformed> {
    let cut = |_| Malformed("truncated".to_owned());
    let process = body.try_get_u64_le().map_err(cut)?;
    let deadline = Reading { process, ms: body.try_get_u64_le().map_err(cut)? };
    let count = body.try_get_u32_le().map_err(cut)?;
    let mut groups = Vec::new();
    for _ in 0..count {
        let earlier = Duration::from_millis(body.try_get_u32_le().map_err(cut)?.into());
        let commands = body.try_get_u32_le().map_err(cut)?;
        let length = body.try_get_u32_le().map_err(cut)? as usize;
        let Some((bytes, rest)) = body.split_at_checked(length) else {
            return Err(Malformed("truncated".to_owned()));
        };
        body = rest;
        let group = CommandBuffer::decode(bytes, commands).map_err(|error| Malformed(error.to_string()))?;
        groups.push((deadline.earlier(earlier), group, None));
    }
    if !body.is_empty() {
        let parts = decode_label(body).filter(|parts| parts.len() == groups.len());
        let parts = parts.ok_or_else(|| Malformed("bytes after the last group".to_owned()))?;
        groups.iter_mut().zip(parts).for_each(|((.., ticket), part)| *ticket = part.ticket);
    }
    Ok(groups)
}

/// Encodes with postcard, which cannot fail for these plain data types. If it did, the peer would reject the empty
/// body.
pub(crate) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    postcard::to_vec(value).unwrap_or_default()
}

/// Decodes with postcard.
pub(crate) fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, Malformed> {
    postcard::from_bytes(body).map_err(|error| Malformed(error.to_string()))
}

fn put_vote(vote: &Vote, out: &mut BytesMut) {
    out.put_u64_le(vote.leader_id.term);
    out.put_u64_le(vote.leader_id.node_id);
    out.put_u8(u8::from(vote.committed));
}

fn get_vote(body: &mut Bytes) -> Vote {
    let leader_id = LeaderId::new(body.get_u64_le(), body.get_u64_le());
    Vote { leader_id, committed: body.get_u8() != 0 }
}

fn put_log_id(log_id: Option<&LogId>, out: &mut BytesMut) {
    out.put_u8(u8::from(log_id.is_some()));
    let log_id = log_id.copied().unwrap_or_default();
    out.put_u64_le(log_id.leader_id.term);
    out.put_u64_le(log_id.leader_id.node_id);
    out.put_u64_le(log_id.index);
}

fn get_log_id(body: &mut Bytes) -> Option<LogId> {
    let present = body.get_u8() != 0;
    let leader_id = CommittedLeaderId::new(body.get_u64_le(), body.get_u64_le());
    let log_id = LogId::new(leader_id, body.get_u64_le());
    present.then_some(log_id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::encode_entry;
    use crate::types::Entry;
    use adapter::Batch;
    use openraft::EntryPayload;

    #[test]
    fn a_status_ends_with_the_busy_time_the_alarms_and_the_pace() {
        let storage = adapter::Health { ok: true, detail: String::new(), bytes: 0 };
        let config = conf::ClusterConfig::default();
        let mut status =
            crate::report::status::NodeStatus::of_process(&config, storage, std::time::Instant::now());
        (status.process_id, status.busy) = (77, Busy::from_millis(99));
        let body = encode_status(&StatusReport {
            status,
            matched: None,
            leads: true,
            removed: false,
            pace: Default::default(),
        });
        assert_eq!(body[body.len() - 8..], [77, 0, 1, 0, 99, 0, 0, 0]);
        assert_eq!(decode_status(&body).unwrap().status.busy.as_millis(), 99);
    }

    fn request() -> AppendEntriesRequest<TypeConfig> {
        let id = |index| LogId::new(CommittedLeaderId::new(3, 2), index);
        let mut group = CommandBuffer::default();
        group.push(&[b"SET", b"k", b"v"]);
        let batch = Batch::new(1, 2, [&group]);
        AppendEntriesRequest {
            vote: Vote::new_committed(3, 2),
            prev_log_id: Some(id(6)),
            entries: vec![
                Entry { log_id: id(7), payload: EntryPayload::Blank },
                Entry { log_id: id(8), payload: EntryPayload::Normal(batch) },
            ],
            leader_commit: None,
        }
    }

    fn encoded(rpc: &AppendEntriesRequest<TypeConfig>) -> Bytes {
        let mut body = BytesMut::from(&append_header(rpc, 5, rpc.entries.len())[..]);
        rpc.entries.iter().for_each(|entry| encode_entry(entry, &mut body));
        body.freeze()
    }

    #[test]
    fn an_append_request_round_trips() {
        let rpc = request();
        let Append { rpc: seen, matched } = decode_append(encoded(&rpc)).unwrap();
        assert_eq!((format!("{rpc:?}"), 5), (format!("{seen:?}"), matched));
    }

    #[test]
    fn the_append_format_is_stable() {
        let header = append_header(&request(), 5, 2);
        assert_eq!(header.len(), 79);
        assert_eq!(header[67..], [5, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0], "the match index and the count");
    }

    #[test]
    fn a_deposed_leaders_append_with_its_successors_entries_is_refused() {
        let id = |term, node, index| LogId::new(CommittedLeaderId::new(term, node), index);
        let mut rpc = request();
        rpc.entries.push(Entry { log_id: id(4, 1, 9), payload: EntryPayload::Blank });
        assert_eq!(newer_than_vote(&rpc), Some(id(4, 1, 9)));
        let refused = decode_append(encoded(&rpc)).unwrap_err().to_string();
        assert!(refused.contains("is newer than the vote"), "{refused}");
        // Also refused: a higher leader ID in the same term, and a newer previous log ID.
        rpc.entries = vec![Entry { log_id: id(3, 3, 7), payload: EntryPayload::Blank }];
        assert!(decode_append(encoded(&rpc)).is_err());
        (rpc.entries, rpc.prev_log_id) = (Vec::new(), Some(id(4, 1, 8)));
        assert!(decode_append(encoded(&rpc)).is_err());
        rpc.vote = Vote::new_committed(4, 1);
        assert!(decode_append(encoded(&rpc)).is_ok());
    }

    #[test]
    fn bodies_cut_anywhere_are_errors_and_not_panics() {
        let body = encoded(&request());
        for length in 0..body.len() {
            assert!(decode_append(body.slice(..length)).is_err(), "cut at {length}");
        }
        let mut group = CommandBuffer::default();
        group.push(&[b"GET", b"k"]);
        let deadline = Reading { process: 3, ms: 700 };
        let earlier = [0, 40].map(Duration::from_millis);
        let body = encode_groups(deadline, earlier.into_iter().zip([&group, &group]), None);
        for length in 0..body.len() {
            assert!(decode_groups(&body[..length]).is_err(), "cut at {length}");
        }
        let groups = decode_groups(&body).unwrap();
        let deadlines: Vec<Reading> = groups.iter().map(|(deadline, ..)| *deadline).collect();
        assert_eq!(deadlines, [deadline, Reading { ms: 660, ..deadline }]);
        assert!(groups.iter().all(|(_, arrived, _)| arrived.bytes() == group.bytes()));
    }

    #[test]
    fn an_append_response_round_trips() {
        let promise = Duration::from_millis(600);
        for answer in [AppendEntriesResponse::Success, AppendEntriesResponse::HigherVote(Vote::new(5, 9))] {
            let body = encode_appended(&answer, promise);
            let (seen, promised) = decode_appended(&body).unwrap();
            assert_eq!((format!("{seen:?}"), promised), (format!("{answer:?}"), promise));
        }
        assert!(decode_appended(&[]).is_err());
    }

    #[test]
    fn a_vote_round_trips() {
        let vote = Vote::new(5, 9);
        assert_eq!(decode_vote(encode_vote(&vote)).unwrap(), vote);
        assert!(decode_vote(Bytes::from_static(b"short")).is_err());
    }
}
