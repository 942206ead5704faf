//! Where the configuration comes from: the file, the environment and the flags that the process was started with. They
//! can be read again while it runs.

use std::io;
use std::path::{Path, PathBuf};

use conf::options::{self, ConfigOption};
use conf::origin::Origin;
use conf::{ConfigError, Loaded};

use crate::telemetry::log_level;

/// The largest configuration file. Parsing takes many times its size in memory.
const MAX_BYTES: u64 = 4 << 20;

/// The configuration file and the flags. The environment is read on each load.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sources {
    /// The `cluster.conf`, if one was named.
    pub(crate) file: Option<PathBuf>,
    /// The values given as flags, by the option's name.
    pub(crate) flags: Vec<(String, String)>,
}

/// Why the configuration could not be loaded. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SourceError {
    /// The file cannot be read.
    #[error("{}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
}

impl Sources {
    /// Reads and validates the file, the environment and the flags.
    pub(crate) fn load(&self) -> Result<Loaded, SourceError> {
        conf::variables::check(std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()))?;
        let text = self.file.as_deref().map(read).transpose()?;
        let file = self.file.as_deref().zip(text.as_deref());
        let mut loaded = conf::load(file, |name| std::env::var(name).ok(), &self.flags)?;
        for name in options::all().map(ConfigOption::variable) {
            if let Err(std::env::VarError::NotUnicode(_)) = std::env::var(&name) {
                loaded.object(&Origin::Variable(name), "is not UTF-8, so it cannot be used");
            }
        }
        let level = &loaded.config.log.level;
        log_level::check(level)
            .map_err(|wanted| loaded.error("log.level", format!("must be {wanted}, not {level:?}")))?;
        Ok(loaded)
    }
}

/// Reads a configuration file, up to the size limit.
pub(crate) fn read(path: &Path) -> Result<String, SourceError> {
    conf::text_file::read_to_string(path, MAX_BYTES)
        .map_err(|source| SourceError::File { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_size_is_limited() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for n in MAX_BYTES - 1..=MAX_BYTES + 1 {
            file.as_file().set_len(n).unwrap();
            assert_eq!(read(file.path()).is_ok(), n <= MAX_BYTES, "{n}");
        }
    }
}
