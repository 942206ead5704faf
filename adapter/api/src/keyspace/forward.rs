//! Macros for a keyspace that wraps another one in its field `inner`.

/// Implements the listed methods by calling those of `inner`.
#[macro_export]
macro_rules! forward {
    ($(fn $name:ident($($arg:ident: $type:ty),*) -> $result:ty;)*) => {
        $(fn $name(&self, $($arg: $type),*) -> $result {
            self.inner.$name($($arg),*)
        })*
    };
    (mut $(fn $name:ident($($arg:ident: $type:ty),*) -> $result:ty;)*) => {
        $(fn $name(&mut self, $($arg: $type),*) -> $result {
            self.inner.$name($($arg),*)
        })*
    };
}

/// Implements all of [`Keyspace`](super::Keyspace). The types in the signatures must be in scope.
#[macro_export]
macro_rules! forward_reads {
    () => {
        forward! {
            fn now_ms() -> u64;
            fn clock_offset() -> Outcome<i64>;
            fn select(database: u8) -> ();
            fn selected() -> u8;
            fn database_sizes() -> Outcome<Vec<DatabaseSize>>;
            fn visit_content(visit: &mut ContentVisitor<'_>) -> Outcome<()>;
            fn meta(key: &[u8]) -> Outcome<Option<Meta>>;
            fn count_work(bytes: u64) -> ();
            fn metered_version() -> Option<u16>;
            fn cluster_version() -> u16;
            fn footprint(key: &[u8], meta: &Meta) -> Outcome<u64>;
            fn content_bytes(key: &[u8], meta: &Meta, limit: u64) -> Outcome<u64>;
            fn charge(charge: $crate::usage::Charge<'_>) -> Outcome<()>;
            fn fetch_all(key: &[u8]) -> Outcome<()>;
            fn prefetch_keys(keys: &mut dyn Iterator<Item = (Option<u8>, &[u8])>) -> ();
            fn is_loading() -> Outcome<bool>;
            fn following() -> Outcome<Following>;
            fn ownership() -> Outcome<Option<std::sync::Arc<$crate::shard::Ownership>>>;
            fn gate() -> Option<&$crate::shard::Gate>;
            fn key_count() -> Outcome<u64>;
            fn deadline_count() -> Outcome<u64>;
            fn visit_keys(from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()>;
            fn visit_keys_with_prefix(prefix: &[u8], from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()>;
            fn due_keys(now_ms: u64, limit: usize) -> Outcome<Vec<DatabaseKey>>;
            fn string(key: &[u8]) -> Outcome<Option<Bytes>>;
            fn string_range(key: &[u8], start: u64, len: u64) -> Outcome<Bytes>;
            fn order(key: &[u8]) -> Outcome<Order>;
            fn hash_get(key: &[u8], field: &[u8]) -> Outcome<Option<Bytes>>;
            fn hash_meta(key: &[u8], field: &[u8]) -> Outcome<Option<FieldMeta>>;
            fn hash_has(key: &[u8], field: &[u8]) -> Outcome<bool>;
            fn hash_value_len(key: &[u8], field: &[u8]) -> Outcome<u64>;
            fn hash_len(key: &[u8]) -> Outcome<u64>;
            fn hash_visit(key: &[u8], from: Point, visit: &mut FieldVisitor<'_>) -> Outcome<()>;
            fn hash_visit_metas(key: &[u8], from: Point, visit: &mut FieldMetaVisitor<'_>) -> Outcome<()>;
            fn hash_visit_all(key: &[u8], visit: &mut PairVisitor<'_>) -> Outcome<()>;
            fn set_has(key: &[u8], member: &[u8]) -> Outcome<bool>;
            fn set_visit(key: &[u8], from: Point, visit: &mut MemberVisitor<'_>) -> Outcome<()>;
            fn set_visit_all(key: &[u8], visit: &mut NameVisitor<'_>) -> Outcome<()>;
            fn zset_score(key: &[u8], member: &[u8]) -> Outcome<Option<f64>>;
            fn zset_visit(key: &[u8], from: Point, visit: &mut dyn FnMut(Point, &[u8], f64) -> Flow) -> Outcome<()>;
            fn zset_visit_by_score(
                key: &[u8], start: ScoreStart<'_>, direction: Direction, visit: &mut ScoreVisitor<'_>
            ) -> Outcome<()>;
            fn zset_is_ranked(key: &[u8]) -> Outcome<bool>;
            fn zset_rank(key: &[u8], score: f64, member: &[u8]) -> Outcome<u64>;
            fn zset_select(key: &[u8], rank: u64) -> Outcome<Option<(Bytes, f64)>>;
            fn list_get(key: &[u8], index: u64) -> Outcome<Option<Bytes>>;
            fn list_visit(key: &[u8], from: u64, direction: Direction, visit: &mut ElementVisitor<'_>) -> Outcome<()>;
            fn stream_get(key: &[u8], name: &[u8]) -> Outcome<Option<Bytes>>;
            fn stream_get_many(key: &[u8], names: &[&[u8]], max_bytes: usize) -> Outcome<Vec<Option<Bytes>>>;
            fn stream_visit(
                key: &[u8], from: &[u8], to: &[u8], direction: Direction, visit: &mut RecordVisitor<'_>
            ) -> Outcome<()>;
        }
    };
}

pub use {forward, forward_reads};
