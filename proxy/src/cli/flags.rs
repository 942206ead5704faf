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
pub(super) fn login() -> [Arg; 7] {
    let file = |name: &'static str, help: &'static str| {
        Arg::new(name).long(name).value_name("FILE").value_parser(value_parser!(PathBuf)).help(help)
    };
    [
        Arg::new("user")
            .long("user")
            .env("RAFT_PROXY_USER")
            .value_name("NAME")
            .help("The user to log in as; `default` if omitted"),
        password(),
        file("password-file", "A file with that password").env("RAFT_PROXY_LISTEN_PASSWORD_FILE"),
        Arg::new("tls")
            .long("tls")
            .action(ArgAction::SetTrue)
            .env("RAFT_PROXY_TLS")
            .value_parser(clap::builder::BoolishValueParser::new())
            .help("Use TLS, by default with the system's CAs"),
        file("cacert", "The CAs that verify the nodes' certificates; implies --tls").env("RAFT_PROXY_CACERT"),
        file("cert", "The client certificate; implies --tls").requires("key").env("RAFT_PROXY_CERT"),
        file("key", "Its private key").requires("cert").env("RAFT_PROXY_KEY"),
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
    read_passphrase_or(args, None)
}

/// Like [`read_passphrase`], with a file to use if the flag is not given.
pub(super) fn read_passphrase_or(
    args: &ArgMatches,
    configured: Option<&PathBuf>,
) -> Result<Option<Passphrase>, Failure> {
    let Some(path) = args.get_one::<PathBuf>("passphrase-file").or(configured) else { return Ok(None) };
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
