//! Untrusted parties: non-members at addresses given by an operator, unauthenticated connections to the Raft port, and
//! cross-site requests.

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use redis::Value;
use serde_json::json;
use tests::ask::{ask, text_of, wait_for, words};
use tests::cli::stderr;
use tests::cluster::{Cluster, SECRET, WAIT_TIMEOUT};
use tests::engine::Engine::Embedded;
use tests::http;

/// All that a node sends to an unauthenticated peer: `KIWI-RAFT PEER\r\n`, two version numbers and a nonce.
const HELLO: &[u8] = b"KIWI-RAFT PEER\r\n";
const HELLO_BYTES: usize = 52;
/// The time within which a wrong address must be reported.
const SOON: Duration = Duration::from_secs(3);

/// A fake peer that records the bytes of each TCP connection, and also listens on UDP.
struct FakePeer {
    port: u16,
    said: Arc<Mutex<Vec<Vec<u8>>>>,
    datagrams: UdpSocket,
}

impl FakePeer {
    /// Starts a listener that replies to each read with `answer`, which may be empty.
    fn start(answer: &'static [u8]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let datagrams = UdpSocket::bind(("127.0.0.1", port)).unwrap();
        datagrams.set_nonblocking(true).unwrap();
        let said: Arc<Mutex<Vec<Vec<u8>>>> = Arc::default();
        let record = Arc::clone(&said);
        spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let record = Arc::clone(&record);
                spawn(move || listen(stream, answer, &record));
            }
        });
        Self { port, said, datagrams }
    }

    fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    fn heard(&self) -> Vec<Vec<u8>> {
        self.said.lock().unwrap().clone()
    }
}

fn listen(mut stream: TcpStream, answer: &[u8], record: &Mutex<Vec<Vec<u8>>>) {
    let place = {
        let mut record = record.lock().unwrap();
        record.push(Vec::new());
        record.len() - 1
    };
    let mut buffer = [0; 4096];
    while let Ok(size @ 1..) = stream.read(&mut buffer) {
        record.lock().unwrap()[place].extend_from_slice(&buffer[..size]);
        if stream.write_all(answer).is_err() {
            return;
        }
    }
}

fn contains(text: &[u8], part: &str) -> bool {
    text.windows(part.len()).any(|window| window == part.as_bytes())
}

/// The connections to its Raft port that a node has refused for a reason.
fn refusals(cluster: &Cluster, index: usize, reason: &str) -> f64 {
    cluster.metric(index, &format!("network_refused_connections_total{{reason=\"{reason}\"}}"))
}

/// Asserts that a command fails within `SOON`, and returns the error.
fn refused(cluster: &Cluster, index: usize, command: &str) -> String {
    let mut connection = cluster.connect(index);
    let began = Instant::now();
    let answer: Result<Value, _> = ask(&mut connection, command);
    let took = began.elapsed();
    let error = text_of(&answer.expect_err(command));
    assert!(took < SOON, "{command} took {took:?}: {error}");
    error
}

