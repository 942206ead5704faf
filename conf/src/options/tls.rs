//! The options of `[tls]`.

use std::path::PathBuf;

use super::{ConfigOption, Form, Section, name_of, one_of, put};
use crate::tls::{CERTIFICATE_USERS, CLIENT_AUTHS, MODES, VERSIONS};

pub(super) static SECTION: Section = Section {
    name: "tls",
    summary: "TLS for the clients of listen.resp. `raft-proxy cert` creates test certificates.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    option!("tls" "mode", "off | allow | prefer | require", "one of the four", Text,
        "Whether listen.resp uses TLS: `allow` and `prefer` accept TLS and plaintext on the same port, `require` only TLS.",
        |c| name_of(c.tls.mode, MODES),
        |c, t| put(&mut c.tls.mode, one_of(t, MODES))),
    option!("tls" "cert_file", "path", "PEM", Text,
        "The certificate chain presented to clients of listen.resp. It is reloaded when the file changes.",
        |c| c.tls.cert_file.display().to_string(),
        |c, t| put(&mut c.tls.cert_file, Ok(PathBuf::from(t)))),
    option!("tls" "key_file", "path", "PEM", Text,
        "The private key of the certificate.",
        |c| c.tls.key_file.display().to_string(),
        |c, t| put(&mut c.tls.key_file, Ok(PathBuf::from(t)))),
    option!("tls" "ca_file", "path", "PEM, with one or more CAs", Text,
        "The CAs that verify client certificates on listen.resp.",
        |c| c.tls.ca_file.display().to_string(),
        |c, t| put(&mut c.tls.ca_file, Ok(PathBuf::from(t)))),
    option!("tls" "client_auth", "off | optional | required", "one of the three", Text,
        "Whether clients of listen.resp must present a certificate signed by one of these CAs (mutual TLS).",
        |c| name_of(c.tls.client_auth, CLIENT_AUTHS),
        |c, t| put(&mut c.tls.client_auth, one_of(t, CLIENT_AUTHS))),
    live!("tls" "auth_clients_user", "off | CN | URI", "one of the three", Text,
        "Whether a client certificate logs in a user without a password, and whether its common name or one of its URIs names the user (Valkey's tls-auth-clients-user).",
        |c| name_of(c.tls.auth_clients_user, CERTIFICATE_USERS),
        |c, t| put(&mut c.tls.auth_clients_user, one_of(t, CERTIFICATE_USERS))),
    option!("tls" "min_version", "1.2 | 1.3", "one of the two", Text,
        "The minimum TLS version.",
        |c| name_of(c.tls.min_version, VERSIONS),
        |c, t| put(&mut c.tls.min_version, one_of(t, VERSIONS))),
];
