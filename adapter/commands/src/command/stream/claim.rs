//! XCLAIM, XAUTOCLAIM.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::KeyspaceMut;

use super::group::{self, OpenGroup};
use super::id::{parse, parse_start};
use super::pending::{group_of, page_sizes};
use super::records::Pending;
use super::{Id, entries};
use crate::command::arg::{self, is};
use crate::command::wall_clock::DeliveryTimes;
use crate::command::{Call, meter, text};

/// The default `COUNT` of XAUTOCLAIM.
pub(super) const AUTO_COUNT: u64 = 100;
/// XAUTOCLAIM scans at most this many times `COUNT` pending entries.
pub(super) const ATTEMPTS: u64 = 10;
/// The cap on XAUTOCLAIM's `COUNT`, because every node holds all claimed entries in memory at once.
pub(super) const MAX_CLAIMED: u64 = 16 * 1024;

fn number(text: &[u8], error: &'static str) -> Outcome<i64> {
    arg::parse_i64(text).ok_or(Stop::text(error))
}

/// The parameters of a claim, including the new owner, delivery time and delivery count.
struct Claim {
    least_idle: u64,
    caller: u64,
    delivered: u64,
    count: Option<u64>,
    only_ids: bool,
}

impl Claim {
    /// Assigns an existing entry to the calling consumer, and returns its part of the reply.
    fn take(
        &self,
        keyspace: &mut dyn KeyspaceMut,
        open: &mut OpenGroup<'_>,
        entry: &entries::Entry,
        before: Option<Pending>,
    ) -> Outcome<Reply> {
        // An entry that was not pending (`FORCE`) starts with a delivery count of 1.
        let count = before.map_or(1, |before| before.count);
        let count = if self.only_ids { count } else { Pending::count_after(keyspace, count) };
        let count = self.count.unwrap_or(count);
        let now = Pending { consumer: self.caller, delivered: self.delivered, count };
        open.put(keyspace, entry.0, before, now)?;
        let now_ms = keyspace.now_ms();
        open.consumer(keyspace, self.caller)?.active = Some(now_ms);
        if !self.only_ids {
            return entries::reply(keyspace, entry);
        }
        meter::discard(keyspace, entry.1.len());
        Ok(Reply::Bulk(entry.0.text()))
    }
}

/// The options after the ids of XCLAIM.
#[derive(Default)]
struct Options {
    delivered: Option<i64>,
    count: Option<u64>,
    force: bool,
    only_ids: bool,
    last: Id,
}

impl Options {
    fn parse(mut words: &[&[u8]], keyspace: &dyn KeyspaceMut) -> Outcome<Self> {
        let mut options = Self::default();
        while let [word, rest @ ..] = words {
            words = rest;
            if is(word, "force") {
                options.force = true;
                continue;
            } else if is(word, "justid") {
                options.only_ids = true;
                continue;
            }
            let Some((value, rest)) = rest.split_first() else { return Err(unrecognized(word)) };
            if is(word, "idle") {
                let idle = number(value, "ERR Invalid IDLE option argument for XCLAIM")?;
                options.delivered = Some(0_i64.wrapping_add_unsigned(keyspace.now_ms()).wrapping_sub(idle));
            } else if is(word, "time") {
                let time = u64::try_from(number(value, "ERR Invalid TIME option argument for XCLAIM")?).ok();
                let times = DeliveryTimes::of(keyspace)?;
                options.delivered = time.and_then(|time| i64::try_from(times.to_log(time)).ok());
            } else if is(word, "retrycount") {
                let count = number(value, "ERR Invalid RETRYCOUNT option argument for XCLAIM")?;
                options.count = u64::try_from(count).ok();
            } else if is(word, "lastid") {
                options.last = parse(value, 0)?;
            } else {
                return Err(unrecognized(word));
            }
            words = rest;
        }
        Ok(options)
    }
}

fn unrecognized(word: &[u8]) -> Stop {
    Stop::say(format!("ERR Unrecognized XCLAIM option '{}'", text::shown(word)))
}

