//! LMOVE, RPOPLPUSH.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{End, KeyspaceMut, Kind, gather};

use super::parse_end;
use super::pop::pop_event;
use crate::command::{Call, text};

/// Parses the source and destination ends of LMOVE.
pub(in crate::command) fn ends_of_move(from: &[u8], to: &[u8]) -> Outcome<(End, End)> {
    parse_end(from).zip(parse_end(to)).ok_or(text::SYNTAX)
}

/// `LMOVE source destination LEFT|RIGHT LEFT|RIGHT`
pub(in crate::command) fn lmove(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (from, to) = ends_of_move(call.arg(3), call.arg(4))?;
    move_element(keyspace, call, from, to)
}

/// `RPOPLPUSH source destination`
pub(in crate::command) fn rpoplpush(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    move_element(keyspace, call, End::Tail, End::Head)
}

fn move_element(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, from: End, to: End) -> Outcome<Reply> {
    let (source, destination) = (call.arg(1), call.arg(2));
    let metas = gather([keyspace.meta(source), keyspace.meta(destination)])?;
    // Without a source the destination's type does not matter.
    let Some(meta) = metas[0] else {
        return Ok(Reply::Null);
    };
    if metas.iter().flatten().any(|meta| meta.kind != Kind::List) {
        return Err(text::WRONG_TYPE);
    }
    let same = source == destination;
    if same && (from == to || meta.len == 1) {
        // The list is unchanged. Popping its only element would delete the key and lose its TTL.
        let index = if from == End::Head { 0 } else { meta.len - 1 };
        let element = keyspace.list_get(source, index)?;
        notify_move(keyspace, call, from, to);
        return Ok(Reply::bulk_or_null(element));
    }
    let element = keyspace.list_pop(source, from)?.ok_or(Stop::text("ERR the list has lost its elements"))?;
    keyspace.list_push(destination, to, &element)?;
    notify_move(keyspace, call, from, to);
    if !same && meta.len == 1 {
        keyspace.notify(Class::Generic, "del", source);
    }
    Ok(Reply::Bulk(element))
}

/// Emits the push event and then the pop event, in the same order as Redis.
fn notify_move(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, from: End, to: End) {
    let push = if to == End::Head { "lpush" } else { "rpush" };
    keyspace.notify(Class::List, push, call.arg(2));
    keyspace.notify(Class::List, pop_event(from), call.arg(1));
}
