//! The permission matrix: every command, HTTP endpoint and `ctl` subcommand, for an unauthenticated client, a read-only
//! user, an application user and an administrator; over plaintext, TLS and certificate authentication; on a leader and
//! on a follower.
//!
//! Forbidden commands are sent directly. Permitted ones are queued in a transaction and discarded. The nodes therefore
//! change only if they run a forbidden command.

use std::net::TcpStream;
use std::process::Command;

use adapter::command::{self, Flags, Named};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tests::certificates::Certificates;
use tests::cli::stderr;
use tests::cluster::{Cluster, WAIT_TIMEOUT, binary};
use tests::engine::Engine::Embedded;
use tests::http;
use tests::raw::{Client, Wire};

/// Transaction commands, which are harmless outside a transaction when called in this order.
const OF_TRANSACTIONS: &[&str] = &["watch", "unwatch", "multi", "discard", "exec"];
/// Commands that end a login or a connection.
const LAST: &[&str] = &["reset", "quit"];

/// The `ctl` subcommands, with arguments that are harmless if permitted, and the command that each one sends.
const VERBS: &[(&str, &str)] = &[
    ("status", "RAFT.STATUS"),
    ("members", "RAFT.STATUS"),
    ("health", "RAFT.STATUS"),
    ("version", "RAFT.STATUS"),
    ("version --finalize", "RAFT.CLUSTER VERSION"),
    ("digest", "RAFT.DIGEST"),
    ("snapshot", "RAFT.SNAPSHOT CREATE"),
    ("logs-level", "CONFIG GET"),
    ("logs-level info", "CONFIG SET"),
    ("join 127.0.0.1:1", "RAFT.CLUSTER JOIN"),
    ("add 9 127.0.0.1:1", "RAFT.NODE ADD"),
    ("remove 9", "RAFT.NODE REMOVE"),
    ("replace 9 8 127.0.0.1:1", "RAFT.NODE REPLACE"),
    ("promote 9", "RAFT.NODE PROMOTE"),
    ("demote 9", "RAFT.NODE DEMOTE"),
    ("adopt --abort", "RAFT.CLUSTER INIT"),
    ("read-only off", "RAFT.CLUSTER READONLY"),
    ("compact", "RAFT.NODE COMPACT"),
    ("detach", "RAFT.NODE DETACH"),
    ("void 999999", "RAFT.NODE VOID"),
    ("retry", "RAFT.NODE RETRY"),
    ("transfer 9", "RAFT.TRANSFER_LEADER"),
    ("shard status", "RAFT.SHARD STATUS"),
    ("shard disable", "RAFT.SHARD DISABLE"),
    ("site status", "RAFT.SITE STATUS"),
    ("config get", "RAFT.CONFIG GET"),
    ("config set limits.max_args default", "RAFT.CONFIG SET"),
    ("slowlog", "RAFT.SLOWLOG"),
    ("user add app", "ACL USERS"),
    ("user list", "ACL LIST"),
    ("user remove unknown", "ACL DELUSER"),
    (LEAVE, "RAFT.CLUSTER LEAVE"),
];
/// The only subcommand without a harmless variant. It is skipped for users with permission to run it.
const LEAVE: &str = "leave";

/// The kind of user that connects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UserKind {
    Nobody,
    Reader,
    Application,
    Administrator,
}

const USER_KINDS: [UserKind; 4] =
    [UserKind::Nobody, UserKind::Reader, UserKind::Application, UserKind::Administrator];

/// The transport and the authentication method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transport {
    Plain,
    Tls,
    Certificate,
}

const TRANSPORTS: [Transport; 3] = [Transport::Plain, Transport::Tls, Transport::Certificate];

