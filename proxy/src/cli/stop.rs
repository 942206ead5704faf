//! Process exit, and the termination signals SIGTERM and SIGINT (Ctrl-C).

use std::io;
use std::os::unix::process::CommandExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::signal::unix::{Signal, SignalKind, signal};

use super::failure::Failure;

/// The exit code of a command that was interrupted, as shells give it (128 + SIGINT).
const INTERRUPTED: u8 = 130;

/// Exits without running exit handlers. Those destroy C++ static objects, which aborts the process if
/// another thread is still using a database.
pub(super) fn exit(code: u8) -> ! {
    signal_hook::low_level::exit(code.into())
}

/// Replaces this process with a new run of its command line. Returns only if that fails.
pub(super) fn restart() -> Failure {
    let mut args = std::env::args_os();
    let name = args.next().unwrap_or_default();
    let failed = std::env::current_exe()
        .map(|program| std::process::Command::new(program).arg0(name).args(args).exec());
    let (Ok(error) | Err(error)) = failed;
    Failure::because("cannot restart")(error)
}

/// Handlers for SIGTERM and SIGINT, which replace the signals' default action.
pub(super) struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    /// Must be called on a runtime.
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
    }

    /// Resolves on either signal, including one received earlier since construction.
    pub(super) async fn any(&mut self) {
        tokio::select! { _ = self.terminate.recv() => {}, _ = self.interrupt.recv() => {} }
    }
}

/// `raft-proxy idle`
pub(super) fn idle() -> Result<(), Failure> {
    watch(|| exit(0))?;
    loop {
        std::thread::park();
    }
}

/// Returns a flag that SIGTERM or SIGINT sets.
pub(super) fn flag() -> Result<Arc<AtomicBool>, Failure> {
    let flag = Arc::new(AtomicBool::new(false));
    let set = Arc::clone(&flag);
    watch(move || set.store(true, Ordering::Relaxed))?;
    Ok(flag)
}

/// On SIGTERM or SIGINT, runs `clean_up` on another thread and exits immediately.
pub(super) fn exit_after(clean_up: impl FnOnce() + Send + 'static) -> Result<(), Failure> {
    watch(move || {
        clean_up();
        exit(INTERRUPTED);
    })
}

fn watch(then: impl FnOnce() + Send + 'static) -> Result<(), Failure> {
    let cannot = "cannot watch for signals";
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(Failure::because(cannot))?;
    let mut signals = {
        let _inside = runtime.enter();
        Signals::new().map_err(Failure::because(cannot))?
    };
    std::thread::spawn(move || {
        runtime.block_on(signals.any());
        then();
    });
    Ok(())
}
