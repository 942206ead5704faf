//! Accepts and initiates connections with one port's TLS settings.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use conf::{Tls, TlsMode};
use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::files::TlsError;
use crate::loaded::Loaded;
use crate::peer::name_of;
use crate::renewal::Watched;
use crate::stream::{PEER_PORT, PEER_READ_BYTES, Stream};

/// The smallest capacity of a `BufReader`. Every read bypasses it.
const UNBUFFERED: usize = 1;

/// A port's TLS mode, certificate, key and trusted CAs.
#[derive(Debug)]
pub struct Port {
    /// The port's name in logs and metrics.
    name: &'static str,
    mode: TlsMode,
    /// `None` if TLS is off.
    files: Option<Arc<Watched>>,
    /// The size of the read buffer under TLS.
    read_bytes: usize,
}

impl Port {
    /// Loads a port's TLS files. `name` identifies the port in logs and metrics.
    pub fn open(name: &'static str, settings: &Tls) -> Result<Self, TlsError> {
        let files = (settings.mode != TlsMode::Off).then(|| Watched::open(name, settings)).transpose()?;
        Ok(Self { name, mode: settings.mode, files, read_bytes: UNBUFFERED })
    }

    /// Like `open`, for the port between nodes.
    pub fn for_peers(settings: &Tls) -> Result<Self, TlsError> {
        Ok(Self { read_bytes: PEER_READ_BYTES, ..Self::open(PEER_PORT, settings)? })
    }

    /// Reads the files without opening a port. Returns why clients would refuse its certificate, if they would.
    pub fn check(settings: &Tls) -> Result<Option<String>, TlsError> {
        Ok(Loaded::read(settings)?.out_of_date())
    }

    /// Like `check`, and also verifies that members would accept the certificate for node `id` (0 if unknown) at
    /// `address`.
    pub fn check_member(settings: &Tls, id: u64, address: Option<&str>) -> Result<Option<String>, TlsError> {
        let loaded = Loaded::read(settings)?;
        Ok(loaded.out_of_date().or_else(|| loaded.refused_by_members(id, address)))
    }

    /// A port without TLS.
    pub fn plain() -> Self {
        Self { name: "", mode: TlsMode::Off, files: None, read_bytes: UNBUFFERED }
    }

    /// Publishes the certificate expiry metric, for a port opened before the metrics recorder was installed.
    pub fn show(&self) {
        if let Some(files) = &self.files {
            files.publish();
        }
    }

    /// Wraps an accepted connection. TLS detection and the handshake run on the first read.
    pub fn accept(&self, stream: TcpStream) -> Stream {
        let Some(files) = &self.files else { return Stream::plain(stream) };
        let acceptor = TlsAcceptor::from(Arc::clone(&files.current().server));
        let stream = BufReader::with_capacity(self.read_bytes, stream);
        Stream::accepted(stream, acceptor, self.mode != TlsMode::Require, self.name)
    }

    /// Performs a TLS handshake with `address` (`host:port`), and rejects a certificate for a node other than `node`,
    /// unless that is 0. Returns a plaintext stream if outgoing TLS is not enabled.
    pub async fn call(&self, stream: TcpStream, address: &str, node: u64) -> io::Result<Stream> {
        let encrypts = matches!(self.mode, TlsMode::Prefer | TlsMode::Require);
        let Some(files) = self.files.as_ref().filter(|_| encrypts) else {
            return Ok(Stream::plain(stream));
        };
        let client = files.current().client.clone();
        let client = client.ok_or_else(|| refused("there is no CA to verify other nodes with"))?;
        let name = name_of(address).map_err(refused)?;
        let stream = BufReader::with_capacity(self.read_bytes, stream);
        let stream = Stream::called(TlsConnector::from(client).connect(name, stream).await?);
        match stream.node() {
            Some(other) if node != 0 && other != node => {
                Err(refused(format!("its certificate is for node {other}, not for node {node}")))
            }
            _ => Ok(stream),
        }
    }
}

fn refused(reason: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(ErrorKind::PermissionDenied, reason)
}
