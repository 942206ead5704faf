//! Parses the arguments of `MIGRATE`.

use std::time::Duration;

use adapter::Stop;
use adapter::command::arg::{int, is};
use adapter::command::text;
use adapter::error::Outcome;

const KEY_AND_KEYS: Stop =
    Stop::text("ERR When using MIGRATE KEYS option, the key argument must be set to the empty string");

/// Used when the timeout is zero or negative.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(1);
/// The cap on the timeout. The target may be dead, and a client disconnect goes unnoticed during the wait.
const MAX_TIMEOUT: Duration = Duration::from_secs(600);

/// The arguments of `MIGRATE`.
pub(super) struct Request<'a> {
    /// The name or the address of the target.
    pub(super) host: &'a [u8],
    pub(super) port: &'a [u8],
    /// The database on the target.
    pub(super) database: i64,
    /// The timeout of each I/O operation.
    pub(super) timeout: Duration,
    /// `COPY`: keep the source keys.
    pub(super) copy: bool,
    /// `REPLACE`: overwrite existing keys on the target.
    pub(super) replace: bool,
    /// The arguments for `AUTH`; empty to skip authentication.
    pub(super) credentials: Vec<&'a [u8]>,
    pub(super) keys: Vec<&'a [u8]>,
}

impl<'a> Request<'a> {
    /// Parses a command, and reports errors in the same order as Redis.
    pub(super) fn parse(args: &[&'a [u8]]) -> Outcome<Self> {
        let [_, host, port, key, database, timeout, options @ ..] = args else {
            return Err(text::wrong_arity("migrate"));
        };
        let mut request = Self {
            host,
            port,
            database: 0,
            timeout: DEFAULT_TIMEOUT,
            copy: false,
            replace: false,
            credentials: Vec::new(),
            keys: vec![key],
        };
        let mut options = options;
        while let [word, rest @ ..] = options {
            options = rest;
            match *rest {
                _ if is(word, "copy") => request.copy = true,
                _ if is(word, "replace") => request.replace = true,
                [password, ..] if is(word, "auth") => {
                    request.credentials = vec![password];
                    options = &rest[1..];
                }
                [username, password, ..] if is(word, "auth2") => {
                    request.credentials = vec![username, password];
                    options = &rest[2..];
                }
                _ if is(word, "keys") => {
                    if !key.is_empty() {
                        return Err(KEY_AND_KEYS);
                    }
                    request.keys = rest.to_vec();
                    break;
                }
                _ => return Err(text::SYNTAX),
            }
        }
        let timeout = int(timeout)?;
        request.database = int(database)?;
        if let Some(timeout) = u64::try_from(timeout).ok().filter(|timeout| *timeout > 0) {
            request.timeout = Duration::from_millis(timeout).min(MAX_TIMEOUT);
        }
        Ok(request)
    }
}
