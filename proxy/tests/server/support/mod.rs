//! A test server with in-memory storage on a free port, and a raw byte-level client.

#![allow(dead_code, clippy::unwrap_used, reason = "shared by several tests, which fail by panicking")]

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use adapter::clock::unix_ms;
use adapter::memory::MemoryAdapter;
use adapter::snapshot::Digest;
use adapter::{Adapter, Batch, CommandBuffer, Position, Run};
use bytes::Bytes;
use conf::ClusterConfig;
use raft::backup::{Backups, StartedBackup, TakeError};
use raft::boxed::Boxed;
use raft::handle::{AdminService, BackupService, DataService, Service};
use raft::health::HealthView;
use raft::proxies::{Proxies, Unanswered};
use raft::read_view::{DigestError, ReadViews};
use raft::status::{MemberStatus, NodeStatus, Role};
use raft::types::NodeId;
use raft::{Committed, Consistency, Handle, ProposeError, ReadError};
use raft_proxy::Server;
use raft_proxy::reload::Reloader;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// A fake Raft service that records proposals and barriers, and can fail or delay them.
pub(crate) struct TestService {
    pub(crate) adapter: Arc<dyn Adapter>,
    pub(crate) proposals: AtomicUsize,
    /// The level and the position of each barrier.
    pub(crate) barriers: Mutex<Vec<(Consistency, u64)>>,
    /// If set, proposals fail with this error instead of being applied.
    pub(crate) fails: Mutex<Option<ProposeError>>,
    /// Whether barriers fail.
    pub(crate) no_quorum: AtomicBool,
    /// Whether the node reports itself as a cluster's leader.
    pub(crate) leads: AtomicBool,
    /// The applied cluster version. A linearizable barrier raises it to the newest.
    pub(crate) version: AtomicU16,
    /// Proposals wait for a permit each.
    pub(crate) gate: Semaphore,
    index: tokio::sync::Mutex<u64>,
    read_views: ReadViews,
    backups: Backups,
    proxies: Proxies,
}

impl TestService {
    fn new() -> Self {
        let adapter: Arc<dyn Adapter> = Arc::new(MemoryAdapter::new());
        Self {
            read_views: ReadViews::new(Arc::clone(&adapter), Arc::default()),
            backups: Backups::new(&std::env::temp_dir()),
            adapter,
            proxies: Proxies::alone(),
            proposals: AtomicUsize::new(0),
            barriers: Mutex::default(),
            fails: Mutex::new(None),
            no_quorum: AtomicBool::new(false),
            leads: AtomicBool::new(false),
            version: AtomicU16::new(raft::version::newest()),
            gate: Semaphore::new(Semaphore::MAX_PERMITS),
            index: tokio::sync::Mutex::new(0),
        }
    }

    async fn apply(&self, commands: CommandBuffer) -> Result<Committed, ProposeError> {
        self.proposals.fetch_add(1, Ordering::Relaxed);
        let _permit = self.gate.acquire().await.unwrap();
        if let Some(error) = self.fails.lock().unwrap().clone() {
            return Err(error);
        }
        let mut last = self.index.lock().await;
        *last += 1;
        let index = *last;
        let batch =
            Batch::new(unix_ms(), index, [&commands]).at_revision(index).at_version(self.cluster_version());
        let position = Position { index, ..Position::default() };
        let _turn = self.read_views.turn().await;
        let replies = self.adapter.apply(Run { batches: vec![batch], position }).await.unwrap();
        self.read_views.reached(index);
        Ok(Committed { index, replies: replies.concat() })
    }
}

