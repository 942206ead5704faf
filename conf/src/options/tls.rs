//! The options of `[tls]`.

use super::codec::{choice, path};
use super::{ConfigOption, Form, Section};
use crate::tls::{CERTIFICATE_USERS, CLIENT_AUTHS, MODES, VERSIONS};

pub(super) static SECTION: Section = Section {
    name: "tls",
    summary: "TLS for the clients of listen.resp. `raft-proxy cert` creates test certificates.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    option!(tls.mode: choice(MODES), "off | allow | prefer | require", "one of the four", Text,
        "Whether listen.resp uses TLS: `allow` and `prefer` accept TLS and plaintext on the same port, `require` only TLS."),
    option!(tls.cert_file: path(), "path", "PEM", Text,
        "The certificate chain presented to clients of listen.resp. It is reloaded when the file changes."),
    option!(tls.key_file: path(), "path", "PEM", Text,
        "The private key of the certificate."),
    option!(tls.ca_file: path(), "path", "PEM, with one or more CAs", Text,
        "The CAs that verify client certificates on listen.resp."),
    option!(tls.client_auth: choice(CLIENT_AUTHS), "off | optional | required", "one of the three", Text,
        "Whether clients of listen.resp must present a certificate signed by one of these CAs (mutual TLS)."),
    live!(tls.auth_clients_user: choice(CERTIFICATE_USERS), "off | CN | URI", "one of the three", Text,
        "Whether a client certificate logs in a user without a password, and whether its common name or one of its URIs names the user (Valkey's tls-auth-clients-user)."),
    option!(tls.min_version: choice(VERSIONS), "1.2 | 1.3", "one of the two", Text,
        "The minimum TLS version."),
];
