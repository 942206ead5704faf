//! Flags shared by several commands.

use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, value_parser};

use super::exposed;
use super::failure::Failure;
use crate::backup::encryption::Passphrase;

/// `--json`
pub(super) fn json() -> Arg {
    Arg::new("json").long("json").action(ArgAction::SetTrue).help("Print JSON")
}

/// `--user`, `--password`, and the same TLS flags as redis-cli.
pub(super) fn login() -> [Arg; 6] {
    let file = |name: &'static str, help: &'static str| {
        Arg::new(name).long(name).value_name("FILE").value_parser(value_parser!(PathBuf)).help(help)
    };
    [
        Arg::new("user").long("user").value_name("NAME").help("The user to log in as; `default` if omitted"),
        password(),
        Arg::new("tls").long("tls").action(ArgAction::SetTrue).requires("cacert").help("Use TLS"),
        file("cacert", "The CAs that verify the nodes' certificates; implies --tls"),
        file("cert", "The client certificate").requires("key").requires("cacert"),
        file("key", "Its private key").requires("cert"),
    ]
}

/// `--passphrase-file`
pub(super) fn passphrase() -> Arg {
    Arg::new("passphrase-file")
        .long("passphrase-file")
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf))
        .help("The file with the backup's encryption passphrase (age format)")
}

/// Reads the passphrase from `--passphrase-file`, if given.
pub(super) fn read_passphrase(args: &ArgMatches) -> Result<Option<Passphrase>, Failure> {
    let Some(path) = args.get_one::<PathBuf>("passphrase-file") else { return Ok(None) };
    if exposed::is_open(path) {
        eprintln!("Warning: {}", exposed::file("the passphrase", path));
    }
    let passphrase = Passphrase::read(path).map_err(Failure::because(path.display()))?;
    if passphrase.has_byte_order_mark() {
        eprintln!(
            "Warning: {} begins with a byte order mark, which counts as part of the passphrase. Only this exact file \
             decrypts what it encrypts.",
            path.display()
        );
    }
    Ok(Some(passphrase))
}

fn password() -> Arg {
    Arg::new("password")
        .long("password")
        .env("RAFT_PROXY_LISTEN_PASSWORD")
        .hide_env_values(true)
        .value_name("PASSWORD")
        .help("The clients' password, if one is set")
}
