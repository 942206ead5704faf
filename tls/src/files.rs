//! Loads certificates, private keys and CA bundles from PEM files.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use conf::text_file::{self, BOM};
use rustls::RootCertStore;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use crate::certificate::CertificateInfo;

/// The permission bits for users other than the owner and group.
const OTHERS: u32 = 0o007;

/// The largest PEM file. A system's whole CA bundle is a fraction of it.
const MAX_BYTES: u64 = 16 << 20;

/// What to do about an X.509 version 1 certificate.
pub(crate) const VERSION_1: &str = "the certificate is X.509 version 1, which is not supported; issue it again with a \
    subjectAltName extension, as with `openssl x509 -req -extfile FILE` or `raft-proxy cert`";

/// Why TLS cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("cannot read {}: {error}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
    /// A file has invalid content.
    #[error("{}: {reason}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// rustls rejected the configuration as inconsistent or unsupported.
    #[error("{0}")]
    Rustls(#[from] rustls::Error),
    /// A certificate verifier cannot be built from the CA certificates.
    #[error("{0}")]
    Verifier(#[from] rustls::server::VerifierBuilderError),
}

/// A certificate chain and the private key that belongs to it.
pub(crate) fn identity(
    cert_file: &Path,
    key_file: &Path,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), TlsError> {
    let (chain, key) = (chain(cert_file)?, key(key_file)?);
    if chain.first().and_then(CertificateInfo::of).is_some_and(|facts| facts.is_version_1) {
        return Err(wrong(cert_file, VERSION_1));
    }
    match CertifiedKey::from_der(chain.clone(), key.clone_key(), &aws_lc_rs::default_provider()) {
        Ok(_) => Ok((chain, key)),
        Err(rustls::Error::InconsistentKeys(_)) => {
            let reason = format!("the key does not match the first certificate in {}", cert_file.display());
            Err(wrong(key_file, &reason))
        }
        Err(error @ rustls::Error::InvalidCertificate(_)) => Err(wrong(cert_file, &error.to_string())),
        Err(error) => Err(wrong(key_file, &error.to_string())),
    }
}

/// Loads a certificate and its intermediates.
fn chain(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let text = read(path)?;
    let chain = CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>();
    match chain {
        Ok(chain) if !chain.is_empty() => Ok(chain),
        Ok(_) => Err(wrong(path, "has no certificate (-----BEGIN CERTIFICATE-----)")),
        Err(error) => Err(malformed(path, &error)),
    }
}

/// Loads a private key, and warns if other users can access its file.
fn key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let text = read(path)?;
    if fs::metadata(path).is_ok_and(|metadata| metadata.permissions().mode() & OTHERS != 0) {
        tracing::warn!(file = %path.display(), "a private key is readable by other users: chmod 600");
    }
    let is_encrypted = text.contains("-----BEGIN ENCRYPTED") || text.contains("Proc-Type: 4,ENCRYPTED");
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| match error {
        _ if is_encrypted => {
            wrong(path, "the key is encrypted; decrypt it with `openssl pkey -in FILE -out NEW`")
        }
        pem::Error::NoItemsFound => wrong(path, "has no private key (-----BEGIN PRIVATE KEY-----)"),
        error => malformed(path, &error),
    })
}

/// Loads a CA bundle. It may hold several CAs, for example during a rotation.
pub(crate) fn authorities(path: &Path) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in chain(path)? {
        roots.add(certificate).map_err(|error| wrong(path, &format!("has no CA certificate: {error}")))?;
    }
    Ok(roots)
}

/// File metadata that changes when the file is modified or replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    inode: u64,
    length: u64,
    changed: (i64, i64),
}

impl Stamp {
    /// Returns `None` if the file is missing, for example while an editor replaces it.
    pub(crate) fn of(path: &Path) -> Option<Self> {
        fs::metadata(path).ok().map(|metadata: Metadata| Self {
            inode: metadata.ino(),
            length: metadata.len(),
            changed: (metadata.mtime(), metadata.mtime_nsec()),
        })
    }
}

/// The text of a PEM file, without what would make the parser skip a section: a byte order mark, which a bundle may
/// have before each part, indentation, and a missing newline between two parts.
fn read(path: &Path) -> Result<String, TlsError> {
    let bytes =
        text_file::read(path, MAX_BYTES).map_err(|error| TlsError::Read { path: path.to_owned(), error })?;
    // An ASN.1 sequence with a long length.
    if matches!(bytes[..], [0x30, 0x81..=0x83, ..]) {
        return Err(wrong(
            path,
            "is DER or PKCS #12, not PEM; convert it with `openssl x509`, `pkey` or `pkcs12`",
        ));
    }
    let text =
        String::from_utf8_lossy(&bytes).replace(BOM, "").replace("----------BEGIN ", "-----\n-----BEGIN ");
    let lines = text.split(['\n', '\r']).map(str::trim).filter(|line| !line.is_empty());
    Ok(lines.flat_map(|line| [line, "\n"]).collect())
}

fn malformed(path: &Path, error: &pem::Error) -> TlsError {
    wrong(path, &format!("is not a PEM file: {error}"))
}

fn wrong(path: &Path, reason: &str) -> TlsError {
    TlsError::Content { path: path.to_owned(), reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_up_to_the_size_limit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        // A DER prefix ends the parsing right after the read.
        fs::write(file.path(), [0x30, 0x82]).unwrap();
        for size in MAX_BYTES - 1..=MAX_BYTES + 1 {
            file.as_file().set_len(size).unwrap();
            let error = read(file.path()).unwrap_err().to_string();
            assert!(error.contains(if size > MAX_BYTES { "is larger than" } else { "is DER" }), "{error}");
        }
    }
}
