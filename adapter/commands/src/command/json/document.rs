//! Documents in a keyspace. The records of a [`Kind::Json`] key are a [`tree`], or the compact text in numbered chunks.

use std::borrow::Cow;

use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind};
use adapter_api::read_memory;
use bytes::Bytes;
use serde_json::{Map, Value};

use super::budget::{Budget, MAX_BYTES, MAX_VALUES, TOO_LARGE};
use super::cbor;
use super::format::{Style, Writer, compact};
use super::parse::Parsed;
use super::path::Path;
use super::records::{Records, chunk_name};
use super::tree::{self, Header, Omitted, Part, Window};
use crate::command::arg::meta_of;
use crate::command::legacy;

/// Bytes of every chunk but the last.
const CHUNK: usize = 16 * 1024;
/// The memory of a parsed document, for each byte of its text and at most.
const PARSED_PER_BYTE: u64 = 16;
const MAX_PARSED_BYTES: u64 = 512 << 20;
/// A command with more paths loads the whole document, so that it does not parse the same values too often.
pub(super) const MAX_WINDOWS: usize = 256;

/// The compact text of the document at `key`, which must be a JSON key.
pub fn text(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<Vec<u8>> {
    tree::text(&mut Records::new(keyspace, key))
}

/// The compact text of the document that consists of these records, by name.
pub fn text_of_records(all: impl IntoIterator<Item = (Vec<u8>, Bytes)>) -> Outcome<Vec<u8>> {
    let mut records = Records::default();
    records.stored.extend(all);
    tree::text(&mut records)
}

/// The length of the document's compact text, computed from the last chunk or the header alone.
pub(crate) fn stored_len(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<u64> {
    let full = keyspace.meta(key)?.map_or(0, |meta| meta.len.saturating_sub(1));
    let mut records = Records::new(keyspace, key);
    Ok(match records.get(&chunk_name(full))? {
        Some(last) => full * CHUNK as u64 + last.len() as u64,
        None => Header::read(&mut records)?.map_or(0, |header| header.bytes as u64),
    })
}

fn check_limits(bytes: usize, values: usize) -> Outcome<()> {
    if values > MAX_VALUES || bytes > MAX_BYTES { Err(TOO_LARGE) } else { Ok(()) }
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
        check_limits(writer.text.len(), writer.values)?;
        Ok(Self(writer.text))
    }

    pub fn into_bytes(self) -> Vec<u8> {
        self.0
    }

    /// Stores the text at `key`, which must be missing or a JSON key. The TTL is preserved.
    pub(crate) fn store(&self, keyspace: &mut dyn KeyspaceMut, key: &[u8]) -> Outcome<()> {
        self.store_over(keyspace, key, Records::default())
    }

    /// Like `store`, but skips the records that are unchanged. `old` has either all of the key's records or none.
    fn store_over(
        &self,
        keyspace: &mut dyn KeyspaceMut,
        key: &[u8],
        mut old: Records<'static>,
    ) -> Outcome<()> {
        let len = keyspace.meta(key)?.map_or(0, |meta| meta.len);
        if old.stored.is_empty() && may_be_tree(keyspace, len) {
            let mut records = Records::new(keyspace, key);
            records.read_all()?;
            old = records.detach();
        } else if old.stored.is_empty() {
            // The names of chunks are known without a read. No new chunk is empty.
            old.stored.extend((0..len).map(|number| (chunk_name(number), Bytes::new())));
        }
        let mut records = old.cleared();
        if tree::suits(&self.0) && !legacy::lacks_json_trees(keyspace) {
            tree::build(&mut records, &self.0)?;
        } else {
            (0..)
                .zip(self.0.chunks(CHUNK))
                .for_each(|(number, chunk)| records.put(chunk_name(number), chunk.to_vec()));
        }
        records.commit(keyspace, key, len)
    }
}

/// Whether a key with this many records may be a tree.
fn may_be_tree(keyspace: &dyn Keyspace, len: u64) -> bool {
    len > 1 && !legacy::lacks_json_trees(keyspace)
}

/// A document that a command works on. Of a tree, only what one path needs is loaded at a time.
pub(super) struct Document<'a> {
    /// What [`Self::load`] has loaded.
    pub(super) root: Value,
    records: Records<'a>,
    state: State,
}

enum State {
    /// The stored text, which has not been parsed yet.
    Text(Vec<u8>),
    /// `root` is the whole document.
    Whole,
    Tree {
        header: Header,
        /// What `root` is, with the bytes and values that it had.
        window: Option<(Window, (usize, usize))>,
        /// The number of paths so far.
        paths: usize,
    },
}

impl<'a> Document<'a> {
    /// A new document, which replaces any existing one when saved.
    pub(super) fn new(root: Value) -> Self {
        Self { root, records: Records::default(), state: State::Whole }
    }

