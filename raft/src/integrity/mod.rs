//! Compares replicas. A corrupt or diverged storage is [quarantined](crate::apply::quarantine) until [`crate::repair`]
//! has rebuilt it. The tasks that drive this belong to a member.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`effects`] | the hashes of the effects of recent entries, and their comparison |
//! | [`content`] | a member's part in a comparison of all content |
//! | [`tally`] | the result of such a comparison |
//! | [`bookmark`] | where an interrupted one resumes |
//! | [`witnesses`] | the members that count for a majority in any comparison |
//! | [`guarded`] | the storage as clients see it, which forwards reads during a quarantine |
//! | [`verdict`] | the result of comparing digests or effects |

pub(crate) mod bookmark;
pub(crate) mod content;
pub(crate) mod effects;
pub(crate) mod guarded;
pub(crate) mod tally;
pub(crate) mod verdict;
pub(crate) mod witnesses;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::election::leadership::Leadership;
use crate::network::{path, wire};
use crate::snapshot::transfer::fetch;
use crate::types::NodeId;

/// A request to [`path::INTEGRITY`]. New variants go at the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// A query, with the sender's [`adapter::effect_hash::SCHEME`].
    Effects(String, effects::Query),
    /// A step of the comparison with this id.
    Content(u64, content::Step),
    Read(guarded::Forwarded),
    /// How the previous release asks for a snapshot.
    Fetch(fetch::Wanted),
    /// Commands that are about to be proposed, for [`adapter::Adapter::prefetch`] once `index` is applied.
    Prefetch {
        index: u64,
        commands: Bytes,
        count: u32,
        now_ms: u64,
    },
    /// Asks for the member's [`witnesses::Standing`].
    Standing,
    /// Tells the leader how long a follower needs to apply its log.
    Lagging {
        node: NodeId,
        needs: Duration,
    },
    /// Reads that may take the bytes that their client's node has reserved. The answer is a `Result`, whose error gives
    /// the bytes that they need.
    ReadWithin(guarded::Forwarded, usize),
}

/// Sends a request to several members at once. Returns the answers that arrive in time.
pub(crate) async fn ask<T: DeserializeOwned>(
    leadership: &Leadership,
    members: impl IntoIterator<Item = NodeId>,
    request: &Request,
    timeout: Duration,
) -> BTreeMap<NodeId, T> {
    let answers = leadership.ask_all(members, path::INTEGRITY, wire::encode(request).into(), timeout).await;
    answers.into_iter().filter_map(|(id, answer)| Some((id, wire::decode(&answer).ok()?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fetch_keeps_its_variant_number() {
        let wanted = fetch::Wanted { index: 7, is_chosen: true };
        assert_eq!(wire::encode(&Request::Fetch(wanted)), wire::encode(&(fetch::FETCH_VARIANT, wanted)));
    }
}
