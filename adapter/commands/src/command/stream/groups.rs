//! XGROUP.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{Keyspace, KeyspaceMut};

use super::Head;
use super::group::{self, OpenGroup};
use super::id::{parse, parse_any};
use super::records::{Group, all_of_group};
use crate::command::arg::{self, is};
use crate::command::{Call, legacy, text};

const NO_STREAM: Stop = Stop::text(
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM \
     option to create an empty stream automatically.",
);
const BUSY_GROUP: Stop = Stop::text("BUSYGROUP Consumer Group name already exists");

const HELP: &[&str] = &[
    "XGROUP <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CREATE <key> <groupname> <id|$> [option]",
    "    Create a new consumer group. Options are:",
    "    * MKSTREAM",
    "      Create the empty stream if it does not exist.",
    "    * ENTRIESREAD entries_read",
    "      Set the group's entries_read counter (internal use).",
    "CREATECONSUMER <key> <groupname> <consumer>",
    "    Create a new consumer in the specified group.",
    "DELCONSUMER <key> <groupname> <consumer>",
    "    Remove the specified consumer.",
    "DESTROY <key> <groupname>",
    "    Remove the specified group.",
    "SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
    "    Set the current group ID and entries_read counter.",
    "HELP",
    "    Prints this help.",
];

/// `XGROUP HELP`
pub(super) fn help(_keyspace: &dyn Keyspace, _call: &Call<'_>) -> Outcome<Reply> {
    Ok(Reply::Array(HELP.iter().copied().map(Reply::status).collect()))
}

/// The error for a missing consumer group.
pub(super) fn no_group(key: &[u8], group: &[u8]) -> Stop {
    Stop::say(format!(
        "NOGROUP No such consumer group '{}' for key name '{}'",
        text::shown(group),
        text::shown(key)
    ))
}

/// The options after the id.
#[derive(Default)]
struct Options {
    makes_stream: bool,
    read: Option<u64>,
}

impl Options {
    fn read_of(&self, keyspace: &dyn Keyspace, head: &Head) -> Option<u64> {
        let most = if legacy::has_unbounded_entries_read(keyspace) { u64::MAX } else { head.added };
        self.read.map(|read| read.min(most))
    }

    fn parse(call: &Call<'_>, creates: bool) -> Outcome<Self> {
        let mut options = Self::default();
        let mut words = call.from(5);
        while let [word, rest @ ..] = words {
            words = rest;
            if creates && is(word, "mkstream") {
                options.makes_stream = true;
            } else if is(word, "entriesread") && !rest.is_empty() {
                arg::int(rest[0])?;
                let read =
                    arg::int_at_least(rest[0], -1, "ERR value for ENTRIESREAD must be positive or -1")?;
                options.read = u64::try_from(read).ok();
                words = &rest[1..];
            } else {
                return Err(text::bad_words("XGROUP", call.arg(1)));
            }
        }
        Ok(options)
    }
}

/// `XGROUP CREATE key group id|$ [MKSTREAM] [ENTRIESREAD entries-read]`
pub(super) fn create(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let options = Options::parse(call, true)?;
    let (key, name) = (call.arg(2), call.arg(3));
    let found = Head::find(keyspace, key)?;
    if found.is_none() && !options.makes_stream {
        return Err(NO_STREAM);
    }
    if call.args.len() > 8 {
        return Err(text::bad_words("XGROUP", call.arg(1)));
    }
    let mut head = found.unwrap_or_default();
    let last = if call.arg(4) == b"$" { head.last } else { parse(call.arg(4), 0)? };
    if found.is_some() && Group::find(keyspace, key, name)?.is_some() {
        return Err(BUSY_GROUP);
    }
    let group =
        Group { number: head.next_group, last, read: options.read_of(keyspace, &head), ..Group::default() };
    head.next_group += 1;
    head.groups += 1;
    head.save(keyspace, key)?;
    group.save(keyspace, key, name)?;
    keyspace.notify(Class::Stream, "xgroup-create", key);
    Ok(Reply::OK)
}

/// The stream and the group that a subcommand needs.
fn find(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<(Head, Group)> {
    let (key, name) = (call.arg(2), call.arg(3));
    let head = Head::find(keyspace, key)?.ok_or(NO_STREAM)?;
    let group = Group::find(keyspace, key, name)?.ok_or_else(|| no_group(key, name))?;
    Ok((head, group))
}

/// `XGROUP SETID key group id|$ [ENTRIESREAD entries-read]`
pub(super) fn setid(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let options = Options::parse(call, false)?;
    let (head, group) = find(keyspace, call)?;
    if call.args.len() > 7 {
        return Err(text::bad_words("XGROUP", call.arg(1)));
    }
    let last = if call.arg(4) == b"$" { head.last } else { parse_any(call.arg(4), 0)? };
    Group { last, read: options.read_of(keyspace, &head), ..group }.save(
        keyspace,
        call.arg(2),
        call.arg(3),
    )?;
    keyspace.notify(Class::Stream, "xgroup-setid", call.arg(2));
    Ok(Reply::OK)
}

/// `XGROUP DESTROY key group`
pub(super) fn destroy(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (key, name) = (call.arg(2), call.arg(3));
    let mut head = Head::find(keyspace, key)?.ok_or(NO_STREAM)?;
    let Some(group) = Group::find(keyspace, key, name)? else { return Ok(Reply::Integer(0)) };
    let (from, to) = all_of_group(group.number);
    let records = group.delivered.saturating_add(group.next_consumer).saturating_mul(2);
    keyspace.stream_remove_range(key, &from, &to, records)?;
    group.forget(keyspace, key, name)?;
    head.groups = head.groups.saturating_sub(1);
    head.save(keyspace, key)?;
    keyspace.notify(Class::Stream, "xgroup-destroy", key);
    Ok(Reply::Integer(1))
}

/// `XGROUP CREATECONSUMER key group consumer`
pub(super) fn create_consumer(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (_, group) = find(keyspace, call)?;
    if group::consumer(keyspace, call.arg(2), &group, call.arg(4))?.is_some() {
        return Ok(Reply::Integer(0));
    }
    let mut open = OpenGroup::new(call.arg(2), call.arg(3), group);
    open.add_consumer(keyspace, call.arg(4))?;
    open.close(keyspace)?;
    keyspace.notify(Class::Stream, "xgroup-createconsumer", call.arg(2));
    Ok(Reply::Integer(1))
}

/// `XGROUP DELCONSUMER key group consumer`
pub(super) fn delete_consumer(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (_, group) = find(keyspace, call)?;
    let mut open = OpenGroup::new(call.arg(2), call.arg(3), group);
    let Some(number) = open.find_consumer(keyspace, call.arg(4))? else { return Ok(Reply::Integer(0)) };
    let pending = open.remove_consumer(keyspace, number)?;
    open.close(keyspace)?;
    keyspace.notify(Class::Stream, "xgroup-delconsumer", call.arg(2));
    Ok(Reply::count(pending))
}
