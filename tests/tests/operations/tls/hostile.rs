//! Misbehaving and malicious TLS clients.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Command;
use std::thread::{JoinHandle, spawn};
use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tests::ask::wait_for;
use tests::certificates::Certificates;
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::engine::Engine::Embedded;
use tests::http;
use tests::solo::Solo;
use tls::issue::Authority;

/// The peer protocol's hello: the magic, the supported versions, and a nonce.
const HELLO: &[u8] = b"KIWI-RAFT PEER\r\n\x01\0\x02\0................................";
/// The content type of a TLS alert record.
const ALERT: u8 = 0x15;
/// The memory growth allowed for abusive connections.
const MAX_MEMORY_GROWTH: u64 = 512 << 20;

/// An expired certificate, and one from an untrusted CA.
fn bad_certificates() -> Certificates {
    let certificates = Certificates::new();
    let strangers = Authority::new("somebody else").unwrap();
    let hosts = ["127.0.0.1".to_owned()];
    certificates.write("stranger", &strangers.issue("stranger", &hosts, Some(3)).unwrap());
    certificates.issue_expired("expired");
    certificates
}

/// A standalone node with optional TLS on the client port, which requires no client certificates.
fn start(certificates: &Certificates, more: &[(&str, &str)]) -> Solo {
    certificates.issue("node", None);
    let (certificate, key) = (certificates.path("node"), certificates.path("node-key"));
    let settings = [
        ("tls.mode", "allow"),
        ("tls.client_auth", "off"),
        ("tls.cert_file", &certificate),
        ("tls.key_file", &key),
        ("tls_http.mode", "require"),
        ("tls_http.client_auth", "off"),
    ];
    Solo::start(&[&settings, more].concat())
}

/// An encoded ClientHello.
fn client_hello(certificates: &Certificates, port: u16) -> Vec<u8> {
    let mut hello = Vec::new();
    certificates.connect(port, None).conn.write_tls(&mut hello).unwrap();
    hello
}

#[test]
fn every_port_rejects_missing_expired_and_untrusted_certificates() {
    let certificates = bad_certificates();
    certificates.issue("client", None);
    let mut cluster = Cluster::prepare(&[Embedded], &[]).with_http();
    certificates.give(&mut cluster, &[("tls.mode", "require"), ("tls_raft.mode", "require")]);
    cluster.launch_each();
    let address = cluster.http(0);
    let (resp, raft) = (cluster.nodes[0].port, cluster.nodes[0].raft_port);
    let http = address.rsplit(':').next().unwrap().parse().unwrap();
    wait_for("the node", || certificates.ask(resp, "client", "PING") == "PONG");
    let get = b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n";
    for (port, said) in [(resp, &b"PING\r\n"[..]), (http, get), (raft, HELLO)] {
        let answers = |name: Option<&str>| {
            let mut stream = certificates.connect(port, name);
            stream.write_all(said).is_ok() && matches!(stream.read(&mut [0; 64]), Ok(1..))
        };
        assert!(answers(Some("client")), "{port}");
        for bad in [None, Some("expired"), Some("stranger")] {
            assert!(!answers(bad), "{port} {bad:?}");
        }
    }
    let stream = certificates.connect(http, Some("client"));
    let metrics = http::call_over(stream, address, ("GET", "/metrics"), &[], "").unwrap().body;
    for port in ["resp", "http", "raft"] {
        let count = format!("raft_proxy_tls_failed_handshakes_total{{port=\"{port}\"}} 3");
        assert!(metrics.contains(&count), "{count}: {metrics}");
    }
}

#[test]
fn a_node_with_a_mismatched_expired_or_untrusted_certificate_cannot_join() {
    // In each case the node has the correct cluster secret.
    for (name, reason) in [
        ("node-2", "its certificate is for"),
        ("expired", "a TLS handshake failed port=\"raft\""),
        ("stranger", "a TLS handshake failed port=\"raft\""),
    ] {
        let certificates = bad_certificates();
        let mut cluster = Cluster::prepare(&[Embedded; 3], &[]);
        certificates.give(&mut cluster, &[("tls_raft.mode", "require")]);
        cluster.nodes[2].set("tls.cert_file", &certificates.path(name));
        cluster.nodes[2].set("tls.key_file", &certificates.path(&format!("{name}-key")));
        cluster.launch_each();
        wait_for("a word of the wrong certificate", || {
            (0..3).any(|index| cluster.log(index).contains(reason))
        });
        // A new cluster forms only once all its members are connected.
        let leader = cluster.status(0).and_then(|status| status.leader);
        assert_eq!(leader, None, "{name}");
    }
}

#[test]
#[ignore = "make test-all: needs curl"]
fn tls_versions_below_the_minimum_are_rejected() {
    let certificates = Certificates::new();
    let node = start(&certificates, &[("tls.min_version", "1.3"), ("tls_http.min_version", "1.3")]);
    let http = node.http.rsplit(':').next().unwrap().parse().unwrap();
    for port in [node.port, http] {
        let shakes_hands = |most: &str| {
            let mut curl = Command::new("curl");
            curl.args([
                "--silent",
                "--output",
                "/dev/null",
                "--max-time",
                "10",
                "--tls-max",
                most,
                "--cacert",
            ]);
            curl.arg(certificates.file("ca")).arg(format!("https://127.0.0.1:{port}/livez"));
            // CURLE_SSL_CONNECT_ERROR
            curl.status().unwrap().code() != Some(35)
        };
        assert!(shakes_hands("1.3") && !shakes_hands("1.2"), "{port}");
        for minor in 0..=2 {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
            stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
            stream.write_all(&old_hello(minor)).unwrap();
            let mut answer = [0; 1];
            stream.read_exact(&mut answer).unwrap();
            assert_eq!(answer, [ALERT], "{port} 3.{minor}");
        }
    }
}

