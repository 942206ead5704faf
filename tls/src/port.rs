//! One port's certificate, key and authorities, and what is done with a connection there.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use conf::{Tls, TlsMode};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::files::TlsError;
use crate::loaded::Loaded;
use crate::peer::name_of;
use crate::renewal::Watched;
use crate::stream::Stream;

/// See the module.
#[derive(Debug)]
pub struct Port {
    /// What the port is called in the log.
    name: &'static str,
    mode: TlsMode,
    /// None where the port speaks no TLS.
    files: Option<Arc<Watched>>,
}

impl Port {
    /// Reads the files of a port by this name.
    pub fn open(name: &'static str, settings: &Tls) -> Result<Self, TlsError> {
        let files = (settings.mode != TlsMode::Off).then(|| Watched::open(name, settings)).transpose()?;
        Ok(Self { name, mode: settings.mode, files })
    }

    /// Reads the files without opening a port. Returns why clients would refuse its certificate, if they would.
    pub fn check(settings: &Tls) -> Result<Option<String>, TlsError> {
        Ok(Loaded::read(settings)?.out_of_date())
    }

    /// The same for the Raft port of the node `id` at `address`, each if it is known.
    pub fn check_member(settings: &Tls, id: u64, address: Option<&str>) -> Result<Option<String>, TlsError> {
        let loaded = Loaded::read(settings)?;
        Ok(loaded.out_of_date().or_else(|| loaded.refused_by_members(id, address)))
    }

    /// A port that speaks no TLS.
    pub fn plain() -> Self {
        Self { name: "", mode: TlsMode::Off, files: None }
    }

    /// Puts into the metrics until when the certificate is valid, for a port that was opened before there were any.
    pub fn show(&self) {
        if let Some(files) = &self.files {
            files.publish();
        }
    }

    /// What a connection that has come here speaks. Its handshake is a part of the first read.
    pub fn accept(&self, stream: TcpStream) -> Stream {
        let Some(files) = &self.files else { return Stream::plain(stream) };
        let acceptor = TlsAcceptor::from(Arc::clone(&files.current().server));
        Stream::accepted(stream, acceptor, self.mode != TlsMode::Require, self.name)
    }

    /// Has whoever answers at `address` (`host:port`) prove that it is the node that is looked for, by its certificate; `node` is 0
    /// where any will do. Without TLS between nodes the connection stays as it is.
    pub async fn call(&self, stream: TcpStream, address: &str, node: u64) -> io::Result<Stream> {
        let encrypts = matches!(self.mode, TlsMode::Prefer | TlsMode::Require);
        let Some(files) = self.files.as_ref().filter(|_| encrypts) else {
            return Ok(Stream::plain(stream));
        };
        let client = files.current().client.clone();
        let client = client.ok_or_else(|| refused("there is no CA to verify other nodes with"))?;
        let name = name_of(address).map_err(refused)?;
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
