//! Verifies large sets and sorted sets in linear time, by looking up each member on Kiwi.

use adapter_api::error::storage_error;
use adapter_api::keyspace::{Flow, Keyspace, Kind, Point};
use redis_protocol::resp2::types::BytesFrame;

use crate::kiwi::client::{Request, SAFE_ARGS, SAFE_BYTES, numbers};
use crate::kiwi::import::fingerprint::comparable_score;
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
        let max_members = (self.client.safe_reply() / MAX_SCORE_BYTES).min(SAFE_ARGS - 2);
        for (kind, key) in keys {
            let (mut members, mut bytes, mut found) = (Members::new(), 0, Ok(true));
            let mut add = |member: &[u8], score| {
                if members.len() == max_members || bytes > 0 && bytes + member.len() > SAFE_BYTES {
                    found = self.has_members(*kind, key, &std::mem::take(&mut members));
                    self.control.progress.add_bytes(std::mem::take(&mut bytes));
                }
                members.push((member.to_vec(), score));
                bytes += member.len();
                if matches!(found, Ok(true)) { Flow::Continue(()) } else { Flow::Break(()) }
            };
            let visited = match kind {
                Kind::Set => keyspace.set_visit(key, Point(0), &mut |_, member| add(member, 0.0)),
                _ => keyspace.zset_visit(key, Point(0), &mut |_, member, score| add(member, score)),
            };
            visited.map_err(storage_error)?;
            if !found? || !self.has_members(*kind, key, &members)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn has_members(&self, kind: Kind, key: &[u8], members: &Members) -> Result<bool, FlushError> {
        let mut request = Request::new(&[if kind == Kind::Set { b"SMISMEMBER" } else { b"ZMSCORE" }, key]);
        members.iter().for_each(|(member, _)| request.push(member));
        let reply = self.runtime.block_on(self.client.call(request)).map_err(FlushError::Check)?;
        if kind == Kind::Set {
            return Ok(reply == BytesFrame::Array(vec![BytesFrame::Integer(1); members.len()]));
        }
        let expected = members.iter().map(|(_, score)| comparable_score(*score));
        Ok(numbers(reply).is_some_and(|scores| scores.into_iter().map(comparable_score).eq(expected)))
    }
}
