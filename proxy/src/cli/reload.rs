//! Triggers for configuration reloads: SIGHUP and, with `node.watch_config`, changes to the file. SIGUSR1 only reopens
//! the log file, for logrotate.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use notify::{Event, EventKind, RecommendedWatcher, RecursiveMode, Watcher};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::audit::{self, Kind, Outcome};
use crate::config::reload::Reloader;
use crate::config::sources;
use crate::telemetry;

/// The debounce interval: an edit counts as complete once the file is unchanged for this long.
const DEBOUNCE: Duration = Duration::from_millis(300);
/// The maximum debounce delay, for a file that keeps changing.
const MAX_DEBOUNCE: Duration = Duration::from_secs(3);

/// How often an idle node checks its certificate files.
const CERTIFICATES_EVERY: Duration = Duration::from_secs(10);

/// Handlers for SIGHUP and SIGUSR1. Once they are installed, these signals no longer terminate the process.
pub(super) struct Signals {
    hangup: Signal,
    reopen: Signal,
}

impl Signals {
    /// Must be called on a runtime.
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { hangup: signal(SignalKind::hangup())?, reopen: signal(SignalKind::user_defined1())? })
    }

    /// Handles the signals. Never returns.
    pub(super) async fn handle_signals(mut self, reloader: Arc<Reloader>) {
        loop {
            tokio::select! {
                _ = self.hangup.recv() => {
                    telemetry::reopen();
                    // Fails only if the task panics.
                    let _ = tokio::task::spawn_blocking(tls::reload).await;
                    reload(&reloader, "SIGHUP").await;
                }
                _ = self.reopen.recv() => telemetry::reopen(),
            }
        }
    }
}

/// Reloads, and records the result in the audit log. There is no `begun` record: the file itself shows the intent.
async fn reload(reloader: &Arc<Reloader>, why: &str) {
    let log = reloader.audit().clone();
    let reloader = Arc::clone(reloader);
    // Fails only if the task panics. The reloader logs its own result.
    let Ok(reloaded) = tokio::task::spawn_blocking(move || reloader.reload()).await else { return };
    let (what, reason) = match reloaded {
        Ok(changes) => (format!("configuration reloaded ({why}): {}", changes.made.join(", ")), None),
        Err(error) => (format!("configuration reloaded ({why})"), Some(error.to_string())),
    };
    let outcome = reason.as_deref().map_or(Outcome::Done, Outcome::Failed);
    log.note(audit::Event { kind: Kind::Change, user: "", address: None, what: &what, outcome }).await;
}

/// Reloads whenever the file's content changes. Returns only if the file cannot be watched.
pub(super) async fn watch(reloader: Arc<Reloader>) {
    let Some(path) = reloader.file().map(Path::to_path_buf) else {
        tracing::warn!("node.watch_config is set, but there is no file to watch");
        return;
    };
    let changed = Arc::new(Notify::new());
    let _watcher = match watcher(&path, Arc::clone(&changed)) {
        Ok(watcher) => watcher,
        Err(error) => {
            tracing::error!(%error, file = %path.display(), "the configuration file cannot be watched");
            return;
        }
    };
    tracing::info!(file = %path.display(), "watching the configuration file");
    let mut known = text(&path).await;
    loop {
        changed.notified().await;
        settled(&changed).await;
        // The file is missing between an editor's two renames. The second one triggers another event.
        let Some(now) = text(&path).await else { continue };
        if known.as_ref() != Some(&now) {
            known = Some(now);
            reload(&reloader, "the file has changed").await;
        }
    }
}

/// Loads renewed certificates and reports expiring ones, even without new connections. Never returns.
pub(super) async fn watch_certificates() {
    loop {
        tokio::time::sleep(CERTIFICATES_EVERY).await;
        // Fails only if the task panics.
        let _ = tokio::task::spawn_blocking(tls::refresh).await;
    }
}

/// Debounces change notifications.
async fn settled(changed: &Notify) {
    let latest = Instant::now() + MAX_DEBOUNCE;
    loop {
        let quiet = (Instant::now() + DEBOUNCE).min(latest);
        if timeout_at(quiet, changed.notified()).await.is_err() {
            return;
        }
        if Instant::now() >= latest {
            sleep_until(latest).await;
            return;
        }
    }
}

/// The file's text, or why it cannot be read. None if there is no file.
async fn text(path: &Path) -> Option<Result<String, String>> {
    let path = path.to_owned();
    let read = move || path.exists().then(|| sources::read(&path).map_err(|error| error.to_string()));
    tokio::task::spawn_blocking(read).await.ok()?
}

/// Watches the parent directory, because editors and `CONFIG REWRITE` replace the file.
fn watcher(path: &Path, changed: Arc<Notify>) -> notify::Result<RecommendedWatcher> {
    let target = std::fs::canonicalize(path).map_err(notify::Error::io)?;
    let names: Vec<OsString> =
        [path, &target].iter().filter_map(|path| path.file_name()).map(Into::into).collect();
    let concerns = move |event: &Event| {
        let by_name = |path: &PathBuf| {
            path.file_name().is_some_and(|name| {
                // Kubernetes updates a mounted file by swapping the `..data` symlink next to it.
                names.iter().any(|own| own == name) || name.as_encoded_bytes().starts_with(b"..")
            })
        };
        // Reading the file is an event too.
        !matches!(event.kind, EventKind::Access(_)) && event.paths.iter().any(by_name)
    };
    let mut watcher = notify::recommended_watcher(move |event: notify::Result<Event>| {
        // An error usually means that events were lost, so check the file.
        if event.is_err() || event.is_ok_and(|event| concerns(&event)) {
            changed.notify_one();
        }
    })?;
    let mut directories: Vec<&Path> = [path, &target].iter().filter_map(|path| path.parent()).collect();
    directories.dedup();
    for directory in directories {
        let directory = if directory.as_os_str().is_empty() { Path::new(".") } else { directory };
        watcher.watch(directory, RecursiveMode::NonRecursive)?;
    }
    Ok(watcher)
}
