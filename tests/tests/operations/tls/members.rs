//! Encryption between members that have no certificates, as seen by a relay in front of each Raft port.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::spawn;

use redis::Commands;
use tests::ask::{ask, text_of, wait_for};
use tests::certificates::Certificates;
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::engine::Engine::Embedded;
use tests::link::Link;

const KEY: &str = "a-confidential-key";
const VALUE: &str = "a-confidential-value";
/// Only a large value makes a relay read this many bytes at once.
const LARGE: usize = 16 << 10;

/// What the relays of a cluster have seen.
#[derive(Default)]
struct Recording {
    /// The bytes of each connection, by direction.
    streams: Mutex<Vec<Vec<u8>>>,
    /// Whether to flip one bit of the next large value.
    tampers: AtomicBool,
}

impl Recording {
    fn of(cluster: &mut Cluster) -> Arc<Self> {
        let recording = Arc::<Self>::default();
        for node in &mut cluster.nodes {
            let (listener, target) = (TcpListener::bind("127.0.0.1:0").unwrap(), node.raft_port);
            node.link = Some(Link::to(listener.local_addr().unwrap().port()));
            let recording = Arc::clone(&recording);
            spawn(move || {
                for peer in listener.incoming().map_while(Result::ok) {
                    let Ok(node) = TcpStream::connect(("127.0.0.1", target)) else { continue };
                    for (from, to) in [(&peer, &node), (&node, &peer)] {
                        let (from, to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                        let recording = Arc::clone(&recording);
                        spawn(move || recording.pass(from, to));
                    }
                }
            });
        }
        recording
    }

    fn pass(&self, mut from: TcpStream, mut to: TcpStream) {
        let _ = to.set_nodelay(true);
        let place = {
            let mut streams = self.streams.lock().unwrap();
            streams.push(Vec::new());
            streams.len() - 1
        };
        let mut buffer = vec![0; 64 << 10];
        while let Ok(size @ 1..) = from.read(&mut buffer) {
            if size >= LARGE && self.tampers.swap(false, Ordering::Relaxed) {
                buffer[size / 2] ^= 1;
            }
            self.streams.lock().unwrap()[place].extend_from_slice(&buffer[..size]);
            if to.write_all(&buffer[..size]).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Write);
    }

    /// Whether the key, the value, or the HTTP that carries every kind of request was readable since the last call.
    fn take_leaks(&self) -> [bool; 3] {
        let streams: Vec<_> = self.streams.lock().unwrap().iter_mut().map(std::mem::take).collect();
        let text = String::from_utf8_lossy(&streams.concat()).into_owned();
        assert!(text.len() > large_value().len(), "the relays were bypassed");
        [KEY, VALUE, "HTTP/1.1"].map(|part| text.contains(part))
    }
}

/// Too large for a frame.
fn large_value() -> String {
    VALUE.repeat(10_000)
}

/// Forwards, replicates and publishes the key and the value from every node.
fn exchange_data(cluster: &Cluster) {
    for index in 0..cluster.nodes.len() {
        let mut other = cluster.connect((index + 1) % cluster.nodes.len());
        let mut connection = cluster.connect(index);
        for value in [VALUE.to_owned(), large_value()] {
            let () = connection.set(KEY, &value).unwrap();
            assert_eq!(other.get(KEY), Ok(value));
        }
        let mut subscriber = other.as_pubsub();
        subscriber.subscribe(KEY).unwrap();
        let _: u64 = connection.publish(KEY, VALUE).unwrap();
        assert_eq!(subscriber.get_message().unwrap().get_payload_bytes(), VALUE.as_bytes());
    }
}

#[test]
fn no_key_or_value_crosses_the_network_in_plaintext() {
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[]).with_http();
    let recording = Recording::of(&mut cluster);
    cluster.form();
    exchange_data(&cluster);
    let follower = (cluster.leader() + 1) % 3;
    cluster.run(follower, &format!("RAFT.NODE REBUILD {}", cluster.nodes[cluster.leader()].id));
    wait_for("the snapshot", || cluster.metric(follower, "storage_repairs_total") == 1.0);
    assert_eq!(recording.take_leaks(), [false; 3]);
}

