//! The options of `[tls_raft]`.

use super::codec::{choice, path};
use super::{ConfigOption, Form, Section};
use crate::tls::{CLIENT_AUTHS, MODES, VERSIONS};

pub(super) static SECTION: Section = Section {
    name: "tls_raft",
    summary: "Certificates between the nodes, which encrypt their traffic even without them.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    option!(tls_raft.mode: choice(MODES), "off | allow | prefer | require", "one of the four", Text,
        "Whether nodes verify each other by certificates, besides cluster.secret. Move a running cluster from `off` to `require` through all four values, one node at a time: `allow` accepts both and connects without certificates, `prefer` accepts both and connects with them."),
    option!(tls_raft.cert_file: path(), "path", "PEM; empty for the value in [tls]", Text,
        "The certificate chain presented to other nodes. It is reloaded when the file changes."),
    option!(tls_raft.key_file: path(), "path", "PEM; empty for the value in [tls]", Text,
        "The private key of the certificate."),
    option!(tls_raft.ca_file: path(), "path", "PEM, with one or more CAs; empty for the value in [tls]", Text,
        "The CAs that verify the certificates of other nodes."),
    option!(tls_raft.client_auth: choice(CLIENT_AUTHS), "off | optional | required", "one of the three", Text,
        "Whether connecting nodes must present a certificate signed by one of these CAs (mutual TLS)."),
    option!(tls_raft.min_version: choice(VERSIONS), "1.2 | 1.3", "one of the two", Text,
        "The minimum TLS version."),
];
