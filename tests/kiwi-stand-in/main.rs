//! `kiwi-stand-in`: a small server that emulates a standalone Kiwi, including its faults, for tests that run without a
//! real one.
//!
//! Commands run on the in-memory storage of the `adapter` crate, and this program adds Kiwi's deviations.
//! [`fault::Fault`] lists them, `--help` describes them, and `--without` disables them individually.
//!
//! | module | purpose |
//! |---|---|
//! | [`options`] | the command line and the configuration file |
//! | [`fault`] | the faults |
//! | [`server`] | startup and the listener |
//! | [`connection`] | the client loop and reply truncation |
//! | [`request`] | request size limits |
//! | [`session`] | connection commands: PING, AUTH, HELLO, CLIENT |
//! | [`batcher`] | batching and reordering of storage commands |
//! | [`refused`] | rejected writes that run anyway |
//! | [`execute`] | execution of one storage command |
//! | [`costs`] | the work that Kiwi would have done |
//! | [`surface`] | the supported commands and their arities |
//! | [`constants`] | INFO and CONFIG GET |
//! | [`quirk`] | commands that behave differently than in Redis |
//! | [`slot`] | restrictions on multi-key commands |
//! | [`lossy`] | lossy UTF-8 conversion of replies |
//! | [`store`] | the data and each command's writes |
//! | [`journal`] | persistence and simulated power cuts |

mod batcher;
mod connection;
mod constants;
mod costs;
mod execute;
mod fault;
mod journal;
mod lossy;
mod options;
mod quirk;
mod refused;
mod request;
mod server;
mod session;
mod slot;
mod store;
mod surface;

use std::process::ExitCode;

use crate::options::Settings;

fn main() -> ExitCode {
    match Settings::read().and_then(start) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("kiwi-stand-in: {error}");
            ExitCode::FAILURE
        }
    }
}

fn start(settings: Settings) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.map_err(|error| format!("no threads: {error}"))?.block_on(server::run(settings))
}
