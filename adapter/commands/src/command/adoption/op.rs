//! The chunks of adopted data, and their encoding as command arguments.

pub use adapter_api::Op;

use adapter_api::error::Outcome;
use adapter_api::keyspace::{End, KeyspaceMut, Kind};

use super::malformed;
use crate::command::legacy;
use crate::command::vector::{Layout, VectorSet, math};

/// A validated chunk that borrows from the command's arguments.
pub(super) struct Piece<'a> {
    tag: &'a [u8],
    key: &'a [u8],
    args: &'a [&'a [u8]],
}

impl Piece<'_> {
    pub(super) fn apply(&self, keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
        let Self { tag, key, args } = *self;
        match tag {
            b"string" => put_piece(keyspace, key, decode(args[0])?, args[1])?,
            b"hash" => {
                of_kind(keyspace, key, Kind::Hash)?;
                for pair in args.chunks(2) {
                    keyspace.hash_put(key, pair[0], pair[1])?;
                }
            }
            b"set" => {
                of_kind(keyspace, key, Kind::Set)?;
                for member in args {
                    keyspace.set_put(key, member)?;
                }
            }
            b"zset" => {
                of_kind(keyspace, key, Kind::SortedSet)?;
                for pair in args.chunks(2) {
                    keyspace.zset_put(key, pair[0], score(pair[1])?)?;
                }
            }
            b"list" => {
                of_kind(keyspace, key, Kind::List)?;
                for element in args {
                    keyspace.list_push(key, End::Tail, element)?;
                }
            }
            b"vectors" => {
                of_kind(keyspace, key, Kind::VectorSet)?;
                let layout = Layout::plain((args[1].len() / 4) as u32);
                let mut set = match VectorSet::find(keyspace, key)? {
                    Some(set) if set.layout == layout => set,
                    _ => keyspace.remove(key).map(|_| VectorSet::empty(key, layout))?,
                };
                for pair in args.chunks(2) {
                    set.put(keyspace, pair[0], &math::components(pair[1]).collect::<Vec<_>>(), None)?;
                }
            }
            b"deadline" => match decode(args[0])? {
                future if future > keyspace.now_ms() => keyspace.set_deadline(key, Some(future))?,
                _ => drop(keyspace.remove(key)?),
            },
            _ => drop(keyspace.remove(key)?),
        }
        Ok(())
    }
}

/// Validates all chunks up front, so that a malformed batch changes nothing.
pub(super) fn parse<'a>(mut rest: &'a [&'a [u8]], version: u16) -> Outcome<Vec<Piece<'a>>> {
    let mut pieces = Vec::new();
    while let [tag, key, count, behind @ ..] = rest {
        let count = usize::try_from(decode(count)?).map_err(|_| malformed())?;
        let (args, behind) = behind.split_at_checked(count).ok_or_else(malformed)?;
        let is_whole = match *tag {
            b"new" => args.is_empty(),
            b"string" => args.len() == 2 && decode(args[0]).is_ok(),
            b"hash" => args.len().is_multiple_of(2),
            b"set" | b"list" => true,
            b"vectors" => !legacy::lacks_vector_sets(version) && are_vectors(args),
            b"zset" => args.len().is_multiple_of(2) && args.chunks(2).all(|pair| score(pair[1]).is_ok()),
            b"deadline" => args.len() == 1 && decode(args[0]).is_ok(),
            _ => false,
        };
        if !is_whole {
            return Err(malformed());
        }
        pieces.push(Piece { tag, key, args });
        rest = behind;
    }
    if rest.is_empty() { Ok(pieces) } else { Err(malformed()) }
}

/// Whether the arguments are pairs of a name and a valid vector, all of one dimension.
fn are_vectors(args: &[&[u8]]) -> bool {
    let (pairs @ [[_, first], ..], []) = args.as_chunks() else { return false };
    pairs.iter().all(|[_, blob]| {
        blob.len() == first.len() && math::is_valid(&math::components(blob).collect::<Vec<_>>())
    })
}

fn put_piece(keyspace: &mut dyn KeyspaceMut, key: &[u8], offset: u64, bytes: &[u8]) -> Outcome<()> {
    if offset == 0 {
        return keyspace.string_put(key, bytes, None);
    }
    of_kind(keyspace, key, Kind::String)?;
    keyspace.string_write(key, offset, bytes)
}

/// Deletes the key if it has another type, because storage primitives require a matching type.
fn of_kind(keyspace: &mut dyn KeyspaceMut, key: &[u8], kind: Kind) -> Outcome<()> {
    if keyspace.meta(key)?.is_some_and(|meta| meta.kind != kind) {
        keyspace.remove(key)?;
    }
    Ok(())
}

fn decode(bytes: &[u8]) -> Outcome<u64> {
    Ok(u64::from_be_bytes(bytes.try_into().map_err(|_| malformed())?))
}

fn score(bytes: &[u8]) -> Outcome<f64> {
    Some(f64::from_bits(decode(bytes)?)).filter(|score| !score.is_nan()).ok_or_else(malformed)
}
