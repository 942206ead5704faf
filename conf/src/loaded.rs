//! A configuration together with the place that each value came from, so that an error can name it.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::path::{Path, PathBuf};

use crate::change::{Changes, take_over};
use crate::config::ClusterConfig;
use crate::error::ConfigError;
use crate::expected::Expected;
use crate::lints;
use crate::options::{self, ConfigOption, by_name};
use crate::origin::Origin;

/// A checked configuration with the origin of each value.
#[derive(Clone, Debug, Default)]
pub struct Loaded {
    /// The configuration.
    pub config: ClusterConfig,
    file: Option<PathBuf>,
    origins: HashMap<String, Origin>,
    /// See [`lints::warnings`]; by option name.
    pub(crate) warnings: BTreeMap<String, String>,
    /// The [`lints::objections`] that the values alone do not show.
    pub(crate) objections: Vec<ConfigError>,
}

impl Loaded {
    /// The default configuration, with the path of the file that will be read.
    pub(crate) fn defaults(file: Option<PathBuf>) -> Self {
        Self { file, ..Self::default() }
    }

    /// Where the value of an option (`listen.resp`) came from.
    pub fn origin(&self, name: &str) -> &Origin {
        self.origins.get(name).unwrap_or(&Origin::Default)
    }

    /// An error about the value of an option, at the place where it was set, or where it should have been.
    pub fn error(&self, name: &str, reason: impl fmt::Display) -> ConfigError {
        let reason = format!("{name}: {reason}");
        match (self.origin(name), &self.file) {
            (Origin::Default, Some(path)) => ConfigError::at(&path.display(), reason),
            (Origin::Default, None) => ConfigError(reason),
            (origin, _) => ConfigError::at(origin, reason),
        }
    }

    /// Changes a value while the node runs.
    pub fn change(&mut self, option: &ConfigOption, text: &str) -> Result<(), Expected> {
        self.assign(option, text, Origin::Command)
    }

    /// Records a reason not to form a new cluster.
    pub fn object(&mut self, origin: &Origin, reason: &str) {
        self.objections.push(ConfigError::at(origin, reason));
    }

    /// Keeps a reload from removing the password or the secret by omission. One from `CONFIG SET` is carried over into
    /// `newer`. One that is gone from the file is an error, since the file may be truncated.
    pub fn keep_secrets(&self, newer: &mut Self) -> Result<(), ConfigError> {
        for option in lints::AUTH_OPTIONS.into_iter().filter_map(by_name).filter(|option| option.live) {
            let (name, value) = (option.name(), (option.get)(&self.config));
            if value.is_empty() || *newer.origin(&name) != Origin::Default {
                continue;
            }
            if *self.origin(&name) != Origin::Command {
                let reason = format!("is no longer set; to remove it, write {} = \"\"", option.key);
                return Err(newer.error(&name, reason));
            }
            newer.set(option, &value, Origin::Command)?;
            let warning = format!("{name}: the value from CONFIG SET is kept; save it with CONFIG REWRITE");
            newer.warnings.insert(name, warning);
        }
        Ok(())
    }

    /// The options changed at run time that a restart would lose.
    pub fn changed(&self) -> Vec<&'static ConfigOption> {
        options::all().filter(|option| *self.origin(&option.name()) == Origin::Command).collect()
    }

    /// Records that the run-time changes have been saved to `file`.
    pub fn written(&mut self, file: &Path) {
        for origin in self.origins.values_mut().filter(|origin| **origin == Origin::Command) {
            *origin = Origin::Written(file.to_path_buf());
        }
    }

    /// Applies the live options of a newly loaded configuration with [`take_over`].
    pub fn reload(&mut self, newer: Self) -> Changes {
        let changes = take_over(&mut self.config, &newer.config);
        (self.file, self.origins) = (newer.file, newer.origins);
        (self.warnings, self.objections) = (newer.warnings, newer.objections);
        changes
    }

    /// Sets an option and records its origin.
    pub(crate) fn set(
        &mut self,
        option: &ConfigOption,
        text: &str,
        origin: Origin,
    ) -> Result<(), ConfigError> {
        self.assign(option, text, origin.clone()).map_err(|wanted| {
            let found = match lints::invisible_character(text) {
                _ if !option.secret => format!(", not {text:?}"),
                Some(cause) => format!(", but it {cause}"),
                None => String::new(),
            };
            ConfigError::at(&origin, format!("{}: must be {wanted}{found}", option.name()))
        })
    }

    /// Sets the table of a plug-in storage.
    pub(crate) fn set_table(&mut self, name: &str, table: toml::Table, origin: Origin) {
        self.config.storage.tables.insert(name.to_owned(), table.into());
        self.origins.insert(format!("storage.{name}"), origin);
    }

    fn assign(&mut self, option: &ConfigOption, text: &str, origin: Origin) -> Result<(), Expected> {
        let warning = lints::warning(option, text, &origin, &(option.get)(&self.config));
        (option.set)(&mut self.config, text)?;
        self.warnings.remove(&option.name());
        self.warnings.extend(warning.map(|warning| (option.name(), warning)));
        self.origins.insert(option.name(), origin);
        Ok(())
    }
}

impl From<ClusterConfig> for Loaded {
    /// Wraps a configuration without a file or origins.
    fn from(config: ClusterConfig) -> Self {
        Self { config, ..Self::default() }
    }
}
