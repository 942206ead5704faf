//! Logging.
//!
//! | module | subject |
//! |---|---|
//! | [`libraries`] | the levels of events from libraries |
//! | [`log_level`] | the reloadable log filter |
//! | [`log_writer`] | the background writer thread |
//! | [`repeated`] | suppression of repeated openraft messages |
//! | [`rotation`] | size-based file rotation |
//! | [`redacted`] | redaction of secrets in logged or displayed commands |
//! | [`text`] | bytes as text |
//! | [`utc`] | time formatting |
//!
//! A process has one log, so its state is global.

mod libraries;
pub(crate) mod log_level;
mod log_writer;
pub(crate) mod redacted;
mod repeated;
pub(crate) mod rotation;
pub(crate) mod text;
pub(crate) mod utc;

use std::io::IsTerminal;
use std::sync::OnceLock;
use std::time::Duration;

use conf::{ConfigError, Loaded, Log, LogFormat};
use tracing_subscriber::Registry;
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

use log_writer::{LogWriter, Sink};
use repeated::Repeated;
use rotation::{Bounds, LogFile};

/// The timeout for the final flush.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

static WRITER: OnceLock<LogWriter> = OnceLock::new();

/// Starts logging for the whole process.
pub(crate) fn start(loaded: &Loaded) -> Result<(), ConfigError> {
    let log = &loaded.config.log;
    let filter = log_level::filter(&log.level);
    let filter = filter
        .map_err(|wanted| loaded.error("log.level", format!("must be {wanted}, not {:?}", log.level)))?;
    let (sink, colour) = match &log.file {
        None => (Sink::Stderr, std::io::stderr().is_terminal()),
        Some(path) => {
            let file = LogFile::open(path);
            let file =
                file.map_err(|error| loaded.error("log.file", format!("{}: {error}", path.display())))?;
            (Sink::File(file), false)
        }
    };
    let to_file = matches!(sink, Sink::File(_));
    let cannot = |error: String| loaded.error("log.file", format!("cannot start logging: {error}"));
    let writer = LogWriter::start(sink, bounds(log)).map_err(|error| cannot(error.to_string()))?;
    let lines = tracing_subscriber::fmt::layer().with_ansi(colour).with_writer(writer.clone());
    let lines: Box<dyn Layer<_> + Send + Sync> = match log.format {
        LogFormat::Text => lines.boxed(),
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
    };
    let started = Registry::default()
        .with(filter)
        .with(libraries::Libraries)
        .with(Repeated::default())
        .with(lines)
        .try_init();
    started.map_err(|error| cannot(error.to_string()))?;
    // Cannot fail: on a second call, `try_init` would already have failed.
    let _ = WRITER.set(writer);
    if to_file {
        log_panics();
    }
    Ok(())
}

/// Applies the reloadable rotation limits of `[log]`. Levels are set separately.
pub(crate) fn apply(log: &Log) {
    if let Some(writer) = WRITER.get() {
        writer.bound(bounds(log));
    }
}

/// Reopens the log file by its path, for external rotation.
pub(crate) fn reopen() {
    if let Some(writer) = WRITER.get() {
        writer.reopen();
    }
}

/// Waits, with a timeout, until all queued lines are written.
pub(crate) fn flush() {
    if let Some(writer) = WRITER.get() {
        writer.flush(FLUSH_TIMEOUT);
    }
}

fn bounds(log: &Log) -> Bounds {
    Bounds { max_bytes: log.max_file_bytes, max_files: log.max_files }
}

/// Logs panics too: they abort the process, and with a log file, standard error may be discarded.
fn log_panics() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        tracing::error!(%panic, "the process exits because of a bug");
        print(panic);
    }));
}
