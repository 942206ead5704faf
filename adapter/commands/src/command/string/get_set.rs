//! GET, SET and their single-key variants.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind, Meta};
use bytes::Bytes;

use super::expiry::Expiry;
use super::options::SetOptions;
use crate::command::arg::{is, meta_of};
use crate::command::wall_clock::TimeFormat;
use crate::command::{Call, legacy, text};

/// `GET key`
pub(super) fn get(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    value_of(keyspace, call.key()).map(|(_, value)| Reply::bulk_or_null(value))
}

/// The metadata and value of a string. Fails with `WRONGTYPE` for another type.
pub(super) fn value_of(
    keyspace: &(impl Keyspace + ?Sized),
    key: &[u8],
) -> Outcome<(Option<Meta>, Option<Bytes>)> {
    let meta = meta_of(keyspace, key, Kind::String)?;
    let value = if meta.is_some() { keyspace.string(key)? } else { None };
    Ok((meta, value))
}

/// Emits the `set` event, followed by `expire` if a TTL was set.
pub(super) fn notify_set(keyspace: &mut dyn KeyspaceMut, key: &[u8], expires: bool) {
    keyspace.notify(Class::String, "set", key);
    if expires {
        keyspace.notify(Class::Generic, "expire", key);
    }
}

/// `SET key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET] [EX seconds | PX milliseconds |
/// EXAT … | PXAT … | KEEPTTL]`
pub(super) fn set(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (key, value) = (call.key(), call.arg(2));
    let options = SetOptions::parse(call.from(3), !legacy::predates_redis_8(keyspace))?;
    let deadline = options.expiry.map(|expiry| expiry.deadline(&*keyspace, "set")).transpose()?;
    if !options.reads_key() {
        // The common case needs no read.
        keyspace.string_put(key, value, deadline)?;
        notify_set(keyspace, key, deadline.is_some());
        return Ok(Reply::OK);
    }
    let (meta, old) = if options.get { value_of(keyspace, key)? } else { (keyspace.meta(key)?, None) };
    let is_allowed = options.allows(meta)
        && options.comparison.map_or(Ok(true), |comparison| comparison.holds(keyspace, key, meta))?;
    if is_allowed {
        keyspace.string_put(key, value, deadline.or(options.kept_deadline(meta)))?;
        notify_set(keyspace, key, deadline.is_some());
    }
    Ok(if options.get {
        Reply::bulk_or_null(old)
    } else if is_allowed {
        Reply::OK
    } else {
        Reply::Null
    })
}

/// `SETNX key value`
pub(super) fn setnx(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    if keyspace.meta(call.key())?.is_some() {
        return Ok(Reply::Integer(0));
    }
    keyspace.string_put(call.key(), call.arg(2), None)?;
    notify_set(keyspace, call.key(), false);
    Ok(Reply::Integer(1))
}

/// `SETEX key seconds value`
pub(super) fn setex(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    set_with_expiry(keyspace, call, TimeFormat::EX, "setex")
}

/// `PSETEX key milliseconds value`
pub(super) fn psetex(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    set_with_expiry(keyspace, call, TimeFormat::PX, "psetex")
}

fn set_with_expiry(
    keyspace: &mut dyn KeyspaceMut,
    call: &Call<'_>,
    format: TimeFormat,
    command: &str,
) -> Outcome<Reply> {
    let expiry = Expiry { text: call.arg(2), format };
    let deadline = expiry.deadline(&*keyspace, command)?;
    keyspace.string_put(call.key(), call.arg(3), Some(deadline))?;
    notify_set(keyspace, call.key(), true);
    Ok(Reply::OK)
}

/// `GETSET key value`
pub(super) fn getset(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (_, old) = value_of(keyspace, call.key())?;
    keyspace.string_put(call.key(), call.arg(2), None)?;
    notify_set(keyspace, call.key(), false);
    Ok(Reply::bulk_or_null(old))
}

/// `GETDEL key`
pub(super) fn getdel(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (meta, old) = value_of(keyspace, call.key())?;
    if meta.is_some() {
        keyspace.remove(call.key())?;
        keyspace.notify(Class::Generic, "del", call.key());
    }
    Ok(Reply::bulk_or_null(old))
}

/// `GETEX key [EX seconds | PX milliseconds | EXAT … | PXAT … | PERSIST]`
pub(super) fn getex(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (persist, expiry) = parse_getex(call.from(2))?;
    let key = call.key();
    let (Some(meta), value) = value_of(keyspace, key)? else { return Ok(Reply::Null) };
    if let Some(expiry) = expiry {
        let deadline = expiry.deadline(&*keyspace, "getex")?;
        if deadline <= keyspace.now_ms() {
            keyspace.remove(key)?;
            keyspace.notify(Class::Generic, "del", key);
        } else {
            keyspace.set_deadline(key, Some(deadline))?;
            keyspace.notify(Class::Generic, "expire", key);
        }
    } else if persist && meta.deadline.is_some() {
        keyspace.set_deadline(key, None)?;
        keyspace.notify(Class::Generic, "persist", key);
    }
    Ok(Reply::bulk_or_null(value))
}

fn parse_getex<'a>(mut args: &[&'a [u8]]) -> Outcome<(bool, Option<Expiry<'a>>)> {
    let (mut persist, mut expiry): (bool, Option<Expiry<'_>>) = (false, None);
    while let [option, rest @ ..] = args {
        args = rest;
        if is(option, "persist") && expiry.is_none() {
            persist = true;
            continue;
        }
        let (text, rest) = rest.split_first().ok_or(text::SYNTAX)?;
        let next = Expiry::option(option, text).ok_or(text::SYNTAX)?;
        if persist || expiry.is_some_and(|earlier| !earlier.same_option(&next)) {
            return Err(text::SYNTAX);
        }
        expiry = Some(next);
        args = rest;
    }
    Ok((persist, expiry))
}
