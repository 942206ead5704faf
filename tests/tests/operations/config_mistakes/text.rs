//! Escaping and redaction of client input in logs, HELP subcommands, and the read-only user preset.

use std::fs;
use std::process::Command;

use adapter::command::{self, Flags};
use tests::ask::wait_for;
use tests::cluster::{Cluster, binary};
use tests::engine::Engine::Embedded;
use tests::solo::Solo;

use super::{assert_says, outcome, with_file};

#[test]
fn a_failed_acl_setuser_leaves_no_password_in_the_audit_log() {
    let (mut cluster, path) = with_file(1, "audit.file", "");
    cluster.launch_all();
    let mut client = super::connect(&cluster, 0);
    let rules = [
        "<hunter2",
        "hunter2",
        "on >hunter2",
        "(>hunter2",
        "(~k >hunter2)",
        "#hunter2",
        "<': hunter2",
        "+nope",
    ];
    for rule in rules {
        let reply = client.call(&["ACL", "SETUSER", "app", rule].map(str::as_bytes));
        assert!(format!("{reply:?}").starts_with("-ERR"), "{rule}");
    }
    let log = || fs::read_to_string(&path).unwrap();
    wait_for("the last failure", || log().contains("modifier '+nope': Unknown command"));
    assert!(!log().contains("hunter2"), "{}", log());
    assert!(log().contains("'(redacted)': The password you are trying to remove"), "{}", log());
}

#[test]
fn a_script_cannot_forge_a_log_line() {
    let node = Solo::start(&[]);
    let script = r"redis.log(redis.LOG_WARNING, 'one\nERROR forged\rend')";
    node.client().call(&["EVAL", script, "0"].map(str::as_bytes));
    wait_for("the line", || node.log().contains("forged"));
    assert!(node.log().contains(r"one\nERROR forged\rend"), "{}", node.log());
}

#[test]
fn every_container_command_has_a_help_subcommand() {
    let cluster = Cluster::start(&[Embedded]);
    let mut client = super::connect(&cluster, 0);
    let is_container =
        |spec: &&adapter::Spec| !spec.subcommands.is_empty() && !spec.flags.has(Flags::INTERNAL);
    for spec in command::all().filter(is_container) {
        let help = client.ask(&format!("{} HELP", spec.name));
        assert!(help.starts_with('['), "{}: {help}", spec.name);
        for sub in spec.subcommands.iter().filter(|_| spec.name.starts_with("raft.")) {
            assert!(help.contains(&sub.name.to_uppercase()), "{}: {help}", sub.name);
        }
    }
    assert!(client.ask("RAFT.DEBUG HELP").contains("USED_NODE_IDS"));
}

#[test]
#[ignore = "make test-all: needs client libraries"]
fn a_read_only_user_can_use_every_kind_of_redis_py_client() {
    const PROGRAM: &str = "
import sys, redis
port, login = int(sys.argv[1]), dict(username='reader', password=sys.argv[2])
single = redis.Redis(port=port, host='127.0.0.1', **login)
cluster = redis.RedisCluster('127.0.0.1', port, **login)
sentinel = redis.Sentinel([('127.0.0.1', port)], sentinel_kwargs=login, **login).master_for('mymaster')
for client in single, cluster, sentinel:
    assert client.pipeline().get('k').execute() == [b'v']
    try:
        client.pipeline().set('k', 'w').execute()
    except redis.RedisError as error:
        print('refused' if 'no permissions' in str(error) else error)
";
    let cluster = Cluster::start(&[Embedded]);
    super::connect(&cluster, 0).check(&[("SET k v", "+OK")]);
    let port = cluster.nodes[0].port.to_string();
    let mut ctl = Command::new(binary());
    ctl.args([
        "ctl",
        "--json",
        "--addr",
        &format!("127.0.0.1:{port}"),
        "user",
        "add",
        "reader",
        "--read-only",
    ]);
    let added: serde_json::Value = serde_json::from_slice(&ctl.output().unwrap().stdout).unwrap();
    let mut python = Command::new(tests::env::python());
    python.args(["-c", PROGRAM, &port, added["password"].as_str().unwrap()]);
    assert_says(outcome(&mut python), 0, "refused\nrefused\nrefused\n");
}
