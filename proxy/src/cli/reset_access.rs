//! `raft-proxy reset-access`: restores access to a cluster whose administrators are locked out.

use adapter::acl::User;
use clap::{ArgMatches, Command};

use super::failure::Failure;
use super::{private, settings};
use crate::audit::{Audit, Kind};
use crate::users::Pending;

/// The subcommand.
pub(super) fn command() -> Command {
    settings::add(Command::new("reset-access").about(
        "Give the default user all permissions and a known password when this node next starts: for a locked-out cluster",
    ))
}

/// Records the reset in the data directory.
pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    private::keep();
    let loaded = settings::load(args)?;
    let (directory, configured) = (&loaded.config.node.data_dir, &loaded.config.listen.password);
    if !directory.join("identity").try_exists().map_err(Failure::because(directory.display()))? {
        let reason = format!("{} is not the data directory of a node; give --config", directory.display());
        return Err(Failure::Usage(reason));
    }
    let generated = configured.is_empty().then(|| format!("{:032x}", rand::random::<u128>()));
    let user = User::of_everybody(generated.as_ref().unwrap_or(configured));
    Audit::open(&loaded)?.by_hand(Kind::Change, "reset-access", || {
        Pending::request_reset(directory, &user).map_err(Failure::because(directory.display()))
    })?;
    println!(
        "Restart this node. It then gives the default user all permissions, on every node of the cluster."
    );
    match generated {
        Some(password) => println!("Its password, which is shown only now: {password}"),
        None => println!("Its password is this node's listen.password."),
    }
    Ok(())
}
