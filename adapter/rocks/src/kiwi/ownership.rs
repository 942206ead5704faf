//! Ownership and fencing markers on Kiwi: whose data it holds, and how much of it.
//!
//! The sequence number of the last flush is stored on Kiwi under several keys, enough that every RocksDB instance
//! of Kiwi holds at least one. An instance writes in order. If its marker is that of the last flush after a
//! restart, it has lost nothing; an older marker, or none, means that it was wiped, restored from a copy, or has
//! lost its tail.
//!
//! `FLUSHALL` deletes each instance's keys in order, so a crash can leave data without these markers. It is therefore
//! preceded by *trailing markers*, which sort after the data and are deleted last. A note in the index would not do:
//! it cannot tell a half-emptied Kiwi from another one at the same address.

use std::collections::HashSet;

use adapter_api::RESERVED;
use adapter_pager::Pager;
use redis_protocol::resp2::types::BytesFrame;

use super::client::{Client, Request, RequestError, bulk};
use super::instances::instance_of;
use super::lineage::Lineage;
use crate::embedded::offload::worker_state::WorkerState;

/// The number of fixed markers. An instance that holds none of them gets an extra one.
const MARKERS: usize = 16;
/// Why a Kiwi with unowned data is refused.
pub(super) const UNMARKED: &str = "it holds data without this node's ownership marker; adopt that into an empty cluster with \
    `raft-proxy ctl adopt`, or start Kiwi on another data-dir";
/// The start of a trailing marker's key. Only a key with the same start can sort after it.
const TRAILING_PREFIX: &[u8] = &[0xff; 128];

/// The state of a Kiwi, according to its markers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Ownership {
    /// Kiwi is empty.
    Empty,
    /// All markers are this node's and up to date.
    Ours,
    /// Data is missing.
    Behind(String),
    /// The markers are this node's, but name a later flush than the index has recorded.
    Ahead(String),
    /// The data is another node's.
    Foreign(String),
    /// There is data without any marker.
    Unmarked,
    /// There is data that this node has adopted and not yet taken over.
    Adopted,
    /// This node has adopted the data, and an unfinished takeover has already set the markers.
    HalfAdopted,
}

fn key(number: usize) -> Vec<u8> {
    [RESERVED, b"mark:", number.to_string().as_bytes()].concat()
}

fn trailing_key(number: usize) -> Vec<u8> {
    [TRAILING_PREFIX, &key(number)].concat()
}

/// The keys of all markers of one kind for this many instances.
fn keys(key: fn(usize) -> Vec<u8>, instances: u16) -> Vec<Vec<u8>> {
    let mut keys: Vec<Vec<u8>> = (0..MARKERS).map(key).collect();
    if instances == 0 {
        return keys;
    }
    let mut covered: HashSet<u16> = keys.iter().map(|key| instance_of(key, instances)).collect();
    let missing = usize::from(instances) - covered.len();
    keys.extend((MARKERS..).map(key).filter(|key| covered.insert(instance_of(key, instances))).take(missing));
    keys
}

/// The key of the marker that names the adopter. It is removed before the first flush.
fn adopted_key() -> Vec<u8> {
    [RESERVED, b"adopted"].concat()
}

fn adopter_marker(state: &WorkerState) -> String {
    format!("{:032x}", state.owner)
}

/// Marks the data as adopted.
pub(super) async fn set_adopted(client: &Client, state: &WorkerState) -> Result<(), RequestError> {
    client.call(Request::new(&[b"SET", &adopted_key(), adopter_marker(state).as_bytes()])).await.map(drop)
}

/// Removes the adoption marker.
pub(super) async fn clear_adopted(client: &Client) -> Result<(), RequestError> {
    client.call(Request::new(&[b"DEL", &adopted_key()])).await.map(drop)
}

fn marker(state: &WorkerState) -> String {
    format!("{:032x}:{}", state.owner, state.sequence)
}

/// Advances the markers by one flush. False if they did not name the flush before: this detects a Kiwi that was
/// emptied between two flushes.
pub(super) async fn advance(client: &Client, state: &WorkerState) -> Result<bool, RequestError> {
    let (value, keys) = (marker(state), keys(key, state.extra.marked_instances));
    let swap = Request::new(&[b"GETSET", &keys[0], value.as_bytes()]);
    let (old, set) = tokio::join!(client.call(swap), set_keys(client, state, &keys[1..]));
    set?;
    let old = bulk(old?);
    let before = marker(&WorkerState { sequence: state.sequence.saturating_sub(1), ..state.clone() });
    // An earlier attempt of this flush may have come this far.
    Ok(old.is_some_and(|old| old == before || old == value))
}

/// Marks an empty Kiwi as this node's before any other write, even though a refill is pending. Otherwise a crash could
/// leave data without an owner. The markers get sequence 0, which precedes every flush.
pub(super) async fn claim(client: &Client, state: &WorkerState) -> Result<(), RequestError> {
    set(client, &WorkerState { sequence: 0, ..state.clone() }).await
}

/// Sets the markers unconditionally.
pub(super) async fn set(client: &Client, state: &WorkerState) -> Result<(), RequestError> {
    set_keys(client, state, &keys(key, state.extra.marked_instances)).await
}

/// Sets the trailing markers. `FLUSHALL` must follow.
pub(super) async fn set_trailing(client: &Client, state: &WorkerState) -> Result<(), RequestError> {
    set_keys(client, state, &keys(trailing_key, state.extra.marked_instances)).await
}

