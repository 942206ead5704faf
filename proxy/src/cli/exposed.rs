//! Warnings about secrets that other local users can read, in files or on command lines.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use conf::options;
use conf::origin::Origin;
use conf::{Loaded, TlsMode};

/// World-readable, or writable by group or world. Group read access is allowed, since that is how a root-owned file is
/// shared with a node.
const OPEN: u32 = 0o026;

/// Whether a file is world-readable, or writable by anyone but its owner.
pub(super) fn is_open(path: &Path) -> bool {
    // A missing file is reported by the code that opens it.
    fs::metadata(path).is_ok_and(|metadata| metadata.is_file() && metadata.permissions().mode() & OPEN != 0)
}

/// Returns a warning for each exposed secret in a configuration.
pub(super) fn secrets(loaded: &Loaded) -> Vec<String> {
    let (mut found, mut files) = (Vec::new(), BTreeSet::new());
    for option in options::all().filter(|option| option.secret) {
        match loaded.origin(&option.name()) {
            Origin::Flag(flag) => found.push(argument(&format!("--{flag}"), &option.variable())),
            Origin::File(path, _) if is_open(path) && files.insert(path) => {
                found.push(file(&option.name(), path));
            }
            _ => {}
        }
    }
    let config = &loaded.config;
    for (section, port) in config.tls_sections() {
        if port.mode != TlsMode::Off && is_open(&port.key_file) {
            found.push(file(&format!("{section}.key_file"), &port.key_file));
        }
    }
    let passphrase = config.backup.passphrase_file.as_ref().filter(|path| is_open(path));
    found.extend(passphrase.map(|path| file("backup.passphrase_file", path)));
    found
}

/// The warning for a secret in a file with loose permissions.
pub(super) fn file(what: &str, path: &Path) -> String {
    let path = path.display();
    format!("{what} is in {path}, which other users on this machine can read or change: chmod 600 {path}")
}

/// The warning for a secret on the command line.
pub(super) fn argument(flag: &str, variable: &str) -> String {
    format!(
        "other users on this machine can read the value of {flag} in the process list: set {variable} instead"
    )
}
