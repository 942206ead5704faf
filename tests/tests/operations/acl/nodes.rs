//! ACL users are replicated: a change made through one node applies on all of them.

use std::net::TcpStream;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use nix::sys::signal::Signal;
use tests::ask::wait_for;
use tests::cluster::{Cluster, binary};
use tests::engine::{self, Engine};
use tests::http;
use tests::raw::Client;

const NO_SAVE: &str = "-NOPERM User app has no permissions to run the 'acl|save' command";

/// A connection that has logged in.
fn login(port: u16, user: &str) -> Client {
    let mut client = Client::connect(port);
    assert_eq!(client.ask(&format!("AUTH {user} pw")), "+OK");
    client
}

fn closes(client: &mut Client) -> bool {
    use std::io::Read;
    client.stream.read(&mut [0; 1024]).is_ok_and(|count| count == 0)
}

#[test]
#[ignore = "make test-all: slow"]
fn an_acl_change_applies_on_every_node_once_it_is_acknowledged() {
    engine::on_each(|engine| {
        let cluster = Cluster::start(&[engine; 3]);
        let ports = cluster.ports();
        let mut admin = Client::connect(ports[0]);
        admin.check(&[("ACL SETUSER ann on >pw ~a* +@all", "+OK"), ("SET a 1", "+OK")]);
        let mut anns: Vec<Client> = ports.iter().map(|port| login(*port, "ann")).collect();
        for round in 0..20 {
            let at = round % 3;
            let mut admin = Client::connect(ports[at]);
            assert_eq!(admin.ask("ACL SETUSER ann -set -get"), "+OK");
            for ann in &mut anns {
                ann.check(&[
                    ("SET a 1", "-NOPERM User ann has no permissions to run the 'set' command"),
                    (
                        "RAFT.READ eventual GET a",
                        "-NOPERM User ann has no permissions to run the 'get' command",
                    ),
                ]);
            }
            assert_eq!(admin.ask("ACL SETUSER ann +set +get"), "+OK");
            for ann in &mut anns {
                ann.check(&[("SET a 1", "+OK"), ("GET a", "\"1\"")]);
            }
        }
        assert_eq!(admin.ask("ACL DELUSER ann"), ":1");
        for ann in &mut anns {
            assert!(closes(ann), "who is removed is gone");
        }
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn users_survive_restarts_and_flushall_and_a_new_password_keeps_connections() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    let ports = cluster.ports();
    let mut admin = Client::connect(ports[1]);
    admin.check(&[("ACL SETUSER app on >pw ~* &* +@all -@admin -@dangerous", "+OK"), ("FLUSHALL", "+OK")]);
    let deadline = Instant::now() + Duration::from_secs(3);
    thread::scope(|scope| {
        for port in &ports {
            scope.spawn(move || {
                let mut app = login(*port, "app");
                while Instant::now() < deadline {
                    let reply = app.ask("INCR n");
                    assert!(reply.starts_with(':'), "{reply}");
                }
            });
        }
        for round in 0..30 {
            assert_eq!(admin.ask(&format!("ACL SETUSER app >next{round} >pw")), "+OK");
        }
    });
    for (index, port) in ports.into_iter().enumerate() {
        cluster.restart(index);
        cluster.leader();
        let mut app = login(port, "app");
        assert!(app.ask("FLUSHALL").starts_with("-NOPERM"));
    }
    cluster.assert_equal_digests();
}

#[test]
fn acl_changes_apply_to_blocked_and_subscribed_clients() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let ports = cluster.ports();
    let mut admin = Client::connect(ports[0]);
    admin.check(&[("ACL SETUSER ann on >pw ~a* &c* +@all", "+OK")]);
    let (mut waits, mut hears, mut reads) =
        (login(ports[1], "ann"), login(ports[2], "ann"), login(ports[2], "ann"));
    assert_eq!(waits.ask("BLPOP b 0"), "-NOPERM No permissions to access a key");
    waits.say("BLPOP a 0");
    assert!(hears.ask("SUBSCRIBE c1").contains("subscribe"));
    let mut beside = Client::connect(ports[1]);
    wait_for("the client to wait", || beside.ask("INFO clients").contains("blocked_clients:1"));
    admin.check(&[("ACL SETUSER ann -blpop resetchannels &d", "+OK"), ("RPUSH a x", ":1")]);
    let refused = format!("{:?}", waits.receive());
    assert!(refused.contains("NOPERM User ann has no permissions to run the 'blpop' command"), "{refused}");
    assert_eq!(admin.ask("LRANGE a 0 -1"), "[\"x\"]");
    assert!(closes(&mut hears), "it hears what it may not hear any more");
    assert_eq!(reads.ask("PING"), "+PONG");
}

#[test]
fn the_default_user_can_be_given_a_password_and_be_switched_off() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let ports = cluster.ports();
    let mut before = Client::connect(ports[0]);
    before.check(&[
        ("ACL SETUSER root on >pw ~* &* +@all", "+OK"),
        ("ACL SETUSER default resetpass >secret", "+OK"),
        ("PING", "+PONG"),
        ("RESET", "+RESET"),
        ("PING", "-NOAUTH Authentication required."),
    ]);
    for port in &ports {
        let mut client = Client::connect(*port);
        client.check(&[
            ("SET a 1", "-NOAUTH Authentication required."),
            ("AUTH wrong", "-WRONGPASS invalid username-password pair or user is disabled."),
            ("AUTH secret", "+OK"),
            ("SET a 1", "+OK"),
            ("ACL WHOAMI", "\"default\""),
        ]);
    }
    login(ports[2], "root").check(&[("ACL SETUSER default off", "+OK")]);
    for port in ports {
        let refused = "-WRONGPASS invalid username-password pair or user is disabled.";
        Client::connect(port)
            .check(&[("PING", "-NOAUTH Authentication required."), ("AUTH secret", refused)]);
    }
}