impl DataService for TestService {
    fn propose(&self, commands: CommandBuffer) -> Boxed<'_, Result<Committed, ProposeError>> {
        Box::pin(self.apply(commands))
    }

    fn read_barrier(&self, consistency: Consistency, seen: u64) -> Boxed<'_, Result<(), ReadError>> {
        self.barriers.lock().unwrap().push((consistency, seen));
        let fails = self.no_quorum.load(Ordering::Relaxed);
        if consistency.is_linearizable() && !fails {
            self.version.store(raft::version::newest(), Ordering::Relaxed);
        }
        Box::pin(async move { if fails { Err(ReadError::NoQuorum) } else { Ok(()) } })
    }

    fn seen_upto(&self) -> u64 {
        self.adapter.applied().position.index
    }

    fn wait_applied(&self, index: u64, timeout: Duration) -> Boxed<'_, bool> {
        Box::pin(async move {
            if self.seen_upto() < index {
                tokio::time::sleep(timeout).await;
            }
            self.seen_upto() >= index
        })
    }

    /// Simulates two followers, one of which lags by one entry.
    fn wait_replicated(&self, index: u64, wanted: usize, timeout: Duration) -> Boxed<'_, usize> {
        Box::pin(async move {
            let known = if index < self.seen_upto() { 2 } else { 1 };
            if known < wanted {
                tokio::time::sleep(timeout).await;
            }
            known
        })
    }

    fn wait_synced(&self, index: u64, timeout: Duration) -> Boxed<'_, bool> {
        self.wait_applied(index, timeout)
    }

    fn now_ms(&self) -> u64 {
        unix_ms()
    }

    fn adapter(&self) -> &dyn Adapter {
        &*self.adapter
    }

    fn cluster_version(&self) -> u16 {
        self.version.load(Ordering::Relaxed)
    }

    fn proxies(&self) -> &Proxies {
        &self.proxies
    }

    fn ask(&self, _: NodeId, _: Bytes, _: Duration) -> Boxed<'_, Result<Bytes, Unanswered>> {
        Box::pin(std::future::ready(Err(Unanswered::NotSent)))
    }
}

impl AdminService for TestService {
    fn status(&self) -> NodeStatus {
        let config = conf::ClusterConfig::default();
        let of_process = NodeStatus::of_process(&config, self.adapter.health(), Instant::now());
        let (resp, raft) = ("127.0.0.1:1".to_owned(), "127.0.0.1:2".to_owned());
        let role = if self.leads.load(Ordering::Relaxed) { Role::Leader } else { of_process.role };
        NodeStatus { id: 1, resp, raft, role, storage_kind: "memory".to_owned(), ..of_process }
    }

    fn members(&self) -> Boxed<'_, Vec<MemberStatus>> {
        let node = self.status();
        Box::pin(async move {
            let (raft, resp) = (node.raft.clone(), node.resp.clone());
            vec![MemberStatus { id: 1, voter: true, raft, resp, node: Some(node), ..MemberStatus::default() }]
        })
    }

    fn health_view(&self) -> HealthView {
        HealthView::default()
    }

    fn shutdown(&self) -> Boxed<'_, ()> {
        Box::pin(async {})
    }
}

impl BackupService for TestService {
    fn make_snapshot(&self) -> Boxed<'_, ()> {
        Box::pin(async {})
    }

    fn save(&self) -> Boxed<'_, bool> {
        Box::pin(async { true })
    }

    fn digest_at(&self, index: u64) -> Boxed<'_, Result<Digest, DigestError>> {
        Box::pin(self.read_views.digest_at(index, Duration::from_millis(200)))
    }

    fn begin_backup(&self) -> Boxed<'_, Result<StartedBackup, TakeError>> {
        Box::pin(async {
            self.backups.begin(self.read_views.snapshot().await?, adapter::snapshot::Origin::anywhere())
        })
    }

    fn backups(&self) -> &Backups {
        &self.backups
    }
}

/// A running server.
pub(crate) struct TestServer {
    pub(crate) address: SocketAddr,
    pub(crate) service: Arc<TestService>,
    stop: CancellationToken,
    served: JoinHandle<bool>,
}

impl TestServer {
    /// With the default configuration.
    pub(crate) async fn start() -> Self {
        Self::with(|_| {}).await
    }

    /// With a changed configuration.
    pub(crate) async fn with(change: impl FnOnce(&mut ClusterConfig)) -> Self {
        let mut config = ClusterConfig::default();
        // These name each outcome.
        config.listen.failure_replies = conf::FailureReplies::Explicit;
        change(&mut config);
        let service = Arc::new(TestService::new());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let stop = CancellationToken::new();
        let reloader = Arc::new(Reloader::without_sources(&config));
        let server = Server::new(Handle::new(Arc::clone(&service) as Arc<dyn Service>), reloader);
        let stopped = stop.clone();
        let served = tokio::spawn(async move {
            server.run(listener, stopped.cancelled_owned(), Duration::from_millis(500)).await
        });
        Self { address, service, stop, served }
    }

