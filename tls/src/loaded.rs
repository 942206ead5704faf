//! Builds a port's rustls configurations, and checks whether peers would accept its certificate.

use std::sync::Arc;

use conf::{ClientAuth, Tls, TlsVersion};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{
    CertificateError, ClientConfig, Error, RootCertStore, ServerConfig, SupportedProtocolVersion, version,
};

use crate::certificate::CertificateInfo;
use crate::files::{self, TlsError};
use crate::peer::{AnyName, name_of};

/// The rustls configurations built from a port's files.
pub(crate) struct Loaded {
    pub(crate) server: Arc<ServerConfig>,
    /// For connections to other nodes. `None` if there is no CA to verify them with.
    pub(crate) client: Option<Arc<ClientConfig>>,
    pub(crate) facts: Option<CertificateInfo>,
    chain: Vec<CertificateDer<'static>>,
    servers: Option<Arc<AnyName>>,
    clients: Option<Arc<dyn ClientCertVerifier>>,
}

impl std::fmt::Debug for Loaded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Loaded").field("facts", &self.facts).finish_non_exhaustive()
    }
}

impl Loaded {
    pub(crate) fn read(settings: &Tls) -> Result<Self, TlsError> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let (chain, key) = files::identity(&settings.cert_file, &settings.key_file)?;
        let roots = match &settings.ca_file {
            path if path.as_os_str().is_empty() => None,
            path => Some(Arc::new(files::authorities(path)?)),
        };
        let versions = versions(settings.min_version);
        let clients = clients(settings.client_auth, roots.as_ref(), &provider)?;
        let server =
            ServerConfig::builder_with_provider(Arc::clone(&provider)).with_protocol_versions(versions)?;
        let server = match &clients {
            Some(verifier) => server.with_client_cert_verifier(Arc::clone(verifier)),
            None => server.with_no_client_auth(),
        };
        let server = Arc::new(server.with_single_cert(chain.clone(), key.clone_key())?);
        let verifier =
            |roots| WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider)).build();
        let servers = roots.map(verifier).transpose()?.map(|verifier| Arc::new(AnyName(verifier)));
        let client = match &servers {
            Some(verifier) => {
                let client = ClientConfig::builder_with_provider(provider)
                    .with_protocol_versions(versions)?
                    .dangerous()
                    .with_custom_certificate_verifier(Arc::<AnyName>::clone(verifier));
                Some(Arc::new(client.with_client_auth_cert(chain.clone(), key)?))
            }
            None => None,
        };
        Ok(Self {
            server,
            client,
            facts: chain.first().and_then(CertificateInfo::of),
            chain,
            servers,
            clients,
        })
    }

    /// Why the certificate is not valid now, if it is not.
    pub(crate) fn out_of_date(&self) -> Option<String> {
        self.facts?.out_of_date()
    }

    /// Why members with the same CA file would refuse the certificate for the node `id` (0 if unknown) at `address`.
    pub(crate) fn refused_by_members(&self, id: u64, address: Option<&str>) -> Option<String> {
        if let Some(other) = self.facts.and_then(|facts| facts.node).filter(|other| id != 0 && *other != id) {
            return Some(format!("the certificate is for node {other}, but this is node {id}"));
        }
        let ((own, rest), now) = (self.chain.split_first()?, UnixTime::now());
        let name = name_of(address.unwrap_or("localhost")).ok()?;
        let error = match self.servers.as_ref()?.verify_server_cert(own, rest, &name, &[], now) {
            Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext { .. }))
                if address.is_none() =>
            {
                None
            }
            verified => verified.err(),
        };
        Some(match error.or_else(|| self.clients.as_ref()?.verify_client_cert(own, rest, now).err())? {
            Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
                "the certificate is not signed by a CA in ca_file".to_owned()
            }
            error => format!("other members would refuse the certificate: {error}"),
        })
    }
}

pub(crate) fn versions(least: TlsVersion) -> &'static [&'static SupportedProtocolVersion] {
    static FROM_1_2: &[&SupportedProtocolVersion] = &[&version::TLS13, &version::TLS12];
    static FROM_1_3: &[&SupportedProtocolVersion] = &[&version::TLS13];
    match least {
        TlsVersion::V1_2 => FROM_1_2,
        TlsVersion::V1_3 => FROM_1_3,
    }
}

/// Builds the client certificate verifier, unless client authentication is off or there is no CA.
fn clients(
    asked: ClientAuth,
    roots: Option<&Arc<RootCertStore>>,
    provider: &Arc<CryptoProvider>,
) -> Result<Option<Arc<dyn ClientCertVerifier>>, TlsError> {
    let Some(roots) = roots.filter(|_| asked != ClientAuth::Off) else { return Ok(None) };
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(roots), Arc::clone(provider));
    let verifier = if asked == ClientAuth::Optional { verifier.allow_unauthenticated() } else { verifier };
    Ok(Some(verifier.build()?))
}
