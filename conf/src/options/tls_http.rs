//! The options of `[tls_http]`.

use std::path::PathBuf;

use super::{ConfigOption, Form, Section, name_of, one_of, put};
use crate::tls::{CERTIFICATE_USERS, CLIENT_AUTHS, MODES, VERSIONS};

pub(super) static SECTION: Section =
    Section { name: "tls_http", summary: "TLS for the clients of listen.http.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    option!("tls_http" "mode", "off | allow | prefer | require", "one of the four", Text,
        "Whether listen.http uses TLS. The values are those of tls.mode.",
        |c| name_of(c.tls_http.mode, MODES),
        |c, t| put(&mut c.tls_http.mode, one_of(t, MODES))),
    option!("tls_http" "cert_file", "path", "PEM; empty for the value in [tls]", Text,
        "The certificate chain presented to clients of listen.http. It is reloaded when the file changes.",
        |c| c.tls_http.cert_file.display().to_string(),
        |c, t| put(&mut c.tls_http.cert_file, Ok(PathBuf::from(t)))),
    option!("tls_http" "key_file", "path", "PEM; empty for the value in [tls]", Text,
        "The private key of the certificate.",
        |c| c.tls_http.key_file.display().to_string(),
        |c, t| put(&mut c.tls_http.key_file, Ok(PathBuf::from(t)))),
    option!("tls_http" "ca_file", "path", "PEM, with one or more CAs; empty for the value in [tls]", Text,
        "The CAs that verify client certificates on listen.http.",
        |c| c.tls_http.ca_file.display().to_string(),
        |c, t| put(&mut c.tls_http.ca_file, Ok(PathBuf::from(t)))),
    option!("tls_http" "client_auth", "off | optional | required", "one of the three", Text,
        "Whether clients of listen.http must present a certificate signed by one of these CAs (mutual TLS).",
        |c| name_of(c.tls_http.client_auth, CLIENT_AUTHS),
        |c, t| put(&mut c.tls_http.client_auth, one_of(t, CLIENT_AUTHS))),
    live!("tls_http" "auth_clients_user", "off | CN | URI", "one of the three", Text,
        "Whether a client certificate names the user of a request, as with tls.auth_clients_user.",
        |c| name_of(c.tls_http.auth_clients_user, CERTIFICATE_USERS),
        |c, t| put(&mut c.tls_http.auth_clients_user, one_of(t, CERTIFICATE_USERS))),
    option!("tls_http" "min_version", "1.2 | 1.3", "one of the two", Text,
        "The minimum TLS version.",
        |c| name_of(c.tls_http.min_version, VERSIONS),
        |c, t| put(&mut c.tls_http.min_version, one_of(t, VERSIONS))),
];