#[test]
#[ignore = "make test-all: slow"]
fn an_unauthenticated_peer_address_receives_only_the_hello() {
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[]).with_http();
    cluster.launch_all();
    let leader = cluster.leader();
    let value = "a-value-that-a-client-has-written";
    let () = words(&format!("SET k {value}")).query(&mut cluster.connect(leader)).unwrap();
    // The fake peer replies like an HTTP server, or not at all.
    for answer in [&b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"[..], b""] {
        let stranger = FakePeer::start(answer);
        let (address, port) = (stranger.address(), stranger.port);
        let node = (leader + 1) % 3;
        for command in [
            format!("RAFT.NODE ADD 0 {address}"),
            format!("RAFT.NODE ADD 17 {address}"),
            format!("RAFT.NODE REPLACE 1 0 {address}"),
            format!("CLUSTER MEET 127.0.0.1 1 {port}"),
        ] {
            let error = refused(&cluster, node, &command);
            assert!(error.contains(&address) && error.ends_with("nothing was changed"), "{command}: {error}");
        }
        let through = cluster.address(node);
        let ctl = tests::cli::run(&["ctl", "add", "0", &address, "--addr", &through]);
        let said = stderr(&ctl);
        assert!(!ctl.status.success() && said.contains(&address), "{said}");
        let body = json!({ "raft": address }).to_string();
        let posted = http::call(cluster.http(node), "POST", "/cluster/members", &[], &body);
        assert!(posted.status == 502 && posted.body.contains(&address), "{posted:?}");
        assert_eq!(cluster.members(leader).unwrap().len(), 3);

        // With FORCE it becomes a member, which the leader keeps trying to reach.
        let added: Vec<Value> =
            words(&format!("RAFT.NODE ADD 0 {address} FORCE")).query(&mut cluster.connect(node)).unwrap();
        let Value::Int(id) = added[0] else { panic!("{added:?}") };
        let before = stranger.heard().len();
        wait_for("connections to the stranger", || {
            let () = words(&format!("SET k {value}")).query(&mut cluster.connect(leader)).unwrap();
            stranger.heard().len() > before + 4
        });
        let () = words(&format!("RAFT.NODE REMOVE {id}")).query(&mut cluster.connect(node)).unwrap();
        for said in stranger.heard() {
            assert!(
                !contains(&said, SECRET) && !contains(&said, value),
                "{}",
                String::from_utf8_lossy(&said)
            );
            assert!(
                said.len() <= HELLO_BYTES && HELLO.starts_with(&said[..said.len().min(HELLO.len())]),
                "{said:?}"
            );
        }
        let datagram = stranger.datagrams.recv(&mut [0; 2048]);
        assert_eq!(datagram.unwrap_err().kind(), ErrorKind::WouldBlock, "a datagram was sent to it");
    }
}

/// Starts a node that waits to join, with an extra environment variable.
fn start_extra(cluster: &mut Cluster, name: &str, value: &str) -> usize {
    let index = cluster.add(Embedded);
    cluster.nodes[index].environment.push((name.to_owned(), value.to_owned()));
    cluster.launch(index);
    cluster.connect(index);
    index
}

#[test]
#[ignore = "make test-all: slow"]
fn a_wrong_address_is_reported_with_the_reason_within_three_seconds() {
    let mut cluster = Cluster::prepare(&[Embedded], &[]).with_http().formed();
    let other = Cluster::prepare_beside_others(&[Embedded], &[]).formed();
    let http = cluster.http(0).to_owned();
    let guesses = start_extra(&mut cluster, "RAFT_PROXY_CLUSTER_SECRET", "a-secret-that-is-another-one");
    let speaks_newer = start_extra(&mut cluster, "SPEAK_PEER_VERSIONS", "4-5");
    let waits = start_extra(&mut cluster, "NOTHING", "");
    let raft = |cluster: &Cluster, index: usize| cluster.nodes[index].raft_address();
    let resp = cluster.address(0);
    let silent = FakePeer::start(b"");
    let nobody = {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.local_addr().unwrap().to_string()
    };
    let wrong = [
        (nobody, "Connection refused"),
        (silent.address(), "does not respond"),
        (http, "serves HTTP"),
        (resp, "serves the Redis protocol"),
        (raft(&cluster, guesses), "its cluster.secret differs"),
        (
            raft(&cluster, speaks_newer),
            "it supports versions 4 to 5 of the peer protocol, and this node supports version",
        ),
    ];
    for (address, reason) in &wrong {
        let said = refused(&cluster, waits, &format!("RAFT.CLUSTER JOIN {address}"));
        assert!(said.starts_with("ERR this node has not joined: "), "{said}");
        assert!(said.contains(address) && said.contains(reason), "{address}: {reason}: {said}");
        let said = refused(&cluster, 0, &format!("RAFT.NODE ADD 0 {address}"));
        assert!(said.contains(address) && said.contains(reason), "{address}: {reason}: {said}");
    }
    // With several seeds, the error lists each.
    let said = refused(&cluster, waits, &format!("RAFT.CLUSTER JOIN {} {}", wrong[0].0, wrong[1].0));
    assert!(
        said.contains(&wrong[0].0) && said.contains(&wrong[1].0) && said.contains("does not respond"),
        "{said}"
    );
    let itself = raft(&cluster, waits);
    let said = refused(&cluster, waits, &format!("RAFT.CLUSTER JOIN {itself}"));
    assert!(said.contains(&itself) && said.contains("belongs to no cluster"), "{said}");
    let elsewhere = raft(&other, 0);
    let said = refused(&cluster, 0, &format!("RAFT.NODE ADD 0 {elsewhere}"));
    assert!(said.contains(&elsewhere) && said.contains("belongs to the cluster"), "{said}");
    assert_eq!(cluster.members(0).unwrap().len(), 1);
    // The accepting node also counts and logs a secret mismatch.
    let said = refused(&cluster, guesses, &format!("RAFT.CLUSTER JOIN {}", raft(&cluster, 0)));
    assert!(said.contains("its cluster.secret differs"), "{said}");
    assert!(refusals(&cluster, 0, "gave-up") > 0.0);
    cluster.wait_for_log(0, "during authentication: its cluster.secret may differ");
    // A correct address works.
    let joined: String = words(&format!("RAFT.CLUSTER JOIN {}", raft(&cluster, 0)))
        .query(&mut cluster.connect(waits))
        .unwrap();
    assert_eq!(joined, "OK");
    wait_for("the agreed version", || {
        let health = http::get(cluster.http(0), "/cluster/health").json();
        health["members"]
            .as_array()
            .unwrap()
            .iter()
            .any(|member| member["connections"]["protocol"] == json!(3))
    });
}

