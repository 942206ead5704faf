//! Imports into a cluster of three nodes.

use std::fs;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;

use tests::ask::{ask, wait_for};
use tests::certificates::Certificates;
use tests::cli::{stderr, succeeded};
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::differential::resp::Frame;
use tests::engine::Engine::Embedded;
use tests::raw::encode;

use super::command_to;

const ROUNDS: usize = 4000;

/// An AOF in which a lost, repeated or reordered command shows.
pub(super) fn counting_aof(directory: &Path, rounds: usize) -> PathBuf {
    let mut aof = Vec::new();
    for round in (0..rounds).map(|round| round.to_string()) {
        aof.extend(encode(&[b"INCR", b"counter"]));
        aof.extend(encode(&[b"RPUSH", b"rounds", round.as_bytes()]));
    }
    // These batches share no key, so several are in flight.
    for round in 0..rounds {
        aof.extend(encode(&[b"APPEND", format!("key:{round}").as_bytes(), b"x"]));
    }
    let path = directory.join("appendonly.aof");
    fs::write(&path, aof).unwrap();
    path
}

/// Relays connections to a node, but withholds the results of the third transaction and all later ones. For each, it
/// hands over the client's socket. Returns its port.
pub(super) fn relay(node: u16, withheld: mpsc::Sender<TcpStream>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (port, transactions) = (listener.local_addr().unwrap().port(), Arc::new(AtomicUsize::new(0)));
    thread::spawn(move || {
        for mut client in listener.incoming().map(Result::unwrap) {
            let Ok(mut server) = TcpStream::connect(("127.0.0.1", node)) else { continue };
            let (mut from, mut to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            thread::spawn(move || io::copy(&mut from, &mut to));
            let (withheld, transactions) = (withheld.clone(), transactions.clone());
            thread::spawn(move || {
                let (mut buffer, mut is_queueing) = (vec![0; 1 << 16], false);
                while let Ok(len @ 1..) = server.read(&mut buffer) {
                    let replies = &buffer[..len];
                    is_queueing |= replies.windows(6).any(|word| word == b"QUEUED");
                    if is_queueing
                        && replies.contains(&b'*')
                        && transactions.fetch_add(1, Ordering::SeqCst) >= 2
                    {
                        return drop(withheld.send(client));
                    }
                    if client.write_all(replies).is_err() {
                        break;
                    }
                }
                let _ = client.shutdown(Shutdown::Both);
            });
        }
    });
    port
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn killing_the_leader_loses_and_repeats_nothing() {
    let mut cluster = Cluster::start(&[Embedded; 3]);
    let leader = cluster.leader();
    wait_for("all client addresses to be known", || {
        cluster.members(leader).is_some_and(|members| members.iter().all(|member| !member.resp.is_empty()))
    });
    let (sender, withheld) = mpsc::channel();
    let mut import =
        command_to(&counting_aof(cluster.dir(), ROUNDS), relay(cluster.nodes[leader].port, sender));
    let import = import.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();

    // A transaction is committed, and its reply is lost along with the only node on the importer's command line.
    let socket = withheld.recv_timeout(WAIT_TIMEOUT).unwrap();
    cluster.kill(leader);
    socket.shutdown(Shutdown::Both).unwrap();
    succeeded(import.wait_with_output().unwrap());

    let client = &mut cluster.client(cluster.leader());
    let text = |number: usize| Frame::Bulk(number.to_string().into_bytes());
    assert_eq!(client.call_ok(&[b"GET", b"counter"]), text(ROUNDS));
    assert!(
        client.call_ok(&[b"LRANGE", b"rounds", b"0", b"-1"]) == Frame::Array((0..ROUNDS).map(text).collect())
    );
    let keys: Vec<String> = (0..ROUNDS).map(|round| format!("key:{round}")).collect();
    let mget: Vec<&[u8]> =
        std::iter::once("MGET").chain(keys.iter().map(String::as_str)).map(str::as_bytes).collect();
    assert!(client.call_ok(&mget) == Frame::Array(vec![Frame::Bulk(b"x".to_vec()); ROUNDS]));
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_import_uses_tls_and_a_password_and_follows_redirects() {
    let certificates = Certificates::new();
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[("cluster.routing", "redirect")]);
    // The test itself connects without TLS.
    let settings = [("tls.mode", "allow"), ("tls.client_auth", "optional"), ("listen.password", "secret")];
    certificates.give(&mut cluster, &settings);
    certificates.issue("client", None);
    cluster.launch_all();
    let follower = cluster.nodes[(cluster.leader() + 1) % 3].port;
    let mut import = command_to(&counting_aof(cluster.dir(), ROUNDS), follower);
    for (option, file) in [("--cacert", "ca"), ("--cert", "client"), ("--key", "client-key")] {
        import.arg(option).arg(certificates.file(file));
    }
    let refused = import.env("RAFT_PROXY_LISTEN_PASSWORD", "wrong").output().unwrap();
    assert!(stderr(&refused).contains("WRONGPASS"), "{refused:?}");

    let report = succeeded(import.env("RAFT_PROXY_LISTEN_PASSWORD", "secret").output().unwrap());
    assert!(report.contains(&format!("The cluster has {} keys", ROUNDS + 2)), "{report}");
    let counter: usize = ask(&mut cluster.connect(0), "RAFT.READ linearizable GET counter").unwrap();
    assert_eq!(counter, ROUNDS);
}
