//! The TLS settings of a listener.

use std::path::PathBuf;

/// Whether a listener uses TLS. The four modes let a cluster migrate without downtime, like MongoDB's `disabled`,
/// `allowTLS`, `preferTLS` and `requireTLS`. Nodes encrypt a plaintext connection between them with the cluster secret.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TlsMode {
    /// Plaintext only.
    #[default]
    Off,
    /// Accepts TLS and plaintext; connects to peers in plaintext.
    Allow,
    /// Accepts TLS and plaintext; connects to peers with TLS.
    Prefer,
    /// TLS only.
    Require,
}

/// Whether clients must present a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// No certificate is requested.
    Off,
    /// A certificate is optional, but must be valid if presented.
    Optional,
    /// A valid certificate is required.
    #[default]
    Required,
}

/// The field of a client certificate that names the user to log in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CertificateUser {
    /// None: clients authenticate with a password.
    #[default]
    Off,
    /// The subject's common name.
    CommonName,
    /// A URI among the subject alternative names.
    Uri,
}

/// The minimum TLS version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TlsVersion {
    /// 1.2
    #[default]
    V1_2,
    /// 1.3
    V1_3,
}

/// `[tls]`, `[tls_http]` and `[tls_raft]`: one port each.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tls {
    /// Whether TLS is used.
    pub mode: TlsMode,
    /// The certificate chain; PEM.
    pub cert_file: PathBuf,
    /// Its private key; PEM.
    pub key_file: PathBuf,
    /// The CAs that verify peer certificates; PEM.
    pub ca_file: PathBuf,
    /// Whether clients must present a certificate.
    pub client_auth: ClientAuth,
    /// Whether a client certificate logs in a user. Ignored between nodes.
    pub auth_clients_user: CertificateUser,
    /// The minimum TLS version.
    pub min_version: TlsVersion,
}

impl Tls {
    /// Returns these settings with unset files taken from `other`.
    pub fn or(&self, other: &Self) -> Self {
        let mut own = self.clone();
        if own.cert_file.as_os_str().is_empty() {
            (own.cert_file, own.key_file) = (other.cert_file.clone(), other.key_file.clone());
        }
        if own.ca_file.as_os_str().is_empty() {
            own.ca_file = other.ca_file.clone();
        }
        own
    }
}

pub(crate) const MODES: &[(&str, TlsMode)] = &[
    ("off", TlsMode::Off),
    ("allow", TlsMode::Allow),
    ("prefer", TlsMode::Prefer),
    ("require", TlsMode::Require),
];

pub(crate) const CLIENT_AUTHS: &[(&str, ClientAuth)] =
    &[("off", ClientAuth::Off), ("optional", ClientAuth::Optional), ("required", ClientAuth::Required)];

/// The values of Valkey's `tls-auth-clients-user`.
pub(crate) const CERTIFICATE_USERS: &[(&str, CertificateUser)] =
    &[("off", CertificateUser::Off), ("CN", CertificateUser::CommonName), ("URI", CertificateUser::Uri)];

pub(crate) const VERSIONS: &[(&str, TlsVersion)] = &[("1.2", TlsVersion::V1_2), ("1.3", TlsVersion::V1_3)];
