//! GEOADD, GEODIST, GEOHASH, GEOPOS.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind, gather};

use super::grid::{Coordinates, FINEST, GEOHASHES};
use super::read;
use crate::command::arg::{is, meta_of};
use crate::command::{Call, number, text, zset};

/// `GEOADD key [NX|XX] [CH] longitude latitude member [longitude latitude member …]`: a ZADD of their scores.
pub(super) fn geoadd(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let is_option = |word: &&&[u8]| ["nx", "xx", "ch"].iter().any(|option| is(word, option));
    let options = call.from(2).iter().take_while(is_option).count();
    let (front, members) = call.args.split_at(2 + options);
    let has = |option| front[2..].iter().any(|word| is(word, option));
    if !members.len().is_multiple_of(3) || has("nx") && has("xx") {
        return Err(text::SYNTAX);
    }
    let mut scores = Vec::with_capacity(members.len() / 3);
    for member in members.as_chunks::<3>().0 {
        scores.push(number::format_u64(read::place(member[0], member[1])?.score()));
    }
    let scored =
        scores.iter().zip(members.as_chunks::<3>().0).flat_map(|(score, member)| [&score[..], member[2]]);
    let args: Vec<&[u8]> = front.iter().copied().chain(scored).collect();
    zset::zadd(keyspace, &Call { args: &args, seed: call.seed })
}

/// `GEODIST key member1 member2 [M | KM | FT | MI]`
pub(super) fn geodist(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let metres = match call.from(4) {
        [] => 1.0,
        [unit] => read::unit(unit)?,
        _ => return Err(text::SYNTAX),
    };
    Ok(match places(keyspace, call.key(), &call.args[2..4])?[..] {
        [Some(one), Some(other)] => read::distance(one.distance(other) / metres),
        _ => Reply::Null,
    })
}

/// `GEOHASH key [member …]`
pub(super) fn geohash(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let places = places(keyspace, call.key(), call.from(2))?;
    let hash = |place| Reply::bulk(&geohash_of(place));
    Ok(Reply::Array(places.into_iter().map(|place| place.map_or(Reply::Null, hash)).collect()))
}

/// `GEOPOS key [member …]`
pub(super) fn geopos(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let places = places(keyspace, call.key(), call.from(2))?;
    Ok(Reply::Array(
        places.into_iter().map(|place| place.map_or(Reply::NullArray, read::coordinates)).collect(),
    ))
}

/// The positions of the members; `None` for a missing member.
fn places(keyspace: &dyn Keyspace, key: &[u8], members: &[&[u8]]) -> Outcome<Vec<Option<Coordinates>>> {
    if meta_of(keyspace, key, Kind::SortedSet)?.is_none() {
        return Ok(vec![None; members.len()]);
    }
    let scores = gather(members.iter().map(|member| keyspace.zset_score(key, member)))?;
    Ok(scores.into_iter().map(|score| score.map(Coordinates::of_score)).collect())
}

/// The standard 11-character base-32 geohash. A score has only 52 bits, so the last character is always 0.
fn geohash_of(place: Coordinates) -> [u8; 11] {
    const DIGITS: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
    let number = GEOHASHES.cell(place, FINEST).number();
    let mut text = [DIGITS[0]; 11];
    for (index, digit) in text.iter_mut().take(10).enumerate() {
        *digit = DIGITS[(number >> (47 - 5 * index)) as usize % 32];
    }
    text
}
