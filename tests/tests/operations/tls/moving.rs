//! A cluster under continuous writes enables TLS, and rotates its CA and its secret, node by node. No client gets an
//! error reply, and every write is applied exactly once.

use std::io;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tests::ask::wait_for;
use tests::broken::promise;
use tests::certificates::Certificates;
use tests::cluster::{Cluster, SECRET, WAIT_TIMEOUT, binary};
use tests::engine::Engine::Embedded;
use tests::raw::{Client, Wire};
use tests::stop_guard::StopGuard;
use tls::issue::Authority;

const NEXT: &str = "the-next-secret-of-the-tests";
const CLIENTS: usize = 6;
/// Longer than the lifetime of peer connections that authenticated with a retired secret.
const OLD_CONNECTIONS: Duration = Duration::from_secs(11);

/// State shared with the client threads.
struct Clients {
    ports: Vec<u16>,
    /// Whether new connections use TLS.
    speak_tls: AtomicBool,
    stop: AtomicBool,
    done: AtomicU64,
    /// The number of connections opened.
    connections: AtomicU64,
}

impl Clients {
    fn connect(&self, certificates: &Certificates, turn: usize) -> io::Result<Client<Box<dyn Wire>>> {
        let port = self.ports[turn % self.ports.len()];
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
        self.connections.fetch_add(1, Ordering::Relaxed);
        if !self.speak_tls.load(Ordering::Relaxed) {
            return Ok(Client::over(Box::new(stream)));
        }
        let client = certificates.client(Some("client"));
        let encrypted = client.encrypt(stream, &format!("127.0.0.1:{port}")).map_err(io::Error::other)?;
        Ok(Client::over(Box::new(encrypted)))
    }

    /// Increments a counter until stopped, and returns the count. After a connection failure, retries the command with
    /// the same sequence number on the next node, like a client library with retries enabled.
    fn count(&self, certificates: &Certificates, number: usize) -> u64 {
        let (mut turn, mut count, mut speaks_tls) = (number, 0, false);
        let mut connection = self.connect(certificates, turn).unwrap();
        let session = connection.ask("RAFT.SESSION OPEN 3600").replace(['"', ':'], "");
        while !self.stop.load(Ordering::Relaxed) {
            count += 1;
            let command = format!("RAFT.ONCE {session} {count} INCR counter-{number}");
            let began = Instant::now();
            let reply = loop {
                match connection.try_ask(&command) {
                    Ok(reply) => break reply,
                    Err(error) => assert!(began.elapsed() < WAIT_TIMEOUT, "client {number}: {error}"),
                }
                turn += 1;
                while let Err(error) = self.connect(certificates, turn).map(|next| connection = next) {
                    assert!(began.elapsed() < WAIT_TIMEOUT, "client {number}: {error}");
                    turn += 1;
                }
            };
            assert!(reply.starts_with(':'), "client {number}: {reply}");
            promise(reply == format!(":{count}"), || {
                format!("client {number} has counted to {count}: {reply}")
            });
            self.done.fetch_add(1, Ordering::Relaxed);
            if speaks_tls != self.speak_tls.load(Ordering::Relaxed) {
                speaks_tls = true;
                connection = self.connect(certificates, turn).unwrap();
            }
        }
        count
    }

    fn wait_for_more(&self) {
        let before = self.done.load(Ordering::Relaxed);
        wait_for("more writes", || self.done.load(Ordering::Relaxed) >= before + 100);
    }
}

/// Whether a `ctl` subcommand succeeds against a node.
fn is_well(cluster: &Cluster, certificates: &Certificates, index: usize, what: &[&str]) -> bool {
    let mut ctl = Command::new(binary());
    ctl.args(["ctl", "--addr", &cluster.address(index)]).args(what);
    if cluster.nodes[index].settings.iter().any(|(name, value)| name == "tls.mode" && value == "require") {
        let file = |name: &str| certificates.file(name);
        ctl.arg("--cacert")
            .arg(file("ca"))
            .arg("--cert")
            .arg(file("client"))
            .arg("--key")
            .arg(file("client-key"));
    }
    ctl.output().unwrap().status.success()
}

/// Performs a rolling restart with new settings, waiting for a healthy cluster after each node.
fn restart_each(
    cluster: &mut Cluster,
    certificates: &Certificates,
    clients: &Clients,
    settings: &[(&str, &str)],
) {
    for index in 0..3 {
        cluster.stop(index);
        settings.iter().for_each(|(name, value)| cluster.nodes[index].set(name, value));
        cluster.launch(index);
        wait_for("all nodes to be well", || is_well(cluster, certificates, index, &["health"]));
        clients.wait_for_more();
    }
}

