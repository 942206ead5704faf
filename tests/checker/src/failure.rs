//! The ways in which a test run can fail.

/// Why a test run failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// A guarantee was violated.
    Broken(String),
    /// A checker exhausted its budget without reaching a verdict.
    Undecided(String),
    /// An injected fault did not take effect.
    NoFault(String),
    /// The host or the test harness failed.
    Machine(String),
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (kind, text) = match self {
            Self::Broken(text) => ("PROMISE BROKEN", text),
            Self::Undecided(text) => ("UNDECIDED", text),
            Self::NoFault(text) => ("THE FAULT DID NOT HAPPEN", text),
            Self::Machine(text) => ("THE MACHINE", text),
        };
        write!(f, "{kind}: {text}")
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::Machine(error.to_string())
    }
}

/// The result of a step of a test run.
pub type Result<T> = std::result::Result<T, Failure>;
