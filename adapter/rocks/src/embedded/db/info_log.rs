//! Sends RocksDB's messages to the server log, which never waits for a disk.
//!
//! RocksDB's own logger writes its file while it holds the database's mutex, as when it announces a write stall. Every
//! read of a property needs that mutex, so a stalled disk would block all runtime threads.

use rocksdb::{InfoLogger, LogLevel};

pub(super) fn logger() -> InfoLogger {
    InfoLogger::new_callback_logger(LogLevel::Warn, |level, text| match level {
        // The node reports a failure itself, once it meets it.
        LogLevel::Error | LogLevel::Fatal => tracing::warn!(text, "RocksDB reports an error"),
        // Mostly write stalls, which have a metric and an alarm.
        LogLevel::Warn => tracing::debug!(text, "RocksDB reports a warning"),
        LogLevel::Debug | LogLevel::Info | LogLevel::Header => {}
    })
}
