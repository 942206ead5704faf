//! Authentication is in effect from the first start, and is removed only on purpose.

use std::fs;
use std::process::Command;

use nix::sys::signal::Signal;
use tests::ask::{ask, wait_for};
use tests::cluster::{Cluster, binary};
use tests::engine::Engine::{Embedded, StandIn};

use super::{NO_AUTH, assert_says, connect, log_in, outcome, run, with_file};

const USERS: &str =
    "\u{feff}# Our users\r\nuser default off\r\nuser admin on >pw ~* &* +@all +sentinel # everything\r\n";
const PASSWORD: &str = "[listen]\npassword = \"pw\"\n";

fn assert_closed(cluster: &Cluster, index: usize) {
    connect(cluster, index).check(&[("SET k v", NO_AUTH), ("CONFIG GET maxclients", NO_AUTH)]);
}

#[test]
fn a_new_cluster_enforces_its_acl_file_from_the_first_connection() {
    let (mut cluster, path) = with_file(3, "listen.acl_file", USERS);
    // Alone, and after a crash before the cluster has formed.
    for _ in 0..2 {
        cluster.launch(0);
        connect(&cluster, 0).check(&[("CONFIG GET maxclients", NO_AUTH)]);
        cluster.kill(0);
    }
    // Only that node has the file.
    (1..3).for_each(|index| cluster.nodes[index].set("listen.acl_file", ""));
    cluster.launch_each();
    log_in(&cluster, 0, "admin pw").check(&[("SET k v", "+OK"), ("ACL SETUSER admin resetpass >new", "+OK")]);
    (0..3).for_each(|index| assert_closed(&cluster, index));
    // A line that has not changed undoes nothing.
    fs::write(path, format!("{USERS}user app on >app +@all\n")).unwrap();
    cluster.restart(0);
    log_in(&cluster, 0, "admin new").check(&[("AUTH app app", "+OK")]);
    assert_closed(&cluster, 0);
}

#[test]
fn a_cluster_founded_by_init_and_a_stand_alone_node_take_their_acl_file() {
    for is_clustered in [true, false] {
        let (mut cluster, _) = with_file(1, "listen.acl_file", USERS);
        cluster.nodes[0].founder = false;
        cluster.nodes[0].set("cluster.enabled", &is_clustered.to_string());
        cluster.launch(0);
        if is_clustered {
            let mut admin = connect(&cluster, 0);
            admin.check(&[("RAFT.CLUSTER INIT", NO_AUTH), ("AUTH admin pw", "+OK")]);
            assert!(admin.ask("RAFT.CLUSTER INIT").starts_with("+OK"));
        }
        log_in(&cluster, 0, "admin pw");
        cluster.stop(0);
        cluster.nodes[0].set("listen.acl_file", "");
        cluster.launch(0);
        log_in(&cluster, 0, "admin pw");
        assert_closed(&cluster, 0);
    }
}

