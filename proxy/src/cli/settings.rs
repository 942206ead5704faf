//! Generates flags from the option table, and loads the configuration from flags, environment and file.

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Command};
use conf::options::{self, ConfigOption};
use conf::origin::Origin;
use conf::{ClusterConfig, Loaded};

use super::failure::Failure;
use super::flags::option;
use crate::config::sources::Sources;

/// Adds `--config` and one flag for each option.
pub(super) fn add(command: Command) -> Command {
    let command = command
        .after_help("Every option of the configuration is also a flag; --help lists them.")
        .after_long_help("")
        .arg(option("config", "FILE", "The cluster.conf to read").short('c').env("RAFT_PROXY_CONFIG"));
    options::all().fold(command, |command, option| {
        let default = option.default();
        let default = if default.is_empty() { String::new() } else { format!(" [default: {default}]") };
        command.arg(
            Arg::new(option.name())
                .long(option.flag())
                .value_name(option.unit)
                .help(format!("{}{default}", option.summary))
                .hide_short_help(true)
                .help_heading(format!("[{}]", option.section)),
        )
    })
}

/// The configuration file and option overrides given on the command line.
pub(super) fn sources(args: &ArgMatches) -> Sources {
    let value = |name: &str| args.get_one::<String>(name).cloned();
    let flag = |option: &ConfigOption| value(&option.name()).map(|text| (option.name(), text));
    Sources { file: value("config").map(PathBuf::from), flags: options::all().filter_map(flag).collect() }
}

/// Loads and validates the configuration from flags, environment and file.
pub(super) fn load(args: &ArgMatches) -> Result<Loaded, Failure> {
    Ok(sources(args).load()?)
}

/// Whether neither a file nor a data directory is given.
pub(super) fn is_missing(args: &ArgMatches, loaded: &Loaded) -> bool {
    sources(args).file.is_none() && *loaded.origin("node.data_dir") == Origin::Default
}

/// The storage, for operators.
pub(super) fn storage(config: &ClusterConfig) -> String {
    let name = config.storage.kind.name();
    match adapter::location(config) {
        adapter::Location::External => format!("{name} at {}", config.storage.address),
        _ => name.to_owned(),
    }
}
