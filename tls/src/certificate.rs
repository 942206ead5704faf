//! Extracts a certificate's validity period, node ID and user names.

use std::time::SystemTime;

use conf::CertificateUser;
use rustls::pki_types::CertificateDer;
use x509_cert::der::Decode;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::time::Validity;
use x509_cert::{Certificate, Version};

/// The certificate fields that a node uses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CertificateInfo {
    validity: Validity,
    pub(crate) is_version_1: bool,
    /// The node ID from a URI SAN that ends in `/node/ID`, such as a SPIFFE ID, if there is one.
    pub(crate) node: Option<u64>,
}

impl CertificateInfo {
    /// Parses a certificate. Returns `None` if it is malformed.
    pub(crate) fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let certificate = Certificate::from_der(certificate).ok()?;
        let certificate = certificate.tbs_certificate();
        let names = certificate.get_extension::<SubjectAltName>().ok()?;
        let node = names.and_then(|(_, SubjectAltName(names))| names.iter().find_map(node));
        Some(Self {
            validity: *certificate.validity(),
            is_version_1: certificate.version() == Version::V1,
            node,
        })
    }

    pub(crate) fn expires(&self) -> SystemTime {
        self.validity.not_after.to_system_time()
    }

    /// Why the certificate is not valid now, if it is not.
    pub(crate) fn out_of_date(&self) -> Option<String> {
        let (now, Validity { not_before, not_after, .. }) = (SystemTime::now(), self.validity);
        if now > not_after.to_system_time() {
            return Some(format!("the certificate has expired on {not_after}"));
        }
        (now < not_before.to_system_time())
            .then(|| format!("the certificate is not valid before {not_before}"))
    }
}

fn node(name: &GeneralName) -> Option<u64> {
    let GeneralName::UniformResourceIdentifier(uri) = name else { return None };
    uri.as_str().rsplit_once("/node/").and_then(|(_, id)| id.parse().ok())
}

/// The user names that a certificate may map to, in order: its common name, or each of its URI SANs.
pub(crate) fn users(certificate: &CertificateDer<'_>, by: CertificateUser) -> Vec<String> {
    let Ok(certificate) = Certificate::from_der(certificate) else { return Vec::new() };
    let certificate = certificate.tbs_certificate();
    let mut names = match by {
        CertificateUser::Off => Vec::new(),
        CertificateUser::CommonName => certificate
            .subject()
            .common_name()
            .iter()
            .flatten()
            .map(|name| name.value().into_owned())
            .collect(),
        CertificateUser::Uri => match certificate.get_extension::<SubjectAltName>() {
            Ok(Some((_, SubjectAltName(names)))) => names.iter().filter_map(uri).collect(),
            Ok(None) | Err(_) => Vec::new(),
        },
    };
    names.retain(|name| !name.is_empty());
    names
}

fn uri(name: &GeneralName) -> Option<String> {
    let GeneralName::UniformResourceIdentifier(uri) = name else { return None };
    Some(uri.as_str().to_owned())
}