#[test]
fn a_transaction_is_checked_against_the_permissions_at_exec() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let ports = cluster.ports();
    let mut admin = Client::connect(ports[0]);
    admin.check(&[("ACL SETUSER ann on >pw ~* +@all", "+OK")]);
    let mut ann = login(ports[1], "ann");
    let script = "EVAL return{redis.call('SET','a','2')} 0";
    ann.check(&[("MULTI", "+OK"), ("SET a 1", "+QUEUED"), ("GET a", "+QUEUED"), (script, "+QUEUED")]);
    admin.check(&[("ACL SETUSER bob on", "+OK")]);
    ann.check(&[
        ("EXEC", "[+OK, \"1\", [+OK]]"),
        ("MULTI", "+OK"),
        ("SET a 3", "+QUEUED"),
        ("GET a", "+QUEUED"),
    ]);
    admin.check(&[("ACL SETUSER ann -set", "+OK")]);
    let refused = "-NOPERM User ann has no permissions to run the 'set' command";
    ann.check(&[("EXEC", &format!("[{refused}, \"2\"]"))]);
}

#[test]
#[ignore = "make test-all: slow"]
fn a_node_that_gets_a_snapshot_knows_the_users() {
    let mut cluster = Cluster::start_with(&[Engine::Embedded; 3], &[("raft.snapshot_log_bytes", "1MiB")]);
    let ports = cluster.ports();
    cluster.stop(2);
    cluster.leader();
    let mut admin = Client::connect(ports[0]);
    admin.check(&[("ACL SETUSER ann on >pw ~* +@all -flushall", "+OK")]);
    let value = "x".repeat(64 * 1024);
    for key in 0..200 {
        assert_eq!(admin.ask(&format!("SET {key} {value}")), "+OK");
    }
    cluster.launch(2);
    cluster.settle();
    let refused = "-NOPERM User ann has no permissions to run the 'flushall' command";
    login(ports[2], "ann").check(&[("FLUSHALL", refused), ("SET a 1", "+OK")]);
}