impl UserKind {
    /// The user name, which is also the name in the user's certificate.
    fn name(self) -> &'static str {
        match self {
            Self::Nobody => "nobody",
            Self::Reader => "reader",
            Self::Application => "app",
            Self::Administrator => "admin",
        }
    }

    /// Whether the user may run a command, according to the command table.
    fn may(self, (spec, parent): Named) -> bool {
        let is = |category: &str| spec.categories().contains(&category);
        let is_one_of = |names: &[&str]| parent.is_none() && names.contains(&spec.name);
        spec.flags.has(Flags::NO_AUTH)
            || match self {
                Self::Nobody => false,
                Self::Reader => {
                    let discovers = match parent.map(|parent| parent.name) {
                        Some("cluster") => {
                            ["info", "keyslot", "myid", "nodes", "shards", "slots"].contains(&spec.name)
                        }
                        Some("sentinel") => spec.name != "failover",
                        _ => is_one_of(&["subscribe", "unsubscribe", "psubscribe", "punsubscribe"]),
                    };
                    (is("@read") || is("@connection") || is("@transaction")) && !is("@dangerous")
                        || is_one_of(&[
                            "info",
                            "keys",
                            "role",
                            "sort_ro",
                            "raft.consistency",
                            "raft.token",
                            "raft.wait",
                        ])
                        || discovers
                }
                Self::Application => {
                    !is("@admin") && !is("@dangerous")
                        || is_one_of(&["info", "keys", "role", "sort", "sort_ro"])
                }
                Self::Administrator => true,
            }
    }

    /// Like `may`, for a command given by name.
    fn may_call(self, command: &str) -> bool {
        let name = command.replace(' ', "|").to_ascii_lowercase();
        self.may(command::by_full_name(name.as_bytes()).unwrap_or_else(|| panic!("there is no {command}")))
    }

    /// The expected error for a forbidden command.
    fn refusal(self, (spec, parent): Named) -> String {
        match self {
            Self::Nobody => "NOAUTH Authentication required.".to_owned(),
            user => format!(
                "NOPERM User {} has no permissions to run the '{}' command",
                user.name(),
                spec.name_under(parent)
            ),
        }
    }
}

/// A two-node cluster with the test users.
struct Fixture {
    cluster: Cluster,
    leader: usize,
    certificates: Certificates,
    password: String,
}

impl Fixture {
    fn start() -> Self {
        let certificates = Certificates::new();
        USER_KINDS.iter().for_each(|who| certificates.issue(who.name(), None));
        let mut cluster = Cluster::prepare(&[Embedded; 2], &[]).with_http();
        let settings = [
            ("tls.mode", "allow"),
            ("tls.client_auth", "optional"),
            ("tls.auth_clients_user", "CN"),
            ("tls_http.mode", "allow"),
            ("tls_http.client_auth", "optional"),
            ("tls_http.auth_clients_user", "CN"),
        ];
        certificates.give(&mut cluster, &settings);
        cluster.form();
        let (leader, port) = (cluster.leader(), cluster.nodes[0].port);
        for user in [&["reader", "--read-only"][..], &["app"]] {
            let added = tests::cli::run(
                &[&["ctl", "--addr", &format!("127.0.0.1:{port}"), "user", "add"], user].concat(),
            );
            assert!(added.status.success(), "{added:?}");
        }
        let password = "one-for-all".to_owned();
        Client::connect(port).check(&[
            (&format!("ACL SETUSER reader >{password}"), "+OK"),
            (&format!("ACL SETUSER app >{password}"), "+OK"),
            (&format!("ACL SETUSER admin on >{password} ~* &* +@all"), "+OK"),
            ("ACL SETUSER default resetpass >another", "+OK"),
        ]);
        Self { cluster, leader, certificates, password }
    }

    fn connect(&self, port: u16, who: UserKind, way: Transport) -> Client<Box<dyn Wire>> {
        let stream: Box<dyn Wire> = match way {
            Transport::Plain => {
                let stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
                stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
                Box::new(stream)
            }
            Transport::Tls => Box::new(self.certificates.connect(port, None)),
            Transport::Certificate => Box::new(self.certificates.connect(port, Some(who.name()))),
        };
        Client::over(stream)
    }

    /// Connects and authenticates.
    fn log_in(&self, port: u16, who: UserKind, way: Transport) -> Client<Box<dyn Wire>> {
        let mut client = self.connect(port, who, way);
        if way != Transport::Certificate && who != UserKind::Nobody {
            assert_eq!(client.ask(&format!("AUTH {} {}", who.name(), self.password)), "+OK");
        }
        client
    }
}

/// A command, and an invocation of it with the minimum number of arguments.
type Call = (Named, Vec<&'static str>);

/// All public commands except `AUTH` and `HELLO`.
fn calls() -> Vec<Call> {
    let visible = command::all().filter(|spec| !spec.flags.has(Flags::INTERNAL));
    let visible = visible.filter(|spec| !["auth", "hello"].contains(&spec.name));
    let with_parts = visible.flat_map(|spec| {
        let parts = spec.subcommands.iter().map(move |part| (part, Some(spec)));
        // A container command needs a subcommand, except for COMMAND.
        let alone = spec.subcommands.is_empty() || spec.arity_allows(1);
        alone.then_some((spec, None)).into_iter().chain(parts)
    });
    with_parts.map(|named| (named, call_of(named))).collect()
}

fn call_of((spec, parent): Named) -> Vec<&'static str> {
    let mut call: Vec<&'static str> = parent.map(|parent| parent.name).into_iter().collect();
    call.push(spec.name);
    // A reader may subscribe to Sentinel's events only.
    let argument = if spec.name.ends_with("subscribe") { "+switch-master" } else { "0" };
    call.resize(call.len().max(spec.arity.unsigned_abs().into()), argument);
    call
}

