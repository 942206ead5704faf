//! `raft-proxy restore`: creates the data directory of a new cluster's node from a backup.

use std::io::Read;
use std::path::{Path, PathBuf};

use adapter::Location;
use adapter::snapshot::Survey;
use clap::ArgMatches;
use conf::ClusterConfig;
use raft::backup::Origin;
use raft::restore::{Restore, RestoreError};

use super::failure::Failure;
use super::flags::read_passphrase_or;
use super::inspect::WITHOUT_QUORUM;
use super::{private, settings, stream};
use crate::audit::{Audit, Kind};
use crate::backup::encryption::Passphrase;

/// Verifies the whole backup, then creates the directory.
pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    let path = Path::new(args.get_one::<String>("file").map_or("", String::as_str));
    private::keep();
    let loaded = settings::load(args)?;
    if let Some(objection) = conf::lints::objections(&loaded).into_iter().next() {
        return Err(objection.into());
    }
    let audit = Audit::open(&loaded)?;
    let mut config = loaded.config;
    if let Some(dir) = args.get_one::<String>("dir") {
        config.node.data_dir = PathBuf::from(dir);
    }
    if !config.cluster.enabled && adapter::location(&config) == Location::Volatile {
        let why = format!(
            "a standalone node with storage.kind = {:?} keeps nothing, so there is nothing to restore",
            config.storage.kind.name()
        );
        return Err(Failure::Usage(why));
    }
    // An unencrypted backup needs no passphrase, whatever the configuration says.
    let configured = config.backup.passphrase_file.as_ref().filter(|_| stream::open(path, None).is_err());
    let passphrase = read_passphrase_or(args, configured)?;
    let (survey, length) = stream::check(path, passphrase.as_ref())?;
    if Origin::of(&survey.header.applied.position).is_ok_and(|origin| origin.without_quorum) {
        eprintln!("Warning: {} was {WITHOUT_QUORUM}.", path.display());
    }
    let what = format!("restore {} into {}", path.display(), config.node.data_dir.display());
    audit.by_hand(Kind::Backup, &what, || restore(&config, (path, passphrase.as_ref()), &survey, length))
}

/// Creates the data directory from a verified, possibly encrypted backup.
fn restore(
    config: &ClusterConfig,
    (path, passphrase): (&Path, Option<&Passphrase>),
    survey: &Survey,
    length: u64,
) -> Result<(), Failure> {
    let restore = Restore::begin(config, &survey.header, survey.trailer.digest).map_err(failed)?;
    let bar = stream::bar("restoring", Some(length));
    let backup = bar.wrap_read(stream::open(path, passphrase)?);
    if config.cluster.enabled {
        restore.lay_down(backup).map_err(failed)?;
    } else {
        let backup = restore.stream(backup).map_err(Failure::because(path.display()))?;
        fill(config, backup)?;
    }
    bar.finish_and_clear();
    let cluster_id = restore.finish().map_err(failed)?;
    private::restrict_directory(&config.node.data_dir);
    let (node, dir) = (config.own_id().max(1), config.node.data_dir.display());
    let (keys, index) = (survey.key_count(), survey.header.applied.position.index);
    if cluster_id.is_empty() {
        println!("{dir}: a standalone node with {keys} keys as of index {index}.");
    } else {
        println!("{dir}: node {node} of the new cluster {cluster_id}, with {keys} keys as of index {index}.");
        if config.cluster.members.len() > 1 {
            println!("Restore every other member from the same file before you start it.");
        }
    }
    Ok(())
}

fn failed(error: RestoreError) -> Failure {
    match error {
        RestoreError::Start(_) | RestoreError::SameCluster(_) => Failure::Usage(error.to_string()),
        _ => Failure::Failed(error.to_string()),
    }
}

/// Installs the backup directly into the storage, because a standalone node loads no snapshot at startup.
fn fill(config: &ClusterConfig, backup: impl Read + Send + 'static) -> Result<(), Failure> {
    super::runtime::with(&mut tokio::runtime::Builder::new_multi_thread(), |runtime| {
        let _inside = runtime.enter();
        let adapter = adapter::open(config).map_err(Failure::because("cannot open the storage"))?;
        let filled = runtime.block_on(adapter.install(Box::new(backup)));
        filled.map(drop).map_err(Failure::because("cannot fill the storage"))
    })
}
