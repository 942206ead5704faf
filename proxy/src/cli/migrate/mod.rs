//! `raft-proxy migrate`: moves a Redis, Valkey, Redis Cluster, Kvrocks or another cluster into a cluster.
//!
//! | module | responsibility |
//! |---|---|
//! | [`server`] | the commands that are sent to a source or the target |
//! | [`sources`], [`dialect`] | the primaries that hold the data, and the commands that they have |
//! | [`kvrocks`] | the namespaces, counts and bitmaps of a Kvrocks |
//! | [`selected`], [`obstacles`], [`walk`] | the keys that are copied |
//! | [`reader`], [`bitmap`] | reads keys with the commands of their types |
//! | [`checks`] | preflight checks |
//! | [`replication`] | starts replication, and measures the lag |
//! | [`scan`], [`by_type`] | copy with `SCAN` instead |
//! | [`compare`], [`fingerprint`], [`sketch`], [`last_check`] | compare the contents |
//! | [`cutover`], [`fence`] | switch over, and block later writes to the source |

mod bitmap;
mod by_type;
mod checks;
mod compare;
mod cutover;
mod dialect;
mod fence;
mod fingerprint;
mod kvrocks;
mod last_check;
#[cfg(test)]
mod mock;
mod obstacles;
mod reader;
mod replication;
mod scan;
mod selected;
mod server;
mod sketch;
mod sources;
mod walk;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgAction, ArgMatches, Command, value_parser};

use super::exposed;
use super::failure::Failure;
use super::flags::{file, login, option, switch};
use super::target_shards::{self, TargetShard};
use super::terminal::confirm;
use crate::resp::client::Login;
use last_check::LastCheck;
use server::Server;
use sources::Sources;

const SOURCE_PASSWORD: &str = "RAFT_PROXY_SOURCE_PASSWORD";
const STILL_FOLLOWING: &str = "If the cluster still follows the source, run this command again to continue, or send it \
                               REPLICAOF NO ONE to give up.";

pub(super) fn command() -> Command {
    let address =
        |text: &str| conf::value::host_port(text).map_err(|expected| format!("expected {expected}"));
    let duration = |text: &str| {
        let allowed = Duration::from_millis(100)..=Duration::from_secs(3600);
        conf::value::duration(text, allowed).map_err(|expected| format!("expected {expected}"))
    };
    Command::new("migrate")
        .about(
            "Move a Redis, Valkey, Redis Cluster, Kvrocks or raft-proxy into a cluster; exits with 2 if the contents differ",
        )
        .args([
            option(
                "from",
                "HOST:PORT",
                "The source, or any node of a Redis Cluster, as the target's nodes reach it",
            )
            .required(true)
            .value_parser(address),
            super::address::arg("to")
                .value_name("HOST[:PORT],...")
                .help("Client ports of the target; the others are used when one fails")
                .required(true)
                .value_delimiter(',')
                .value_parser(move |text: &str| address(&super::address::host_port(text)?)),
            option("method", "METHOD", "How to copy; auto is psync where the source permits it")
                .default_value("auto")
                .value_parser(["auto", "psync", "scan"]),
            switch("check", "Run the checks and change nothing"),
            switch("no-cutover", "Stop before the cut-over; a later run continues from there"),
            switch("no-compare", "Do not compare the values of keys"),
            switch("replace", "Delete the keys and functions that the target has"),
            switch("writers-stopped", "Confirm that nothing writes to the source any more"),
            switch("yes", "Do not ask for confirmation").short('y'),
            option(
                "max-pause",
                "DURATION",
                "The longest pause of the source's writes; a slower cut-over is abandoned",
            )
            .default_value("2s")
            .value_parser(duration),
            option("timeout", "DURATION", "How long a server, or the link between them, may be unavailable")
                .default_value("60s")
                .value_parser(duration),
            option("bitfields", "PATTERN", "The bitmaps of a Kvrocks that are used with BITFIELD; may be repeated")
                .action(ArgAction::Append)
                .value_parser(value_parser!(OsString)),
            option("source-user", "NAME", "The user at the source; default if not given"),
            option("source-password", "PASSWORD", "The password at the source")
                .env(SOURCE_PASSWORD)
                .hide_env_values(true),
            file("source-cacert", "Use TLS for the source, and verify its certificate with these CAs"),
            file("source-cert", "The client certificate for the source")
                .requires("source-key")
                .requires("source-cacert"),
            file("source-key", "Its private key").requires("source-cert"),
        ])
        .args(super::selection::args())
        .args(login())
}

/// The sources, and the target of a migration or one of its shards. A clone has its own connections.
#[derive(Clone)]
struct Migration {
    sources: Sources,
    dialect: dialect::Dialect,
    target: Server,
    selected: selected::Selected,
    is_shard: bool,
    /// How long a server or a replication link may be unavailable.
    timeout: Duration,
}

pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    let duration = |name: &str| args.get_one::<Duration>(name).copied().unwrap_or_default();
    let texts = |name: &str| args.get_many::<String>(name).into_iter().flatten().cloned().collect::<Vec<_>>();
    let timeout = duration("timeout");
    let selected = selected::Selected::new(super::selection::of(args).map_err(Failure::Usage)?);
    let seed = Server::connect(texts("from"), source_login(args)?, timeout)?;
    let Login { user, password, tls } = Login::of(args)?;
    let mut target = Server::connect(
        texts("to"),
        Login::new(user.unwrap_or_default(), password.unwrap_or_default(), tls),
        timeout,
    )?;
    // Its followers may redirect to the leader.
    target.client.endpoints.follows_redirects = true;
    let bitfields = args
        .get_many::<OsString>("bitfields")
        .map(|all| all.cloned().map(OsString::into_encoded_bytes).collect());
    let mut sources = Sources::discover(seed, &kvrocks::Kvrocks { bitfields })?;
    let shards = target_shards::of(&mut target.client)?;
    let dialect = dialect::Dialect::probe(&mut sources.servers[0])?;
    let whole = Migration { dialect, sources, target, selected, is_shard: false, timeout };
    let mut parts = shards.into_iter().map(|shard| whole.of_shard(shard)).collect::<Result<Vec<_>, _>>()?;
    if parts.is_empty() {
        parts.push(whole);
    }
    let mut plan = checks::run(&mut parts[0], args)?;
    for part in &mut parts[1..] {
        println!("The shard of {}:", part.target.address());
        plan = plan.and(&checks::run(part, args)?);
    }
    if args.get_flag("check") {
        return Ok(());
    }
    if !plan.is_resumed {
        let erases = if plan.erases { " This deletes what the target holds." } else { "" };
        confirm(args, &format!("Start copying?{erases}"))?;
    }
    if plan.hides_cluster {
        parts[0].target.call(&["CONFIG", "SET", checks::MODE, "standalone"])?;
    }
    if parts[0].dialect.method != dialect::Method::Psync {
        return scan::run(&mut parts, &plan, args);
    }
    follow(&mut parts, &plan, args, duration("max-pause")).inspect_err(|_| eprintln!("{STILL_FOLLOWING}"))
}

impl Migration {
    fn of_shard(&self, TargetShard { nodes, slots }: TargetShard) -> Result<Self, Failure> {
        let mut part = Self { is_shard: true, ..self.clone() };
        part.target = Server::connect(nodes, self.target.client.endpoints.login.clone(), self.timeout)?;
        part.target.client.endpoints.follows_redirects = true;
        part.selected.selection.slots = slots;
        Ok(part)
    }
}

/// Fails if slots of the target have moved since it was first asked. None moves while its shards copy.
fn check_target_slots(parts: &mut [Migration]) -> Result<(), Failure> {
    let slots = Vec::from_iter(parts.iter().map(|part| part.selected.selection.slots.clone()));
    if parts[0].is_shard {
        target_shards::check_unchanged(&mut parts[0].target.client, &slots)
    } else {
        Ok(())
    }
}

fn follow(
    parts: &mut [Migration],
    plan: &checks::Plan,
    args: &ArgMatches,
    max_pause: Duration,
) -> Result<(), Failure> {
    parts.iter_mut().try_for_each(replication::start)?;
    check_target_slots(parts)?;
    let mut checks = Vec::new();
    for part in parts.iter_mut() {
        replication::wait_until_close(part, cutover::close_enough(max_pause))?;
        checks.push(if args.get_flag("no-compare") {
            LastCheck::default()
        } else {
            LastCheck::prepare(part)?
        });
    }
    if args.get_flag("no-cutover") {
        println!("The cluster follows the source. Run this command without --no-cutover to cut over.");
        return Ok(());
    }
    confirm(args, "Cut over? The source will refuse writes from then on.")?;
    cutover::run(parts, plan, &mut checks, max_pause)
}

fn source_login(args: &ArgMatches) -> Result<Login, Failure> {
    let text = |name: &str| args.get_one::<String>(&format!("source-{name}")).cloned().unwrap_or_default();
    let file = |name: &str| args.get_one::<PathBuf>(&format!("source-{name}")).map(PathBuf::as_path);
    if args.value_source("source-password") == Some(ValueSource::CommandLine) {
        eprintln!("Warning: {}.", exposed::argument("--source-password", SOURCE_PASSWORD));
    }
    let tls =
        file("cacert").map(|ca| tls::client::Client::new(ca, file("cert").zip(file("key")))).transpose();
    let tls = tls.map_err(|error| Failure::Usage(error.to_string()))?;
    Ok(Login::new(text("user"), text("password"), tls))
}
