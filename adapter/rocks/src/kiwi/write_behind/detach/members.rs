//! Looks up the members of sets and sorted sets on Kiwi, which takes linear time.

use std::sync::Arc;

use adapter_api::error::storage_error;
use adapter_api::keyspace::{Flow, Keyspace, Kind, Point};
use redis_protocol::resp2::types::BytesFrame;
use tokio::task::JoinSet;

use super::{AT_ONCE, join_writes};
use crate::kiwi::client::{Client, Request, RequestPacker, SAFE_ARGS, SAFE_BYTES, numbers};
use crate::kiwi::import::fingerprint::{SMALL_SCORE, comparable_score};
use crate::kiwi::write_behind::Worker;
use crate::kiwi::write_behind::error::FlushError;

/// The longest score in a reply. Kiwi prints no exponents.
const MAX_SCORE_BYTES: usize = 340;

/// The members of one request with their scores, which are 0 in a set.
type Members = Vec<(Vec<u8>, f64)>;

impl Worker {
    /// Whether Kiwi has every member of these keys of database 0.
    pub(super) fn has_all_members(
        &self,
        keyspace: &dyn Keyspace,
        keys: &[(Kind, Vec<u8>)],
    ) -> Result<bool, FlushError> {
        keyspace.select(0);
        for (kind, key) in keys {
            if !self.all_batches(keyspace, *kind, key, |members| self.has_members(*kind, key, &members))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Makes the scores of these sorted sets exact. Kiwi has ignored every change below 2.2e-16.
    pub(super) fn correct_scores(&self, keyspace: &dyn Keyspace, keys: &[Vec<u8>]) -> Result<(), FlushError> {
        let mut running = JoinSet::new();
        for key in keys {
            self.all_batches(keyspace, Kind::SortedSet, key, |mut members| {
                members.retain(|(_, score)| score.abs() < SMALL_SCORE);
                if !members.is_empty() {
                    running.spawn_on(correct(Arc::clone(&self.client), key.clone(), members), &self.runtime);
                }
                if running.len() == AT_ONCE {
                    self.runtime.block_on(join_writes(std::mem::take(&mut running)))?;
                }
                Ok(true)
            })?;
        }
        self.runtime.block_on(join_writes(running))
    }

    /// Passes the members of a key to `check`, as many as fit into a request, until that returns false.
    fn all_batches(
        &self,
        keyspace: &dyn Keyspace,
        kind: Kind,
        key: &[u8],
        mut check: impl FnMut(Members) -> Result<bool, FlushError>,
    ) -> Result<bool, FlushError> {
        let max_members = (self.client.safe_reply() / MAX_SCORE_BYTES).min(SAFE_ARGS - 2);
        let (mut members, mut bytes, mut passed) = (Members::new(), 0, Ok(true));
        let mut add = |member: &[u8], score| {
            if members.len() == max_members || bytes > 0 && bytes + member.len() > SAFE_BYTES {
                passed = check(std::mem::take(&mut members));
                self.control.progress.add_bytes(std::mem::take(&mut bytes));
            }
            members.push((member.to_vec(), score));
            bytes += member.len();
            if matches!(passed, Ok(true)) { Flow::Continue(()) } else { Flow::Break(()) }
        };
        let visited = match kind {
            Kind::Set => keyspace.set_visit(key, Point(0), &mut |_, member| add(member, 0.0)),
            _ => keyspace.zset_visit(key, Point(0), &mut |_, member, score| add(member, score)),
        };
        visited.map_err(storage_error)?;
        Ok(passed? && check(members)?)
    }

    fn has_members(&self, kind: Kind, key: &[u8], members: &Members) -> Result<bool, FlushError> {
        let reply =
            self.runtime.block_on(self.client.call(lookup(kind, key, members))).map_err(FlushError::Check)?;
        if kind == Kind::Set {
            return Ok(reply == BytesFrame::Array(vec![BytesFrame::Integer(1); members.len()]));
        }
        let expected = members.iter().map(|(_, score)| comparable_score(*score));
        Ok(numbers(reply).is_some_and(|scores| scores.into_iter().map(comparable_score).eq(expected)))
    }
}

fn lookup(kind: Kind, key: &[u8], members: &Members) -> Request {
    let mut request = Request::new(&[if kind == Kind::Set { b"SMISMEMBER" } else { b"ZMSCORE" }, key]);
    members.iter().for_each(|(member, _)| request.push(member));
    request
}

/// Removes each member whose score differs on Kiwi, and adds it again.
async fn correct(client: Arc<Client>, key: Vec<u8>, members: Members) -> Result<(), FlushError> {
    let stored =
        numbers::<f64>(client.call(lookup(Kind::SortedSet, &key, &members)).await?).unwrap_or_default();
    let (mut removes, mut adds) =
        (RequestPacker::new(&[b"ZREM", &key]), RequestPacker::new(&[b"ZADD", &key]));
    for (at, (member, score)) in members.iter().enumerate() {
        if stored.get(at) != Some(score) {
            removes.push(&[member]);
            adds.push(&[format!("{score:e}").as_bytes(), member]);
        }
    }
    client.call_all([removes.finish(), adds.finish()].concat()).await?;
    Ok(())
}
