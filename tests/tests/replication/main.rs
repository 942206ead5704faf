//! Consensus, membership and storage under faults.

mod adopt;
mod backup;
mod checkpoints;
mod clocks;
mod cold;
mod consistency;
mod copies;
mod crashes;
mod endurance;
mod faults;
mod health;
mod histories;
mod hung_leader;
mod kiwi;
mod large;
mod large_values;
mod long_commands;
mod losses;
mod lost_data;
mod membership;
mod meter;
mod migration;
mod overload;
mod partial_faults;
mod pipelining;
mod plugin;
mod power;
mod running_digest;
mod slow_reads;
mod stand_in;
mod stored;
mod thresholds;
mod unequal;
mod upgrading;
mod voiding;
mod work;

use std::path::Path;
use std::process::Command;

/// Replaces `to`, if it exists, with a copy of a directory.
fn copy_dir(from: &Path, to: &Path) {
    let _ = std::fs::remove_dir_all(to);
    assert!(Command::new("cp").arg("-aT").args([from, to]).status().unwrap().success());
}

/// Like `copy_dir`, for a data directory that cannot be recognized as a copy, as after the rollback of a disk.
fn roll_back_disk(from: &Path, to: &Path) {
    copy_dir(from, to);
    for stamp in ["stamp", "stamp-recent"] {
        std::fs::remove_file(to.join(stamp)).unwrap();
    }
}

/// Writes incompressible values of 1 MiB each.
fn fill_with_noise(connection: &mut redis::Connection, count: u8) {
    let noise = tests::seed::noise(1 << 20);
    for key in 0..count {
        let value: Vec<u8> = noise.iter().map(|byte| byte.wrapping_mul(2 * key + 1)).collect();
        redis::cmd("SET").arg(format!("noise:{key}")).arg(value).exec(connection).unwrap();
    }
}
