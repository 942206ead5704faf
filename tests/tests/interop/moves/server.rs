//! The server at the other end of a move.

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;
use tests::ask::retry;
use tests::cluster::binary;
use tests::ports;
use tests::process::Process;

use super::clients::ask;
use super::generator::Kind;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Product {
    Redis6,
    Redis8,
    Valkey,
    Kvrocks,
    Kiwi,
    /// A standalone `raft-proxy`. No other server here has Bloom filters, or replicates JSON.
    RaftProxy,
}

use Product::{Kiwi, Kvrocks, RaftProxy, Redis6, Redis8, Valkey};

impl Product {
    pub(super) fn holds(self, kind: Kind) -> bool {
        match kind {
            Kind::Stream => self != Kiwi,
            Kind::HyperLogLog => !matches!(self, Kiwi | Kvrocks),
            Kind::Vectors => matches!(self, Redis8 | Kiwi | RaftProxy),
            Kind::Json => matches!(self, Kvrocks | RaftProxy),
            Kind::Bloom => self == RaftProxy,
            _ => true,
        }
    }

    pub(super) fn has_databases(self) -> bool {
        !matches!(self, Kiwi | Kvrocks)
    }

    /// Whether it has functions, and expiry times for hash fields.
    pub(super) fn is_recent(self) -> bool {
        matches!(self, Redis8 | Valkey | RaftProxy)
    }
}

/// A server that keeps its port and its files when it is killed.
pub(super) struct Server {
    pub(super) port: u16,
    /// Whether a Redis or Valkey writes an AOF, so that a kill loses no acknowledged write.
    pub(super) has_aof: bool,
    product: Product,
    process: Option<Process>,
    dir: TempDir,
}

impl Server {
    pub(super) fn prepare(product: Product) -> Self {
        Self { port: ports::free(), has_aof: true, product, process: None, dir: TempDir::new().unwrap() }
    }

    pub(super) fn file(&self, name: impl AsRef<Path>) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Starts it, and waits until it has loaded its data.
    pub(super) fn launch(&mut self) {
        let installed = |path| std::env::home_dir().unwrap().join(".cache/kiwi-raft").join(path);
        let (port, aof) = (self.port, if self.has_aof { "yes" } else { "no" });
        let listen = format!("--bind 127.0.0.1 --port {port} --dir .");
        let redis =
            format!("{listen} --save  --repl-diskless-sync-delay 0 --appendonly {aof} --appendfsync no");
        let (program, arguments) = match self.product {
            Redis6 => (installed("redis6/bin/redis-server"), redis),
            Redis8 => (installed("redis8/bin/redis-server"), redis),
            Valkey => (installed("valkey9/bin/redis-server"), redis),
            Kvrocks => {
                (installed("kvrocks/bin/kvrocks"), listen + " --workers 1 --redis-cursor-compatible no")
            }
            RaftProxy => (
                binary(),
                format!(
                    "serve --until-stdin-closes --cluster-enabled false --node-data-dir data --listen-resp 127.0.0.1:{port}"
                ),
            ),
            Kiwi => unreachable!("a node has the Kiwi"),
        };
        let mut command = Command::new(program);
        command.args(arguments.split(' ')).current_dir(&self.dir);
        self.process = Some(Process::start(&mut command, &self.file("log")).expect("`make servers` has run"));
        retry("the server's start", || ask::<()>(port, "EXISTS", "any"));
    }

    pub(super) fn kill(&mut self) {
        self.process.take().expect("it runs").kill().unwrap();
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = std::fs::read(self.file("log")).unwrap_or_default();
            eprintln!("--- log of {:?}\n{}", self.product, String::from_utf8_lossy(&log));
        }
    }
}
