//! Measures the data of each slot. Keys are in hash order, so that reads all of them, a page at a time.

use std::collections::BTreeMap;

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Flow, Keyspace, Point};
use adapter_api::{Adapter, Reply};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::command::{Call, slot};

pub(super) const NAME: &str = "raft.slotsizes";
const PAGE_KEYS: usize = 2048;
const MALFORMED: Stop = Stop::text("ERR malformed raft.slotsizes");

/// An amount of data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Size {
    /// The number of keys.
    pub keys: u64,
    /// What they count for `maxmemory`.
    pub bytes: u64,
}

impl std::ops::AddAssign for Size {
    fn add_assign(&mut self, other: Self) {
        (self.keys, self.bytes) = (self.keys + other.keys, self.bytes + other.bytes);
    }
}

/// The slots that have keys.
pub type Sizes = BTreeMap<u16, Size>;

/// The sizes of some keys, and where the next page begins.
type Page = (Sizes, Option<u64>);

/// `raft.slotsizes point`, where the point has eight bytes.
pub(super) fn read(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let first = Point(u64::from_be_bytes(call.arg(1).try_into().map_err(|_| MALFORMED)?));
    let (mut keys, (mut sizes, mut next)) = (Vec::new(), Page::default());
    keyspace.visit_keys(first, &mut |point, key, meta| {
        if keys.len() >= PAGE_KEYS && point > first {
            next = Some(point.0);
            return Flow::Break(());
        }
        keys.push((key.to_vec(), *meta));
        Flow::Continue(())
    })?;
    for (key, meta) in keys {
        *sizes.entry(slot::of(&key)).or_default() +=
            Size { keys: 1, bytes: keyspace.footprint(&key, &meta)? };
    }
    // Writing plain data to a vector cannot fail.
    Ok(Reply::Bulk(postcard::to_vec(&(sizes, next)).unwrap_or_default().into()))
}

/// The sizes of the own slots in these databases of the local storage.
pub async fn sizes(adapter: &dyn Adapter, databases: Vec<u8>) -> Outcome<Sizes> {
    let mut all = Sizes::new();
    for database in databases {
        let mut next = Some(0_u64);
        while let Some(point) = next {
            let call =
                vec![Bytes::from_static(NAME.as_bytes()), Bytes::copy_from_slice(&point.to_be_bytes())];
            let page: Page = match adapter.read(database, call, 0).await.reply {
                Reply::Bulk(page) => postcard::from_bytes(&page).map_err(|_| MALFORMED)?,
                Reply::Error(text) => return Err(Stop::Error(text)),
                _ => return Err(MALFORMED),
            };
            page.0.into_iter().for_each(|(slot, size)| *all.entry(slot).or_default() += size);
            next = page.1;
        }
    }
    Ok(all)
}
