//! CLI errors and their exit codes.

/// The exit code for a wrong command line or configuration (`EX_USAGE` of sysexits.h).
pub(crate) const USAGE: u8 = 64;

/// The exit code for a failed health check.
const UNHEALTHY: u8 = 2;

/// Why a CLI command failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The configuration is wrong.
    #[error("{0}")]
    Config(#[from] conf::ConfigError),
    /// There is no configuration.
    #[error("{0}")]
    Source(#[from] crate::config::sources::SourceError),
    /// The command line is wrong.
    #[error("{0}")]
    Usage(String),
    /// The operation failed.
    #[error("{0}")]
    Failed(String),
    /// A health check found a problem.
    #[error("{0}")]
    Unhealthy(String),
}

impl Failure {
    /// A failure with a cause.
    pub(crate) fn because<E: std::fmt::Display>(what: impl std::fmt::Display) -> impl FnOnce(E) -> Self {
        move |error| Self::Failed(format!("{what}: {error}"))
    }

    pub(super) fn exit_code(&self) -> u8 {
        match self {
            Self::Config(_) | Self::Source(_) | Self::Usage(_) => USAGE,
            Self::Failed(_) => 1,
            Self::Unhealthy(_) => UNHEALTHY,
        }
    }
}
