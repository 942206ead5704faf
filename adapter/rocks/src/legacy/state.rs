//! The state record of a store that has applied no entry of cluster version 5 or later. It has no live data size.

use crate::embedded::db::databases::Databases;
use crate::embedded::db::schema::take_u64;

/// Only database 0 has keys, and the record has its counts.
pub(crate) const FORMAT_OF_ONE: u32 = 2;
/// The record has a database table.
pub(crate) const FORMAT_OF_DATABASES: u32 = 3;

/// The lowest format that can hold these databases.
pub(crate) fn format_for(databases: &Databases) -> u32 {
    if databases.only().is_some() { FORMAT_OF_ONE } else { FORMAT_OF_DATABASES }
}

/// Encodes the databases in the format of [`format_for`].
pub(crate) fn encode_databases(databases: &Databases, out: &mut Vec<u8>) {
    match databases.only() {
        Some((keys, deadlines)) => out.extend([keys, deadlines].into_iter().flat_map(u64::to_be_bytes)),
        None => databases.encode(out),
    }
}

pub(crate) fn decode_databases(format: u32, rest: &mut &[u8]) -> Option<Databases> {
    match format {
        FORMAT_OF_ONE => Some(Databases::of_one(take_u64(rest)?, take_u64(rest)?)),
        _ => Databases::decode(rest),
    }
}
