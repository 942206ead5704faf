//! Kiwi's expiry quirks: a non-positive time does not delete the key, and TTL rounds down.

use adapter::Reply;
use adapter::command::arg;
use adapter::error::{Outcome, Stop};

use crate::store::Store;

/// A non-positive TTL returns 0 and changes nothing.
pub(super) fn expire(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    if arg::int(args[2])? <= 0 { Ok(Reply::Integer(0)) } else { store.run(args) }
}

/// A time to live of zero or less is an error.
pub(super) fn pexpire(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    if arg::int(args[2])? <= 0 {
        return Err(Stop::text("ERR invalid expire time in pexpire"));
    }
    store.run(args)
}

/// EXPIREAT and PEXPIREAT: a non-positive timestamp is an error. Any other past timestamp deletes the key.
pub(super) fn expireat(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    if arg::int(args[2])? <= 0 {
        return Err(Stop::text("ERR Invalid format: Invalid Unix timestamp"));
    }
    store.run(args)
}

/// The remaining seconds, rounded down.
pub(super) fn ttl(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    Ok(match store.run(&[b"pttl", args[1]])? {
        Reply::Integer(left @ 0..) => Reply::Integer(left / 1000),
        other => other,
    })
}
