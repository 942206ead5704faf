//! Generates a private CA and certificates, for experiments and for clusters without a public key infrastructure.

use rcgen::string::Ia5String;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType, date_time_ymd,
};

/// A certificate generation error.
pub use rcgen::Error;

/// A certificate authority.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    issued: Issued,
}

/// A certificate and its key, in PEM.
#[derive(Clone)]
pub struct Issued {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

impl Authority {
    /// Generates a self-signed CA with this common name.
    pub fn new(name: &str) -> Result<Self, Error> {
        let params = of_authority(name);
        let key = KeyPair::generate()?;
        let issued = Issued { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() };
        Ok(Self { issuer: Issuer::new(params, key), issued })
    }

    /// Loads a CA that was generated with this common name.
    pub fn again(name: &str, issued: Issued) -> Result<Self, Error> {
        Ok(Self { issuer: Issuer::new(of_authority(name), KeyPair::from_pem(&issued.key)?), issued })
    }

    /// The CA's certificate and key.
    pub fn issued(&self) -> &Issued {
        &self.issued
    }

    /// A certificate for a node or a client, valid for the hosts, addresses and URIs, and for the node's id if it has
    /// one.
    pub fn issue(&self, name: &str, hosts: &[String], node: Option<u64>) -> Result<Issued, Error> {
        let mut names = Vec::new();
        for host in hosts {
            names.push(match host.parse() {
                Ok(address) => SanType::IpAddress(address),
                // No host name has a colon.
                Err(_) if host.contains(':') => SanType::URI(Ia5String::try_from(host.as_str())?),
                Err(_) => SanType::DnsName(Ia5String::try_from(host.as_str())?),
            });
        }
        if let Some(node) = node {
            names.push(SanType::URI(Ia5String::try_from(
                format!("spiffe://raft-proxy/node/{node}").as_str(),
            )?));
        }
        let mut params = params(name, names);
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.issuer)?;
        Ok(Issued { certificate: certificate.pem(), key: key.serialize_pem() })
    }
}

fn of_authority(name: &str) -> CertificateParams {
    let mut params = params(name, Vec::new());
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn params(name: &str, names: Vec<SanType>) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.subject_alt_names = names;
    // An expired certificate stops a cluster, and nothing renews these. Short lifetimes need an external CA.
    (params.not_before, params.not_after) = (date_time_ymd(2024, 1, 1), date_time_ymd(2044, 1, 1));
    params
}
