//! The options of `[tls_raft]`.

use std::path::PathBuf;

use super::{ConfigOption, Form, Section, name_of, one_of, put};
use crate::tls::{CLIENT_AUTHS, MODES, VERSIONS};

pub(super) static SECTION: Section =
    Section { name: "tls_raft", summary: "TLS between the nodes.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    option!("tls_raft" "mode", "off | allow | prefer | require", "one of the four", Text,
        "Whether nodes use TLS with each other. Move a running cluster from `off` to `require` through all four values, one node at a time: `allow` accepts both and connects in plaintext, `prefer` accepts both and connects with TLS.",
        |c| name_of(c.tls_raft.mode, MODES),
        |c, t| put(&mut c.tls_raft.mode, one_of(t, MODES))),
    option!("tls_raft" "cert_file", "path", "PEM; empty for the value in [tls]", Text,
        "The certificate chain presented to other nodes. It is reloaded when the file changes.",
        |c| c.tls_raft.cert_file.display().to_string(),
        |c, t| put(&mut c.tls_raft.cert_file, Ok(PathBuf::from(t)))),
    option!("tls_raft" "key_file", "path", "PEM; empty for the value in [tls]", Text,
        "The private key of the certificate.",
        |c| c.tls_raft.key_file.display().to_string(),
        |c, t| put(&mut c.tls_raft.key_file, Ok(PathBuf::from(t)))),
    option!("tls_raft" "ca_file", "path", "PEM, with one or more CAs; empty for the value in [tls]", Text,
        "The CAs that verify the certificates of other nodes.",
        |c| c.tls_raft.ca_file.display().to_string(),
        |c, t| put(&mut c.tls_raft.ca_file, Ok(PathBuf::from(t)))),
    option!("tls_raft" "client_auth", "off | optional | required", "one of the three", Text,
        "Whether connecting nodes must present a certificate signed by one of these CAs (mutual TLS).",
        |c| name_of(c.tls_raft.client_auth, CLIENT_AUTHS),
        |c, t| put(&mut c.tls_raft.client_auth, one_of(t, CLIENT_AUTHS))),
    option!("tls_raft" "min_version", "1.2 | 1.3", "one of the two", Text,
        "The minimum TLS version.",
        |c| name_of(c.tls_raft.min_version, VERSIONS),
        |c, t| put(&mut c.tls_raft.min_version, one_of(t, VERSIONS))),
];
