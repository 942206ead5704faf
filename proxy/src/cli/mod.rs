//! The command line: `serve`, `check`, `config reference`, `status`, `ctl`, `backup`, `restore`, `recover`,
//! `reset-access`, `snapshot inspect`, `archive`, `cert`, `generate`, `demo`.
//!
//! Exit codes: 0 success; 1 failure; 2 a health check found a problem; 64 invalid command line or configuration
//! (`EX_USAGE`), in which case nothing was bound or written.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "the CLI prints to the terminal")]

mod address;
mod archive;
mod backup;
mod cert;
mod check;
mod client;
mod ctl;
mod demo;
mod export;
mod exposed;
mod failure;
mod flags;
mod generate;
mod import;
mod inspect;
mod migrate;
mod preflight;
mod private;
mod recover;
mod reload;
mod reset_access;
mod restore;
mod runtime;
mod selection;
mod serve;
mod settings;
mod status;
mod stop;
mod stream;
mod supervisor;
mod target_shards;
mod terminal;

use std::io::Write;

use clap::builder::PossibleValuesParser;
use clap::{ArgMatches, Command, value_parser};

pub(crate) use failure::{Failure, USAGE};
use flags::{json, login, operand, option, passphrase, switch};

const ABOUT: &str =
    "Strong consistency and automatic failover for Redis-protocol storage: Kiwi, or an embedded RocksDB";
const ADOPTION: &str =
    "To replicate a running Kiwi, start a node beside it and two more, then run `raft-proxy ctl adopt`.";

/// Runs the command line and exits. Unlike a return from `main`, that is safe while a storage's threads run.
pub fn run_and_exit() -> ! {
    // Only the `dist` profile aborts by itself. A node must not continue after one of its tasks has panicked.
    if cfg!(panic = "unwind") {
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            report(panic);
            std::process::abort();
        }));
    }

    let code = exit_code();
    // At most a partial line is buffered, and the pipe may be closed.
    let _ = std::io::stdout().flush();
    stop::exit(code)
}

fn exit_code() -> u8 {
    crate::allocator::configure();
    exit_quietly_on_closed_pipe();
    let matches = match command().try_get_matches() {
        Ok(matches) => matches,
        Err(error) if error.use_stderr() && wants_json() => {
            print_error(&error.render().to_string(), USAGE);
            return USAGE;
        }
        Err(error) => {
            let code = if error.use_stderr() { USAGE } else { 0 };
            // A failure to print the error cannot be reported anywhere.
            let _ = error.print();
            return code;
        }
    };
    let ended = run(&matches);
    crate::telemetry::flush();
    match if raft::failure::wants_restart() { Err(stop::restart()) } else { ended } {
        Ok(()) => 0,
        Err(failure) => {
            print_error(&failure.to_string(), failure.exit_code());
            failure.exit_code()
        }
    }
}

/// `println!` panics when its reader has gone, as in `raft-proxy check | head -1`. Exits as SIGPIPE would instead.
fn exit_quietly_on_closed_pipe() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| match panic.payload_as_str() {
        Some(text) if text.starts_with("failed printing to stdout: Broken pipe") => stop::exit(141),
        _ => report(panic),
    }));
}

/// Whether `--json` was given. Scans the raw arguments, because parsing may have failed.
fn wants_json() -> bool {
    std::env::args_os().any(|arg| arg == "--json")
}

/// Prints an error to standard error, as text or JSON.
fn print_error(text: &str, code: u8) {
    if wants_json() {
        eprintln!("{}", serde_json::json!({ "error": text.trim(), "exit_code": code }));
    } else {
        eprintln!("raft-proxy: {text}");
    }
}

fn run(matches: &ArgMatches) -> Result<(), Failure> {
    match matches.subcommand() {
        Some(("serve", args)) => serve::run(args),
        Some(("check", args)) => check::run(args),
        Some(("config", args)) => {
            match args.subcommand_name() {
                Some("metrics") => print!("{}", crate::metrics::catalog::table()),
                _ => print!("{}", conf::reference::reference()),
            }
            Ok(())
        }
        Some(("status", args)) => status::run(args, status::STATUS_TIMEOUT),
        Some(("ctl", args)) => ctl::run(args),
        Some(("backup", args)) => backup::run(args),
        Some(("archive", args)) => archive::run(args),
        Some(("export", args)) => export::run(args),
        Some(("migrate", args)) => migrate::run(args),
        Some(("idle", _)) => stop::idle(),
        Some(("cert", args)) => cert::run(args),
        Some(("generate", args)) => generate::run(args, command()),
        Some(("import", args)) => import::run(args),
        Some(("recover", args)) => recover::run(args),
        Some(("reset-access", args)) => reset_access::run(args),
        Some(("restore", args)) => restore::run(args),
        Some(("snapshot", args)) => match args.subcommand() {
            Some(("inspect", args)) => inspect::run(args),
            _ => Err(Failure::Usage("no command; see raft-proxy snapshot --help".to_owned())),
        },
        Some(("demo", args)) => demo::run(args),
        _ => Err(Failure::Usage("no command; see raft-proxy --help".to_owned())),
    }
}