/// Holds silent connections to a port, and replaces each one that is closed.
struct Flood {
    ends: Arc<AtomicBool>,
    opened: Arc<Mutex<usize>>,
}

impl Flood {
    fn of(count: usize, port: u16) -> Self {
        let (ends, opened) = (Arc::<AtomicBool>::default(), Arc::<Mutex<usize>>::default());
        let (stop, counter) = (Arc::clone(&ends), Arc::clone(&opened));
        spawn(move || {
            let mut held: Vec<Option<TcpStream>> = (0..count).map(|_| None).collect();
            while !stop.load(Ordering::Relaxed) {
                for stream in &mut held {
                    let is_open = |stream: &TcpStream| {
                        stream.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
                    };
                    if !stream.as_ref().is_some_and(is_open) {
                        *stream = TcpStream::connect(("127.0.0.1", port)).ok();
                        if let Some(stream) = stream {
                            stream.set_nonblocking(true).unwrap();
                            *counter.lock().unwrap() += 1;
                        }
                    }
                }
                sleep(Duration::from_millis(200));
            }
        });
        Self { ends, opened }
    }
}

impl Drop for Flood {
    fn drop(&mut self) {
        self.ends.store(true, Ordering::Relaxed);
    }
}

#[test]
fn five_hundred_silent_connections_do_not_keep_a_restarting_node_from_serving() {
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[]).with_http();
    cluster.launch_all();
    let victim = (cluster.leader() + 1) % 3;
    cluster.kill(victim);
    let () = words("SET k while-it-was-away").query(&mut cluster.connect((victim + 1) % 3)).unwrap();
    let flood = Flood::of(512, cluster.nodes[victim].raft_port);
    cluster.launch(victim);
    let began = Instant::now();
    wait_for("the node to serve", || {
        let value: Result<String, _> = words("GET k").query(&mut cluster.connect(victim));
        value.is_ok_and(|value| value == "while-it-was-away")
    });
    let took = began.elapsed();
    assert!(took < Duration::from_secs(6), "it serves after {took:?}\n{}", cluster.log(victim));
    // During the flood, a write commits that needs this node for its majority.
    wait_for("all strangers", || *flood.opened.lock().unwrap() >= 512);
    let leader = cluster.leader();
    cluster.kill((0..3).find(|index| *index != leader && *index != victim).unwrap());
    wait_for("a write", || words("SET k with-strangers").query::<()>(&mut cluster.connect(victim)).is_ok());
    assert!(refusals(&cluster, victim, "crowded") > 0.0);
    let lines = cluster.log(victim).matches("a connection to the Raft port was refused").count();
    assert!((1..10).contains(&lines), "{lines} lines\n{}", cluster.log(victim));
}

