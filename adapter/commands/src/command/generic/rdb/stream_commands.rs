//! A stream's entries as commands. Unlike listpacks, these mean the same to every version of Redis and Valkey.

use adapter_api::error::Outcome;
use bytes::Bytes;

use crate::command::number::format_u64;
use crate::command::stream::names::Record;
use crate::command::stream::records::unpack_fields;
use crate::command::stream::{Head, Id};

/// Turns the records of one stream into the commands that fill a copy without entries.
#[derive(Default)]
pub struct StreamCommands {
    head: Head,
}

impl StreamCommands {
    /// Emits the command for the next record, if it needs one.
    pub fn add(
        &mut self,
        key: &[u8],
        name: &[u8],
        stored: &[u8],
        emit: impl FnOnce(&[&[u8]]),
    ) -> Outcome<()> {
        match Record::decode(name, stored)? {
            Record::Head(head) => self.head = head,
            Record::Entry(id) => xadd(key, id, &Bytes::copy_from_slice(stored), emit)?,
            _ => {}
        }
        Ok(())
    }

    /// Emits the command that sets the stream's counters.
    pub fn finish(&self, key: &[u8], emit: impl FnOnce(&[&[u8]])) {
        xsetid(key, &self.head, emit);
    }
}

pub(in crate::command) fn xadd(
    key: &[u8],
    id: Id,
    stored: &Bytes,
    emit: impl FnOnce(&[&[u8]]),
) -> Outcome<()> {
    let (id, fields) = (id.text(), unpack_fields(stored)?);
    let mut command: Vec<&[u8]> = vec![b"XADD", key, &id];
    command.extend(fields.iter().map(|field| &field[..]));
    emit(&command);
    Ok(())
}

pub(in crate::command) fn xsetid(key: &[u8], head: &Head, emit: impl FnOnce(&[&[u8]])) {
    // Redis parses the counter as signed.
    let added = format_u64(head.added.min(i64::MAX.unsigned_abs()));
    emit(&[
        b"XSETID",
        key,
        &head.last.text(),
        b"ENTRIESADDED",
        &added,
        b"MAXDELETEDID",
        &head.max_deleted.text(),
    ]);
}
