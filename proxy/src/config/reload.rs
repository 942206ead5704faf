//! Runtime configuration changes: `CONFIG SET`, SIGHUP, a watched file, and `CONFIG REWRITE`.
//!
//! All components read the effective configuration from [`Live`]. A *reload* rereads the sources, and so reverts any
//! `CONFIG SET` that `CONFIG REWRITE` has not saved. The node then runs as it would after a restart, except for options
//! that require one. Cluster-wide settings stay in effect.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use adapter::durable_file;
use arc_swap::ArcSwap;
use conf::change::Changes;
use conf::check::check;
use conf::expected::Expected;
use conf::options::{ConfigOption, by_name};
use conf::origin::Origin;
use conf::redis_parameters::Parameter;
use conf::{ClusterConfig, ConfigError, Live, Loaded, lints};
use tokio::sync::Notify;

use crate::audit::Audit;
use crate::config::agreement::{self, Settings};
use crate::config::sources::{SourceError, Sources, read};
use crate::resources::available_memory::available;
use crate::resources::caches;
use crate::resources::descriptors::Descriptors;
use crate::telemetry::{self, log_level};

/// What `CONFIG SET` changes.
pub(crate) enum Setting {
    /// An option, and the text of its value.
    Option(&'static ConfigOption, String),
    /// A Redis parameter that has no effect here, and its value.
    Parameter(&'static Parameter, String),
}

/// Why a change was rejected. No value was changed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Refused {
    /// The zero-based index of the rejected value.
    pub(crate) which: usize,
    /// The reason, in Redis's wording where possible.
    pub(crate) reason: String,
}

/// Why the file was not rewritten.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RewriteError {
    /// The node has no configuration file.
    #[error("The server is running without a config file")]
    NoFile,
    /// The file's text cannot be edited.
    #[error("Rewriting config file: {0}")]
    Text(#[from] conf::rewrite::RewriteError),
    /// The file cannot be read.
    #[error("Rewriting config file: {0}")]
    Read(#[from] SourceError),
    /// The file cannot be written.
    #[error("Rewriting config file: {0}")]
    Write(#[from] io::Error),
}

/// Validates and applies configuration changes at run time.
#[derive(Debug)]
pub struct Reloader {
    live: Live,
    sources: Sources,
    /// The requested configuration and the origin of each value. `live` is updated while this lock is held.
    loaded: Mutex<Loaded>,
    /// The [cluster-wide settings](crate::config::cluster_settings), by option name. Changed while `loaded` is locked.
    overrides: ArcSwap<Settings>,
    /// The [majority's values](agreement), which `overrides` override in turn. Changed while `loaded` is locked.
    agreed: ArcSwap<Settings>,
    /// The file descriptor budget, which caps the limits in `live`.
    descriptors: Option<Descriptors>,
    audit: Audit,
    /// Notified after each reload.
    pub(crate) reloaded: Notify,
}

impl Reloader {
    /// Creates a reloader for `live`, which holds the configuration loaded from `sources`.
    pub(crate) fn new(live: Live, loaded: Loaded, sources: Sources) -> Self {
        Self {
            live,
            sources,
            loaded: Mutex::new(loaded),
            overrides: ArcSwap::default(),
            agreed: ArcSwap::default(),
            descriptors: None,
            audit: Audit::default(),
            reloaded: Notify::new(),
        }
    }

    /// Creates a reloader whose effective configuration fits the file descriptor budget and the available memory.
    pub(crate) fn within(descriptors: Descriptors, loaded: Loaded, sources: Sources) -> Self {
        let mut config = caches::divide(&loaded, available());
        descriptors.lower(&mut config);
        Self { descriptors: Some(descriptors), ..Self::new(Live::new(config), loaded, sources) }
    }

    /// Attaches the audit log, which other components access through the reloader.
    pub(crate) fn beside(self, audit: Audit) -> Self {
        Self { audit, ..self }
    }

    /// The audit log.
    pub(crate) fn audit(&self) -> &Audit {
        &self.audit
    }

    /// Creates a reloader for a configuration without a file.
    pub fn without_sources(config: &ClusterConfig) -> Self {
        Self::new(config.into(), config.clone().into(), Sources::default())
    }

    /// The effective configuration.
    pub(crate) fn live(&self) -> &Live {
        &self.live
    }

    /// The file that the configuration came from.
    pub(crate) fn file(&self) -> Option<&Path> {
        self.sources.file.as_deref()
    }

    /// `listen.password`, unless it is from a `CONFIG SET` that is not saved.
    pub(crate) fn saved_password(&self) -> Option<String> {
        let loaded = self.lock();
        (*loaded.origin("listen.password") != Origin::Command).then(|| loaded.config.listen.password.clone())
    }

    /// The first problem in the current configuration that prevents forming a new cluster.
    pub(crate) fn objection(&self) -> Option<ConfigError> {
        lints::objections(&self.lock()).into_iter().next()
    }

    /// Changes the values atomically.
    pub(crate) fn set(&self, values: &[Setting]) -> Result<(), Refused> {
        let mut loaded = self.lock();
        let (next, shown) = self.changed(&loaded, values)?;
        self.activate(&mut loaded, next);
        tracing::info!(options = shown, "the configuration was changed");
        Ok(())
    }

    /// Checks that [`Self::set`] would accept these values.
    pub(crate) fn validate(&self, values: &[Setting]) -> Result<(), Refused> {
        self.changed(&self.lock(), values).map(drop)
    }

    /// Replaces the cluster-wide settings.
    pub(crate) fn override_with(&self, values: Settings) {
        if **self.overrides.load() != values {
            tracing::info!(settings = ?values, "cluster-wide settings override this node's configuration");
            let mut loaded = self.lock();
            self.overrides.store(values.into());
            let same = loaded.clone();
            self.activate(&mut loaded, same);
        }
    }

    /// Replaces the majority's values.
    pub(crate) fn agree_on(&self, values: Settings) {
        if **self.agreed.load() != values {
            let mut loaded = self.lock();
            self.agreed.store(values.into());
            let same = loaded.clone();
            self.activate(&mut loaded, same);
        }
    }

    pub(crate) fn agreed(&self) -> Arc<Settings> {
        self.agreed.load_full()
    }

    /// This node's own values of the options on which the nodes agree.
    pub(crate) fn own_settings(&self) -> Settings {
        agreement::decisive(&self.lock().config)
    }

    /// The names of the options that have a cluster-wide setting.
    pub(crate) fn overridden_options(&self) -> Vec<String> {
        self.overrides.load().keys().cloned().collect()
    }

    /// The configuration with these values, and a description of the change.
    fn changed(&self, loaded: &Loaded, values: &[Setting]) -> Result<(Loaded, String), Refused> {
        let mut next = loaded.clone();
        let mut changed = Vec::new();
        for (which, setting) in values.iter().enumerate() {
            let refused = |reason: String| Refused { which, reason };
            let (option, text) = match setting {
                Setting::Option(option, text) => (*option, text.clone()),
                Setting::Parameter(parameter, value) => {
                    let Some(option) = by_name("redis.parameters") else { continue };
                    let mut remembered = next.config.redis.parameters.clone();
                    remembered.set(parameter, value.clone());
                    (option, remembered.to_string())
                }
            };
            if !option.live {
                return Err(refused("can't set immutable config".to_owned()));
            }
            let must_be = |wanted: Expected| refused(format!("must be {wanted}"));
            if option.name() == "log.level" {
                log_level::check(&text).map_err(must_be)?;
            }
            next.change(option, &text).map_err(must_be)?;
            changed.push(option);
            let most = self.descriptors.map_or(usize::MAX, |descriptors| descriptors.clients);
            if option.name() == "limits.max_clients" && next.config.limits.max_clients > most {
                return Err(refused(format!(
                    "The operating system is not able to handle the specified number of clients, try with {most}"
                )));
            }
        }
        // A configuration without a file may have been incomplete to begin with.
        if check(loaded).is_ok() {
            let last = values.len().saturating_sub(1);
            check(&next).map_err(|error| Refused { which: last, reason: error.to_string() })?;
        }
        let shown: Vec<String> = changed
            .iter()
            .map(|option| format!("{} = {}", option.name(), option.shown(&next.config)))
            .collect();
        Ok((next, shown.join(", ")))
    }

    /// Rereads the sources and applies the changes that need no restart. An invalid source changes nothing.
    pub(crate) fn reload(&self) -> Result<Changes, SourceError> {
        let mut loaded = self.lock();
        let newer = self.sources.load().and_then(|mut newer| {
            loaded.keep_secrets(&mut newer)?;
            Ok(newer)
        });
        let newer = newer.inspect_err(|error| {
            tracing::error!(%error, "the configuration was not reloaded: the node keeps its current configuration");
        })?;
        let mut next = loaded.clone();
        let changes = next.reload(newer);
        self.activate(&mut loaded, next);
        self.reloaded.notify_one();
        tracing::info!(changes = changes.made.join(", "), "the configuration was reloaded");
        if !changes.refused.is_empty() {
            tracing::warn!(options = changes.refused.join(", "), "these changes need a restart of the node");
        }
        Ok(changes)
    }

    /// Saves the changes made by `CONFIG SET`. The rest of the file is preserved, including edits not yet reloaded.
    pub(crate) fn rewrite(&self) -> Result<(), RewriteError> {
        let mut loaded = self.lock();
        let path = self.sources.file.as_ref().ok_or(RewriteError::NoFile)?;
        let next = overridden(&loaded, &self.overrides.load());
        let changed = next.changed();
        if changed.is_empty() {
            return Ok(());
        }
        let text = conf::rewrite::rewrite(&read(path)?, &next.config, &changed)?;
        let has_secret = changed.iter().any(|option| option.secret && !(option.get)(&next.config).is_empty());
        replace(path, text.as_bytes(), has_secret)?;
        let names: Vec<String> = changed.iter().map(|option| option.name()).collect();
        tracing::info!(options = names.join(", "), file = %path.display(), "the configuration file was rewritten");
        *loaded = next;
        loaded.written(path);
        if let Ok(at_start) = self.sources.load() {
            let stronger: Vec<String> = changed
                .iter()
                .filter(|option| (option.get)(&at_start.config) != (option.get)(&loaded.config))
                .map(|option| format!("{} ({})", option.name(), at_start.origin(&option.name())))
                .collect();
            if !stronger.is_empty() {
                tracing::warn!(
                    options = stronger.join(", "),
                    "options in the file will be overridden at the next start"
                );
            }
        }
        Ok(())
    }

    fn activate(&self, loaded: &mut Loaded, next: Loaded) {
        let known = findings(loaded);
        for finding in findings(&next).iter().filter(|finding| !known.contains(finding)) {
            tracing::warn!("{finding}");
        }
        let mut config = overridden(&overridden(&next, &self.agreed.load()), &self.overrides.load()).config;
        let log = &config.log;
        if let Err(wanted) = log_level::set(&log.level) {
            tracing::error!(%wanted, "log.level was not changed");
        }
        telemetry::apply(log);
        if let Some(descriptors) = &self.descriptors {
            descriptors.lower(&mut config);
            caches::keep_sizes(&mut config, &self.live.load());
            if loaded.config.limits.max_clients != next.config.limits.max_clients {
                descriptors.tell(&next.config);
            }
        }
        self.live.store(config);
        *loaded = next;
    }

    fn lock(&self) -> MutexGuard<'_, Loaded> {
        self.loaded.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn overridden(loaded: &Loaded, values: &Settings) -> Loaded {
    let mut loaded = loaded.clone();
    for (name, value) in values {
        if let Some(Err(wanted)) = by_name(name).map(|option| loaded.change(option, value)) {
            tracing::warn!(name, %wanted, "a cluster-wide setting is ignored");
        }
    }
    loaded
}

/// All warnings about a configuration. A change logs only the new ones.
fn findings(loaded: &Loaded) -> Vec<String> {
    let mut found = lints::warnings(loaded);
    found.extend(lints::objections(loaded).iter().map(ToString::to_string));
    found.extend(conf::check::dangers(&loaded.config, false));
    found
}

/// Replaces a file atomically and durably. Preserves symbolic links, permissions and the owner, except that a file
/// which everybody can read becomes private when it gets a secret.
fn replace(path: &Path, bytes: &[u8], has_secret: bool) -> io::Result<()> {
    let path: PathBuf = fs::canonicalize(path)?;
    let directory = path.parent().unwrap_or(Path::new("/"));
    let before = fs::metadata(&path)?;
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(bytes)?;
    let mask = if has_secret && before.mode() & 0o004 != 0 { 0o700 } else { 0o7777 };
    file.as_file().set_permissions(Permissions::from_mode(before.mode() & mask))?;
    keep_owner(file.as_file(), &before)?;
    file.as_file().sync_all()?;
    file.persist(&path).map_err(|error| error.error)?;
    durable_file::sync_directory(directory)
}

/// Restores the owner if permitted. Only root can, so otherwise the file goes to the current user.
fn keep_owner(file: &File, before: &Metadata) -> io::Result<()> {
    let now = file.metadata()?;
    if (now.uid(), now.gid()) == (before.uid(), before.gid()) {
        return Ok(());
    }
    match std::os::unix::fs::fchown(file, Some(before.uid()), Some(before.gid())) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    fn from_file(path: &Path, text: &str) -> Reloader {
        fs::write(path, text).unwrap();
        let sources = Sources { file: Some(path.to_owned()), flags: Vec::new() };
        let loaded = sources.load().unwrap();
        Reloader::new(Live::new(loaded.config.clone()), loaded, sources)
    }

    fn set(reloader: &Reloader, values: &[(&str, &str)]) -> Result<(), Refused> {
        let values: Vec<_> = values
            .iter()
            .map(|(name, text)| Setting::Option(by_name(name).unwrap(), (*text).to_owned()))
            .collect();
        reloader.set(&values)
    }

    #[test]
    fn all_values_are_set_or_none() {
        let reloader = Reloader::without_sources(&ClusterConfig::default());
        let keep = || reloader.live().load().raft.keep_entries;
        set(&reloader, &[("raft.keep_entries", "5"), ("limits.max_args", "100")]).unwrap();
        assert_eq!(keep(), 5);
        for (name, text, reason) in [
            ("node.id", "2", "can't set immutable config"),
            ("limits.max_args", "1", "must be a whole number from 16 to 1048576"),
            (
                "log.level",
                "loud",
                "must be error, warn, info, debug or off, also by target as in info,openraft=warn",
            ),
        ] {
            let refused = set(&reloader, &[("raft.keep_entries", "6"), (name, text)]).unwrap_err();
            assert_eq!(refused, Refused { which: 1, reason: reason.to_owned() });
            assert_eq!(keep(), 5);
        }
    }

    #[test]
    fn reload_applies_a_valid_file_and_ignores_an_invalid_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cluster.conf");
        let text = "[cluster]\nenabled = false\n[raft]\nkeep_entries = 1\n";
        let reloader = from_file(&path, text);
        let keep = || reloader.live().load().raft.keep_entries;
        set(&reloader, &[("raft.keep_entries", "7")]).unwrap();
        fs::write(&path, "[raft]\nkeep_entries = many\n").unwrap();
        assert!(reloader.reload().is_err());
        assert_eq!(keep(), 7);
        fs::write(&path, text.replace('1', "2") + "[node]\nid = 5\n").unwrap();
        let changes = reloader.reload().unwrap();
        assert_eq!(changes.made, ["raft.keep_entries: 7 -> 2"]);
        assert_eq!(changes.refused, ["node.id (it identifies the node)"]);
        assert_eq!((keep(), reloader.live().load().node.id), (2, 0));
    }

    #[test]
    fn rewrite_preserves_comments_permissions_and_links() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("real.conf");
        let link = directory.path().join("cluster.conf");
        symlink(&path, &link).unwrap();
        let reloader = from_file(&link, "# ours\n[cluster]\nenabled = false # alone\n");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        reloader.rewrite().unwrap();
        set(&reloader, &[("raft.keep_entries", "7")]).unwrap();
        reloader.rewrite().unwrap();
        let wanted = "# ours\n[cluster]\nenabled = false # alone\n\n[raft]\nkeep_entries = 7\n";
        assert_eq!(fs::read_to_string(&path).unwrap(), wanted);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o640);
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert!(reloader.reload().unwrap().made.is_empty());
    }

    #[test]
    fn a_rewrite_puts_no_secret_into_a_public_file() {
        for (name, before, after) in [
            ("listen.password", 0o644, 0o600),
            ("listen.password", 0o640, 0o640),
            ("log.level", 0o644, 0o644),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("cluster.conf");
            let reloader = from_file(&path, "[cluster]\nenabled = false\n");
            fs::set_permissions(&path, Permissions::from_mode(before)).unwrap();
            set(&reloader, &[(name, "warn")]).unwrap();
            reloader.rewrite().unwrap();
            assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, after, "{name}");
        }
    }

    #[test]
    fn without_a_file_there_is_nothing_to_rewrite() {
        let reloader = Reloader::without_sources(&ClusterConfig::default());
        let error = reloader.rewrite().unwrap_err().to_string();
        assert_eq!(error, "The server is running without a config file");
    }
}
