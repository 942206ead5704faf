//! Blocking TLS connections from the command-line tools to a node.

use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

use conf::TlsVersion;
use rustls::crypto::aws_lc_rs;
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use crate::files::{self, TlsError};
use crate::loaded::versions;
use crate::peer::name_of;

/// A blocking TLS connection.
pub type Encrypted = StreamOwned<ClientConnection, TcpStream>;

/// A TLS client configuration: the trusted CAs and an optional client certificate.
#[derive(Clone)]
pub struct Client(Arc<ClientConfig>);

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a TLS client")
    }
}

impl Client {
    /// Trusts the CAs in `ca`, and presents the certificate and key in `own`, if given.
    pub fn new(ca: &Path, own: Option<(&Path, &Path)>) -> Result<Self, TlsError> {
        Self::trusting(files::authorities(ca)?, own)
    }

    /// Like [`Self::new`], with the system's CAs, or those in `SSL_CERT_FILE` and `SSL_CERT_DIR`.
    pub fn with_system_authorities(own: Option<(&Path, &Path)>) -> Result<Self, TlsError> {
        let mut authorities = rustls::RootCertStore::empty();
        authorities.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        if authorities.is_empty() {
            return Err(rustls::Error::General("the system has no CA certificates".to_owned()).into());
        }
        Self::trusting(authorities, own)
    }

    fn trusting(
        authorities: impl Into<Arc<rustls::RootCertStore>>,
        own: Option<(&Path, &Path)>,
    ) -> Result<Self, TlsError> {
        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_protocol_versions(versions(TlsVersion::V1_2))?
            .with_root_certificates(authorities);
        let config = match own {
            Some((chain, key)) => {
                let (chain, key) = files::identity(chain, key)?;
                config.with_client_auth_cert(chain, key)?
            }
            None => config.with_no_client_auth(),
        };
        Ok(Self(Arc::new(config)))
    }

    /// Wraps a connection to `address` (`host:port`). The handshake runs on the first write.
    pub fn encrypt(&self, stream: TcpStream, address: &str) -> Result<Encrypted, TlsError> {
        let name = name_of(address).map_err(|error| rustls::Error::General(error.to_string()))?;
        Ok(StreamOwned::new(ClientConnection::new(Arc::clone(&self.0), name)?, stream))
    }
}