    /// Opens the document at `key`. Returns `None` if the key does not exist.
    pub(super) fn open(
        keyspace: &'a dyn Keyspace,
        key: &'a [u8],
        budget: &mut Budget,
    ) -> Outcome<Option<Self>> {
        let Some(meta) = meta_of(keyspace, key, Kind::Json)? else { return Ok(None) };
        let mut records = Records::new(keyspace, key);
        let header = if may_be_tree(keyspace, meta.len) { Header::read(&mut records)? } else { None };
        let state = match header {
            Some(header) => State::Tree { header, window: None, paths: 0 },
            None => State::Text(read_text(&mut records, budget)?),
        };
        Ok(Some(Self { root: Value::Null, records, state }))
    }

    pub(super) fn is_tree(&self) -> bool {
        matches!(self.state, State::Tree { .. })
    }

    /// The compact text of a document that has not been changed.
    pub(super) fn into_text(mut self, budget: &mut Budget) -> Outcome<Vec<u8>> {
        if let State::Text(text) = self.state { Ok(text) } else { read_text(&mut self.records, budget) }
    }

    /// Loads a `part` of the values at a path. Returns their path from `root`, and what is omitted of them.
    pub(super) fn load<'p, 't>(
        &mut self,
        path: &'p Path<'t>,
        part: Part<'_>,
        budget: &mut Budget,
    ) -> Outcome<(Cow<'p, Path<'t>>, Omitted)> {
        if let State::Tree { header, window: loaded, paths } = &mut self.state {
            (self.root, *paths) = (Value::Null, *paths + 1);
            let is_narrow = *paths == 1 || *paths <= MAX_WINDOWS && path.is_singular();
            if is_narrow && let Some(window) = Window::find(&mut self.records, header, path, part, budget)? {
                let text = window.text(&mut self.records)?;
                let parsed = parse_stored(&text, budget)?;
                budget.spend(path.text.len())?;
                let rest = path.within(window.depth);
                let omitted = if rest.is_root() { window.omitted() } else { Omitted::default() };
                (self.root, *loaded) = (parsed.value, Some((window, (text.len(), parsed.values))));
                return Ok((Cow::Owned(rest), omitted));
            }
            self.state = State::Text(read_text(&mut self.records, budget)?);
        }
        if let State::Text(text) = &self.state {
            (self.root, self.state) = (parse_stored(text, budget)?.value, State::Whole);
        }
        Ok((Cow::Borrowed(path), Omitted::default()))
    }

    /// Whether the document has become an empty array or object.
    pub(super) fn is_empty(&self) -> bool {
        let has_more = matches!(&self.state, State::Tree { window: Some((window, _)), .. }
            if window.depth > 0 || window.omitted().total > 0);
        !has_more
            && (self.root.as_array().is_some_and(Vec::is_empty)
                || self.root.as_object().is_some_and(Map::is_empty))
    }

    /// Keeps the changes to `root`, so that another path can be loaded.
    pub(super) fn keep(&mut self, budget: &mut Budget) -> Outcome<()> {
        if let State::Tree { header, window, .. } = &mut self.state
            && let Some((window, size)) = window.take()
        {
            window.replace(&mut self.records, header, size, &compact(&self.root.take(), budget)?)?;
        }
        Ok(())
    }

    /// Checks the limits of a document that has been loaded. Nothing is written yet.
    pub(super) fn finish(mut self, budget: &mut Budget) -> Outcome<Change> {
        self.keep(budget)?;
        let text = match &self.state {
            State::Tree { header, .. } => check_limits(header.bytes, header.values).map(|()| None)?,
            State::Text(_) | State::Whole => Some(Text::of(&self.root, budget)?),
        };
        Ok(Change { records: self.records.detach(), text })
    }
}

fn read_text(records: &mut Records<'_>, budget: &mut Budget) -> Outcome<Vec<u8>> {
    let text = tree::text(records)?;
    budget.spend_bytes(text.len())?;
    Ok(text)
}

fn parse_stored(text: &[u8], budget: &mut Budget) -> Outcome<Parsed> {
    read_memory::prepare((text.len() as u64 * PARSED_PER_BYTE).min(MAX_PARSED_BYTES))?;
    Parsed::new(text, budget)
}

/// A change that has passed all limit checks.
pub(super) struct Change {
    records: Records<'static>,
    /// The new document, if it replaces all records.
    text: Option<Text>,
}

impl Change {
    /// Writes the change and emits the keyspace notification.
    pub(super) fn save(self, keyspace: &mut dyn KeyspaceMut, key: &[u8], event: &'static str) -> Outcome<()> {
        if let Some(text) = self.text {
            text.store_over(keyspace, key, self.records)?;
        } else {
            let len = keyspace.meta(key)?.map_or(0, |meta| meta.len);
            self.records.commit(keyspace, key, len)?;
        }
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
