//! XDEL, XDELEX, XACKDEL.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::KeyspaceMut;

use super::group::OpenGroup;
use super::id::parse;
use super::records::Group;
use super::references::{Policy, References};
use super::{Head, Id, entries};
use crate::command::arg::{int_at_least, is};
use crate::command::{Call, text};

const TOO_FEW_IDS: Stop = Stop::text("ERR The `numids` parameter must match the number of arguments");

/// The replies of XDELEX and XACKDEL for one id.
const NOT_FOUND: Reply = Reply::Integer(-1);
const DELETED: Reply = Reply::Integer(1);
const STILL_REFERENCED: Reply = Reply::Integer(2);

/// Deletes entries of one stream, and updates its head at the end.
struct Deletion<'a> {
    key: &'a [u8],
    head: Head,
    count: i64,
    has_lost_first: bool,
}

impl<'a> Deletion<'a> {
    fn new(key: &'a [u8], head: Head) -> Self {
        Self { key, head, count: 0, has_lost_first: false }
    }

    /// Returns whether the entry existed.
    fn delete(&mut self, keyspace: &mut dyn KeyspaceMut, id: Id) -> Outcome<bool> {
        let existed = entries::delete(keyspace, self.key, &mut self.head, id)?;
        self.count += i64::from(existed);
        self.has_lost_first |= existed && id == self.head.first;
        Ok(existed)
    }

    /// Returns the number of deleted entries.
    fn finish(mut self, keyspace: &mut dyn KeyspaceMut) -> Outcome<i64> {
        if self.has_lost_first {
            entries::find_first(keyspace, self.key, &mut self.head)?;
        }
        if self.count > 0 {
            self.head.save(keyspace, self.key)?;
            keyspace.notify(Class::Stream, "xdel", self.key);
        }
        Ok(self.count)
    }

    /// Deletes the entries that a policy allows. Returns for each id whether it existed, or none if it had to stay.
    fn run(
        mut self,
        keyspace: &mut dyn KeyspaceMut,
        ids: &[Id],
        policy: Policy,
    ) -> Outcome<Vec<Option<bool>>> {
        let mut references = References::load(keyspace, self.key, policy)?;
        let mut results = Vec::with_capacity(ids.len());
        for id in ids {
            let stays = references.protect(keyspace, *id)?;
            results.push(if stays { None } else { Some(self.delete(keyspace, *id)?) });
        }
        references.forget(keyspace, ids)?;
        self.finish(keyspace).map(|_| results)
    }
}

pub(super) fn parse_ids(ids: &[&[u8]]) -> Outcome<Vec<Id>> {
    ids.iter().map(|id| parse(id, 0)).collect()
}

/// `XDEL key id [id …]`
pub(super) fn xdel(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let Some(head) = Head::find(keyspace, call.key())? else { return Ok(Reply::Integer(0)) };
    let mut deletion = Deletion::new(call.key(), head);
    for id in parse_ids(call.from(2))? {
        deletion.delete(keyspace, id)?;
    }
    deletion.finish(keyspace).map(Reply::Integer)
}

/// Reads `[KEEPREF | DELREF | ACKED] IDS numids id [id …]`, in any order.
fn parse_options<'c, 'a>(mut words: &'c [&'a [u8]]) -> Outcome<(Policy, &'c [&'a [u8]])> {
    let (mut policy, mut ids) = (None, None);
    while let [word, rest @ ..] = words {
        words = match (Policy::named(word), rest) {
            (Some(named), _) if policy.is_none() => {
                policy = Some(named);
                rest
            }
            (None, [count, rest @ ..]) if is(word, "ids") => {
                let count = int_at_least(count, 1, "ERR Number of IDs must be a positive integer")?;
                let (named, rest) = rest.split_at_checked(count as usize).ok_or(TOO_FEW_IDS)?;
                ids = Some(named);
                rest
            }
            _ => return Err(text::SYNTAX),
        };
    }
    Ok((policy.unwrap_or_default(), ids.ok_or(text::SYNTAX)?))
}

/// `XDELEX key [KEEPREF | DELREF | ACKED] IDS numids id [id …]`
pub(super) fn xdelex(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let head = Head::find(keyspace, call.key())?;
    let (policy, ids) = parse_options(call.from(2))?;
    let Some(head) = head else { return Ok(Reply::Array(vec![NOT_FOUND; ids.len()])) };
    let results = Deletion::new(call.key(), head).run(keyspace, &parse_ids(ids)?, policy)?;
    let replies = results.into_iter().map(|existed| match existed {
        Some(true) => DELETED,
        Some(false) => NOT_FOUND,
        None => STILL_REFERENCED,
    });
    Ok(Reply::Array(replies.collect()))
}

/// `XACKDEL key group [KEEPREF | DELREF | ACKED] IDS numids id [id …]`: only entries that are pending in the group count.
pub(super) fn xackdel(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (key, name) = (call.key(), call.arg(2));
    let head = Head::find(keyspace, key)?;
    let (policy, ids) = parse_options(call.from(3))?;
    let mut replies = vec![NOT_FOUND; ids.len()];
    let Some((head, group)) = head.zip(Group::of_stream(keyspace, key, name)?) else {
        return Ok(Reply::Array(replies));
    };
    let mut open = OpenGroup::new(key, name, group);
    let (mut places, mut acknowledged) = (Vec::new(), Vec::new());
    for (place, id) in parse_ids(ids)?.into_iter().enumerate() {
        if let Some(pending) = open.pending(keyspace, id)? {
            open.remove(keyspace, id, pending)?;
            places.push(place);
            acknowledged.push(id);
        }
    }
    if !acknowledged.is_empty() {
        open.close(keyspace)?;
        let results = Deletion::new(key, head).run(keyspace, &acknowledged, policy)?;
        for (place, existed) in places.into_iter().zip(results) {
            replies[place] = if existed.is_some() { DELETED } else { STILL_REFERENCED };
        }
    }
    Ok(Reply::Array(replies))
}
