//! Tests of in-process clusters, over loopback sockets and with in-memory storage.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(missing_docs, unreachable_pub, reason = "nobody uses a test as a library")]

mod authentication;
mod bench;
mod failover;
mod forward;
mod reads;
mod snapshot;

use bench::Cluster;
