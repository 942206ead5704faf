//! Flags shared by several commands.

use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, value_parser};

use super::exposed;
use super::failure::Failure;
use crate::backup::encryption::Passphrase;

/// A flag without a value.
pub(super) fn switch(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).action(ArgAction::SetTrue).help(help)
}

/// A flag with a value.
pub(super) fn option(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).value_name(value).help(help)
}

/// A flag whose value is a path.
pub(super) fn file(name: &'static str, help: &'static str) -> Arg {
    option(name, "FILE", help).value_parser(value_parser!(PathBuf))
}

/// A required positional argument.
pub(super) fn operand(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name).value_name(value).required(true).help(help)
}

/// `--json`
pub(super) fn json() -> Arg {
    switch("json", "Print JSON")
}

/// `--user`, `--password`, and the same TLS flags as redis-cli.
pub(super) fn login() -> [Arg; 7] {
    [
        option("user", "NAME", "The user to log in as; `default` if omitted").env("RAFT_PROXY_USER"),
        option("password", "PASSWORD", "The clients' password, if one is set")
            .env("RAFT_PROXY_LISTEN_PASSWORD")
            .hide_env_values(true),
        file("password-file", "A file with that password").env("RAFT_PROXY_LISTEN_PASSWORD_FILE"),
        switch("tls", "Use TLS, by default with the system's CAs")
            .env("RAFT_PROXY_TLS")
            .value_parser(clap::builder::BoolishValueParser::new()),
        file("cacert", "The CAs that verify the nodes' certificates; implies --tls").env("RAFT_PROXY_CACERT"),
        file("cert", "The client certificate; implies --tls").requires("key").env("RAFT_PROXY_CERT"),
        file("key", "Its private key").requires("cert").env("RAFT_PROXY_KEY"),
    ]
}

/// `--timeout`, in seconds.
pub(super) fn timeout(help: &'static str) -> Arg {
    option("timeout", "SECONDS", help).default_value("60").value_parser(value_parser!(u64).range(1..=86_400))
}

/// `--passphrase-file`
pub(super) fn passphrase() -> Arg {
    file("passphrase-file", "The file with the backup's encryption passphrase (age format)")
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
