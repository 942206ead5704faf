//! Recognizes the [records](super::records) of a stream by their names, for code that sees them outside a command.

use adapter_api::error::Outcome;

use super::records::{Consumer, Group, Pending, corrupt};
use super::{Head, Id};

/// The name of a record. The first number is that of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command) enum Name<'a> {
    Head,
    /// The state of idempotent producers.
    Idempotence,
    Entry(Id),
    Group(&'a [u8]),
    Consumer(u64, &'a [u8]),
    ConsumerByNumber(u64),
    Pending(u64, Id),
    /// A pending entry in a consumer's index. The second number is the consumer's.
    Owned(u64, u64, Id),
    /// Another index of a group.
    Index,
}

impl<'a> Name<'a> {
    pub(in crate::command) fn parse(name: &'a [u8]) -> Outcome<Self> {
        let id = |bytes: &[u8]| bytes.try_into().map(Id::from_bytes).map_err(|_| corrupt());
        Ok(match name {
            [0] => Self::Head,
            [0, ..] => Self::Idempotence,
            [1, rest @ ..] => Self::Entry(id(rest)?),
            [2, name @ ..] => Self::Group(name),
            [3, rest @ ..] => match number(rest)? {
                (group, [0, name @ ..]) => Self::Consumer(group, name),
                (group, [1, ..]) => Self::ConsumerByNumber(group),
                (group, [2, rest @ ..]) => Self::Pending(group, id(rest)?),
                (group, [3, rest @ ..]) => {
                    let (consumer, rest) = number(rest)?;
                    Self::Owned(group, consumer, id(rest)?)
                }
                _ => Self::Index,
            },
            _ => return Err(corrupt()),
        })
    }
}

fn number(bytes: &[u8]) -> Outcome<(u64, &[u8])> {
    let (number, rest) = bytes.split_first_chunk().ok_or_else(corrupt)?;
    Ok((u64::from_be_bytes(*number), rest))
}

/// A [`Name`] with what its record holds, unless that is plain bytes.
pub(in crate::command) enum Record<'a> {
    /// `len` is 0 here, because the length is stored in the key's metadata.
    Head(Head),
    Idempotence,
    Entry(Id),
    Group(&'a [u8], Group),
    Consumer(u64, &'a [u8], Consumer),
    ConsumerByNumber(u64),
    Pending(u64, Id, Pending),
    Owned(u64, u64, Id),
    Index,
}

impl<'a> Record<'a> {
    pub(in crate::command) fn decode(name: &'a [u8], stored: &[u8]) -> Outcome<Self> {
        Ok(match Name::parse(name)? {
            Name::Head => Self::Head(Head::decode(stored, 0)?),
            Name::Idempotence => Self::Idempotence,
            Name::Entry(id) => Self::Entry(id),
            Name::Group(name) => Self::Group(name, Group::decode(stored)?),
            Name::Consumer(group, name) => Self::Consumer(group, name, Consumer::decode(stored)?),
            Name::ConsumerByNumber(group) => Self::ConsumerByNumber(group),
            Name::Pending(group, id) => Self::Pending(group, id, Pending::decode(stored)?),
            Name::Owned(group, consumer, id) => Self::Owned(group, consumer, id),
            Name::Index => Self::Index,
        })
    }
}
