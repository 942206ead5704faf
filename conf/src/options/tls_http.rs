//! The options of `[tls_http]`.

use super::codec::{choice, path};
use super::{ConfigOption, Form, Section};
use crate::tls::{CERTIFICATE_USERS, CLIENT_AUTHS, MODES, VERSIONS};

pub(super) static SECTION: Section =
    Section { name: "tls_http", summary: "TLS for the clients of listen.http.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    option!(tls_http.mode: choice(MODES), "off | allow | prefer | require", "one of the four", Text,
        "Whether listen.http uses TLS. Unless it is set, mode, client_auth and min_version follow [tls]."),
    option!(tls_http.cert_file: path(), "path", "PEM; empty for the value in [tls]", Text,
        "The certificate chain presented to clients of listen.http. It is reloaded when the file changes."),
    option!(tls_http.key_file: path(), "path", "PEM; empty for the value in [tls]", Text,
        "The private key of the certificate."),
    option!(tls_http.ca_file: path(), "path", "PEM, with one or more CAs; empty for the value in [tls]", Text,
        "The CAs that verify client certificates on listen.http."),
    option!(tls_http.client_auth: choice(CLIENT_AUTHS), "off | optional | required", "one of the three", Text,
        "Whether clients of listen.http must present a certificate signed by one of these CAs (mutual TLS)."),
    live!(tls_http.auth_clients_user: choice(CERTIFICATE_USERS), "off | CN | URI", "one of the three", Text,
        "Whether a client certificate names the user of a request, as with tls.auth_clients_user."),
    option!(tls_http.min_version: choice(VERSIONS), "1.2 | 1.3", "one of the two", Text,
        "The minimum TLS version."),
];
