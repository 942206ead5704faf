//! RocksDB's options: scaled to the machine, with memory bounded by the configuration.

use std::num::NonZero;
use std::thread::available_parallelism;

use conf::config::Storage;
use rocksdb::{BlockBasedIndexType, BlockBasedOptions, Cache, DBCompressionType, Error, Options};

use crate::embedded::db::geometry::Geometry;
use crate::embedded::db::info_log;
use crate::embedded::db::schema::Family;

/// Bloom filter bits per key: a false positive rate of about 1 %.
const FILTER_BITS: f64 = 10.0;
/// The same for records: about 0.1 %. A run waits for its slowest look-up, and each look-up asks several files, so at 1 %
/// most runs on a slow disk would wait for a second read.
const RECORD_FILTER_BITS: f64 = 16.0;
/// The size of index and filter partitions, bytes.
const METADATA_BLOCK: usize = 4096;
/// Archived values are only read in order, and larger blocks compress better.
const ARCHIVE_BLOCK: usize = 32 * 1024;
/// The share of a memtable that its bloom filter takes; it saves most look-ups of missing keys.
const MEMTABLE_FILTER: f64 = 0.02;
/// Arena blocks per write buffer.
const ARENA_BLOCKS: usize = 512;
/// Records and rows arrive in large sorted batches ([`record_cache`](super::record_cache)), so each memtable insert
/// starts its search at the previous insert position. RocksDB keeps one hint per prefix, and the empty prefix covers
/// all keys. The C API has no setter for this option.
const INSERT_HINT_OPTION: &str = "memtable_insert_with_hint_prefix_extractor=rocksdb.FixedPrefix.0";
/// The fewest open files in a shard of the table cache. A file whose shard is full is opened again for each read.
const FILES_PER_SHARD: usize = 64;
/// RocksDB's default, for any number of files.
const MAX_SHARD_BITS: u32 = 6;

/// The options of the whole database.
pub(super) fn database(config: &Storage, geometry: Geometry) -> Options {
    let mut options = Options::default();
    options.set_atomic_flush(true);
    options.set_db_write_buffer_size(geometry.write_buffer);
    let threads = geometry.compaction_threads(available_parallelism().map_or(1, NonZero::get));
    // RocksDB keeps a quarter of the jobs for flushes, and at least one.
    options.set_max_background_jobs(i32::from(threads + (threads / 3).max(1)));
    options.set_max_subcompactions(threads.into());
    options.set_max_open_files(i32::try_from(config.max_open_files).unwrap_or(i32::MAX));
    options.set_table_cache_num_shard_bits(table_cache_shard_bits(config.max_open_files));
    // There is a single writer, so concurrent memtable inserts would only add overhead.
    options.set_allow_concurrent_memtable_write(false);
    options.set_enable_pipelined_write(false);
    options.set_bytes_per_sync(1024 * 1024);
    options.set_info_logger(info_log::logger());
    // Every checkpoint copies the manifest.
    options.set_max_manifest_file_size(4 * 1024 * 1024);
    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    options
}

/// The options of a temporary database with few readers. It takes about 10 MiB of memory.
pub(crate) fn temporary() -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.set_block_based_table_factory(&table(&Cache::new_lru_cache(2 << 20), FILTER_BITS));
    options.set_write_buffer_size(4 << 20);
    options.set_max_bytes_for_level_base(16 << 20);
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_max_open_files(FILES_PER_SHARD as i32);
    options.set_table_cache_num_shard_bits(0);
    options.set_info_logger(info_log::logger());
    options
}

fn table_cache_shard_bits(open_files: usize) -> i32 {
    (open_files / FILES_PER_SHARD).max(1).ilog2().min(MAX_SHARD_BITS) as i32
}

/// The options of table files whose indexes and filters count against `cache`.
fn table(cache: &Cache, filter_bits: f64) -> BlockBasedOptions {
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    table.set_bloom_filter(filter_bits, false);
    table.set_whole_key_filtering(true);
    table.set_cache_index_and_filter_blocks(true);
    table.set_cache_index_and_filter_blocks_with_high_priority(true);
    table.set_pin_l0_filter_and_index_blocks_in_cache(true);
    // Unpartitioned, the filter of a large file exceeds a MiB. Where the cache cannot hold the filters of all
    // files, every look-up would read one and verify its checksum.
    table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    table.set_partition_filters(true);
    table.set_metadata_block_size(METADATA_BLOCK);
    table.set_pin_top_level_index_and_filter(true);
    table.set_format_version(5);
    table
}

/// The options of one column family; all share one block cache.
pub(super) fn family(geometry: Geometry, family: Family, cache: &Cache) -> Result<Options, Error> {
    let mut table = table(cache, if family == Family::Meta { RECORD_FILTER_BITS } else { FILTER_BITS });
    if family == Family::State {
        table.set_block_size(ARCHIVE_BLOCK);
    }

    let mut options = Options::default().get_options_from_string(INSERT_HINT_OPTION)?;
    options.set_block_based_table_factory(&table);
    // The effective limit is that of all families together, set on the database.
    options.set_write_buffer_size(geometry.write_buffer);
    options.set_max_write_buffer_number(2);
    // Every family allocates in such blocks; with RocksDB's default, empty families would fill a small buffer.
    options.set_arena_block_size((geometry.write_buffer / ARENA_BLOCKS).clamp(4 * 1024, 1024 * 1024));
    options.set_level_compaction_dynamic_level_bytes(true);
    options.set_target_file_size_base(geometry.file);
    options.set_max_bytes_for_level_base(geometry.base_level);
    options.set_max_compaction_bytes(geometry.compaction);
    options.set_compression_per_level(&compression());
    // No compaction on deletion: keys are spread by their hash, so one small file of tombstones overlaps all the data.
    // The upkeep thread compacts tombstones where that pays.

    if matches!(family, Family::Meta | Family::Fields | Family::Members | Family::Elements) {
        options.set_memtable_whole_key_filtering(true);
        options.set_memtable_prefix_bloom_ratio(MEMTABLE_FILTER);
    }
    Ok(options)
}

/// The top levels are rewritten soon: not worth compressing.
fn compression() -> [DBCompressionType; 7] {
    let mut levels = [DBCompressionType::Lz4; 7];
    levels[0] = DBCompressionType::None;
    levels[1] = DBCompressionType::None;
    levels
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_cache_is_split_only_into_large_shards() {
        assert_eq!([32, 127, 128, 1024, 4095, 4096, 8192].map(table_cache_shard_bits), [0, 0, 1, 4, 5, 6, 6]);
    }
}
