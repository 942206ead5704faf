//! The commands that create a filter or add items.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::KeyspaceMut;

use super::options::Options;
use super::records::Filter;
use super::{EXISTS, NOT_FOUND};
use crate::command::Call;

/// The items in one command for a Redis replica.
const REPLICATED_ITEMS: usize = 1024;

/// `BF.RESERVE key error-rate capacity [EXPANSION expansion] [NONSCALING]`
pub(super) fn reserve(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let options = Options::of_reserve(call)?;
    if Filter::find(keyspace, call.key())?.is_some() {
        return Err(EXISTS);
    }
    add_all(keyspace, call, &options, &[]).map(|_| Reply::OK)
}

/// `BF.ADD key item`
pub(super) fn add(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    Ok(add_all(keyspace, call, &Options::DEFAULT, call.from(2))?.pop().unwrap_or(Reply::Null))
}

/// `BF.MADD key item [item …]`
pub(super) fn madd(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    add_all(keyspace, call, &Options::DEFAULT, call.from(2)).map(Reply::Array)
}

/// `BF.INSERT key [option …] [ITEMS item [item …]]`
pub(super) fn insert(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let mut words = call.from(2);
    let options = Options::of_insert(&mut words)?;
    add_all(keyspace, call, &options, words).map(Reply::Array)
}

/// Returns whether each item is new. The first that does not fit gets an error, and the rest get no reply.
fn add_all(
    keyspace: &mut dyn KeyspaceMut,
    call: &Call<'_>,
    options: &Options,
    items: &[&[u8]],
) -> Outcome<Vec<Reply>> {
    let key = call.key();
    let mut filter = match Filter::find(keyspace, key)? {
        Some(filter) => filter,
        None if options.may_create => Filter::new(key, options.chain(call.seed)?),
        None => return Err(NOT_FOUND),
    };
    let (is_created, mut replies, mut added) = (filter.is_new(), Vec::with_capacity(items.len()), Vec::new());
    for item in items {
        let hash = filter.chain.hash(item);
        let is_new = !filter.contains(keyspace, hash)?;
        if is_new {
            if let Err(full) = filter.chain.count_item() {
                replies.push(full.into());
                break;
            }
            filter.set(keyspace, hash)?;
            added.push(*item);
        }
        replies.push(Reply::Boolean(is_new));
    }
    keyspace.count_work(replies.len() as u64 * filter.chain.sum(|link| link.hashes.into()));
    if is_created || !added.is_empty() {
        filter.save(keyspace)?;
    }
    if !added.is_empty() {
        keyspace.notify(Class::Generic, "bloom.add", key);
    }
    if is_created {
        keyspace.notify(Class::Generic, "bloom.reserve", key);
    } else {
        added.chunks(REPLICATED_ITEMS).for_each(|items| replicate(keyspace, &[b"BF.MADD", key], items));
    }
    Ok(replies)
}

/// Sends a saved change of an existing filter to Redis replicas. The items cannot be derived from the changed pages.
pub(super) fn replicate(keyspace: &mut dyn KeyspaceMut, start: &[&[u8]], rest: &[&[u8]]) {
    // Scripts are charged for this call, so it must not depend on whether a replica is attached.
    let database = keyspace.selected();
    if let Some(effects) = &mut keyspace.gathered().effects {
        effects.push_module_command(database, &[start, rest].concat());
    }
}
