//! The keyspace that charges a meter, and the prices of its reads.

use std::cell::Cell;
use std::ops::Deref;
use std::sync::Arc;

use adapter_api::error::Outcome;
use adapter_api::keyspace::forward::forward;
use adapter_api::keyspace::{
    ContentVisitor, DatabaseKey, DatabaseSize, Direction, ElementVisitor, FieldMeta, FieldMetaVisitor,
    FieldVisitor, Flow, Following, KeyVisitor, Keyspace, MAX_STRING, MemberVisitor, Meta, NameVisitor, Order,
    PairVisitor, Point, RecordVisitor, ScoreStart, ScoreVisitor,
};
use adapter_api::shard::{Gate, Ownership};
use adapter_api::usage::Charge;
use bytes::Bytes;

use super::writes::Target;
use super::{Meter, STEP_BYTES, VALUE_OVERHEAD};

/// The steps of a look-up.
const LOOKUP: u64 = 4;
/// The steps of starting a visit.
const SEEK: u64 = 16;

/// Charges the primitives of one call on the keyspace that `K` borrows.
pub(in crate::command) struct Limited<'m, K> {
    pub(super) inner: K,
    pub(super) meter: &'m Meter,
    keeps_one_in: Cell<u64>,
    /// The memory that was left before a transient read.
    left_before: Cell<u64>,
    /// The rest of the call has been paid for.
    pub(super) is_prepaid: Cell<bool>,
    /// The key that was written last.
    pub(super) target: Option<Target>,
}

impl<'m, K: Deref<Target: Keyspace>> Limited<'m, K> {
    pub(in crate::command) fn new(inner: K, meter: &'m Meter) -> Self {
        Self {
            inner,
            meter,
            keeps_one_in: Cell::new(1),
            left_before: Cell::new(0),
            is_prepaid: Cell::new(false),
            target: None,
        }
    }

    #[inline]
    pub(super) fn work(&self, steps: u64, bytes: usize) -> Outcome<()> {
        if self.is_prepaid.get() { Ok(()) } else { self.meter.work(steps + bytes as u64 / STEP_BYTES) }
    }

    /// Charges a value that the command receives.
    pub(super) fn value(&self, len: usize) -> Outcome<()> {
        self.work(0, len)?;
        if self.is_prepaid.get() { Ok(()) } else { self.meter.hold(VALUE_OVERHEAD + len as u64) }
    }

    pub(super) fn found(&self, value: Option<Bytes>) -> Outcome<Option<Bytes>> {
        value.as_ref().map_or(Ok(()), |value| self.value(value.len()))?;
        Ok(value)
    }

    /// Charges an element that consists of `values` strings, before the visitor sees it.
    #[inline]
    fn element(&self, values: u64, len: usize) -> Flow {
        let (bytes, one_in) = (values * VALUE_OVERHEAD + len as u64, self.keeps_one_in.get());
        // A command that streams holds nothing, and a division would take longer than its work on the element.
        let holds = || bytes < one_in || self.meter.hold(bytes / one_in).is_ok();
        let fits = self.is_prepaid.get() || self.work(1, len).is_ok() && holds();
        if fits { Flow::Continue(()) } else { Flow::Break(()) }
    }

    /// Whether the call may depend on its storage. In the log and in a script, it must be the same on all.
    fn is_local(&self) -> bool {
        self.inner.cluster_version() == u16::MAX && !self.meter.is_for_script()
    }

    /// Fails before a part of a string is read if it does not fit.
    fn check_string(&self, key: &[u8], start: u64, len: u64) -> Outcome<()> {
        let left = self.meter.left().memory;
        if len.min(MAX_STRING) > left {
            let len = self.inner.meta(key)?.map_or(0, |meta| meta.len.saturating_sub(start).min(len));
            if len > left {
                return self.value(len as usize);
            }
        }
        Ok(())
    }
}

