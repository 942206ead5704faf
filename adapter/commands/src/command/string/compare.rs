//! Conditions on the current value: the comparisons of SET, and DELEX, DELIFEQ and DIGEST.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind, Meta};
use xxhash_rust::xxh3::xxh3_64;

use super::get_set::value_of;
use crate::command::arg::is;
use crate::command::{Call, text};

/// The length of a digest in hexadecimal digits.
pub(super) const DIGEST_DIGITS: usize = 16;

const BAD_DIGEST: Stop = Stop::text("ERR must be exactly 16 hexadecimal characters");
const BAD_CONDITION: Stop = Stop::text("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
const NOT_A_STRING: Stop = Stop::text("ERR Key should be of string type if conditions are specified");

/// `IFEQ`, `IFNE`, `IFDEQ` or `IFDNE`, with its operand.
#[derive(Clone, Copy, Debug)]
pub(super) struct Comparison<'a> {
    operand: &'a [u8],
    wants_equal: bool,
    by_digest: bool,
}

impl<'a> Comparison<'a> {
    /// The comparison that an option names.
    pub(super) fn option(name: &[u8], operand: &'a [u8]) -> Option<Self> {
        [("ifeq", true, false), ("ifne", false, false), ("ifdeq", true, true), ("ifdne", false, true)]
            .into_iter()
            .find(|(option, ..)| is(name, option))
            .map(|(_, wants_equal, by_digest)| Self { operand, wants_equal, by_digest })
    }

    /// Whether both came from the same option.
    pub(super) fn same_option(&self, other: &Self) -> bool {
        (self.wants_equal, self.by_digest) == (other.wants_equal, other.by_digest)
    }

    /// Whether it holds for a key. A missing key equals nothing.
    pub(super) fn holds(&self, keyspace: &dyn Keyspace, key: &[u8], meta: Option<Meta>) -> Outcome<bool> {
        let value = || keyspace.string(key).map(Option::unwrap_or_default);
        let is_equal = match meta {
            None => false,
            Some(meta) if meta.kind != Kind::String => return Err(text::WRONG_TYPE),
            Some(_) if self.by_digest && self.operand.len() != DIGEST_DIGITS => return Err(BAD_DIGEST),
            Some(_) if self.by_digest => is(self.operand, &digest_of(&value()?)),
            Some(meta) => meta.len == self.operand.len() as u64 && value()? == self.operand,
        };
        Ok(is_equal == self.wants_equal)
    }
}

/// Whether a word names a comparison.
pub(in crate::command) fn is_comparison(word: &[u8]) -> bool {
    Comparison::option(word, b"").is_some()
}

fn digest_of(value: &[u8]) -> String {
    format!("{:0DIGEST_DIGITS$x}", xxh3_64(value))
}

/// `DIGEST key`
pub(super) fn digest(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let (_, value) = value_of(keyspace, call.key())?;
    Ok(Reply::bulk_or_null(value.map(|value| digest_of(&value).into())))
}

/// `DELEX key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]`
pub(super) fn delex(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let key = call.key();
    let deletes = match call.from(2) {
        [] => true,
        [name, operand] => match keyspace.meta(key)? {
            None => false,
            Some(meta) if meta.kind != Kind::String => return Err(NOT_A_STRING),
            meta => Comparison::option(name, operand).ok_or(BAD_CONDITION)?.holds(keyspace, key, meta)?,
        },
        _ => return Err(text::wrong_arity("delex")),
    };
    delete_if(keyspace, key, deletes)
}

/// `DELIFEQ key value`
pub(super) fn delifeq(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let comparison = Comparison { operand: call.arg(2), wants_equal: true, by_digest: false };
    let deletes = comparison.holds(keyspace, call.key(), keyspace.meta(call.key())?)?;
    delete_if(keyspace, call.key(), deletes)
}

fn delete_if(keyspace: &mut dyn KeyspaceMut, key: &[u8], deletes: bool) -> Outcome<Reply> {
    let is_deleted = deletes && keyspace.remove(key)?;
    if is_deleted {
        keyspace.notify(Class::Generic, "del", key);
    }
    Ok(Reply::Integer(is_deleted.into()))
}
