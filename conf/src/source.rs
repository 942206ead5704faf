//! The options for following another server with `REPLICAOF`.

use std::path::PathBuf;

/// `[source]`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// The user at the source (`masteruser`); empty for `default`.
    pub user: String,
    /// Its password (`masterauth`); empty for none.
    pub password: String,
    /// Whether the connection uses TLS (`tls-replication`).
    pub tls: bool,
    /// The CAs that verify the source's certificate; empty for those of `[tls]`.
    pub ca_file: PathBuf,
    /// The client certificate; empty for that of `[tls]`.
    pub cert_file: PathBuf,
    /// Its private key.
    pub key_file: PathBuf,
    /// The maximum bytes of received data buffered on the leader's disk.
    pub buffer_bytes: u64,
}

impl Default for Source {
    fn default() -> Self {
        Self {
            user: String::new(),
            password: String::new(),
            tls: false,
            ca_file: PathBuf::new(),
            cert_file: PathBuf::new(),
            key_file: PathBuf::new(),
            buffer_bytes: 16 << 30,
        }
    }
}
