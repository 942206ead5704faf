//! The console's server side: assets, per-user state, the timeline and changes. The page itself is tested in a browser
//! by `make test-console`.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;
use tests::http::{self, Answer};

fn start(nodes: usize, settings: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::prepare(&vec![Embedded; nodes], settings).with_http();
    cluster.launch_all();
    (0..nodes).for_each(|index| cluster.wait_until_ready(index));
    cluster
}

/// A request as the console sends it for `user:password`.
fn call_as(address: &str, login: &str, (method, path): (&str, &str), body: &str) -> Answer {
    let login = format!("Basic {}", STANDARD.encode(login));
    http::call(address, method, path, &[("Authorization", &login), ("X-Requested-With", "console")], body)
}

/// Whether a node's timeline has these events in this order, each with at least the given fields.
fn has_events(cluster: &Cluster, index: usize, wanted: &[Value]) -> bool {
    let timeline = http::get(cluster.http(index), "/cluster/events").json();
    let mut events = timeline["events"].as_array().unwrap().iter();
    wanted.iter().all(|wanted| {
        events.any(|event| wanted.as_object().unwrap().iter().all(|(field, value)| event[field] == *value))
    })
}

#[test]
fn every_file_is_served_under_a_strict_policy_even_before_the_node_has_a_cluster() {
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[]).with_http();
    cluster.launch(0);
    let address = cluster.http(0);
    wait_for("the listener", || http::try_get(address, "/livez").is_ok());
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../proxy/console");
    let files =
        [source.clone(), source.join("vendor")].into_iter().flat_map(|dir| fs::read_dir(dir).unwrap());
    for file in
        files.map(|file| file.unwrap().path()).filter(|file| file.is_file() && !file.ends_with("types.d.ts"))
    {
        let path = format!("/ui/{}", file.strip_prefix(&source).unwrap().display());
        assert!(http::get(address, &path).body == fs::read_to_string(&file).unwrap(), "{path}");
    }
    for path in ["/ui", "/ui/"] {
        let page = http::get(address, path);
        assert_eq!((page.status, page.header("content-type")), (200, Some("text/html; charset=utf-8")));
        let policy = page.header("content-security-policy").unwrap();
        for rule in
            ["default-src 'none'", "script-src 'self';", "frame-ancestors 'none'", "trusted-types 'none'"]
        {
            assert!(policy.contains(rule), "{policy}");
        }
    }
    for (path, status) in [("/ui/nothing.mjs", 404), ("/ui/../Cargo.toml", 404), ("/ui/state", 503)] {
        assert_eq!(http::get(address, path).status, status, "{path}");
    }
    assert_eq!(http::call(address, "POST", "/ui/main.mjs", &[], "").status, 405);
}

