//! Certificate files for tests, and TLS clients that use them.

use std::fs::Permissions;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Output};

use rcgen::{CertificateParams, DnType, Issuer, KeyPair, date_time_ymd};
use tempfile::TempDir;
use tls::client::{Client, Encrypted};
use tls::issue::{Authority, Issued};

use crate::cluster::{Cluster, WAIT_TIMEOUT};
use crate::raw;

/// The common name of the CA.
const NAME: &str = "test";

/// The certificates of a test: `ca.pem` and `ca-key.pem`, and others by their names.
pub struct Certificates {
    dir: TempDir,
    /// The CA that signs new certificates.
    pub authority: Authority,
}

impl Default for Certificates {
    fn default() -> Self {
        Self::new()
    }
}

impl Certificates {
    /// Creates a CA in a temporary directory.
    pub fn new() -> Self {
        let certificates = Self {
            dir: TempDir::with_prefix("raft-proxy-tls-").unwrap(),
            authority: Authority::new(NAME).unwrap(),
        };
        certificates.write("ca", certificates.authority.issued());
        certificates
    }

    /// Puts a certificate and its key into files.
    pub fn write(&self, name: &str, issued: &Issued) {
        let key = self.file(&format!("{name}-key"));
        std::fs::write(self.file(name), &issued.certificate).unwrap();
        std::fs::write(&key, &issued.key).unwrap();
        std::fs::set_permissions(&key, Permissions::from_mode(0o600)).unwrap();
    }

    /// The path of `name.pem`.
    pub fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(format!("{name}.pem"))
    }

    /// The path of `name.pem` as a string, for use in a setting.
    pub fn path(&self, name: &str) -> String {
        self.file(name).display().to_string()
    }

    /// Issues a certificate for the loopback host.
    pub fn issue(&self, name: &str, node: Option<u64>) {
        let hosts = ["127.0.0.1".to_owned(), "localhost".to_owned()];
        self.write(name, &self.authority.issue(name, &hosts, node).unwrap());
    }

    /// Issues a certificate that expired in 2021.
    pub fn issue_expired(&self, name: &str) {
        let named = |name: &str| {
            let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
            params.distinguished_name.push(DnType::CommonName, name);
            params
        };
        let issuer = Issuer::new(named(NAME), KeyPair::from_pem(&self.authority.issued().key).unwrap());
        let (mut params, key) = (named(name), KeyPair::generate().unwrap());
        (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2021, 1, 1));
        let certificate = params.signed_by(&key, &issuer).unwrap().pem();
        self.write(name, &Issued { certificate, key: key.serialize_pem() });
    }

    /// Issues a certificate to every node and applies `settings`, such as the TLS modes.
    pub fn give(&self, cluster: &mut Cluster, settings: &[(&str, &str)]) {
        for node in &mut cluster.nodes {
            let name = format!("node-{}", node.id);
            self.issue(&name, Some(node.id));
            node.set("tls.cert_file", &self.path(&name));
            node.set("tls.key_file", &self.path(&format!("{name}-key")));
            node.set("tls.ca_file", &self.path("ca"));
            settings.iter().for_each(|(name, value)| node.set(name, value));
        }
    }

    /// A TLS client that trusts the CA and presents the named certificate, if any.
    pub fn client(&self, name: Option<&str>) -> Client {
        let own = name.map(|name| (self.file(name), self.file(&format!("{name}-key"))));
        Client::new(&self.file("ca"), own.as_ref().map(|(chain, key)| (&**chain, &**key))).unwrap()
    }

    /// Opens a TLS connection. The handshake happens on the first write.
    pub fn connect(&self, port: u16, name: Option<&str>) -> Encrypted {
        let address = format!("127.0.0.1:{port}");
        let stream = TcpStream::connect(&address).unwrap();
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        stream.set_nodelay(true).unwrap();
        self.client(name).encrypt(stream, &address).unwrap()
    }

    /// A raw RESP client over TLS.
    pub fn redis(&self, port: u16, name: Option<&str>) -> raw::Client<Encrypted> {
        raw::Client::over(self.connect(port, name))
    }

    /// Runs `redis-cli` with the CA `ca` and the optional client certificate `own`.
    pub fn redis_cli(&self, port: u16, (ca, own): (&str, Option<&str>), command: &[&str]) -> Output {
        let mut cli = Command::new("redis-cli");
        cli.args(["-h", "127.0.0.1", "-p", &port.to_string(), "--tls", "--cacert"]).arg(self.file(ca));
        if let Some(own) = own {
            cli.arg("--cert").arg(self.file(own));
            cli.arg("--key").arg(self.file(&format!("{own}-key")));
        }
        cli.args(command).output().unwrap()
    }

    /// Returns the output of `redis-cli` run with the client certificate `own`.
    pub fn ask(&self, port: u16, own: &str, command: &str) -> String {
        let command: Vec<&str> = command.split(' ').collect();
        let output = self.redis_cli(port, ("ca", Some(own)), &command);
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }
}