/// The certificates name no Raft address, and there is no CA to verify them with.
#[test]
fn a_cluster_that_requires_tls_of_clients_encrypts_its_raft_port_without_their_certificates() {
    let certificates = Certificates::new();
    certificates.issue("public", None);
    let (certificate, key) = (certificates.path("public"), certificates.path("public-key"));
    let settings = [
        ("tls.mode", "require"),
        ("tls.client_auth", "off"),
        ("tls.cert_file", &certificate),
        ("tls.key_file", &key),
    ];
    let mut cluster = Cluster::prepare(&[Embedded; 2], &settings);
    let recording = Recording::of(&mut cluster);
    cluster.launch_each();
    let set = format!("SET {KEY} {}", VALUE.repeat(1000));
    let is_set = || certificates.ask(cluster.nodes[0].port, "public", &set) == "OK";
    (0..10).for_each(|_| wait_for("a write", is_set));
    assert_eq!(recording.take_leaks(), [false; 3]);
}

#[test]
fn a_tampered_write_is_not_stored_and_a_wrong_secret_is_refused() {
    let mut cluster = Cluster::prepare(&[Embedded; 2], &[]);
    let recording = Recording::of(&mut cluster);
    cluster.form();
    let follower = (cluster.leader() + 1) % 2;
    // The leader drops the connection, and the follower forwards the command again.
    recording.tampers.store(true, Ordering::Relaxed);
    let () = cluster.connect(follower).set(KEY, large_value()).unwrap();
    assert!(!recording.tampers.load(Ordering::Relaxed));
    assert!((0..2).all(|index| cluster.get(index, KEY) == Some(large_value())));

    let new = cluster.add(Embedded);
    let secret = ("RAFT_PROXY_CLUSTER_SECRET".to_owned(), "a-secret-that-is-another-one".to_owned());
    cluster.nodes[new].environment.push(secret);
    cluster.launch(new);
    assert!(failed_join(&cluster, new).contains("its cluster.secret differs"));
}

fn failed_join(cluster: &Cluster, index: usize) -> String {
    let join = format!("RAFT.CLUSTER JOIN {}", cluster.nodes[0].raft_address());
    text_of(&ask::<()>(&mut cluster.connect(index), &join).unwrap_err())
}

/// Makes a node emulate release 0.3 from its next start.
fn emulate_previous(cluster: &mut Cluster, index: usize) {
    cluster.nodes[index].speaks = Some(7);
    cluster.nodes[index].environment.push(("SPEAK_PEER_VERSIONS".to_owned(), "2-2".to_owned()));
}

/// Whether the Raft port agrees to the protocol of release 0.3. `None` while it is closed.
fn accepts_plaintext(cluster: &Cluster, index: usize) -> Option<bool> {
    let mut stream = TcpStream::connect(("127.0.0.1", cluster.nodes[index].raft_port)).ok()?;
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    stream.write_all(&[&b"KIWI-RAFT PEER\r\n\x02\0\x02\0"[..], &[7; 32]].concat()).ok()?;
    let mut challenge = [0; 22];
    stream.read_exact(&mut challenge).ok()?;
    Some(challenge[20..] == [2, 0])
}

#[test]
#[ignore = "make test-all: slow"]
fn plaintext_is_spoken_only_with_the_previous_release_and_only_until_finalization() {
    let mut cluster = Cluster::prepare(&[Embedded; 2], &[]);
    let recording = Recording::of(&mut cluster);
    emulate_previous(&mut cluster, 1);
    cluster.launch_all();
    exchange_data(&cluster);
    cluster.stop(1);
    (cluster.nodes[1].speaks, cluster.nodes[1].environment) = (None, Vec::new());
    cluster.launch(1);
    cluster.leader();
    assert_eq!(recording.take_leaks(), [true; 3]);

    exchange_data(&cluster);
    assert_eq!(recording.take_leaks(), [false; 3]);
    assert_eq!(accepts_plaintext(&cluster, 0), Some(true));

    cluster.run(0, "RAFT.CLUSTER VERSION FINALIZE");
    wait_for("the end of plaintext", || cluster.data_dir(0).join("peers-encrypted").exists());
    let old = cluster.add(Embedded);
    emulate_previous(&mut cluster, old);
    cluster.launch(old);
    let refusal = failed_join(&cluster, old);
    assert!(refusal.contains("it supports version 3 of the peer protocol"), "{refusal}");

    // Alone, a node cannot learn the cluster version again.
    cluster.kill_all();
    cluster.launch(0);
    wait_for("the Raft port", || {
        accepts_plaintext(&cluster, 0).inspect(|accepts| assert!(!accepts)).is_some()
    });
}
