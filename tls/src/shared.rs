//! TLS 1.3 without certificates, between two ends that already share secret keys.
//!
//! rustls has no external pre-shared keys. So each end derives both ends' Ed25519 keys, presents its own as a raw public
//! key (RFC 7250), and accepts only the other. These keys only sign. The traffic keys come from an ephemeral key
//! exchange, so a recording cannot be decrypted with a secret that leaks later.

use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, LazyLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use rustls::crypto::aws_lc_rs::{self, cipher_suite, kx_group};
use rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{AlwaysResolvesServerRawPublicKeys, NoServerSessionStorage};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, ClientConnection, DigitallySignedStruct, DistinguishedName, Error,
    PeerIncompatible, ServerConfig, SignatureScheme,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{Connect, TlsAcceptor, TlsConnector};

/// What precedes an Ed25519 private key in PKCS #8; see RFC 8410, section 10.3.
const PKCS8_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    Arc::new(CryptoProvider {
        cipher_suites: vec![cipher_suite::TLS13_AES_128_GCM_SHA256],
        kx_groups: vec![kx_group::X25519],
        ..aws_lc_rs::default_provider()
    })
});

/// The private keys of both ends of one connection.
pub struct SharedKeys {
    /// The key of the end that connects.
    pub client: [u8; 32],
    /// The key of the end that accepts.
    pub server: [u8; 32],
}

impl SharedKeys {
    /// Begins the client's handshake, and returns its first message. The caller sends that together with its last
    /// plaintext, which saves a round trip, and continues with [`crate::Stream::connect_shared`].
    pub fn offer(&self) -> io::Result<(Offer, Vec<u8>)> {
        let config = Arc::new(self.client_config().map_err(io::Error::other)?);
        let mut connection =
            ClientConnection::new(Arc::clone(&config), no_name()).map_err(io::Error::other)?;
        let mut hello = Vec::new();
        while connection.wants_write() {
            connection.write_tls(&mut hello)?;
        }
        Ok((Offer { config, connection: Box::new(connection) }, hello))
    }

    pub(crate) fn acceptor(&self) -> io::Result<TlsAcceptor> {
        Ok(Arc::new(self.server_config().map_err(io::Error::other)?).into())
    }

    fn client_config(&self) -> Result<ClientConfig, Error> {
        let own = AlwaysResolvesClientRawPublicKeys::new(key_pair(&self.client)?);
        let mut config = ClientConfig::builder_with_provider(Arc::clone(&PROVIDER))
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Pinned(key_pair(&self.server)?)))
            .with_client_cert_resolver(Arc::new(own));
        config.resumption = Resumption::disabled();
        Ok(config)
    }

    fn server_config(&self) -> Result<ServerConfig, Error> {
        let own = AlwaysResolvesServerRawPublicKeys::new(key_pair(&self.server)?);
        let mut config = ServerConfig::builder_with_provider(Arc::clone(&PROVIDER))
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(Arc::new(Pinned(key_pair(&self.client)?)))
            .with_cert_resolver(Arc::new(own));
        (config.session_storage, config.send_tls13_tickets) = (Arc::new(NoServerSessionStorage {}), 0);
        Ok(config)
    }
}

/// A client's handshake whose first message has been sent.
pub struct Offer {
    config: Arc<ClientConfig>,
    connection: Box<ClientConnection>,
}

impl Offer {
    pub(crate) fn complete<S: AsyncRead + AsyncWrite + Unpin>(self, stream: S) -> Connect<S> {
        TlsConnector::from(self.config).connect_with(no_name(), stream, |new| *new = *self.connection)
    }
}

/// An address is not sent as a server name, and [`Pinned`] ignores it.
fn no_name() -> ServerName<'static> {
    Ipv4Addr::UNSPECIFIED.into()
}

fn key_pair(private: &[u8; 32]) -> Result<Arc<CertifiedKey>, Error> {
    let key = aws_lc_rs::sign::any_eddsa_type(&[PKCS8_PREFIX, private].concat().into())?;
    let public = key.public_key().ok_or(Error::NoCertificatesPresented)?.to_vec();
    Ok(Arc::new(CertifiedKey::new(vec![public.into()], key)))
}

/// Accepts only the peer that holds this key.
#[derive(Debug)]
struct Pinned(Arc<CertifiedKey>);

impl Pinned {
    fn check(&self, presented: &CertificateDer<'_>) -> Result<(), Error> {
        let is_pinned = self.0.end_entity_cert()? == presented;
        if is_pinned { Ok(()) } else { Err(CertificateError::ApplicationVerificationFailure.into()) }
    }
}

fn verify(
    message: &[u8],
    key: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let algorithms = &PROVIDER.signature_verification_algorithms;
    verify_tls13_signature_with_raw_key(message, &key.as_ref().into(), signature, algorithms)
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(key).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify(message, key, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for Pinned {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(key).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify(message, key, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncWriteExt, duplex};

    use super::*;

    /// Whether the client and the server complete the handshake. The server holds the keys 1 and 2.
    async fn handshake(client: u8, server: u8) -> (bool, bool) {
        let keys = |client, server| SharedKeys { client: [client; 32], server: [server; 32] };
        let (mut near, far) = duplex(4096);
        let (offer, hello) = keys(client, server).offer().unwrap();
        near.write_all(&hello).await.unwrap();
        let (called, accepted) =
            tokio::join!(offer.complete(near), keys(1, 2).acceptor().unwrap().accept(far));
        (called.is_ok(), accepted.is_ok())
    }

    #[tokio::test]
    async fn each_end_accepts_only_the_shared_key_of_the_other() {
        assert_eq!(handshake(1, 2).await, (true, true));
        assert_eq!(handshake(1, 3).await, (false, false));
        // In TLS 1.3, a client finishes before the server has verified it.
        assert_eq!(handshake(3, 2).await, (true, false));
        assert_eq!(handshake(2, 2).await, (true, false));
    }
}
