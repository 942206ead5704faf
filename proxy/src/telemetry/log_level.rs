//! The log filter: a level, or levels by target, which can be changed at runtime.
//!
//! A target is a prefix of a module path: `raft=warn` matches the crates `raft` and `raft_proxy`, and `raft::node=warn`
//! matches one module. The filter is global to the process.

use std::sync::OnceLock;

use conf::expected::Expected;
use tracing::level_filters::{LevelFilter, STATIC_MAX_LEVEL};
use tracing_subscriber::Registry;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::reload::{Handle, Layer};

/// The expected syntax, for error messages.
const WANTED: &str = "error, warn, info, debug or off, also by target as in info,openraft=warn";

/// The reload handle of the current filter.
static FILTER: OnceLock<Handle<Targets, Registry>> = OnceLock::new();

/// Replaces the filter. Before logging starts, only validates it.
pub(crate) fn set(text: &str) -> Result<(), Expected> {
    let targets = parse(text)?;
    let Some(filter) = FILTER.get() else { return Ok(()) };
    filter.reload(targets).map_err(|error| Expected::from(format!("changeable ({error})")))
}

/// Validates a filter.
pub(crate) fn check(text: &str) -> Result<(), Expected> {
    parse(text).map(drop)
}

/// Builds the reloadable filter layer.
pub(super) fn filter(text: &str) -> Result<Layer<Targets, Registry>, Expected> {
    let (filter, handle) = Layer::new(parse(text)?);
    // If logging has already started, the second start fails and this filter is unused.
    let _ = FILTER.set(handle);
    Ok(filter)
}

fn parse(text: &str) -> Result<Targets, Expected> {
    let mut targets = Targets::new();
    let directives = text.split(',').map(str::trim).filter(|directive| !directive.is_empty());
    let mut none = true;
    for directive in directives {
        none = false;
        targets = match directive.split_once('=') {
            Some((target, name)) => targets.with_target(target.trim(), level(name.trim())?),
            None => targets.with_default(level(directive)?),
        };
    }
    if none { Err(wanted()) } else { Ok(targets) }
}

fn level(name: &str) -> Result<LevelFilter, Expected> {
    // An empty name would parse as `error`.
    let level: LevelFilter = if name.is_empty() { None } else { name.parse().ok() }.ok_or_else(wanted)?;
    if level > STATIC_MAX_LEVEL {
        let below = format!("{WANTED}; levels below {STATIC_MAX_LEVEL} are compiled out of this binary");
        return Err(below.into());
    }
    Ok(level)
}

fn wanted() -> Expected {
    WANTED.into()
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    #[test]
    fn default_and_per_target_levels_are_parsed() {
        let targets = parse("warn, openraft=error,raft::node=info").unwrap();
        assert!(targets.would_enable("adapter", &Level::WARN));
        assert!(!targets.would_enable("adapter", &Level::INFO));
        assert!(!targets.would_enable("openraft::core", &Level::WARN));
        assert!(targets.would_enable("raft::node::upkeep", &Level::INFO));
    }

    #[test]
    fn an_invalid_level_is_rejected_and_not_parsed_as_a_target() {
        for bad in ["", " , ", "inof", "info,raft=loud", "raft=", "info;warn"] {
            assert!(parse(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_level_that_is_compiled_out_is_refused() {
        let allowed = STATIC_MAX_LEVEL >= LevelFilter::TRACE;
        assert_eq!(parse("trace").is_ok(), allowed);
        assert_eq!(parse("info,raft=trace").is_ok(), allowed);
    }
}
