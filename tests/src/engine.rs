//! The storage engines that tests run on. A test that names no engine runs on all of them.
//!
//! `ENGINES` (for example `embedded,stand-in`) selects engines; the default is all available ones. A real Kiwi is
//! available if `KIWI_BIN` names its binary. `redb` runs only if it is named.

use std::fmt::{self, Display};
use std::path::PathBuf;

use crate::cluster::{beside_tests, binary};

/// A node's storage engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engine {
    /// The RocksDB inside the sidecar.
    Embedded,
    /// Kiwi, emulated by `kiwi-stand-in`.
    StandIn,
    /// A real Kiwi.
    Kiwi,
    /// The plug-in storage of `examples/custom-storage`.
    Redb,
}

use Engine::{Embedded, Kiwi, Redb, StandIn};

/// Settings that disable local values and the cache, so that reads reach Kiwi.
pub const ALL_ON_KIWI: [(&str, &str); 2] = [("storage.keep_values", "0"), ("storage.cache_size", "0")];

/// How long a node waits before resending writes that its Kiwi may still execute. A live Kiwi needs longer to drop
/// queued writes, but in the tests it only exits, which leaves none to wait for.
const SETTLE_TIME: &str = "1s";

impl Engine {
    /// Its name in `ENGINES`.
    pub fn name(self) -> &'static str {
        match self {
            Embedded => "embedded",
            StandIn => "stand-in",
            Kiwi => "kiwi",
            Redb => "redb",
        }
    }

    /// Whether the node uses a real or emulated Kiwi.
    pub fn is_kiwi(self) -> bool {
        matches!(self, StandIn | Kiwi)
    }

    /// The program of a node on this engine.
    pub fn program(self) -> PathBuf {
        match self {
            Embedded | StandIn | Kiwi => binary(),
            Redb => beside_tests("raft-proxy-redb"),
        }
    }

    /// The settings that select this engine. `kiwi` is the address of the node's Kiwi, if it has one.
    pub(crate) fn settings(self, kiwi: Option<&str>) -> Vec<(&str, &str)> {
        match self {
            Embedded => Vec::new(),
            Redb => vec![("storage.kind", "redb")],
            StandIn | Kiwi => vec![
                ("storage.kind", "kiwi"),
                ("storage.address", kiwi.expect("the node has a Kiwi")),
                ("storage.settle_time", SETTLE_TIME),
            ],
        }
    }

    /// Whether the engine is available on this machine.
    fn is_here(self) -> bool {
        self != Kiwi || std::env::var_os("KIWI_BIN").is_some()
    }
}

impl Display for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The selected engines.
pub fn all() -> Vec<Engine> {
    let wanted = std::env::var("ENGINES").ok();
    let wanted: Option<Vec<&str>> = wanted.as_deref().map(|names| names.split(',').collect());
    let mut rows = vec![Embedded, StandIn, Kiwi];
    if let Some(wanted) = &wanted {
        rows.push(Redb);
        for name in wanted {
            let row = rows.iter().find(|row| row.name() == *name);
            let row = row.unwrap_or_else(|| panic!("ENGINES: there is no {name}"));
            assert!(row.is_here(), "ENGINES: {name} needs KIWI_BIN, which names its binary");
        }
        rows.retain(|row| wanted.contains(&row.name()));
    }
    rows.retain(|row| row.is_here());
    rows
}

/// The selected engines that use a real or emulated Kiwi. If there is none, the stand-in: no test passes without running.
pub fn kiwis() -> Vec<Engine> {
    let selected: Vec<Engine> = all().into_iter().filter(|engine| engine.is_kiwi()).collect();
    if selected.is_empty() { vec![StandIn] } else { selected }
}

/// Runs a test on every selected engine, printing its name first.
pub fn on_each(test: impl FnMut(Engine)) {
    run(all(), test);
}

/// Runs a test on every selected Kiwi engine, printing its name first.
pub fn on_each_kiwi(test: impl FnMut(Engine)) {
    run(kiwis(), test);
}

#[allow(clippy::print_stdout, reason = "shown if the test fails")]
fn run(rows: Vec<Engine>, mut test: impl FnMut(Engine)) {
    for engine in rows {
        println!("--- on {engine}");
        test(engine);
    }
}
