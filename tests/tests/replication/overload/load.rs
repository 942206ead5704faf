//! A generator of `SET` commands on many connections.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tests::{raw, seed};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpSocket;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::runtime::Runtime;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until};

/// Commands are sent in bursts of about this size, or singly if they are larger.
const BURST_BYTES: usize = 32 * 1024;
/// The default would let the backlog exhaust the kernel's TCP memory, which the nodes share.
const SEND_BUFFER_BYTES: u32 = 128 * 1024;

#[derive(Clone, Copy)]
pub(super) enum Pace {
    /// Each connection waits for the replies to a burst before it sends the next.
    ClosedLoop,
    /// Commands per second over all connections, regardless of replies. Commands that TCP holds back stay due.
    OpenLoop(f64),
}

#[derive(Debug, Default)]
pub(super) struct Counts {
    pub(super) sent: AtomicU64,
    pub(super) acknowledged: AtomicU64,
    pub(super) rejected: AtomicU64,
    pub(super) disconnects: AtomicU64,
    pub(super) unexpected_replies: AtomicU64,
}

/// Runs until it is dropped.
pub(super) struct Load {
    pub(super) counts: Arc<Counts>,
    /// The number of distinct keys that it writes.
    pub(super) keys: u64,
    _runtime: Runtime,
}

impl Load {
    pub(super) fn start(ports: &[u16], connections: usize, value_bytes: usize, pace: Pace) -> Self {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let commands = BURST_BYTES.div_ceil(value_bytes);
        let (counts, values) = (Arc::<Counts>::default(), seed::noise(commands * value_bytes));
        let interval = match pace {
            Pace::ClosedLoop => None,
            Pace::OpenLoop(rate) => Some(Duration::from_secs_f64((connections * commands) as f64 / rate)),
        };
        for index in 0..connections {
            let set = |(key, value)| raw::encode(&[b"SET", format!("{index}:{key}").as_bytes(), value]);
            let burst = values.chunks(value_bytes).enumerate().map(set).collect::<Vec<_>>().concat();
            let client = Client { burst, commands: commands as u32, interval, counts: Arc::clone(&counts) };
            let offset = interval.unwrap_or_default().mul_f64(index as f64 / connections as f64);
            runtime.spawn(client.run(ports[index % ports.len()], Instant::now() + offset));
        }
        Self { counts, keys: (connections * commands) as u64, _runtime: runtime }
    }
}

struct Client {
    burst: Vec<u8>,
    commands: u32,
    /// The time between bursts in an open loop.
    interval: Option<Duration>,
    counts: Arc<Counts>,
}

impl Client {
    async fn run(self, port: u16, mut due: Instant) {
        loop {
            let socket = TcpSocket::new_v4().unwrap();
            socket.set_send_buffer_size(SEND_BUFFER_BYTES).unwrap();
            if let Ok(mut stream) = socket.connect(([127, 0, 0, 1], port).into()).await {
                let ((reader, writer), replies) = (stream.split(), Semaphore::new(0));
                tokio::select! {
                    _ = self.send(writer, &mut due, &replies) => {}
                    _ = self.receive(reader, &replies) => {}
                }
            }
            self.counts.disconnects.fetch_add(1, Relaxed);
            sleep(Duration::from_millis(10)).await;
        }
    }

    async fn send(
        &self,
        mut writer: WriteHalf<'_>,
        due: &mut Instant,
        replies: &Semaphore,
    ) -> io::Result<()> {
        loop {
            sleep_until(*due).await;
            *due += self.interval.unwrap_or_default();
            writer.write_all(&self.burst).await?;
            self.counts.sent.fetch_add(self.commands.into(), Relaxed);
            if self.interval.is_none() {
                replies.acquire_many(self.commands).await.unwrap().forget();
            }
        }
    }

    async fn receive(&self, reader: ReadHalf<'_>, replies: &Semaphore) -> io::Result<()> {
        let (mut reader, mut line) = (BufReader::new(reader), String::new());
        while reader.read_line(&mut line).await? > 0 && line.ends_with('\n') {
            if line == "+OK\r\n" {
                self.counts.acknowledged.fetch_add(1, Relaxed);
            } else if line.starts_with("-LOADING") {
                self.counts.rejected.fetch_add(1, Relaxed);
            } else if self.counts.unexpected_replies.fetch_add(1, Relaxed) == 0 {
                println!("unexpected reply: {line}");
            }
            replies.add_permits(1);
            line.clear();
        }
        Ok(())
    }
}
