//! Finding keys: KEYS, SCAN, RANDOMKEY.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Flow, Keyspace, Point};

use crate::command::random::{SeededRng, pick_one};
use crate::command::scan::{self, Pager};
use crate::command::{Call, glob, meter};

/// `KEYS pattern`
pub(super) fn keys(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let pattern = call.arg(1);
    let mut found = Vec::new();
    meter::stream(keyspace)?;
    keyspace.visit_keys(Point(0), &mut |_, key, _| {
        if pattern == b"*" || glob::matches_metered(keyspace, pattern, key) {
            meter::hold(keyspace, key.len());
            found.push(Reply::bulk(key));
        }
        Flow::Continue(())
    })?;
    Ok(Reply::Array(found))
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
pub(super) fn scan(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let args = scan::parse_for_keys(keyspace, call)?;
    let Some(from) = args.from else { return Ok(scan::empty()) };
    let mut pager = Pager::new(&args);
    keyspace.visit_keys(from, &mut |point, key, meta| {
        pager.offer(keyspace, point, key, |items| {
            let name = meta.kind.name().as_bytes();
            if args.kind_filter.is_none_or(|filter| filter.eq_ignore_ascii_case(name)) {
                items.push(Reply::bulk(key));
            }
        })
    })?;
    Ok(pager.reply())
}

/// `RANDOMKEY`
pub(super) fn randomkey(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let picked = pick_one(&mut SeededRng::new(call.seed), &mut |from, each| {
        keyspace.visit_keys(from, &mut |point, key, _| each(point, key))
    })?;
    Ok(Reply::bulk_or_null(picked))
}