fn command() -> Command {
    Command::new("raft-proxy")
        .version(env!("CARGO_PKG_VERSION"))
        .about(ABOUT)
        .after_help(ADOPTION)
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(settings::add(Command::new("serve").about("Run a node").arg(switch(
            "until-stdin-closes",
            "Stop when standard input is closed, as when the parent process has died",
        ))))
        .subcommand(settings::add(Command::new("check").about("Validate a configuration and exit")))
        .subcommand(
            Command::new("config")
                .about("Print reference information")
                .subcommand_required(true)
                .subcommand(Command::new("reference").about("Print every option with its default"))
                .subcommand(Command::new("metrics").about("Print every metric")),
        )
        .subcommand(
            Command::new("status")
                .about("Show the nodes of a cluster; exits with 2 without a leader or a majority")
                .arg(address::arg("addr").default_value("127.0.0.1:6400"))
                .args(login())
                .arg(json()),
        )
        .subcommand(ctl::command())
        .subcommand(
            Command::new("idle").about("Wait for SIGTERM, to keep a container running during maintenance"),
        )
        .subcommand(
            Command::new("backup")
                .about("Write a snapshot of a running cluster to a file")
                .arg(address::arg("from").default_value("127.0.0.1:6400"))
                .args(login())
                .arg(switch("force", "Replace FILE if it exists"))
                .arg(switch(
                    "without-quorum",
                    "If the node has no quorum, back up what it has, and mark the file as such",
                ))
                .arg(operand("file", "FILE", "The file to write; - for standard output"))
                .arg(passphrase())
                .arg(json()),
        )
        .subcommand(settings::add(
            Command::new("restore")
                .about("Create the data directory of a new cluster's node from a backup")
                .arg(operand("file", "FILE", "The backup"))
                .arg(passphrase())
                .arg(
                    option("dir", "DIR", "The directory to create, instead of node.data_dir")
                        .conflicts_with("node.data_dir"),
                ),
        ))
        .subcommand(archive::command())
        .subcommand(export::command())
        .subcommand(migrate::command())
        .subcommand(cert::command())
        .subcommand(generate::command())
        .subcommand(import::command())
        .subcommand(reset_access::command())
        .subcommand(settings::add(
            Command::new("recover")
                .about(
                    "Turn this stopped node into a single-node cluster, after a permanent loss of the \
                     majority",
                )
                .arg(switch("unsafe", "Confirm that writes held only by the other members are lost")),
        ))
        .subcommand(
            Command::new("snapshot").about("Work with snapshot files").subcommand_required(true).subcommand(
                Command::new("inspect")
                    .about("Verify a snapshot or backup file, and summarize its contents")
                    .arg(operand("file", "FILE", "The file"))
                    .arg(passphrase())
                    .arg(json()),
            ),
        )
        .subcommand(
            Command::new("demo")
                .about("Run a whole cluster on this machine, to try things out")
                .arg(
                    option("nodes", "N", "The number of nodes, 1 to 7; by default, the number in DIR")
                        .default_value("3")
                        .value_parser(value_parser!(u16).range(1..=7)),
                )
                .arg(
                    option(
                        "shards",
                        "N",
                        "The number of shards, each of --nodes, 1 to 8; by default, the number in DIR",
                    )
                    .default_value("1")
                    .value_parser(value_parser!(u16).range(1..=8)),
                )
                .arg(
                    option(
                        "sites",
                        "N",
                        "1, or 2 for a standby site of --nodes; by default, the number in DIR",
                    )
                    .default_value("1")
                    .value_parser(value_parser!(u16).range(1..=2)),
                )
                .arg(
                    option(
                        "port",
                        "PORT",
                        "The first node's client port; other nodes use the next ports. Raft ports are 10000 \
                         higher, storage server ports 1000",
                    )
                    .default_value("6400")
                    .value_parser(value_parser!(u16).range(1024..=55000)),
                )
                .arg(switch("tls", "Use TLS for clients and between the nodes, with generated certificates"))
                .arg(option("dir", "DIR", "Keep all files in this directory; by default, a temporary one"))
                .arg(
                    option("backend", "KIND", "The storage; by default, the one in DIR")
                        .default_value(conf::Storage::default().kind.name())
                        .value_parser(PossibleValuesParser::new(adapter::names())),
                )
                .args(demo::servers::options()),
        )
}