/// Pipelines commands, and returns their replies.
fn ask_all(client: &mut Client<Box<dyn Wire>>, calls: &[&Call]) -> Vec<String> {
    for (_, call) in calls {
        client.send(&call.iter().map(|word| word.as_bytes()).collect::<Vec<_>>());
    }
    calls.iter().map(|_| format!("{:?}", client.receive())).collect()
}

fn is_refused(answer: &str) -> bool {
    answer.contains("NOPERM") || answer.contains("NOAUTH")
}

/// Checks every command on one connection.
fn check_commands(house: &Fixture, port: u16, who: UserKind, way: Transport) {
    let (all, mut client) = (calls(), house.log_in(port, who, way));
    let (allowed, refused): (Vec<&Call>, Vec<&Call>) = all.iter().partition(|(named, _)| who.may(*named));
    for ((named, call), answer) in refused.iter().zip(ask_all(&mut client, &refused)) {
        assert!(answer.contains(&who.refusal(*named)), "{who:?} {way:?} {call:?}: {answer}");
    }
    let place = |(spec, parent): Named| {
        let at = |names: &[&str]| names.iter().position(|name| parent.is_none() && *name == spec.name);
        at(OF_TRANSACTIONS).or(at(LAST).map(|index| OF_TRANSACTIONS.len() + index))
    };
    let (mut alone, others): (Vec<&Call>, Vec<&Call>) =
        allowed.into_iter().partition(|(named, _)| place(*named).is_some());
    alone.sort_by_key(|(named, _)| place(*named));
    // A user without MULTI has only harmless commands, which are run directly.
    let queues = who.may_call("MULTI");
    if queues {
        assert_eq!(client.ask("MULTI"), "+OK");
    }
    let answers = ask_all(&mut client, &others);
    if queues {
        assert_eq!(client.ask("DISCARD"), "+OK");
    }
    for ((_, call), answer) in
        others.iter().chain(&alone).zip(answers.into_iter().chain(ask_all(&mut client, &alone)))
    {
        let is_allowed = !(answer.starts_with('-') && is_refused(&answer));
        assert!(is_allowed, "{who:?} {way:?} {call:?}: {answer}");
    }
}

/// Checks that neither a script nor `RAFT.ONCE` bypasses an application user's permissions.
fn check_inside(house: &Fixture, port: u16) {
    let (all, mut client) = (calls(), house.log_in(port, UserKind::Application, Transport::Plain));
    let session = client.ask("RAFT.SESSION OPEN").replace(['"', ':'], "");
    client.check(&[
        ("EVAL return{redis.call(unpack(ARGV))} 0 SET key 1", "[+OK]"),
        (&format!("RAFT.ONCE {session} 1 SET key 2"), "+OK"),
    ]);
    let refused = all.iter().filter(|(named, _)| !UserKind::Application.may(*named));
    for (sequence, (_, call)) in (2..).zip(refused) {
        let call = call.join(" ");
        for outer in ["EVAL return{redis.call(unpack(ARGV))} 0", &format!("RAFT.ONCE {session} {sequence}")] {
            let answer = client.ask(&format!("{outer} {call}"));
            assert!(answer.starts_with('-'), "{outer} {call}: {answer}");
        }
    }
    assert_eq!(client.ask("GET key"), "\"2\"");
}