#[test]
fn garbage_on_the_raft_port_closes_the_connection_with_rate_limited_logging() {
    let cluster = Cluster::prepare(&[Embedded], &[]).with_http().formed();
    for _ in 0..12 {
        let mut stream = TcpStream::connect(("127.0.0.1", cluster.nodes[0].raft_port)).unwrap();
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        // The input is shorter than a hello, and the node rejects it without waiting for more.
        stream.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
        let mut answer = Vec::new();
        let began = Instant::now();
        let _ = stream.read_to_end(&mut answer);
        assert!(answer.is_empty() && began.elapsed() < Duration::from_secs(1), "{:?}", began.elapsed());
    }
    assert_eq!(refusals(&cluster, 0, "not-a-node"), 12.0);
    let lines = cluster.log(0).matches("it does not use the peer protocol").count();
    assert!((1..=2).contains(&lines), "{lines} lines\n{}", cluster.log(0));
}

#[test]
fn cross_site_requests_change_nothing_on_a_node_without_a_password() {
    let cluster = Cluster::prepare(&[Embedded], &[]).with_http().formed();
    let address = cluster.http(0).to_owned();
    let stranger = FakePeer::start(b"");
    let body = json!({ "raft": stranger.address() }).to_string();
    let page = ("Origin", "https://evil.example");
    let rebound = ("Host", "evil.example:9640");
    let json_type = ("Content-Type", "application/json");
    let requests: [(&[(&str, &str)], u16); 9] = [
        (&[page, ("Content-Type", "text/plain")], 403),
        (&[page, json_type], 403),
        (&[("Origin", "null"), json_type], 403),
        (&[("Sec-Fetch-Site", "cross-site"), json_type], 403),
        (&[("Sec-Fetch-Site", "same-site"), json_type], 403),
        (&[rebound, json_type], 403),
        (
            &[rebound, ("Origin", "http://evil.example:9640"), ("Sec-Fetch-Site", "same-origin"), json_type],
            403,
        ),
        (&[("Content-Type", "text/plain")], 415),
        (&[("Content-Type", "application/x-www-form-urlencoded")], 415),
    ];
    for (headers, status) in requests {
        for (method, path) in
            [("POST", "/cluster/members"), ("PUT", "/log-level"), ("DELETE", "/cluster/members?id=1&force")]
        {
            let answer = http::call(&address, method, path, headers, &body);
            assert_eq!(answer.status, status, "{method} {path} {headers:?}: {answer:?}");
            assert!(answer.json()["error"].is_string());
        }
    }
    // The CORS preflight is not granted.
    let asked = http::call(
        &address,
        "OPTIONS",
        "/cluster/members",
        &[
            page,
            ("Access-Control-Request-Method", "POST"),
            ("Access-Control-Request-Headers", "content-type"),
        ],
        "",
    );
    assert!(asked.status == 405 && asked.header("access-control-allow-origin").is_none(), "{asked:?}");
    assert_eq!(cluster.members(0).unwrap().len(), 1);
    assert!(stranger.heard().is_empty());
    // An HTTP request to the client port, where a line of the body would be an inline command.
    let mut resp = TcpStream::connect(("127.0.0.1", cluster.nodes[0].port)).unwrap();
    resp.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let _ = resp.write_all(
        b"POST / HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: text/plain\r\n\r\nSET from-a-page 1\r\n",
    );
    let _ = resp.read_to_end(&mut Vec::new());
    let mut resp = TcpStream::connect(("127.0.0.1", cluster.nodes[0].port)).unwrap();
    resp.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let _ = resp.write_all(b"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\nSET from-a-page 1\r\n");
    let _ = resp.read_to_end(&mut Vec::new());
    let there: i64 = words("EXISTS from-a-page").query(&mut cluster.connect(0)).unwrap();
    assert_eq!(there, 0);
    // A local non-browser client is allowed.
    let changed =
        http::call(&address, "PUT", "/log-level", &[("Host", "localhost:1")], r#"{"level": "warn"}"#);
    assert_eq!(changed.status, 200, "{changed:?}");
}