async fn set_keys(client: &Client, state: &WorkerState, keys: &[Vec<u8>]) -> Result<(), RequestError> {
    let value = marker(state);
    let mut request = Request::new(&[b"MSET"]);
    for key in keys {
        request.push(key);
        request.push(value.as_bytes());
    }
    client.call(request).await.map(drop)
}

fn lineage_key() -> Vec<u8> {
    [RESERVED, b"lineage"].concat()
}

/// Records which member of which cluster owns Kiwi.
pub(super) async fn set_lineage(client: &Client, lineage: &Lineage) -> Result<(), RequestError> {
    client.call(Request::new(&[b"SET", &lineage_key(), lineage.to_string().as_bytes()])).await.map(drop)
}

/// Reads the markers. The flush after the last confirmed one may have arrived too. Also returns the lineage, unless a
/// marker names an owner other than its writer and this node.
pub(super) async fn read(
    client: &Client,
    state: &WorkerState,
) -> Result<(Ownership, Option<Lineage>), RequestError> {
    let mut request = Request::new(&[b"MGET"]);
    keys(key, state.extra.marked_instances).iter().for_each(|key| request.push(key));
    request.push(&adopted_key());
    request.push(&lineage_key());
    let BytesFrame::Array(values) = client.call(request).await? else {
        return Ok((
            Ownership::Foreign(format!("{} does not answer MGET as Kiwi does", client.address())),
            None,
        ));
    };
    let mut found: Vec<Option<String>> = values
        .into_iter()
        .map(|value| bulk(value).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
        .collect();
    let lineage = found.pop().flatten().and_then(|text| Lineage::parse(&text));
    let is_adopted = found.pop().flatten() == Some(adopter_marker(state));
    let lineage = lineage.filter(|lineage| {
        let owners = [lineage.owner, state.owner].map(|owner| format!("{owner:032x}:"));
        found.iter().flatten().all(|marker| owners.iter().any(|owner| marker.starts_with(owner)))
    });
    // The lineage may have been written just after Kiwi was emptied.
    let is_marked = found.iter().any(Option::is_some)
        || lineage.as_ref().is_some_and(|lineage| lineage.owner == state.owner);
    let ownership = if is_marked {
        marked(client, state, found, is_adopted)
    } else if has_trailing_marker(client, state).await? {
        Ownership::Behind(format!("{} was interrupted while it was being emptied", client.address()))
    } else if is_empty(client).await? {
        Ownership::Empty
    } else if is_adopted {
        Ownership::Adopted
    } else {
        Ownership::Unmarked
    };
    Ok((ownership, lineage))
}

/// Whether a `FLUSHALL` of this node is unfinished.
async fn has_trailing_marker(client: &Client, state: &WorkerState) -> Result<bool, RequestError> {
    let mut request = Request::new(&[b"MGET"]);
    keys(trailing_key, state.extra.marked_instances).iter().for_each(|key| request.push(key));
    let BytesFrame::Array(values) = client.call(request).await? else { return Ok(false) };
    let own = adopter_marker(state);
    Ok(values.into_iter().filter_map(bulk).any(|marker| marker.starts_with(own.as_bytes())))
}

/// Classifies a Kiwi by its markers.
fn marked(
    client: &Client,
    state: &WorkerState,
    mut found: Vec<Option<String>>,
    is_adopted: bool,
) -> Ownership {
    if is_adopted {
        return Ownership::HalfAdopted;
    }
    // Another node's markers come first: a missing marker must not cause that node's Kiwi to be emptied.
    let own = adopter_marker(state);
    found.sort_by_key(|value| value.as_ref().is_none_or(|value| value.starts_with(&own)));
    for value in &found {
        let Some((owner, sequence)) = value.as_deref().and_then(|value| value.split_once(':')) else {
            return Ownership::Behind(format!("{} has lost some of this node's data", client.address()));
        };
        if owner != format!("{:032x}", state.owner) {
            return Ownership::Foreign(format!(
                "{} holds the data of another node, or of a deleted index; give this node a Kiwi of its own, or an empty one",
                client.address()
            ));
        }
        let sequence: u64 = sequence.parse().unwrap_or(0);
        if sequence < state.sequence {
            return Ownership::Behind(format!(
                "{} has the data of flush {sequence}, not of flush {}: it has lost its newest writes, or \
                 was replaced by an older copy",
                client.address(),
                state.sequence
            ));
        }
        if sequence > state.sequence + 1 {
            return Ownership::Ahead(format!(
                "{} is ahead of this node's own data: flush {sequence} and not {}",
                client.address(),
                state.sequence
            ));
        }
    }
    Ownership::Ours
}

/// Whether Kiwi holds no key at all. `RANDOMKEY` cannot tell: it returns nil for an instance that fails to read.
async fn is_empty(client: &Client) -> Result<bool, RequestError> {
    // Small at first, so that the reply stays small. It grows while Kiwi finds only expired keys.
    let mut pager = Pager::keys(None, 1);
    while !pager.is_done() {
        if pager.advance(&client.call(Request::page(&pager)).await?).is_none_or(|keys| !keys.is_empty()) {
            return Ok(false);
        }
        pager.page_size = (pager.page_size * 4).min(256);
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kiwi::instances::MAX_INSTANCES;

    #[test]
    fn every_instance_holds_a_marker() {
        for instances in (1..=64).chain([128, 256, MAX_INSTANCES]) {
            for kind in [key, trailing_key] {
                let covered: HashSet<u16> =
                    keys(kind, instances).iter().map(|key| instance_of(key, instances)).collect();
                assert_eq!(covered.len(), usize::from(instances));
            }
        }
        assert_eq!(keys(key, 3), keys(key, 0));
    }
}