/// Checks every HTTP endpoint. Mutating requests omit required fields, so that they have no effect.
fn check_http(house: &Fixture, address: &str, who: UserKind, way: Transport) {
    let index = http::get(address, "/").json();
    let login = format!("Basic {}", STANDARD.encode(format!("{}:{}", who.name(), house.password)));
    let headers = [("Authorization", &*login)];
    let headers = if way == Transport::Certificate || who == UserKind::Nobody { &[][..] } else { &headers };
    let port = address.rsplit(':').next().unwrap().parse().unwrap();
    for endpoint in index["endpoints"].as_array().unwrap() {
        let text = |name: &str| endpoint[name].as_str().unwrap();
        let (method, path, command) = (text("method"), text("path"), text("command"));
        let body = if method == "GET" { "" } else { "{}" };
        let stream = house.connect(port, who, way).stream;
        let answer = http::call_over(stream, address, (method, path), headers, body).unwrap();
        let expected = match who {
            _ if method == "GET" && command.is_empty() => 200,
            UserKind::Nobody => 401,
            who if method == "GET" && who.may_call(command) => 200,
            who if path == "/ui/commands" || who.may_call(command) => 400,
            _ => 403,
        };
        assert_eq!(answer.status, expected, "{who:?} {way:?} {method} {path}: {answer:?}");
    }
}

#[test]
fn console_commands_need_a_certificate_if_the_client_port_does() {
    let mut house = Fixture::start();
    house.cluster.kill(0);
    house.cluster.nodes[0].set("tls.mode", "require");
    house.cluster.nodes[0].set("tls.client_auth", "required");
    house.cluster.launch(0);
    let (address, who) = (house.cluster.http(0), UserKind::Administrator);
    tests::ask::wait_for("readiness", || {
        http::try_get(address, "/readyz").is_ok_and(|ready| ready.status == 200)
    });
    let port = address.rsplit(':').next().unwrap().parse().unwrap();
    let login = format!("Basic {}", STANDARD.encode(format!("{}:{}", who.name(), house.password)));
    let status = |way| {
        let (stream, body) = (house.connect(port, who, way).stream, r#"{"commands": ["PING"]}"#);
        http::call_over(stream, address, ("POST", "/ui/commands"), &[("Authorization", &login)], body)
            .unwrap()
            .status
    };
    assert_eq!([Transport::Plain, Transport::Certificate].map(status), [403, 200]);
}

/// Checks every `ctl` subcommand.
fn check_verbs(house: &Fixture, port: u16, who: UserKind, way: Transport) {
    for (verb, command) in VERBS {
        let is_allowed = who.may_call(command);
        if is_allowed && *verb == LEAVE {
            continue;
        }
        let mut ctl = Command::new(binary());
        ctl.args(["ctl", "--timeout", "10", "--addr", &format!("127.0.0.1:{port}")]);
        let file = |name: &str| house.certificates.file(name);
        if way != Transport::Plain {
            ctl.arg("--cacert").arg(file("ca"));
        }
        if way == Transport::Certificate {
            ctl.arg("--cert").arg(file(who.name())).arg("--key").arg(file(&format!("{}-key", who.name())));
        } else if who != UserKind::Nobody {
            ctl.args(["--user", who.name()]).env("RAFT_PROXY_LISTEN_PASSWORD", &house.password);
        }
        let output = ctl.args(verb.split(' ')).output().unwrap();
        let told = stderr(&output);
        assert_eq!(!is_refused(&told), is_allowed, "{who:?} {way:?} {verb}: {output:?}");
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn permissions_match_the_command_table_for_every_user_transport_and_node() {
    let house = Fixture::start();
    for index in [house.leader, 1 - house.leader] {
        let (port, address) = (house.cluster.nodes[index].port, house.cluster.http(index));
        check_inside(&house, port);
        std::thread::scope(|scope| {
            for way in TRANSPORTS {
                let house = &house;
                scope.spawn(move || {
                    for who in USER_KINDS {
                        check_commands(house, port, who, way);
                        check_http(house, address, who, way);
                        check_verbs(house, port, who, way);
                    }
                });
            }
        });
    }
    let mut admin = house.log_in(house.cluster.nodes[0].port, UserKind::Administrator, Transport::Plain);
    assert_eq!(admin.ask("ACL SETUSER default nopass"), "+OK");
    assert_eq!(house.cluster.leader(), house.leader, "nothing has happened");
}

#[test]
fn every_ctl_subcommand_is_in_the_matrix() {
    let help = Command::new(binary()).args(["ctl", "--help"]).output().unwrap();
    let help = String::from_utf8(help.stdout).unwrap();
    let verbs =
        help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    let named = verbs.filter(|line| line.starts_with("  ") && !line.starts_with("   "));
    let names: Vec<&str> = named.filter_map(|line| line.split_whitespace().next()).collect();
    assert!(names.len() > 10, "{help}");
    for name in names.into_iter().filter(|name| *name != "help") {
        assert!(VERBS.iter().any(|(verb, _)| verb.split(' ').next() == Some(name)), "{name} is missing");
    }
}
