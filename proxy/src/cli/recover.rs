//! `raft-proxy recover`: turns a node into a single-node cluster after a permanent loss of the majority.

use clap::ArgMatches;
use conf::ClusterConfig;
use raft::recover::RecoverError;

use super::failure::Failure;
use super::{private, settings};
use crate::audit::{Audit, Kind};
use crate::telemetry;

const WARNING: &str = "recover makes this node the only member of a new cluster. Writes that only the other members have \
     committed are lost, and those members must never serve clients as the old cluster again. Use it only \
     if the majority is permanently lost, on the node with the longest log (see raft-proxy status). To \
     proceed, give --unsafe";

/// Recovers the configured node. Requires `--unsafe`.
pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    if !args.get_flag("unsafe") {
        return Err(Failure::Usage(WARNING.to_owned()));
    }
    private::keep();
    let loaded = settings::load(args)?;
    telemetry::start(&loaded)?;
    let audit = Audit::open(&loaded)?;
    audit.by_hand(Kind::Change, "recover --unsafe", || recover(&loaded.config))
}

fn recover(config: &ClusterConfig) -> Result<(), Failure> {
    let done = super::runtime::with(&mut tokio::runtime::Builder::new_current_thread(), |runtime| {
        runtime.block_on(raft::recover::recover(config)).map_err(|error| match error {
            RecoverError::SameCluster(_) => Failure::Usage(error.to_string()),
            _ => Failure::Failed(error.to_string()),
        })
    })?;
    private::restrict_directory(&config.node.data_dir);
    println!("Node {} is the only member of the new cluster {}.", done.node, done.new_cluster);
    println!("The cluster {} is abandoned; its members were {:?}.", done.old_cluster, done.old_members);
    println!("The recovery is recorded in {}.", done.record.display());
    println!("Start the node; add others with empty data directories and new ids.");
    Ok(())
}