#[test]
fn each_user_sees_and_changes_only_what_the_acl_allows() {
    let directory = tempfile::tempdir().unwrap();
    let audit = directory.path().join("audit.log");
    let cluster = start(1, &[("log.slow_command_us", "0"), ("audit.file", audit.to_str().unwrap())]);
    let (address, mut client) = (cluster.http(0), cluster.connect(0));
    for line in [
        "SET private-key private-value",
        "ACL SETUSER admin on >pw +@all ~*",
        "ACL SETUSER reader on >pw +@read +info ~*",
        "ACL SETUSER adder on >pw +raft.node|add",
    ] {
        ask::<()>(&mut client, line).unwrap();
    }
    let state = ("GET", "/ui/state?slow_log");
    let anonymous = |headers: &[(&str, &str)]| http::call(address, state.0, state.1, headers, "");
    let has_data = |answer: &Answer| answer.body.contains("private-");
    wait_for("the slow log", || has_data(&anonymous(&[])));
    // Without a password, a page that has rebound its name to this node must not read keys.
    for header in
        [("Host", "other.example"), ("Origin", "http://other.example"), ("Sec-Fetch-Site", "same-site")]
    {
        let answer = anonymous(&[header]);
        assert!(!has_data(&answer) && answer.json()["denied"]["SLOWLOG GET"].is_string(), "{answer:?}");
    }

    // The rules of `default` apply even while it needs no password.
    ask::<()>(&mut client, "ACL SETUSER default -slowlog -raft.transfer_leader").unwrap();
    assert!(!has_data(&anonymous(&[])));
    assert_eq!(http::call(address, "PUT", "/cluster/leader", &[], r#"{"id": 1}"#).status, 403);

    ask::<()>(&mut client, "ACL SETUSER default resetpass >secret").unwrap();
    for answer in [anonymous(&[]), call_as(address, "admin:wrong", state, "")] {
        assert_eq!(answer.json(), json!({ "user": null }));
    }
    let admin = call_as(address, "admin:pw", state, "");
    assert!(has_data(&admin) && admin.json()["denied"] == json!({}), "{admin:?}");
    let reader = call_as(address, "reader:pw", state, "").json();
    assert_eq!(reader["user"], json!({ "name": "reader", "method": "password" }));
    assert_eq!((&reader["cluster"]["node"]["id"], &reader["slow_log"]), (&json!(1), &Value::Null));
    assert_eq!(reader["denied"].as_object().unwrap().len(), 7, "{reader}");
    assert_eq!(call_as(address, "adder:pw", state, "").json()["cluster"], Value::Null);

    for (login, request, body, status) in [
        ("reader:pw", ("PUT", "/cluster/leader"), r#"{"id": 9}"#, 403),
        ("admin:pw", ("PUT", "/cluster/leader"), r#"{"id": 9}"#, 404),
        ("admin:wrong", ("PUT", "/cluster/leader"), r#"{"id": 9}"#, 401),
        ("reader:pw", ("DELETE", "/cluster/voters?id=1"), "", 403),
        ("admin:pw", ("DELETE", "/cluster/voters?id=1"), "", 409),
        ("admin:pw", ("POST", "/cluster/voters"), r#"{"id": 9}"#, 404),
        ("adder:pw", ("POST", "/cluster/members"), r#"{"raft": "nowhere"}"#, 400),
        ("adder:pw", ("POST", "/cluster/members"), r#"{"raft": "nowhere", "replaces": 1}"#, 403),
    ] {
        let answer = call_as(address, login, request, body);
        assert_eq!((answer.status, answer.header("www-authenticate")), (status, None), "{login} {request:?}");
    }
    wait_for("the sign-in in the audit log", || {
        let lines = fs::read_to_string(&audit).unwrap();
        lines
            .lines()
            .any(|line| line.contains(r#""event":"login","user":"reader""#) && line.contains("/ui/state"))
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn the_timeline_records_a_leader_kill_and_survives_a_restart() {
    let mut cluster = start(3, &[]);
    let old = cluster.leader();
    let watcher = (old + 1) % 3;
    let elected = json!({ "event": "leader" });
    let file = cluster.nodes[old].dir.join("data/metrics/events.jsonl");
    wait_for("the stored election", || {
        fs::read_to_string(&file).is_ok_and(|text| text.contains(r#""leader""#))
    });
    cluster.kill(old);
    wait_for("the next leader's election", || {
        cluster.status(watcher).is_some_and(|now| {
            let event = json!({ "event": "leader", "member": now.leader, "term": now.term });
            now.leader != Some(cluster.nodes[old].id) && has_events(&cluster, watcher, &[event])
        })
    });
    let state = |state: &str| json!({ "event": "member_state", "member": old + 1, "state": state });
    wait_for("the death", || has_events(&cluster, watcher, &[state("dead")]));
    cluster.launch(old);
    cluster.wait_until_ready(old);
    wait_for("the return", || has_events(&cluster, watcher, &[state("dead"), state("up")]));
    let started = json!({ "event": "started" });
    let both_runs = [started.clone(), elected.clone(), started, elected];
    wait_for("both runs", || has_events(&cluster, old, &both_runs));
}

fn run_as(address: &str, login: &str, body: Value) -> (u16, Value) {
    let answer = call_as(address, login, ("POST", "/ui/commands"), &body.to_string());
    (answer.status, answer.json()["replies"].take())
}

#[test]
#[ignore = "make test-all: slow"]
fn a_new_password_applies_to_the_next_request() {
    let cluster = start(3, &[]);
    let (mut client, mut other) = (cluster.connect(0), cluster.connect(1));
    ask::<()>(&mut client, "ACL SETUSER reader on >pw +get ~k").unwrap();
    ask::<()>(&mut other, "GET k").unwrap();
    ask::<()>(&mut other, "AUTH reader pw").unwrap();
    // A large user makes each reload of the users slow.
    let patterns: Vec<String> = (0..2000).map(|number| format!("~{number}:*")).collect();
    ask::<()>(&mut client, &format!("ACL SETUSER large {}", patterns.join(" "))).unwrap();
    let body = r#"{"commands": ["GET k"]}"#;
    for _ in 0..30 {
        for (rules, status) in [("resetpass >secret", 401), ("nopass", 200)] {
            ask::<()>(&mut client, &format!("ACL SETUSER default {rules}")).unwrap();
            // After a linearizable read, the other node has applied the change.
            ask::<()>(&mut other, "GET k").unwrap();
            for node in [1, 0] {
                assert_eq!(http::call(cluster.http(node), "POST", "/ui/commands", &[], body).status, status);
            }
        }
    }
}

#[test]
fn commands_run_with_the_permissions_of_their_user_and_are_audited_without_values() {
    let directory = tempfile::tempdir().unwrap();
    let audit = directory.path().join("audit.log");
    let cluster = start(1, &[("audit.file", audit.to_str().unwrap())]);
    let (address, mut client) = (cluster.http(0), cluster.connect(0));
    let body = r#"{"commands": ["SET k private-value"], "confirmed": true}"#;
    for header in [("Host", "other.example"), ("Origin", "http://other.example")] {
        assert_eq!(http::call(address, "POST", "/ui/commands", &[header], body).status, 403);
    }
    for line in ["ACL SETUSER shop on >pw +@all -select ~shop:*", "ACL SETUSER default resetpass >secret"] {
        ask::<()>(&mut client, line).unwrap();
    }
    assert_eq!(http::call(address, "POST", "/ui/commands", &[], body).status, 401);
    let write = json!(["SET shop:1 private-value"]);
    for (login, body, status) in [
        ("shop:wrong", json!({ "commands": write, "confirmed": true }), 401),
        ("shop:pw", json!({ "commands": write }), 428),
        ("shop:pw", json!({ "commands": write, "confirmed": true, "database": 1 }), 400),
        ("default:secret", json!({ "commands": write, "confirmed": true, "database": 200 }), 400),
    ] {
        assert_eq!(run_as(address, login, body).0, status, "{login}");
    }
    for line in ["", "GET \"a", "GET a\0b", "AUTH secret", "BLPOP shop:1 0", "SUBSCRIBE c", "MULTI", "SYNC"] {
        let body = json!({ "commands": [write[0], line], "confirmed": true });
        assert_eq!(run_as(address, "shop:pw", body).0, 400, "{line}");
    }
    assert_eq!(ask::<u64>(&mut client, "DBSIZE").unwrap(), 0);

    let commands = json!([write[0], "GET shop:1", "GET k", r#"EVAL "return redis.call('get', 'k')" 0"#]);
    let (_, replies) = run_as(address, "shop:pw", json!({ "commands": commands, "confirmed": true }));
    assert_eq!((&replies[0], &replies[1]), (&json!("OK"), &json!("private-value")));
    for denied in [&replies[2], &replies[3]] {
        assert!(denied["error"].as_str().unwrap().contains("No permissions to access a key"), "{denied}");
    }
    wait_for("the audit records", || {
        let lines = fs::read_to_string(&audit).unwrap();
        assert!(!lines.contains("private-value"), "{lines}");
        [("change", "db0 SET shop:1 (redacted)"), ("console", "db0 GET shop:1"), ("denied", "GET k")]
            .iter()
            .all(|(event, what)| {
                let prefix = format!(r#""event":"{event}","user":"shop""#);
                lines.lines().any(|line| line.contains(&prefix) && line.contains(what))
            })
    });
    ask::<()>(&mut client, "CONFIG SET listen.console_commands false").unwrap();
    assert_eq!(run_as(address, "default:secret", json!({ "commands": ["PING"] })).0, 403);
}

#[test]
fn a_follower_runs_commands_with_binary_arguments_and_bounded_replies() {
    let cluster = start(3, &[("cluster.routing", "redirect")]);
    let address = cluster.http((cluster.leader() + 1) % 3);
    let run = |database: u8, commands: Value| {
        run_as(address, ":", json!({ "commands": commands, "database": database, "confirmed": true }))
    };
    let commands = json!([r#"INCRBY "\xff\x00\"" 9007199254740993"#, "KEYS *", "GET missing"]);
    assert_eq!(run(3, commands), (200, json!([{ "integer": "9007199254740993" }, [r#"\xff\x00""#], null])));
    assert_eq!(run(0, json!(["KEYS *"])), (200, json!([[]])));

    let longest = (4 << 20) - "$4194292\r\n\r\n".len();
    redis::cmd("SET")
        .arg(("k", "v".repeat(longest + 1)))
        .exec(&mut cluster.connect(cluster.leader()))
        .unwrap();
    for (length, status) in [(longest - 1, 200), (longest, 200), (longest + 1, 422)] {
        assert_eq!(run(0, json!([format!("GETRANGE k 0 {}", length - 1)])).0, status, "{length}");
    }
}
