//! `INFO persistence`. The RDB fields describe the latest snapshot, and the AOF fields the Raft log.

use super::lines;
use crate::local_commands::diagnostics::saving::Saves;
use crate::shared::Shared;

pub(super) fn write(shared: &Shared, is_loading: bool, text: &mut String) {
    let saves = Saves::now(shared);
    let making = u8::from(saves.making.is_some());
    lines(
        text,
        &[
            ("loading", &u8::from(is_loading)),
            ("async_loading", &0),
            ("current_cow_peak", &0),
            ("current_cow_size", &0),
            ("current_cow_size_age", &0),
            ("current_fork_perc", &"0.00"),
            ("current_save_keys_processed", &0),
            ("current_save_keys_total", &0),
            ("rdb_changes_since_last_save", &saves.unsaved),
            ("rdb_bgsave_in_progress", &making),
            ("rdb_last_save_time", &saves.at),
            ("rdb_last_bgsave_status", &"ok"),
            ("rdb_last_bgsave_time_sec", &saves.last_seconds.map_or(-1, |seconds| seconds as i64)),
            ("rdb_current_bgsave_time_sec", &if making > 0 { 0 } else { -1 }),
            ("rdb_saves", &saves.made),
            ("rdb_last_cow_size", &0),
            ("rdb_last_load_keys_expired", &0),
            ("rdb_last_load_keys_loaded", &0),
            ("aof_enabled", &1),
            ("aof_rewrite_in_progress", &making),
            ("aof_rewrite_scheduled", &0),
            ("aof_last_rewrite_time_sec", &-1),
            ("aof_current_rewrite_time_sec", &-1),
            ("aof_last_bgrewrite_status", &"ok"),
            ("aof_rewrites", &0),
            ("aof_rewrites_consecutive_failures", &0),
            ("aof_last_write_status", &"ok"),
            ("aof_last_cow_size", &0),
            ("module_fork_in_progress", &0),
            ("module_fork_last_cow_size", &0),
        ],
    );
}
