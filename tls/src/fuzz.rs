//! Certificate parsing entry points for the fuzz targets.

use conf::CertificateUser;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use crate::certificate::{CertificateInfo, users};
use crate::issue::Authority;

/// Parses every field of a DER certificate that a node uses. Returns the number of user names and node IDs found.
pub fn read(certificate: &[u8]) -> usize {
    let certificate = CertificateDer::from(certificate);
    let node = CertificateInfo::of(&certificate).and_then(|facts| facts.node);
    let names = [CertificateUser::CommonName, CertificateUser::Uri].map(|by| users(&certificate, by).len());
    names.iter().sum::<usize>() + usize::from(node.is_some())
}

/// Generates a certificate with every kind of name. Returns `None` on failure.
pub fn sample() -> Option<Vec<u8>> {
    let names = ["127.0.0.1", "localhost", "urn:user:one", "urn:user:two"].map(str::to_owned);
    let issued =
        Authority::new("fuzz").and_then(|authority| authority.issue("user", &names, Some(7))).ok()?;
    CertificateDer::from_pem_slice(issued.certificate.as_bytes()).ok().map(|certificate| certificate.to_vec())
}
