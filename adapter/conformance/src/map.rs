//! The contract of a byte map inside one process.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::thread;

use adapter_api::OpenError;
use adapter_api::byte_map::{ByteMap, Bytes, Changes, Direction, Flow, MapView};
use rand::RngExt;
use rand::rngs::StdRng;

use crate::{Checked, Violation, require, require_equal, seeded};

type Entries = Vec<(Vec<u8>, Bytes)>;

/// The number of keys that every numbered batch overwrites.
const SHARED_KEYS: u8 = 32;

/// Checks a map against a model. `open` opens the map in an existing directory, and creates it if there is none.
pub fn check_map<M: ByteMap>(open: impl Fn(&Path) -> Result<M, OpenError>) -> Result<(), Violation> {
    let (directory, mut model, mut random) = (tempfile::tempdir()?, BTreeMap::new(), seeded());
    for _ in 0..3 {
        let map = open(directory.path())?;
        require_equal("synced batches survive a restart", content(&*map.view()?)?, model.clone())?;
        for remaining in (0..60).rev() {
            let (view, before) = (map.view()?, model.clone());
            let changes = random_batch(&mut random);
            map.write(&changes, remaining == 0)?;
            for (key, value) in changes {
                match value {
                    Some(value) => model.insert(key, value),
                    None => model.remove(&key),
                };
            }
            require_equal("batches are applied in order", &content(&*map.view()?)?, &model)?;
            require_equal("a view never changes", content(&*view)?, before)?;
            check_reads(&*map.view()?, &model, &mut random)?;
        }
    }
    let directory = tempfile::tempdir()?;
    check_concurrent_views(&open(directory.path())?)
}

/// Short keys of few distinct bytes, so that many are prefixes of others, and signed comparison would misorder them.
fn random_key(random: &mut StdRng) -> Vec<u8> {
    (0..random.random_range(1..4)).map(|_| [0, 1, 0x7f, 0x80, 0xff][random.random_range(0..5)]).collect()
}

fn random_batch(random: &mut StdRng) -> Changes {
    let mut changes = Changes::new();
    for _ in 0..random.random_range(1..20) {
        let mut key = random_key(random);
        if random.random_ratio(1, 200) {
            key.resize(70_000, 7);
        }
        let length = if random.random_ratio(1, 50) { 200_000 } else { random.random_range(0..4) };
        changes.insert(key, random.random_bool(0.7).then(|| vec![random.random::<u8>(); length].into()));
    }
    changes
}

fn scan(view: &dyn MapView, keys: Range<&[u8]>, direction: Direction, limit: usize) -> Checked<Entries> {
    let mut entries = Entries::new();
    view.scan(keys, direction, &mut |key, value| {
        entries.push((key.to_vec(), Bytes::copy_from_slice(value)));
        if entries.len() < limit { Flow::Continue(()) } else { Flow::Break(()) }
    })?;
    Ok(entries)
}

fn content(view: &dyn MapView) -> Checked<BTreeMap<Vec<u8>, Bytes>> {
    Ok(scan(view, &[0][..]..&[0xff; 4][..], Direction::Forward, usize::MAX)?.into_iter().collect())
}

fn check_reads(view: &dyn MapView, model: &BTreeMap<Vec<u8>, Bytes>, random: &mut StdRng) -> Checked {
    for direction in [Direction::Forward, Direction::Backward].repeat(5) {
        let (start, end, limit) = (random_key(random), random_key(random), random.random_range(1..40));
        require_equal("get returns the last value", view.get(&start)?.as_ref(), model.get(&start))?;
        if start < end {
            let found = scan(view, &start[..]..&end[..], direction, limit)?;
            let expected = direction.iterate(model.range(start..end)).take(limit);
            require_equal(
                "scans follow the key order",
                found,
                expected.map(|(key, value)| (key.clone(), value.clone())).collect(),
            )?;
        }
    }
    Ok(())
}

/// A batch that writes its number to all shared keys, and adds one key of its own.
pub(crate) fn numbered_batch(number: u32) -> Changes {
    let value = Bytes::copy_from_slice(&number.to_be_bytes());
    let keys = (0..SHARED_KEYS).map(|key| vec![1, key]).chain([[&[2], &value[..]].concat()]);
    keys.map(|key| (key, Some(value.clone()))).collect()
}

/// Checks that a view holds exactly the numbered batches from 1 to some number, and returns that number.
pub(crate) fn last_batch(view: &dyn MapView) -> Checked<u32> {
    let content = content(view)?;
    let Some(last) =
        content.values().filter_map(|value| value.first_chunk().copied().map(u32::from_be_bytes)).max()
    else {
        return Ok(0);
    };
    let is_whole = numbered_batch(last).iter().all(|(key, value)| content.get(key) == value.as_ref());
    require("batches are atomic", is_whole, || format!("only a part of batch {last} is visible"))?;
    let has_earlier = content.len() == last as usize + usize::from(SHARED_KEYS);
    require("batches are applied in order", has_earlier, || {
        format!("batch {last} is visible, but an earlier one is not")
    })?;
    Ok(last)
}

fn check_concurrent_views(map: &impl ByteMap) -> Checked {
    thread::scope(|scope| {
        let writer = scope
            .spawn(|| (1..=500).try_for_each(|number| map.write(&numbered_batch(number), number % 100 == 0)));
        let mut seen = 0;
        while !writer.is_finished() {
            let last = last_batch(&*map.view()?)?;
            require("batches are applied in order", last >= seen, || {
                format!("batch {seen} has disappeared")
            })?;
            seen = last;
        }
        Ok(writer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?)
    })
}
