//! Finding keys: KEYS, SCAN, RANDOMKEY. A user with key patterns finds only its own.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Flow, Keyspace, Point};

use crate::acl::User;
use crate::command::random::{SeededRng, pick_one};
use crate::command::scan::{self, Pager};
use crate::command::{Call, Spec, admit, glob, meter, resolve, text};

/// The internal command `raft.own rights command …`, which runs one of these commands for a user with those rules.
pub const OWN: &str = "raft.own";

/// Whether the caller may learn a key's name.
type Sees<'a> = &'a dyn Fn(&[u8]) -> bool;

/// Whether a command would show keys that this user has no access to, unless it is wrapped in [`OWN`].
pub fn shows_foreign_keys(user: &User, spec: &Spec) -> bool {
    matches!(spec.name, "keys" | "scan" | "randomkey") && !user.sees_all_keys()
}

/// `raft.own rights command …`
pub(super) fn own(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let inner = Call { args: call.from(2), seed: call.seed };
    let spec = resolve(inner.args)?;
    admit(keyspace, spec)?;
    find_own(&User::parse(b"", call.arg(1))?, spec, keyspace, &inner)
}

/// Runs one of these commands on the keys that a user sees.
pub(in crate::command) fn find_own(
    user: &User,
    spec: &Spec,
    keyspace: &dyn Keyspace,
    call: &Call<'_>,
) -> Outcome<Reply> {
    let sees = &|key: &[u8]| user.sees(key);
    match spec.name {
        "keys" => keys_among(sees, keyspace, call),
        "scan" => scan_among(sees, keyspace, call),
        "randomkey" => meter::stream(keyspace).and_then(|()| pick_among(sees, keyspace, call)),
        _ => Err(text::SYNTAX),
    }
}

/// `KEYS pattern`
pub(super) fn keys(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    keys_among(&|_| true, keyspace, call)
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
pub(super) fn scan(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    scan_among(&|_| true, keyspace, call)
}

/// `RANDOMKEY`
pub(super) fn randomkey(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    pick_among(&|_| true, keyspace, call)
}

fn keys_among(sees: Sees<'_>, keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let pattern = call.arg(1);
    let mut found = Vec::new();
    meter::stream(keyspace)?;
    keyspace.visit_keys_with_prefix(&glob::prefix(pattern), Point(0), &mut |_, key, _| {
        if sees(key) && (pattern == b"*" || glob::matches_metered(keyspace, pattern, key)) {
            meter::hold(keyspace, key.len());
            found.push(Reply::bulk(key));
        }
        Flow::Continue(())
    })?;
    Ok(Reply::Array(found))
}

fn scan_among(sees: Sees<'_>, keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let args = scan::parse_for_keys(keyspace, call)?;
    let Some(from) = args.from else { return Ok(scan::empty()) };
    let mut pager = Pager::new(&args);
    let prefix = args.pattern.map(glob::prefix).unwrap_or_default();
    keyspace.visit_keys_with_prefix(&prefix, from, &mut |point, key, meta| {
        pager.offer(keyspace, point, key, |items| {
            let name = meta.kind.name().as_bytes();
            if sees(key) && args.kind_filter.is_none_or(|filter| filter.eq_ignore_ascii_case(name)) {
                items.push(Reply::bulk(key));
            }
        })
    })?;
    Ok(pager.reply())
}

fn pick_among(sees: Sees<'_>, keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let picked = pick_one(&mut SeededRng::new(call.seed), &mut |from, each| {
        keyspace.visit_keys(from, &mut |point, key, _| {
            if sees(key) { each(point, key) } else { Flow::Continue(()) }
        })
    })?;
    Ok(Reply::bulk_or_null(picked))
}
