//! The five read consistency levels, with parsing and formatting.

use std::fmt;
use std::time::Duration;

use crate::expected::Expected;

/// The maximum staleness bound of a `bounded` read.
pub(crate) const MAX_STALENESS: Duration = Duration::from_secs(24 * 3600);

/// The consistency guarantee of a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// The read sees every write acknowledged before it started.
    #[default]
    Linearizable,
    /// Linearizable as long as clock drift stays within `raft.max_clock_drift`.
    Lease,
    /// Read-your-writes and monotonic reads within a connection.
    Session,
    /// The read sees every write acknowledged at least this long before it started.
    Bounded(Duration),
    /// The read sees the node's local state, however stale.
    Eventual,
}

impl Consistency {
    /// The level names, for error messages.
    const NAMES: &str = "linearizable, lease, session, bounded or eventual";

    /// Looks up a level by case-insensitive name. `bound` is required for `bounded` and rejected for the others.
    pub fn named(name: &str, bound: Option<Duration>) -> Result<Self, ConsistencyError> {
        let level = match (name.to_ascii_lowercase().as_str(), bound) {
            ("bounded", Some(bound)) if bound <= MAX_STALENESS => Self::Bounded(bound),
            ("bounded", Some(_)) => return Err(ConsistencyError::LongBound),
            ("bounded", None) => return Err(ConsistencyError::NoBound),
            ("linearizable", _) => Self::Linearizable,
            ("lease", _) => Self::Lease,
            ("session", _) => Self::Session,
            ("eventual", _) => Self::Eventual,
            _ => return Err(ConsistencyError::Unknown(name.chars().take(64).collect())),
        };
        match (level, bound) {
            (Self::Bounded(_), _) | (_, None) => Ok(level),
            (_, Some(_)) => Err(ConsistencyError::BoundOfAnother(level)),
        }
    }

    /// The level as a configuration has it: `session`, `bounded 500ms`. Commands, like [`fmt::Display`], omit the unit.
    pub(crate) fn with_unit(self) -> String {
        match self {
            Self::Bounded(bound) => format!("bounded {}", crate::value::write_duration(bound)),
            level => level.to_string(),
        }
    }

    /// Reads what [`Self::with_unit`] writes.
    pub(crate) fn parse(text: &str) -> Result<Self, ConsistencyError> {
        let mut words = text.split_whitespace();
        let name = words.next().unwrap_or_default();
        let bound = words.next().map(|bound| crate::value::duration(bound, Duration::ZERO..=MAX_STALENESS));
        if words.next().is_some() {
            return Err(ConsistencyError::TooManyWords(text.to_owned()));
        }
        Self::named(name, bound.transpose()?)
    }

    /// Whether a read sees every write acknowledged before it started, which requires the leader.
    pub fn is_linearizable(self) -> bool {
        matches!(self, Self::Linearizable | Self::Lease)
    }

    /// Whether a read at this level first deletes expired keys through the log, so that all later such reads agree.
    /// Reads at other levels only hide expired keys.
    pub fn removes_what_is_due(self) -> bool {
        self.is_linearizable()
    }
}

impl fmt::Display for Consistency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Linearizable => f.write_str("linearizable"),
            Self::Lease => f.write_str("lease"),
            Self::Session => f.write_str("session"),
            Self::Bounded(bound) => write!(f, "bounded {}", bound.as_millis()),
            Self::Eventual => f.write_str("eventual"),
        }
    }
}

/// An error from parsing a consistency level.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConsistencyError {
    /// There is no such level.
    #[error("unknown consistency level '{0}', it must be {names}", names = Consistency::NAMES)]
    Unknown(String),
    /// `bounded` without a bound.
    #[error("the bounded level needs a bound in milliseconds")]
    NoBound,
    /// A bound beyond [`MAX_STALENESS`].
    #[error("a bound is at most {} ms", MAX_STALENESS.as_millis())]
    LongBound,
    /// A bound with a level that has none.
    #[error("the level {0} takes no bound; only bounded does")]
    BoundOfAnother(Consistency),
    /// The bound is not a valid duration.
    #[error("the bound must be {0}")]
    Bound(#[from] Expected),
    /// There is more than a level and a bound.
    #[error("'{0}' has more than a level and a bound")]
    TooManyWords(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_round_trip() {
        let bounded = Consistency::Bounded(Duration::from_millis(250));
        for level in [
            Consistency::Linearizable,
            Consistency::Lease,
            Consistency::Session,
            Consistency::Eventual,
            bounded,
        ] {
            assert_eq!(Consistency::parse(&level.with_unit()).unwrap(), level);
        }
        assert_eq!(Consistency::parse("BOUNDED 2s").unwrap(), Consistency::Bounded(Duration::from_secs(2)));
    }

    #[test]
    fn an_invalid_level_is_an_error() {
        for (text, error) in [
            (
                "strong",
                "unknown consistency level 'strong', it must be linearizable, lease, session, bounded or eventual",
            ),
            (
                "",
                "unknown consistency level '', it must be linearizable, lease, session, bounded or eventual",
            ),
            ("bounded", "the bounded level needs a bound in milliseconds"),
            ("eventual 5s", "the level eventual takes no bound; only bounded does"),
            ("bounded 5 6", "'bounded 5 6' has more than a level and a bound"),
            ("bounded soon", "the bound must be a duration such as \"200ms\" or \"5s\", from 0s to 1d"),
        ] {
            assert_eq!(Consistency::parse(text).unwrap_err().to_string(), error);
        }
    }
}
