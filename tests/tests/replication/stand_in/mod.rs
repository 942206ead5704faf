//! Verifies over sockets that `kiwi-stand-in` reproduces its documented faults. Tests that need no stand-in option also
//! run against a real Kiwi.
//!
//! | module | topic |
//! |---|---|
//! | [`batches`] | command batching and the connection limit |
//! | [`limits`] | oversized requests and truncated replies |
//! | [`replies`] | missing commands, handshakes and error messages |
//! | [`collections`] | list, set and sorted set behavior that differs from Redis |
//! | [`cursors`] | SCAN, HSCAN and SSCAN cursors |
//! | [`instances`] | restrictions on multi-key commands |
//! | [`endings`] | the data that remains after a crash, a power cut or an error reply |

mod batches;
mod collections;
mod cursors;
mod endings;
mod instances;
mod limits;
mod replies;

use tests::engine::{self, Engine};
use tests::kiwi::Kiwi;

/// Disables the batching delay in tests that are not about it.
const NO_BATCHING: [&str; 2] = ["--without", "batcher"];

/// Starts a stand-in in a temporary directory.
fn stand_in(options: &[&str]) -> Kiwi {
    Kiwi::start_anywhere(Engine::StandIn, options)
}

/// Runs a test on the stand-in, and on a real Kiwi if available. `lines` go into the configuration file.
fn on_each_with(lines: &[(&'static str, &str)], options: &[&str], show: impl Fn(Kiwi)) {
    engine::on_each_kiwi(|engine| {
        let dir = tempfile::tempdir().unwrap();
        let mut kiwi = Kiwi::prepare(engine, dir.path());
        kiwi.settings = lines.iter().map(|(key, value)| (*key, (*value).to_owned())).collect();
        kiwi.options = options.iter().map(|option| (*option).to_owned()).collect();
        kiwi.launch();
        show(kiwi);
    });
}

/// Like [`on_each_with`], with the default configuration and no batching delay.
fn on_each(show: impl Fn(Kiwi)) {
    on_each_with(&[], &NO_BATCHING, show);
}