#[test]
fn edits_of_an_acl_file_take_effect_at_a_start_or_a_reload() {
    let (ann, bob) = ("user ann on >ann +@all\n", "user bob on >bob +@all\n");
    let (mut cluster, path) = with_file(3, "listen.acl_file", [USERS, ann, bob].concat());
    cluster.launch_each();
    let mut admin = log_in(&cluster, 2, "admin pw");
    (0..2).for_each(|index| drop(log_in(&cluster, index, "admin pw")));
    admin.check(&[("ACL SETUSER eve", "+OK")]);
    fs::write(&path, [USERS, bob].concat()).unwrap();
    cluster.restart(0);
    log_in(&cluster, 0, "admin pw");
    admin.check(&[("ACL USERS", r#"["admin", "bob", "default", "eve"]"#)]);

    fs::write(&path, "").unwrap();
    cluster.signal(1, Signal::SIGHUP);
    cluster.wait_for_log(1, "the users stay as they are");
    fs::write(&path, USERS).unwrap();
    cluster.signal(1, Signal::SIGHUP);
    wait_for("the removal", || admin.ask("ACL USERS") == r#"["admin", "default", "eve"]"#);

    // What a node has saved itself is no edit.
    admin.check(&[("ACL SAVE", "+OK"), ("ACL DELUSER eve", ":1")]);
    cluster.restart(2);
    log_in(&cluster, 2, "admin pw").check(&[("ACL USERS", r#"["admin", "default"]"#)]);
}

#[test]
fn a_new_password_takes_effect_on_every_node() {
    let (mut cluster, path) = with_file(3, "config", PASSWORD);
    cluster.launch_each();
    let assert_password = |cluster: &Cluster, now: &str, before: &str| {
        for index in 0..3 {
            wait_for(now, || connect(cluster, index).ask(&format!("AUTH {now}")) == "+OK");
            assert!(log_in(cluster, index, now).ask(&format!("AUTH {before}")).starts_with("-WRONGPASS"));
        }
    };
    log_in(&cluster, 0, "pw").check(&[("CONFIG SET requirepass set", "+OK")]);
    cluster.restart(0);
    assert_password(&cluster, "set", "pw");

    log_in(&cluster, 0, "set").check(&[("ACL SETUSER default nopass", "+OK")]);
    fs::write(&path, PASSWORD.replace("pw", "reloaded")).unwrap();
    cluster.signal(1, Signal::SIGHUP);
    wait_for("a password", || connect(&cluster, 0).ask("PING") == NO_AUTH);
    assert_password(&cluster, "reloaded", "set");

    for text in [&PASSWORD.replace("pw", "restarted"), ""] {
        fs::write(&path, text).unwrap();
        cluster.restart(2);
        assert_password(&cluster, "restarted", "reloaded");
    }
}

#[test]
fn a_joining_node_does_not_apply_its_acl_file_and_says_so() {
    let mut cluster = Cluster::start(&[Embedded]);
    fs::write(cluster.dir().join("file"), USERS).unwrap();
    let joiner = cluster.add(Embedded);
    let (file, seed) = (cluster.dir().join("file"), format!("127.0.0.1:{}", cluster.nodes[0].raft_port));
    cluster.nodes[joiner].set("listen.acl_file", file.to_str().unwrap());
    cluster.nodes[joiner].set("cluster.join", &seed);
    cluster.launch(joiner);
    cluster.wait_for_log(joiner, "run ACL LOAD");
    wait_for("a write", || connect(&cluster, 0).ask("SET k v") == "+OK");
}

#[test]
fn an_unusable_acl_file_stops_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let text = "[cluster]\nenabled = false\n[listen]\nacl_file = \"users.acl\"\n";
    fs::write(dir.path().join("users.acl"), USERS).unwrap();
    assert_says(run("serve", dir.path(), text), 0, "ready for clients");
    fs::remove_file(dir.path().join("users.acl")).unwrap();
    assert_says(run("check", dir.path(), text), 64, "users.acl': No such file");
    assert_says(run("serve", dir.path(), text), 64, "users.acl': No such file");
    fs::write(dir.path().join("users.acl"), "# none\n").unwrap();
    assert_says(run("serve", dir.path(), text), 64, "users.acl defines no user");
    fs::write(dir.path().join("users.acl"), "user default on nopass +@all").unwrap();
    assert_says(
        run("serve", dir.path(), format!("{text}password = \"pw\"")),
        64,
        "contradicts listen.password",
    );
    fs::write(dir.path().join("users.acl"), "user default off\nuser app on hunter2").unwrap();
    assert_says(
        run("serve", dir.path(), text),
        64,
        "users.acl:2: Error in ACL SETUSER modifier '(redacted)'",
    );
}

#[test]
fn acl_load_without_a_default_line_keeps_the_password() {
    let (mut cluster, path) = with_file(1, "listen.acl_file", "");
    cluster.nodes[0].set("listen.password", "pw");
    cluster.launch_all();
    let mut admin = log_in(&cluster, 0, "pw");
    fs::write(&path, "user app on >app ~* +@all\n").unwrap();
    admin.check(&[("ACL LOAD", "+OK")]);
    assert_closed(&cluster, 0);
    admin.check(&[("ACL SETUSER default resetpass >new", "+OK"), ("ACL LOAD", "+OK")]);
    assert_closed(&cluster, 0);
    log_in(&cluster, 0, "new").check(&[("ACL SETUSER default off", "+OK")]);
    fs::write(&path, "").unwrap();
    assert!(log_in(&cluster, 0, "app app").ask("ACL LOAD").contains("nobody could log in"));
}

#[test]
fn a_reload_removes_the_password_only_if_the_file_says_so() {
    let (mut cluster, path) = with_file(1, "config", PASSWORD);
    cluster.nodes[0].environment.push(("RAFT_PROXY_LISTEN_PASSWORD".to_owned(), String::new()));
    cluster.launch(0);
    assert_closed(&cluster, 0);
    cluster.wait_for_log(0, "RAFT_PROXY_LISTEN_PASSWORD: is empty and is ignored");
    let mut admin = log_in(&cluster, 0, "pw");
    let reload = |text: &str, logged: &str| {
        fs::write(&path, text).unwrap();
        cluster.signal(0, Signal::SIGHUP);
        cluster.wait_for_log(0, logged);
    };
    reload("", "listen.password: is no longer set");
    assert_closed(&cluster, 0);
    reload("[listen]\npassword = \"\"\n", "was reloaded");
    connect(&cluster, 0).check(&[("SET k v", "+OK")]);
    admin.check(&[("CONFIG SET requirepass other", "+OK")]);
    reload("[limits]\nmax_clients = 77\n", "-> 77");
    assert_closed(&cluster, 0);
}

#[test]
fn reset_access_reopens_a_locked_out_cluster_once() {
    let mut cluster = Cluster::start(&[Embedded; 3]);
    let mut admin = connect(&cluster, 0);
    wait_for("a write", || admin.ask("SET k v") == "+OK");
    admin.check(&[("ACL SETUSER app on >pw ~* +@read", "+OK"), ("ACL SETUSER default off -@all", "+OK")]);
    cluster.stop(1);
    let mut reset = Command::new(binary());
    let (code, said) = outcome(reset.args(["reset-access", "--node-data-dir"]).arg(cluster.data_dir(1)));
    assert_eq!(code, 0, "{said}");
    let password = said.split_whitespace().last().unwrap();
    cluster.launch(1);
    log_in(&cluster, 1, password);
    let mut other = connect(&cluster, 2);
    wait_for("the other nodes to know it", || other.ask(&format!("AUTH {password}")) == "+OK");
    other.check(&[("GET k", "\"v\""), ("ACL SETUSER default resetpass >mine", "+OK")]);
    assert_closed(&cluster, 2);
    cluster.restart(1);
    log_in(&cluster, 1, "app pw").check(&[("AUTH mine", "+OK")]);
}

#[test]
fn the_acl_file_survives_the_adoption_of_a_kiwis_data() {
    let mut cluster = Cluster::prepare(&[StandIn], &[]);
    let path = cluster.dir().join("users.acl");
    fs::write(&path, USERS).unwrap();
    cluster.nodes[0].set("listen.acl_file", path.to_str().unwrap());
    cluster.kiwi_mut(0).launch();
    ask::<()>(&mut cluster.kiwi(0).connect(), "SET old 1").unwrap();
    cluster.launch_each();
    let mut admin = connect(&cluster, 0);
    admin.check(&[("RAFT.CLUSTER INIT ADOPT", NO_AUTH), ("AUTH admin pw", "+OK")]);
    wait_for("the data to be found", || admin.ask("RAFT.STATUS").contains("not adopted yet"));
    let adopted = admin.ask("RAFT.CLUSTER INIT ADOPT");
    assert!(adopted.starts_with("+OK"), "{adopted}");
    log_in(&cluster, 0, "admin pw").check(&[("GET old", "\"1\"")]);
    assert_closed(&cluster, 0);
}

#[test]
fn a_member_that_rejoins_after_losing_its_data_does_not_change_the_users() {
    let mut cluster = Cluster::start(&[Embedded; 3]);
    wait_for("a write", || connect(&cluster, 1).ask("SET k v") == "+OK");
    cluster.settle();
    cluster.stop(0);
    fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    let path = cluster.dir().join("file");
    fs::write(&path, USERS).unwrap();
    cluster.nodes[0].set("listen.acl_file", path.to_str().unwrap());
    cluster.launch(0);
    cluster.wait_for_log(0, "run ACL LOAD");
    wait_for("a write", || connect(&cluster, 1).ask("SET k v") == "+OK");
}