/// A ClientHello that offers at most SSL 3.0, TLS 1.0 or TLS 1.1.
fn old_hello(minor: u8) -> Vec<u8> {
    let mut hello = vec![3, minor];
    hello.extend([7; 32]);
    // No session, four cipher suites, no compression.
    hello.extend([0, 0, 8, 0xc0, 0x13, 0xc0, 0x14, 0, 0x2f, 0, 0x35, 1, 0]);
    let length = u8::try_from(hello.len()).unwrap();
    [&[0x16, 3, minor, 0, length + 4, 1, 0, 0, length], &hello[..]].concat()
}

/// Relays one connection to `port`, and records the bytes in both directions.
fn record(port: u16) -> (u16, JoinHandle<[Vec<u8>; 2]>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let here = listener.local_addr().unwrap().port();
    let passes = |mut from: TcpStream, mut to: TcpStream| {
        let (mut said, mut buffer) = (Vec::new(), [0; 4096]);
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            said.extend_from_slice(&buffer[..count]);
            // The receiver may have closed its connection.
            let _ = to.write_all(&buffer[..count]);
        }
        let _ = to.shutdown(Shutdown::Write);
        said
    };
    let passing = spawn(move || {
        let (near, far) = (listener.accept().unwrap().0, TcpStream::connect(("127.0.0.1", port)).unwrap());
        let (near_too, far_too) = (near.try_clone().unwrap(), far.try_clone().unwrap());
        let back = spawn(move || passes(far_too, near_too));
        [passes(near, far), back.join().unwrap()]
    });
    (here, passing)
}

#[test]
fn truncated_replayed_and_reflected_traffic_has_no_effect() {
    let certificates = Certificates::new();
    let node = start(&certificates, &[]);
    let (mut client, port) = (node.client(), node.port);

    let mut cut = certificates.connect(port, None);
    cut.write_all(b"*3\r\n$3\r\nSET\r\n$7\r\ncounter\r\n$2\r\n77\r").unwrap();
    cut.flush().unwrap();
    cut.sock.shutdown(Shutdown::Both).unwrap();
    let hello = client_hello(&certificates, port);
    for end in 0..hello.len() {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.write_all(&hello[..end]).unwrap();
    }
    assert_eq!(client.ask("GET counter"), "null");

    let (recorder, recorded) = record(port);
    let mut recorded_client = certificates.redis(recorder, None);
    assert_eq!(recorded_client.ask("INCR counter"), ":1");
    drop(recorded_client);
    for said in recorded.join().unwrap() {
        assert!(said.len() > 500);
        for _ in 0..3 {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
            stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
            let _ = stream.write_all(&said);
            let mut answer = Vec::new();
            // The node closes or resets the connection.
            let ended = stream.read_to_end(&mut answer);
            assert!(
                !ended.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock),
                "it is still open"
            );
        }
    }
    assert_eq!(client.ask("GET counter"), "\"1\"");
}

#[test]
fn a_key_update_flood_does_not_affect_other_clients() {
    let certificates = Certificates::new();
    let node = start(&certificates, &[]);
    let (mut client, before) = (node.client(), node.memory("VmRSS"));
    let mut greedy = certificates.redis(node.port, None);
    assert_eq!(greedy.ask("PING"), "+PONG");
    greedy.stream.sock.set_write_timeout(Some(Duration::from_millis(100))).unwrap();
    for _ in 0..100 {
        let asked = (0..100).all(|_| greedy.stream.conn.refresh_traffic_keys().is_ok());
        // The node may have stopped reading, or closed the connection.
        let _ = greedy.stream.flush();
        assert!(asked);
        let began = Instant::now();
        assert_eq!(client.ask("PING"), "+PONG");
        assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
    }
    let more = node.memory("VmRSS").saturating_sub(before);
    assert!(more < MAX_MEMORY_GROWTH, "{more} bytes more");
}

/// Ten thousand, or as many connections as this process may have.
fn ten_thousand() -> usize {
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, most, most).unwrap();
    usize::try_from(most).unwrap().saturating_sub(500).min(10_000)
}

#[test]
#[ignore = "make test-all: load"]
fn ten_thousand_unfinished_handshakes_do_not_block_other_clients() {
    let certificates = Certificates::new();
    let node = start(&certificates, &[]);
    let (port, before) = (node.port, node.memory("VmRSS"));
    let hello = client_hello(&certificates, port);
    let (mut held, mut longest) = (Vec::new(), Duration::ZERO);
    for number in 0..ten_thousand() {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        // One in four sends a complete ClientHello, so that the node does its half of the handshake.
        let end = if number % 4 == 0 { hello.len() } else { number % hello.len() };
        stream.write_all(&hello[..end]).unwrap();
        held.push(stream);
        if number % 500 == 499 {
            let began = Instant::now();
            assert_eq!(certificates.redis(port, None).ask("PING"), "+PONG", "after {number}");
            longest = longest.max(began.elapsed());
        }
    }
    let more = node.memory("VmRSS").saturating_sub(before);
    println!("{} MiB more, the longest wait {longest:?}", more >> 20);
    assert!(more < MAX_MEMORY_GROWTH, "{more} bytes more");
    assert!(longest < Duration::from_secs(10), "{longest:?}");
    // A handshake times out even if no other client needs its slot.
    let mut last = held.pop().unwrap();
    last.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let mut answer = Vec::new();
    let ended = last.read_to_end(&mut answer);
    assert!(!ended.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock), "it is still open");
}
