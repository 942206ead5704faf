//! Redis Cluster hash slots. Cluster-aware clients route by slot, even if the cluster is not sharded.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Flow, Keyspace, Point};
pub use adapter_api::shard::SLOTS;

use crate::command::{Call, arg};

/// The internal command that counts or lists the keys of a slot.
pub const SLOT_KEYS: &str = "raft.slot";

/// The slot of a key: the CRC16 of its non-empty hash tag (`{…}`) or else of the whole key, modulo 16384.
pub fn of(key: &[u8]) -> u16 {
    redis_protocol::redis_keyslot(key)
}

/// `raft.slot slot [limit]`: counts the keys in a slot or, with `limit`, lists up to that many.
pub(super) fn look(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let slot = arg::int(call.arg(1))?;
    let most = call.from(2).first().map(|most| arg::int(most)).transpose()?;
    let (mut count, mut keys) = (0, Vec::new());
    let is_full = |keys: &Vec<Reply>| most.is_some_and(|most| keys.len() as i64 >= most);
    if !is_full(&keys) {
        keyspace.visit_keys(Point(0), &mut |_, key, _| {
            if i64::from(of(key)) == slot {
                count += 1;
                if most.is_some() {
                    keys.push(Reply::bulk(key));
                }
            }
            if is_full(&keys) { Flow::Break(()) } else { Flow::Continue(()) }
        })?;
    }
    Ok(if most.is_some() { Reply::Array(keys) } else { Reply::count(count) })
}

#[cfg(test)]
mod tests {
    use super::of;

    #[test]
    fn slots_are_those_of_redis() {
        // Replies of `CLUSTER KEYSLOT` in Redis 7.
        for (key, slot) in [
            ("", 0),
            ("123456789", 12739),
            ("foo", 12182),
            ("somekey", 11058),
            ("foo{hash_tag}", 2515),
            ("bar{hash_tag}", 2515),
            ("{}foo", 9500),
            ("foo{}{bar}", 8363),
            ("foo{{bar}}zap", 4015),
            ("foo{bar}{zap}", 5061),
            ("foo{bar", 15278),
        ] {
            assert_eq!(of(key.as_bytes()), slot, "{key}");
        }
    }
}
