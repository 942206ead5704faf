//! `raft-proxy check`: validates a configuration and the files that it names.

use clap::ArgMatches;

use super::failure::Failure;
use super::preflight::Preflight;
use super::settings;

/// Prints the verdict and the warnings.
pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    let loaded = settings::load(args)?;
    let Preflight { is_new, mut dangers, mut warnings, certificates, .. } = Preflight::run(&loaded)?;
    // A supervisor may run this before every start, so it must not fail a node that has data.
    if let Some(defect) = certificates.first().filter(|_| is_new) {
        return Err(defect.clone().into());
    }
    dangers.extend(certificates.iter().map(ToString::to_string));
    if settings::is_missing(args, &loaded) {
        warnings.push("there is no configuration file and no node.data_dir, so `serve` would not start; give --config FILE".to_owned());
    }
    let config = loaded.config;
    let mode = match config.cluster.members.len() {
        0 if config.cluster.size > 0 => format!("a cluster of {}", config.cluster.size),
        0 if config.cluster.join.is_empty() => "no cluster yet".to_owned(),
        0 => "a cluster that it joins".to_owned(),
        1 => "a cluster of one".to_owned(),
        n => format!("a cluster of {n}"),
    };
    let verdict = match (&dangers[..], &warnings[..]) {
        ([], []) => "is good",
        ([], _) => "can be used, but may not do what you mean",
        _ => "can be used, but is not safe",
    };
    let node = match config.cluster.size {
        _ if !config.cluster.enabled => "a standalone node".to_owned(),
        0 => format!("node {} of {mode}", config.own_id().max(1)),
        _ => format!("a node of {mode}"),
    };
    println!("The configuration {verdict}: {node}, clients on {}.", config.listen.resp);
    println!(
        "This is raft-proxy {}; the storage is {}.",
        env!("CARGO_PKG_VERSION"),
        settings::storage(&config)
    );
    for warning in dangers.iter().chain(&warnings) {
        println!("Warning: {warning}.");
    }
    Ok(())
}