/// Look-ups, each with the names whose length it pays for.
macro_rules! lookups {
    ($(fn $name:ident($($arg:ident: $type:ty),*) -> $result:ty [$($long:ident),*] $($then:ident)?;)*) => {
        $(fn $name(&self, $($arg: $type),*) -> Outcome<$result> {
            self.work(LOOKUP, 0 $(+ $long.len())*)?;
            self.inner.$name($($arg),*)$(.and_then(|value| self.$then(value)))?
        })*
    };
}

/// Visits, each with its key, its visitor's parameters, and those of them that are strings.
macro_rules! visits {
    ($(fn $name:ident($($arg:ident: $type:ty),*) [$($key:ident)?] $visitor:ty, |$($item:ident),*| $strings:expr;)*) => {
        $(fn $name(&self, $($arg: $type,)* visit: &mut $visitor) -> Outcome<()> {
            self.work(SEEK, 0 $(+ $key.len())?)?;
            self.inner.$name($($arg,)* &mut |$($item),*| {
                self.element($strings.len() as u64, $strings.iter().map(|string| string.len()).sum())?;
                visit($($item),*)
            })?;
            self.meter.check()
        })*
    };
}

#[deny(clippy::missing_trait_methods)]
impl<K: Deref<Target: Keyspace>> Keyspace for Limited<'_, K> {
    forward! {
        fn now_ms() -> u64;
        fn clock_offset() -> Outcome<i64>;
        fn select(database: u8) -> ();
        fn selected() -> u8;
        fn metered_version() -> Option<u16>;
        fn cluster_version() -> u16;
        fn prefetch_keys(keys: &mut dyn Iterator<Item = (Option<u8>, &[u8])>) -> ();
        fn is_loading() -> Outcome<bool>;
        fn following() -> Outcome<Following>;
        fn ownership() -> Outcome<Option<Arc<Ownership>>>;
        fn gate() -> Option<&Gate>;
    }

    lookups! {
        fn database_sizes() -> Vec<DatabaseSize> [];
        fn key_count() -> u64 [];
        fn deadline_count() -> u64 [];
        fn due_keys(now_ms: u64, limit: usize) -> Vec<DatabaseKey> [];
        fn meta(key: &[u8]) -> Option<Meta> [key];
        fn footprint(key: &[u8], meta: &Meta) -> u64 [key];
        fn content_bytes(key: &[u8], meta: &Meta, limit: u64) -> u64 [key];
        fn fetch_all(key: &[u8]) -> () [key];
        fn order(key: &[u8]) -> Order [key];
        fn hash_get(key: &[u8], field: &[u8]) -> Option<Bytes> [key, field] found;
        fn hash_meta(key: &[u8], field: &[u8]) -> Option<FieldMeta> [key, field];
        fn hash_has(key: &[u8], field: &[u8]) -> bool [key, field];
        fn hash_value_len(key: &[u8], field: &[u8]) -> u64 [key, field];
        fn set_has(key: &[u8], member: &[u8]) -> bool [key, member];
        fn zset_score(key: &[u8], member: &[u8]) -> Option<f64> [key, member];
        fn zset_rank(key: &[u8], score: f64, member: &[u8]) -> u64 [key, member];
        fn zset_select(key: &[u8], rank: u64) -> Option<(Bytes, f64)> [key];
        fn list_get(key: &[u8], index: u64) -> Option<Bytes> [key] found;
        fn stream_get(key: &[u8], name: &[u8]) -> Option<Bytes> [key, name] found;
    }

    visits! {
        fn visit_content() [] ContentVisitor<'_>, |database, key, meta| [key];
        fn visit_keys(from: Point) [] KeyVisitor<'_>, |point, key, meta| [key];
        fn hash_visit(key: &[u8], from: Point) [key] FieldVisitor<'_>, |point, field, value| [field, value];
        fn hash_visit_metas(key: &[u8], from: Point) [key]
            FieldMetaVisitor<'_>, |point, field, value, meta| [field, value];
        fn hash_visit_all(key: &[u8]) [key] PairVisitor<'_>, |field, value, meta| [field, value];
        fn set_visit(key: &[u8], from: Point) [key] MemberVisitor<'_>, |point, member| [member];
        fn set_visit_all(key: &[u8]) [key] NameVisitor<'_>, |member| [member];
        fn zset_visit(key: &[u8], from: Point) [key]
            dyn FnMut(Point, &[u8], f64) -> Flow, |point, member, score| [member];
        fn zset_visit_by_score(key: &[u8], start: ScoreStart<'_>, direction: Direction) [key]
            ScoreVisitor<'_>, |member, score| [member];
        fn list_visit(key: &[u8], from: u64, direction: Direction) [key]
            ElementVisitor<'_>, |index, element| [element];
        fn stream_visit(key: &[u8], from: &[u8], to: &[u8], direction: Direction) [key]
            RecordVisitor<'_>, |name, record| [name, record];
    }

    fn charge(&self, charge: Charge<'_>) -> Outcome<()> {
        match charge {
            _ if self.is_prepaid.get() => {}
            Charge::Hold(bytes) => self.meter.hold(bytes)?,
            Charge::Release(bytes) => self.meter.release(bytes),
            Charge::Work(bytes) => self.meter.work(bytes / STEP_BYTES)?,
            Charge::KeepOneIn(count) => self.keeps_one_in.set(count.max(1)),
            Charge::BeginTransient => self.left_before.set(self.meter.left().memory),
            Charge::EndTransient => {
                self.meter.release(self.left_before.get().saturating_sub(self.meter.left().memory));
            }
            Charge::Copy(key) => self.prepay_copy(key)?,
        }
        Ok(())
    }

    fn count_work(&self, bytes: u64) {
        // The meter remembers a failure.
        let _ = self.charge(Charge::Work(bytes));
    }

    fn zset_is_ranked(&self, key: &[u8]) -> Outcome<bool> {
        if self.is_local() { self.inner.zset_is_ranked(key) } else { Ok(true) }
    }

    fn visit_keys_with_prefix(&self, prefix: &[u8], from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()> {
        self.work(SEEK, 0)?;
        let prefix = if self.is_local() { prefix } else { b"" };
        self.inner.visit_keys_with_prefix(prefix, from, &mut |point, key, meta| {
            self.element(1, key.len())?;
            visit(point, key, meta)
        })?;
        self.meter.check()
    }

    fn hash_len(&self, key: &[u8]) -> Outcome<u64> {
        self.work(LOOKUP, key.len())?;
        let len = self.inner.hash_len(key)?;
        // Each call visits the expired fields, and a script can repeat it.
        if self.meter.is_for_script() {
            self.work(self.inner.meta(key)?.map_or(0, |meta| meta.len.saturating_sub(len)), 0)?;
        }
        Ok(len)
    }

    fn string(&self, key: &[u8]) -> Outcome<Option<Bytes>> {
        self.work(LOOKUP, key.len())?;
        self.check_string(key, 0, u64::MAX)?;
        self.found(self.inner.string(key)?)
    }

    fn string_range(&self, key: &[u8], start: u64, len: u64) -> Outcome<Bytes> {
        self.work(LOOKUP, key.len())?;
        self.check_string(key, start, len)?;
        let range = self.inner.string_range(key, start, len)?;
        self.value(range.len()).map(|()| range)
    }

    fn stream_get_many(&self, key: &[u8], names: &[&[u8]], max_bytes: usize) -> Outcome<Vec<Option<Bytes>>> {
        self.work(LOOKUP * names.len() as u64, key.len())?;
        // If this cuts the records short, they exceed the limit.
        let left = usize::try_from(self.meter.left().memory.saturating_add(1)).unwrap_or(usize::MAX);
        let max_bytes = if self.is_prepaid.get() { max_bytes } else { max_bytes.min(left) };
        self.inner
            .stream_get_many(key, names, max_bytes)?
            .into_iter()
            .map(|record| self.found(record))
            .collect()
    }
}
