//! The options and the slow log of all nodes, in one place.

use serde_json::json;
use tests::ask::wait_for;
use tests::cli::{self, assert_exits, succeeded, text};
use tests::cluster::{Cluster, SECRET};
use tests::engine::Engine::{Embedded, StandIn};

#[test]
fn a_setting_survives_restarts_and_reaches_a_node_that_was_away() {
    let mut cluster = Cluster::start(&[Embedded, StandIn, Embedded]);
    let get = |cluster: &Cluster| cli::json(cluster.ctl(0, "config get limits.max_clients --json"));
    let own = get(&cluster);
    cluster.stop(2);
    cluster.leader();
    succeeded(cluster.ctl(1, "config set maxclients 77"));
    assert_eq!(get(&cluster)["silent"], json!([3]));
    cluster.kill_all();
    cluster.launch_all();
    wait_for("the setting", || {
        get(&cluster)["options"] == json!({ "limits.max_clients": { "77": [1, 2, 3] } })
    });
    assert!(cluster.client(0).ask("CONFIG SET maxclients 78").contains("it is set for the whole cluster"));
    succeeded(cluster.ctl(2, "config set maxclients default"));
    assert_eq!(get(&cluster), own);

    succeeded(cluster.ctl(0, "config set log.level off"));
    cluster.run(2, "CONFIG SET timeout 98765");
    succeeded(cluster.ctl(0, "config set log.level default"));
    cluster.run(2, "CONFIG SET limits.max_pipeline 777");
    cluster.wait_for_log(2, "limits.max_pipeline = 777");
    assert!(!cluster.log(2).contains("limits.idle_timeout"));
}

#[test]
fn a_setting_that_cannot_be_shared_is_refused() {
    let cluster = Cluster::start(&[Embedded]);
    for (line, reason) in [
        ("set node.threads 3", "change it in each node's configuration"),
        ("set requirepass hunter2", "must not hold a secret"),
        ("set cluster.size 3", "before it has data"),
        ("set limits.max_clients many", "must be"),
        ("set nothing 1", "there is no such option"),
        ("get nothing", "no option matches"),
    ] {
        assert_exits(&cluster.ctl(0, &format!("config {line}")), 1, reason);
    }
    assert_eq!(cli::json(cluster.ctl(0, "config get --json"))["cluster_wide"], json!([]));
    let all = succeeded(cluster.ctl(0, "config get"));
    assert!(all.contains("cluster.secret") && !all.contains(SECRET));
}

#[test]
fn health_reports_options_that_differ() {
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[]);
    cluster.nodes[2].set("raft.consistency", "eventual");
    cluster.nodes[1].set("cluster.routing", "forward");
    cluster.form();
    wait_for("the majority's value", || cluster.client(2).ask("RAFT.CONSISTENCY").contains("linearizable"));
    let health = cluster.ctl(0, "health");
    let conflict =
        r#"is "eventual" on node 3, but "linearizable" on nodes 1, 2; all nodes use "linearizable""#;
    assert!(health.status.code() == Some(2) && text(&health).contains(conflict), "{health:?}");
    cluster.run(0, "CONFIG SET raft.consistency linearizable");
    assert!(succeeded(cluster.ctl(0, "health")).contains("options-differ (info): cluster.routing"));
    cluster.restart(2);
    cluster.connect(2);
    assert!(cluster.client(2).ask("RAFT.CONSISTENCY").contains("linearizable"));
}

#[test]
fn a_decisive_option_changes_on_all_nodes_once_a_majority_has_it() {
    let mut cluster = Cluster::start(&[Embedded; 3]);
    let has = |cluster: &Cluster, index, value: &str| {
        cluster.client(index).ask("CONFIG GET maxmemory") == format!("[\"maxmemory\", \"{value}\"]")
    };
    for (index, expected) in [(0, "0"), (1, "1073741824")] {
        cluster.nodes[index].set("limits.max_data_bytes", "1GiB");
        cluster.restart(index);
        cluster.connect(index);
        wait_for(expected, || (0..3).all(|index| has(&cluster, index, expected)));
    }
    // The overruled node has the value from its start, also without the others.
    (0..3).for_each(|index| cluster.stop(index));
    cluster.launch(2);
    wait_for("the stored value", || cluster.status(2).is_some() && has(&cluster, 2, "1073741824"));
}

#[test]
fn the_slow_log_names_a_script_that_was_sent_to_another_node() {
    const SCRIPT: &str = "for i = 1, 5e7 do end return redis.call([[INCR]], KEYS[1])";
    let cluster = Cluster::start(&[Embedded; 3]);
    let waiting = cluster.leader();
    let (scripted, third) = ((waiting + 1) % 3, (waiting + 2) % 3);
    let (mut script, mut writer) = (cluster.client(scripted), cluster.client(waiting));
    script.send(&[b"EVAL", SCRIPT.as_bytes(), b"1", b"n"]);
    while writer.pipeline(&["SET k v", "GET n"])[1].bytes().is_none() {}
    assert_eq!(script.receive().integer(), Some(1));

    let cause = format!(" ms for EVAL {SCRIPT})");
    assert!(writer.ask("SLOWLOG GET 128").contains(&cause));
    let merged = cli::json(cluster.ctl(third, "slowlog --count 128 --json"));
    let has = |index: usize, is: &dyn Fn(&[serde_json::Value]) -> bool| {
        let mut entries = merged["entries"].as_array().unwrap().iter();
        entries.any(|entry| entry["node"] == index + 1 && is(entry["arguments"].as_array().unwrap()))
    };
    assert!(has(scripted, &|args| args == ["EVAL", SCRIPT, "1", "n"]), "{merged}");
    assert!(
        has(waiting, &|args| args[0] == "SET" && args.last().unwrap().as_str().unwrap().ends_with(&cause))
    );
    assert!(succeeded(cluster.ctl(third, "slowlog --count 128")).contains(&cause));
}