#[test]
fn users_are_created_by_ctl_and_loaded_from_a_file() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded], &[]);
    let file = cluster.dir().join("users.acl");
    std::fs::write(&file, "user default on nopass ~* &* +@all\n").unwrap();
    cluster.nodes[0].set("listen.acl_file", file.to_str().unwrap());
    cluster.launch_all();
    let port = cluster.ports()[0];
    let ctl = |args: &[&str]| {
        let address = format!("127.0.0.1:{port}");
        let command = [&["ctl", "--json", "--addr", &address, "user"], args].concat();
        let said = Command::new(binary()).args(command).output().unwrap();
        let said = if said.status.success() { said.stdout } else { said.stderr };
        serde_json::from_slice::<serde_json::Value>(&said).unwrap()
    };
    let added = ctl(&["add", "app", "--keys", "a*"]);
    let password = added["password"].as_str().unwrap();
    let mut app = Client::connect(port);
    app.check(&[(&format!("AUTH app {password}"), "+OK"), ("SET a 1", "+OK"), ("ACL SAVE", NO_SAVE)]);
    for refused in
        ["SET b 1", "FLUSHALL", "CONFIG SET maxclients 5", "RAFT.NODE REMOVE 1", "SHUTDOWN", "ACL USERS"]
    {
        assert!(app.ask(refused).starts_with("-NOPERM"), "{refused}");
    }
    assert!(ctl(&["add", "app"])["error"].as_str().unwrap().contains("user app already exists"));
    let mut admin = Client::connect(port);
    admin.check(&[("ACL SAVE", "+OK")]);
    assert_eq!(ctl(&["remove", "app"])["removed"], "app");
    assert!(closes(&mut app));
    admin.check(&[("ACL LOAD", "+OK")]);
    Client::connect(port).check(&[(&format!("AUTH app {password}"), "+OK")]);
    std::fs::write(&file, "user app on\nuser app off\n").unwrap();
    assert!(admin.ask("ACL LOAD").contains("users.acl:2: Duplicate user 'app' found."));
    assert_eq!(admin.ask("ACL USERS"), "[\"app\", \"default\"]");
}

#[test]
fn an_early_connection_must_authenticate_once_the_node_catches_up() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    let ports = cluster.ports();
    let late = (cluster.leader() + 1) % 3;
    cluster.stop(late);
    let others: Vec<usize> = (0..3).filter(|index| *index != late).collect();
    Client::connect(ports[others[0]]).check(&[("ACL SETUSER default resetpass >secret", "+OK")]);
    for index in &others {
        cluster.signal(*index, Signal::SIGSTOP);
    }
    cluster.launch(late);
    wait_for("the node to listen", || TcpStream::connect(("127.0.0.1", ports[late])).is_ok());
    let mut early = Client::connect(ports[late]);
    early.check(&[("PING", "+PONG")]);
    for index in &others {
        cluster.signal(*index, Signal::SIGCONT);
    }
    wait_for("the password to be asked for", || early.ask("PING") == "-NOAUTH Authentication required.");
}

#[test]
fn http_requires_permission_for_the_equivalent_command() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded], &[("listen.password", "pw")]).with_http();
    cluster.launch_each();
    wait_for("the node to lead", || {
        http::try_get(cluster.http(0), "/readyz").is_ok_and(|said| said.status == 200)
    });
    let mut admin = Client::connect(cluster.ports()[0]);
    admin.check(&[
        ("AUTH pw", "+OK"),
        ("ACL SETUSER app on >pw ~* &* +@all -@admin -@dangerous", "+OK"),
        ("ACL SETUSER operator on >pw +config|set", "+OK"),
    ]);
    let put = |login: &str| {
        let encoded = format!("Basic {}", STANDARD.encode(login));
        let headers = [("Authorization", &*encoded), ("Content-Type", "application/json")];
        http::call(cluster.http(0), "PUT", "/log-level", &headers, "{\"level\":\"info\"}").status
    };
    for (login, status) in [
        ("default:pw", 200),
        (":pw", 200),
        ("operator:pw", 200),
        ("app:pw", 403),
        ("operator:wrong", 401),
        ("nobody:pw", 401),
    ] {
        assert_eq!(put(login), status, "{login}");
    }
}

#[test]
fn a_restarted_node_accepts_a_user_created_while_it_was_down() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    let ports = cluster.ports();
    for round in 0..5 {
        cluster.kill(2);
        cluster.leader();
        assert_eq!(Client::connect(ports[0]).ask(&format!("ACL SETUSER ann{round} on >pw ~* +@all")), "+OK");
        cluster.launch(2);
        wait_for("the node to listen", || TcpStream::connect(("127.0.0.1", ports[2])).is_ok());
        assert_eq!(Client::connect(ports[2]).ask(&format!("AUTH ann{round} pw")), "+OK");
    }
}