    /// A new connection.
    pub(crate) async fn client(&self) -> Client {
        Client(TcpStream::connect(self.address).await.unwrap())
    }

    /// Closes the gate, sends a request, and returns when its proposal waits there.
    pub(crate) async fn hold_proposal(&self, client: &mut Client, request: impl AsRef<[u8]>) {
        let proposals = self.service.proposals.load(Ordering::Relaxed);
        self.service.gate.forget_permits(Semaphore::MAX_PERMITS);
        client.send(request).await;
        while self.service.proposals.load(Ordering::Relaxed) == proposals {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Asks the server to stop.
    pub(crate) fn stop(&self) {
        self.stop.cancel();
    }

    /// Whether all connections finished in time.
    pub(crate) async fn stopped(self) -> bool {
        self.served.await.unwrap()
    }
}

/// A raw client connection.
pub(crate) struct Client(pub(crate) TcpStream);

impl Client {
    pub(crate) async fn send(&mut self, bytes: impl AsRef<[u8]>) {
        self.0.write_all(bytes.as_ref()).await.unwrap();
    }

    /// Asserts that the next bytes received are `expected`.
    pub(crate) async fn expect(&mut self, expected: impl AsRef<[u8]>) {
        let expected = expected.as_ref();
        let mut got = vec![0; expected.len()];
        let mut length = 0;
        while length < expected.len() {
            let read = tokio::time::timeout(Duration::from_secs(5), self.0.read(&mut got[length..])).await;
            match read {
                Ok(Ok(read @ 1..)) => length += read,
                _ => break,
            }
        }
        got.truncate(length);
        assert_eq!(String::from_utf8_lossy(&got), String::from_utf8_lossy(expected));
    }

    /// Sends and checks the reply.
    pub(crate) async fn ask(&mut self, bytes: impl AsRef<[u8]>, expected: impl AsRef<[u8]>) {
        self.send(bytes).await;
        self.expect(expected).await;
    }

    /// Sends, and reads until nothing arrives for 100 ms.
    pub(crate) async fn say(&mut self, bytes: impl AsRef<[u8]>) -> String {
        self.send(bytes).await;
        let (mut got, mut patience) = (Vec::new(), Duration::from_secs(5));
        while let Ok(Ok(1..)) = tokio::time::timeout(patience, self.0.read_buf(&mut got)).await {
            patience = Duration::from_millis(100);
        }
        String::from_utf8_lossy(&got).into_owned()
    }

    /// Sends, half-closes the connection, and reads until EOF.
    pub(crate) async fn converse(mut self, bytes: impl AsRef<[u8]>) -> String {
        self.send(bytes).await;
        // Fails if the server has already closed the connection.
        let _ = self.0.shutdown().await;
        let mut got = Vec::new();
        while let Ok(1..) =
            tokio::time::timeout(Duration::from_secs(5), self.0.read_buf(&mut got)).await.unwrap()
        {}
        String::from_utf8_lossy(&got).into_owned()
    }

    /// Checks that the server has closed the connection.
    pub(crate) async fn expect_closed(&mut self) {
        let read = tokio::time::timeout(Duration::from_secs(5), self.0.read(&mut [0; 16])).await.unwrap();
        assert!(matches!(read, Ok(0) | Err(_)), "{read:?}");
    }
}

/// The module list in the reply to `HELLO`. Each entry starts with `header`, which depends on the protocol.
pub(crate) fn modules(header: &str) -> String {
    let entries = [("ReJSON", 20803), ("bf", 20802), ("vectorset", 1)].map(|(name, version)| {
        let name = format!("$4\r\nname\r\n${}\r\n{name}\r\n", name.len());
        format!("{header}\r\n{name}$3\r\nver\r\n:{version}\r\n$4\r\npath\r\n$0\r\n\r\n$4\r\nargs\r\n*0\r\n")
    });
    format!("*3\r\n{}", entries.concat())
}
