//! A connection to an in-memory standalone node, for unit tests that need exact pipeline boundaries.

use std::io::Cursor;
use std::sync::Arc;
use std::time::Duration;

use adapter::memory::MemoryAdapter;
use conf::ClusterConfig;
use raft::Standalone;
use raft::listener::{Accepted, Limits, Listener};
use tokio::net::{TcpListener, TcpStream};

use super::Connection;
use crate::clients::Client;
use crate::config::reload::Reloader;
use crate::resp::{RequestLimits, RequestParser, Requests};
use crate::shared::Shared;

pub(crate) const UNLIMITED: RequestLimits = RequestLimits {
    bulk_bytes: usize::MAX,
    args: usize::MAX,
    request_bytes: usize::MAX,
    authenticated: true,
};

pub(crate) struct Fixture {
    pub(crate) shared: Arc<Shared>,
    pub(crate) client: Arc<Client>,
    pub(super) connection: Connection<Cursor<Vec<u8>>>,
    _directory: tempfile::TempDir,
}

impl Fixture {
    pub(crate) async fn start() -> Self {
        let (mut config, directory) = (ClusterConfig::default(), tempfile::tempdir().unwrap());
        config.cluster.enabled = false;
        config.node.data_dir = directory.path().to_owned();
        config.log.slow_command_us = 0;
        let handle = Standalone::start(&config, Arc::new(MemoryAdapter::new()));
        let shared = Arc::new(Shared::new(handle, Arc::new(Reloader::without_sources(&config))));
        // Only a listener issues slots.
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let _peer = TcpStream::connect(socket.local_addr().unwrap()).await.unwrap();
        let limits = || Limits { connections: 1, reserved: 0, per_address: 1, patience: Duration::MAX };
        let Accepted::Connection(_, address, slot) = Listener::new("resp", socket).accept(limits).await
        else {
            panic!("the connection was rejected")
        };
        let client = shared.clients.add(address, address, -1);
        let connection = Connection::new(Arc::clone(&shared), Arc::clone(&client), Cursor::default(), slot);
        Self { shared, client, connection, _directory: directory }
    }

    /// Runs commands separated by `;` as one pipeline, and returns the raw replies.
    pub(crate) async fn run(&mut self, pipeline: &str) -> String {
        let (mut parser, mut requests) = (RequestParser::default(), Requests::default());
        pipeline.split(';').for_each(|line| parser.buffer().extend_from_slice(&request(line)));
        parser.parse(&UNLIMITED, usize::MAX, &mut requests).unwrap();
        self.shared.slow_log.clear();
        self.connection.run_pipeline(&requests).await.unwrap();
        let Connection { caller, socket, .. } = &mut self.connection;
        socket.send_down_to(caller, 0).await.unwrap();
        String::from_utf8_lossy(std::mem::take(&mut socket.stream).get_ref()).into_owned()
    }

    /// The number of proposals and read batches in the last pipeline. Each has one slow log entry.
    pub(crate) fn batches(&self) -> usize {
        self.shared.slow_log.len()
    }
}

/// Encodes a command line as a RESP request.
pub(crate) fn request(line: &str) -> Vec<u8> {
    let mut request = format!("*{}\r\n", line.split(' ').count());
    request.extend(line.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())));
    request.into_bytes()
}
