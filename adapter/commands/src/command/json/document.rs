//! Documents in a keyspace: the compact text in numbered chunks, which are the records of a [`Kind::Json`] key.

use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::{Direction, Flow, Keyspace, KeyspaceMut, Kind, STREAM_END, STREAM_ENTRY};
use adapter_api::read_memory;
use serde_json::Value;

use super::budget::{Budget, MAX_BYTES, MAX_VALUES, TOO_LARGE};
use super::cbor;
use super::format::{Style, Writer};
use super::parse::Parsed;
use crate::command::arg::meta_of;

/// Bytes of every chunk but the last.
const CHUNK: usize = 16 * 1024;
/// The memory of a parsed document, for each byte of its text and at most.
const PARSED_PER_BYTE: u64 = 16;
const MAX_PARSED_BYTES: u64 = 512 << 20;

fn chunk_name(number: u64) -> [u8; 5] {
    let [a, b, c, d] = (number as u32).to_be_bytes();
    [STREAM_ENTRY, a, b, c, d]
}

/// The compact text of the document at `key`, which must be a JSON key.
pub fn text(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<Vec<u8>> {
    let mut text = Vec::new();
    match keyspace.meta(key)?.map_or(0, |meta| meta.len) {
        // A lookup is cheaper than a scan.
        1 => text.extend_from_slice(&keyspace.stream_get(key, &chunk_name(0))?.unwrap_or_default()),
        _ => {
            keyspace.stream_visit(key, &chunk_name(0), STREAM_END, Direction::Forward, &mut |_, chunk| {
                text.extend_from_slice(chunk);
                Flow::Continue(())
            })?
        }
    }
    Ok(text)
}

/// The length of the document's compact text, computed from the last chunk alone.
pub(crate) fn stored_len(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<u64> {
    let full = keyspace.meta(key)?.map_or(0, |meta| meta.len.saturating_sub(1));
    let last = keyspace.stream_get(key, &chunk_name(full))?.unwrap_or_default();
    Ok(full * CHUNK as u64 + last.len() as u64)
}

/// The compact text of a document that is within the limits.
#[derive(Debug, Default)]
pub struct Text(Vec<u8>);

impl Text {
    /// Parses JSON text and converts it to the compact format.
    pub(crate) fn parse(text: &[u8]) -> Outcome<Self> {
        let mut budget = Budget::default();
        Self::of(&Parsed::new(text, &mut budget)?.value, &mut budget)
    }

    /// Converts RedisJSON's CBOR encoding to compact text.
    pub(crate) fn from_cbor(bytes: &[u8]) -> Outcome<Self> {
        Self::of(&cbor::decode(bytes)?, &mut Budget::default())
    }

    fn of(value: &Value, budget: &mut Budget) -> Outcome<Self> {
        let mut writer = Writer::new(Style::default(), budget);
        writer.value(value)?;
        if writer.values > MAX_VALUES || writer.text.len() > MAX_BYTES {
            return Err(TOO_LARGE);
        }
        Ok(Self(writer.text))
    }

    /// Loads the text at `key`. Returns `None` if the key does not exist.
    pub(super) fn load(keyspace: &dyn Keyspace, key: &[u8], budget: &mut Budget) -> Outcome<Option<Self>> {
        if meta_of(keyspace, key, Kind::Json)?.is_none() {
            return Ok(None);
        }
        let text = text(keyspace, key)?;
        budget.spend_bytes(text.len())?;
        Ok(Some(Self(text)))
    }

    pub fn into_bytes(self) -> Vec<u8> {
        self.0
    }

    pub(super) fn to_value(&self, budget: &mut Budget) -> Outcome<Value> {
        read_memory::prepare((self.0.len() as u64 * PARSED_PER_BYTE).min(MAX_PARSED_BYTES))?;
        Ok(Parsed::new(&self.0, budget)?.value)
    }

    /// Stores the text at `key`, which must be missing or a JSON key. The TTL is preserved.
    pub(crate) fn store(&self, keyspace: &mut dyn KeyspaceMut, key: &[u8]) -> Outcome<()> {
        self.store_over(keyspace, key, &Self::default())
    }

    /// Like `store`, but skips the chunks that are unchanged from `old`, the key's current text.
    fn store_over(&self, keyspace: &mut dyn KeyspaceMut, key: &[u8], old: &Self) -> Outcome<()> {
        let (had, has) =
            (keyspace.meta(key)?.map_or(0, |meta| meta.len), self.0.len().div_ceil(CHUNK) as u64);
        keyspace.records_save(key, Kind::Json, has)?;
        let mut old = old.0.chunks(CHUNK);
        for (number, chunk) in (0..).zip(self.0.chunks(CHUNK)) {
            if number >= had {
                keyspace.stream_insert(key, &chunk_name(number), chunk)?;
            } else if old.next() != Some(chunk) {
                keyspace.stream_put(key, &chunk_name(number), chunk)?;
            }
        }
        (has..had).try_for_each(|number| keyspace.stream_remove(key, &chunk_name(number)))
    }
}

/// A document that a command works on.
pub(super) struct Document {
    pub(super) root: Value,
    /// The stored text; empty if it was not loaded.
    stored: Text,
}

impl Document {
    /// A new document, which replaces any existing one when saved.
    pub(super) fn new(root: Value) -> Self {
        Self { root, stored: Text::default() }
    }

    /// Loads and parses the document at `key`. Returns `None` if the key does not exist.
    pub(super) fn load(keyspace: &dyn Keyspace, key: &[u8], budget: &mut Budget) -> Outcome<Option<Self>> {
        let Some(stored) = Text::load(keyspace, key, budget)? else { return Ok(None) };
        Ok(Some(Self { root: stored.to_value(budget)?, stored }))
    }

    /// Checks the limits. Nothing is written yet.
    pub(super) fn finish(self, budget: &mut Budget) -> Outcome<Change> {
        Ok(Change { new: Text::of(&self.root, budget)?, old: self.stored })
    }
}

/// A change that has passed all limit checks.
pub(super) struct Change {
    old: Text,
    new: Text,
}

impl Change {
    /// Writes the change and emits the keyspace notification.
    pub(super) fn save(
        &self,
        keyspace: &mut dyn KeyspaceMut,
        key: &[u8],
        event: &'static str,
    ) -> Outcome<()> {
        self.new.store_over(keyspace, key, &self.old)?;
        keyspace.notify(Class::Module, event, key);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Arc;
    use std::task::{Context, Poll, Waker};

    use adapter_api::read_memory::{Pool, Reservation};
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::transcript::run;

    #[test]
    fn documents_grow_and_shrink_across_chunk_boundaries() {
        let sizes = || [CHUNK, 2 * CHUNK].into_iter().flat_map(|size| size - 1..=size + 1);
        let mut keyspace = MemoryKeyspace::new(1);
        run(&mut keyspace, "JSON.SET d $ [0]");
        for size in sizes().chain(sizes().rev()) {
            let string = format!("\"{}\"", "x".repeat(size - 4));
            assert_eq!(run(&mut keyspace, &format!("JSON.SET d $[0] {string}")), "+OK");
            assert!(run(&mut keyspace, "JSON.GET d") == format!("'[{string}]'"), "{size}");
            assert_eq!(stored_len(&keyspace, b"d").unwrap(), size as u64);
        }
    }

    #[test]
    fn a_read_of_one_member_reserves_for_the_whole_parsed_document() {
        struct Exhausted;
        impl Pool for Exhausted {
            fn grow(&self, _: usize, _: usize) -> bool {
                false
            }

            fn release(&self, _: usize) {}
        }
        let mut keyspace = MemoryKeyspace::new(1);
        assert_eq!(run(&mut keyspace, &format!("JSON.SET d $ [{}0]", "0,".repeat(5000))), "+OK");
        for (allowance, fits) in [(100_000, false), (1_000_000, true)] {
            let read = async { run(&mut keyspace, "JSON.GET d $[-1]") };
            let read = pin!(Reservation::new(Arc::new(Exhausted), allowance, 0).run(read));
            let Poll::Ready(ran) = read.poll(&mut Context::from_waker(Waker::noop())) else { unreachable!() };
            assert_eq!(ran.ok().map(|(reply, _)| reply).as_deref(), fits.then_some("'[0]'"));
        }
    }

    #[test]
    #[ignore = "make test-all: slow"]
    fn the_parser_and_the_writer_agree_on_the_value_limit() {
        for values in MAX_VALUES - 1..=MAX_VALUES + 1 {
            let text = format!("[{}0]", "0,".repeat(values - 2));
            assert_eq!(Parsed::new(text.as_bytes(), &mut Budget::default()).is_ok(), values <= MAX_VALUES);
            let typed_array =
                [&b"\xd8\x40\x5a"[..], &(values as u32 - 1).to_be_bytes(), &vec![0; values - 1]];
            assert_eq!(cbor::decode(&typed_array.concat()).is_ok(), values <= MAX_VALUES);
            let array = Value::Array(vec![Value::Null; values - 1]);
            assert_eq!(Text::of(&array, &mut Budget::default()).is_ok(), values <= MAX_VALUES);
        }
    }

    #[test]
    #[ignore = "make test-all: slow"]
    fn a_document_is_accepted_up_to_the_byte_limit() {
        for size in MAX_BYTES - 1..=MAX_BYTES + 1 {
            let text = Text::of(&"x".repeat(size - 2).into(), &mut Budget::default());
            assert_eq!(text.ok().map(|text| text.0.len()), (size <= MAX_BYTES).then_some(size));
        }
    }
}