#[test]
fn a_restarted_node_enforces_revocations_made_while_it_was_down() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    let ports = cluster.ports();
    let late = (cluster.leader() + 1) % 3;
    let others: Vec<usize> = (0..3).filter(|index| *index != late).collect();
    let mut admin = Client::connect(ports[others[0]]);
    admin.check(&[("ACL SETUSER ann on >old ~* +@all", "+OK"), ("SET key value", "+OK")]);
    cluster.settle();
    cluster.stop(late);
    admin.check(&[
        ("ACL SETUSER ann resetpass >new", "+OK"),
        ("ACL SETUSER default resetpass >new", "+OK"),
        ("SET key secret", "+OK"),
    ]);
    for index in &others {
        cluster.signal(*index, Signal::SIGSTOP);
    }
    cluster.launch(late);
    wait_for("the node to listen", || TcpStream::connect(("127.0.0.1", ports[late])).is_ok());
    let [mut ann, mut default, mut writer] = [(); 3].map(|()| Client::connect(ports[late]));
    // The node serves local commands, but cannot reach its peers.
    ann.check(&[("AUTH ann old", "+OK"), ("PING", "+PONG")]);
    let began = Instant::now();
    default.check(&[("RAFT.READ EVENTUAL GET key", "\"value\"")]);
    assert!(began.elapsed() < Duration::from_secs(2), "what is old is there at once");
    ann.say("GET key");
    default.say("RAFT.READ LINEARIZABLE GET key");
    writer.say("SET key x");
    for index in &others {
        cluster.signal(*index, Signal::SIGCONT);
    }
    assert!(closes(&mut ann), "her password is another one");
    for client in [&mut default, &mut writer] {
        assert_eq!(format!("{:?}", client.receive()), "-NOAUTH Authentication required.");
    }
    assert_eq!(admin.ask("GET key"), "\"secret\"");
}

#[test]
fn a_user_with_key_patterns_lists_only_its_own_keys() {
    engine::on_each(|engine| {
        let cluster = Cluster::start(&[engine]);
        let mut admin = cluster.client(0);
        admin.pipeline(&Vec::from_iter((0..200).map(|number| format!("SET {{s}}other:{number} 1"))));
        admin.check(&[("ACL SETUSER shop on >pw ~shop:* +@all", "+OK")]);
        let mut shop = login(cluster.ports()[0], "shop");
        shop.check(&[
            ("KEYS *", "[]"),
            ("EVAL return(redis.call('RANDOMKEY')==false) 0", ":1"),
            ("SET shop:{s} 1", "+OK"),
        ]);
        let (key, keys) = (r#""shop:{s}""#, r#"["shop:{s}"]"#);
        let slot = admin.ask("CLUSTER KEYSLOT s").replace(':', "");
        shop.check(&[
            ("KEYS *", keys),
            ("RAFT.READ eventual KEYS *", keys),
            ("SCAN 0 COUNT 1000", &format!(r#"["0", {keys}]"#)),
            ("RANDOMKEY", key),
            (&format!("CLUSTER GETKEYSINSLOT {slot} 1000"), keys),
            ("EVAL return(redis.call('KEYS','*')) 0", keys),
            ("EVAL_RO return(redis.call('RANDOMKEY')) 0", key),
        ]);
        // With a write, a transaction runs in the log.
        for first in ["EXISTS shop:{s}", "INCRBY shop:{s} 0"] {
            let replies = shop.pipeline(&["MULTI", first, "KEYS *", "RANDOMKEY", "EXEC"]);
            assert_eq!(format!("{:?}", replies[4]), format!("[:1, {keys}, {key}]"));
        }
        let nested = shop.ask("RAFT.IF shop:none 0 KEYS *");
        assert!(nested.starts_with("-NOPERM"), "{nested}");

        shop.call_ok(&[b"HELLO", b"3"]);
        shop.check(&[("CLIENT TRACKING ON BCAST", "+OK")]);
        admin.check(&[("MSET other 1 shop:{s} 2", "+OK")]);
        assert_eq!(format!("{:?}", shop.receive().items()[1]), keys);

        admin.check(&[
            ("CONFIG SET notify-keyspace-events E$", "+OK"),
            ("ACL SETUSER shop &*", "+OK"),
            ("ACL SETUSER listener on >pw &* +subscribe", "+OK"),
        ]);
        let mut listeners = ["shop", "listener"].map(|user| login(cluster.ports()[0], user));
        listeners.iter_mut().for_each(|listener| drop(listener.ask("SUBSCRIBE __keyevent@0__:set")));
        admin.check(&[("MSET other 1 shop:{s} 2", "+OK")]);
        let first = listeners.map(|mut listener| format!("{:?}", listener.receive().items()[2]));
        assert_eq!(first, [key, r#""other""#]);
    });
}
