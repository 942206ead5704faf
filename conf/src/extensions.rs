//! The values of options that have no field in a released struct.
//!
//! [`ClusterConfig`] and its sections are exhaustive, so a new field would break callers. The values must still be
//! inside it, because the option table, [`Live`](crate::Live) and `raft` receive nothing else. They are kept in a private
//! field of `redis.parameters`, the only part that can gain a field of any type.

use std::path::PathBuf;
use std::time::Duration;

use crate::config::ClusterConfig;

/// The options that have no field in a section of [`ClusterConfig`]. See `docs/rust-api.md` for how to add one.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Extensions {
    /// The memory limit of one command, script or transaction, in bytes.
    pub command_memory: u64,
    /// Its limit on work, in steps.
    pub command_work: u64,
    /// How long one run of entries may compute before the node exits; zero for no limit.
    pub apply_timeout: Duration,
    /// The size of a Kiwi's data from which its snapshots are incremental, in bytes.
    pub incremental_snapshot_bytes: u64,
    /// The Unix socket for clients.
    pub unix_socket: Option<PathBuf>,
    /// Its permission bits.
    pub unix_socket_mode: u32,
    #[cfg(test)]
    probe: bool,
}

impl Default for Extensions {
    fn default() -> Self {
        Self {
            command_memory: 640 << 20,
            command_work: 100_000_000,
            apply_timeout: Duration::from_secs(600),
            incremental_snapshot_bytes: 64 << 20,
            unix_socket: None,
            unix_socket_mode: 0o600,
            #[cfg(test)]
            probe: false,
        }
    }
}

impl ClusterConfig {
    /// The options that have no field in a section.
    pub fn extensions(&self) -> &Extensions {
        &self.redis.parameters.extensions
    }

    /// Changes the options that have no field in a section. Assigning to `redis` or `redis.parameters` replaces them.
    pub fn extensions_mut(&mut self) -> &mut Extensions {
        &mut self.redis.parameters.extensions
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Live;
    use crate::options::OPTIONS;

    #[test]
    fn extensions_are_copied_and_compared_with_the_configuration() {
        let mut config = ClusterConfig::default();
        config.extensions_mut().probe = true;
        assert_ne!(config, ClusterConfig::default());
        assert!(Live::from(&config).load().extensions().probe);
    }

    #[test]
    fn no_other_option_shows_or_resets_an_extension() {
        let mut config = ClusterConfig::default();
        config.extensions_mut().probe = true;
        for option in OPTIONS {
            assert_eq!((option.get)(&config), option.default(), "{}", option.name());
            assert!((option.set)(&mut config, &option.default()).is_ok(), "{}", option.name());
            assert!(config.extensions().probe, "{}", option.name());
        }
    }
}
