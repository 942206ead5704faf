//! Secrets that others on this machine can read: in files that are open to them, and on command lines.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use conf::options::OPTIONS;
use conf::origin::Origin;
use conf::{Loaded, TlsMode};

/// Everybody may read it, or others than its owner may write it. That a group may read it is meant: a file of root's is
/// given to a node that way.
const OPEN: u32 = 0o026;

/// Whether more than the owner and his group can read a file, or more than the owner can change it.
pub(super) fn is_open(path: &Path) -> bool {
    // One that is not there is told of by whoever needs it.
    fs::metadata(path).is_ok_and(|metadata| metadata.is_file() && metadata.permissions().mode() & OPEN != 0)
}

/// A sentence for each secret of a configuration that others can read.
pub(super) fn secrets(loaded: &Loaded) -> Vec<String> {
    let (mut found, mut files) = (Vec::new(), BTreeSet::new());
    for option in OPTIONS.iter().filter(|option| option.secret) {
        match loaded.origin(&option.name()) {
            Origin::Flag(flag) => found.push(argument(&format!("--{flag}"), &option.variable())),
            Origin::File(path, _) if is_open(path) && files.insert(path) => {
                found.push(file(&option.name(), path));
            }
            _ => {}
        }
    }
    let config = &loaded.config;
    let ports = [("tls", &config.tls), ("tls_http", &config.tls_http), ("tls_raft", &config.tls_raft)];
    for (section, port) in ports {
        if port.mode != TlsMode::Off && is_open(&port.key_file) {
            found.push(file(&format!("{section}.key_file"), &port.key_file));
        }
    }
    let passphrase = config.backup.passphrase_file.as_ref().filter(|path| is_open(path));
    found.extend(passphrase.map(|path| file("backup.passphrase_file", path)));
    found
}

/// That a file with a secret is open to others.
pub(super) fn file(what: &str, path: &Path) -> String {
    let path = path.display();
    format!("{what} is in {path}, which other users on this machine can read or change: chmod 600 {path}")
}

/// That a secret was given as an argument.
pub(super) fn argument(flag: &str, variable: &str) -> String {
    format!(
        "other users on this machine can read the value of {flag} in the process list: set {variable} instead"
    )
}
