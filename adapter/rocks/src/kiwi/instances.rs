//! Kiwi's RocksDB instances: which one holds a key, and how many there are.

use std::sync::{Arc, LazyLock};

use adapter_api::RESERVED;
use crc16::{ARC, State};
use tokio::task::JoinSet;

use super::client::{Client, Request, RequestError};
use super::compatibility::ProbeError;

/// The most instances that are supported: their ownership markers fit into one request.
pub(super) const MAX_INSTANCES: u16 = 512;
/// Instance counts tried at once.
const AT_ONCE: usize = 16;

/// For each slot up to [`MAX_INSTANCES`], a reserved key in it. A CRC-16 maps two final bytes onto all its values.
static KEYS_BY_SLOT: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let prefix = [RESERVED, b"probe:slot:"].concat();
    let mut of_prefix = State::<ARC>::new();
    of_prefix.update(&prefix);
    let mut keys = vec![Vec::new(); usize::from(MAX_INSTANCES) + 1];
    for suffix in (0..=u16::MAX).map(u16::to_be_bytes) {
        let mut state = of_prefix;
        state.update(&suffix);
        if let Some(key) = keys.get_mut(usize::from(state.get())) {
            *key = [&prefix[..], &suffix].concat();
        }
    }
    keys
});

/// The instance that holds a key.
pub(super) fn instance_of(key: &[u8], instances: u16) -> u16 {
    State::<ARC>::calculate(key) % instances
}

/// The number of instances, which is the first slot that shares an instance with slot 0.
pub(super) async fn count(client: &Arc<Client>) -> Result<u16, ProbeError> {
    let candidates: Vec<u16> = (1..=MAX_INSTANCES).collect();
    for slots in candidates.chunks(AT_ONCE) {
        let mut asking = JoinSet::new();
        for &slot in slots {
            let client = Arc::clone(client);
            asking.spawn(async move { Ok(shares_first_instance(&client, slot).await?.then_some(slot)) });
        }
        let answers = asking.join_all().await.into_iter().collect::<Result<Vec<_>, RequestError>>()?;
        if let Some(first) = answers.into_iter().flatten().min() {
            return Ok(first);
        }
    }
    Err(ProbeError::Incompatible(format!(
        "{} has more than {MAX_INSTANCES} RocksDB instances; lower its db-instance-num",
        client.address()
    )))
}

/// Kiwi refuses to move a list element between instances, even when the source list is missing.
async fn shares_first_instance(client: &Client, slot: u16) -> Result<bool, RequestError> {
    let (from, to) = (&KEYS_BY_SLOT[0], &KEYS_BY_SLOT[usize::from(slot)]);
    match client.call(Request::new(&[b"RPOPLPUSH", from, to])).await {
        Err(RequestError::Refused { error, .. }) if error.to_lowercase().contains("cross") => Ok(false),
        other => other.map(|_| true),
    }
}