/// `XCLAIM key group consumer min-idle-time id [id …] [IDLE ms] [TIME unix-time-ms] [RETRYCOUNT count] [FORCE] [JUSTID]
/// [LASTID lastid]`
pub(super) fn xclaim(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let group = group_of(keyspace, call)?;
    let least_idle = number(call.arg(4), "ERR Invalid min-idle-time argument for XCLAIM")?;
    let ids: Vec<Id> = call.from(5).iter().map_while(|id| parse(id, 0).ok()).collect();
    let now_ms = keyspace.now_ms();
    let options = Options::parse(call.from(5 + ids.len()), keyspace)?;
    let key = call.key();
    let mut open = OpenGroup::new(key, call.arg(2), group);
    open.group.last = open.group.last.max(options.last);
    let delivered = options.delivered.and_then(|time| u64::try_from(time).ok()).unwrap_or(now_ms).min(now_ms);
    let claim = Claim {
        least_idle: u64::try_from(least_idle).unwrap_or(0),
        caller: open.caller(keyspace, call.arg(3))?,
        delivered,
        count: options.count,
        only_ids: options.only_ids,
    };
    let mut claimed = Vec::new();
    for id in ids {
        let before = open.pending(keyspace, id)?;
        let Some(record) = entries::find(keyspace, key, id)? else {
            if let Some(before) = before {
                open.remove(keyspace, id, before)?;
            }
            continue;
        };
        let may_claim = before.map_or(options.force, |before| before.idle(now_ms) >= claim.least_idle);
        if may_claim {
            claimed.push(claim.take(keyspace, &mut open, &(id, record), before)?);
        } else {
            meter::discard(keyspace, record.len());
        }
    }
    open.close(keyspace)?;
    Ok(Reply::Array(claimed))
}

/// Reads `[COUNT count] [JUSTID]`.
fn parse_auto(mut words: &[&[u8]]) -> Outcome<(u64, bool)> {
    const MAX_COUNT: i64 = i64::MAX / 16;
    let (mut count, mut only_ids) = (AUTO_COUNT, false);
    while let [word, rest @ ..] = words {
        words = rest;
        if is(word, "count") && !rest.is_empty() {
            let given = arg::parse_i64(rest[0]).filter(|count| (1..=MAX_COUNT).contains(count));
            count = given.ok_or(Stop::text("ERR COUNT must be > 0"))?.unsigned_abs();
            words = &rest[1..];
        } else if is(word, "justid") {
            only_ids = true;
        } else {
            return Err(text::SYNTAX);
        }
    }
    Ok((count.min(MAX_CLAIMED), only_ids))
}

/// `XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID]`
pub(super) fn xautoclaim(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let least_idle = number(call.arg(4), "ERR Invalid min-idle-time argument for XAUTOCLAIM")?;
    let start = parse_start(call.arg(5))?;
    let (count, only_ids) = parse_auto(call.from(6))?;
    let group = group_of(keyspace, call)?;
    let mut open = OpenGroup::new(call.key(), call.arg(2), group);
    let claim = Claim {
        least_idle: u64::try_from(least_idle).unwrap_or(0),
        caller: open.caller(keyspace, call.arg(3))?,
        delivered: keyspace.now_ms(),
        count: None,
        only_ids,
    };
    let mut search =
        Search { claim, left: count, attempts: count * ATTEMPTS, claimed: vec![], deleted: vec![] };
    let end = search.run(keyspace, &mut open, call.key(), start)?;
    open.close(keyspace)?;
    Ok(Reply::Array(vec![
        Reply::Bulk(end.text()),
        Reply::Array(search.claimed),
        Reply::bulks(search.deleted.into_iter().map(Id::text)),
    ]))
}

/// XAUTOCLAIM's scan for idle pending entries.
struct Search {
    claim: Claim,
    /// How many more entries may be returned.
    left: u64,
    /// How many more entries may be scanned.
    attempts: u64,
    claimed: Vec<Reply>,
    /// Pending entries that were dropped because they are no longer in the stream.
    deleted: Vec<Id>,
}

impl Search {
    /// Claims eligible entries from `start` on. Returns the next cursor, or `0-0` when the scan is complete.
    fn run(
        &mut self,
        keyspace: &mut dyn KeyspaceMut,
        open: &mut OpenGroup<'_>,
        key: &[u8],
        start: Id,
    ) -> Outcome<Id> {
        let mut next = Some(start);
        let mut sizes = page_sizes(keyspace, self.left);
        while let Some((from, size)) = next.take().zip(sizes.next()) {
            let page = meter::transient(keyspace, || group::page(keyspace, key, &open.group, from, size))?;
            if page.len() as u64 == size {
                next = page.last().and_then(|(id, _)| id.next());
            }
            for (id, pending) in page {
                if self.left == 0 || self.attempts == 0 {
                    return Ok(id);
                }
                self.attempts -= 1;
                self.try_claim(keyspace, open, key, id, pending)?;
            }
        }
        Ok(Id::MIN)
    }

    fn try_claim(
        &mut self,
        keyspace: &mut dyn KeyspaceMut,
        open: &mut OpenGroup<'_>,
        key: &[u8],
        id: Id,
        pending: Pending,
    ) -> Outcome<()> {
        let Some(record) = entries::find(keyspace, key, id)? else {
            open.remove(keyspace, id, pending)?;
            self.deleted.push(id);
            self.left -= 1;
            return Ok(());
        };
        if pending.idle(keyspace.now_ms()) >= self.claim.least_idle {
            self.claimed.push(self.claim.take(keyspace, open, &(id, record), Some(pending))?);
            self.left -= 1;
        } else {
            meter::discard(keyspace, record.len());
        }
        Ok(())
    }
}