/// Replaces a file atomically, as certificate renewal tools do.
fn replace(path: &Path, text: &str) {
    let beside = path.with_extension("new");
    std::fs::write(&beside, text).unwrap();
    std::fs::rename(beside, path).unwrap();
}

/// Reissues all certificates from a new CA, without restarting any node.
fn change_authority(certificates: &Certificates, clients: &Clients) {
    let next = Authority::new("the next one").unwrap();
    let both = format!("{}{}", certificates.authority.issued().certificate, next.issued().certificate);
    replace(&certificates.file("ca"), &both);
    clients.wait_for_more();
    for (name, node) in [("node-1", Some(1)), ("node-2", Some(2)), ("node-3", Some(3)), ("client", None)] {
        let issued = next.issue(name, &["127.0.0.1".to_owned()], node).unwrap();
        replace(&certificates.file(&format!("{name}-key")), &issued.key);
        replace(&certificates.file(name), &issued.certificate);
        clients.wait_for_more();
    }
    replace(&certificates.file("ca"), &next.issued().certificate);
    // A node checks its certificate files at most once a second.
    wait_for("the nodes to show their next certificates", || {
        let shows = |port: &u16| certificates.redis(*port, Some("client")).try_ask("PING").is_ok();
        clients.ports.iter().all(shows)
    });
    clients.wait_for_more();
}

/// Rotates the cluster secret in three rounds.
fn change_secret(cluster: &Cluster, certificates: &Certificates, clients: &Clients) {
    for (own, other) in [(SECRET, NEXT), (NEXT, SECRET), (NEXT, "")] {
        for node in &cluster.nodes {
            let mut admin = certificates.redis(node.port, Some("client"));
            let set = ["CONFIG", "SET", "cluster.secret", own, "cluster.other_secret", other];
            assert_eq!(format!("{:?}", admin.call(&set.map(str::as_bytes))), "+OK");
            clients.wait_for_more();
        }
    }
    let began = Instant::now();
    wait_for("the connections of the old secret to be closed", || began.elapsed() > OLD_CONNECTIONS);
    clients.wait_for_more();
}

#[test]
#[ignore = "make test-all: load"]
fn a_loaded_cluster_enables_tls_and_rotates_its_ca_and_secret_without_client_errors() {
    let certificates = Certificates::new();
    certificates.issue("client", None);
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[]);
    certificates.give(&mut cluster, &[]);
    cluster.form();
    let clients = Clients {
        ports: cluster.ports(),
        speak_tls: AtomicBool::new(false),
        stop: AtomicBool::new(false),
        done: AtomicU64::new(0),
        connections: AtomicU64::new(0),
    };
    let counts: Vec<u64> = std::thread::scope(|scope| {
        let counting: Vec<_> = (0..CLIENTS)
            .map(|number| {
                let (clients, certificates) = (&clients, &certificates);
                scope.spawn(move || clients.count(certificates, number))
            })
            .collect();
        let _stops = StopGuard(&clients.stop);
        clients.wait_for_more();
        restart_each(
            &mut cluster,
            &certificates,
            &clients,
            &[("tls.mode", "allow"), ("tls_raft.mode", "allow")],
        );
        restart_each(&mut cluster, &certificates, &clients, &[("tls_raft.mode", "prefer")]);
        clients.speak_tls.store(true, Ordering::Relaxed);
        clients.wait_for_more();
        restart_each(
            &mut cluster,
            &certificates,
            &clients,
            &[("tls.mode", "require"), ("tls_raft.mode", "require")],
        );

        let connections = clients.connections.load(Ordering::Relaxed);
        change_authority(&certificates, &clients);
        change_secret(&cluster, &certificates, &clients);
        assert_eq!(clients.connections.load(Ordering::Relaxed), connections, "no connection has ended");

        // From now on, a connecting node trusts only the new CA, and needs the new secret.
        cluster.crash_and_restart(0);
        cluster.wait_for_log(0, "cluster.secret differs");
        cluster.kill(0);
        cluster.nodes[0].environment.push(("RAFT_PROXY_CLUSTER_SECRET".to_owned(), NEXT.to_owned()));
        cluster.launch(0);
        wait_for("all nodes to be well", || is_well(&cluster, &certificates, 0, &["health"]));
        clients.wait_for_more();
        clients.stop.store(true, Ordering::Relaxed);
        counting.into_iter().map(|client| client.join().unwrap()).collect()
    });
    for node in &cluster.nodes {
        let mut reader = certificates.redis(node.port, Some("client"));
        for (number, count) in counts.iter().enumerate() {
            assert_eq!(reader.ask(&format!("GET counter-{number}")), format!("\"{count}\""));
        }
    }
    assert!(is_well(&cluster, &certificates, 0, &["digest", "--all"]), "the nodes' data differ");
}
