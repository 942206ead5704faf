//! `GET /metrics/history`.

use std::fs;

use serde_json::{Value, json};
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;
use tests::http;
use tests::solo::Solo;

const OFTEN: (&str, &str) = ("metrics.history_interval", "100ms");

/// The times and values of the series that has these labels.
fn samples(address: &str, query: &str, labels: Value) -> Vec<(f64, f64)> {
    let answer = http::get(address, &format!("/metrics/history?{query}"));
    assert_eq!(answer.status, 200, "{}", answer.body);
    let history = answer.json();
    let series = history["series"].as_array().unwrap().iter().find(|series| series["labels"] == labels);
    series.map_or_else(Vec::new, |series| serde_json::from_value(series["values"].clone()).unwrap())
}

#[test]
fn the_history_survives_a_crash_and_is_queried_by_range_and_step() {
    let mut cluster = Cluster::prepare(&[Embedded], &[OFTEN]).with_http();
    let address = cluster.http(0).to_owned();
    let echoes = |more: &str| {
        samples(&address, &format!("name=raft_proxy_commands_total&{more}"), json!({"cmd": "echo"}))
    };
    let run = |cluster: &mut Cluster, count: u8| {
        cluster.launch_all();
        let mut client = cluster.connect(0);
        (0..count).for_each(|_| ask::<()>(&mut client, "ECHO x").unwrap());
        wait_for("the count to be sampled", || {
            echoes("").last().is_some_and(|last| last.1 == f64::from(count))
        });
        echoes("").pop().unwrap().0
    };
    let first = run(&mut cluster, 7);
    cluster.kill(0);
    let second = run(&mut cluster, 3);

    assert_eq!(echoes(&format!("to={first}&step=1d")), [(first, 7.0)]);
    assert_eq!(echoes(&format!("from={second}&to={second}")), [(second, 3.0)]);
    assert_eq!(echoes(&format!("from=-1h&to={second}&step=7200")), [(second, 3.0)]);
    assert_eq!(echoes("from=-3d&to=-2d"), []);
    assert!(echoes("step=1ms").is_sorted_by(|a, b| a.0 < b.0));

    cluster.run(0, "SET k v");
    for (name, labels) in [
        ("raft_proxy_write_duration_seconds_bucket", json!({"le": "+Inf"})),
        ("raft_proxy_command_duration_seconds_count", json!({"cmd": "set"})),
        ("raft_proxy_is_leader", json!({})),
    ] {
        let last = || samples(&address, &format!("name={name}"), labels.clone()).pop();
        wait_for(name, || last().is_some_and(|last| last.1 == 1.0));
    }
}

#[test]
fn an_invalid_query_gets_a_descriptive_error() {
    let node = Solo::start(&[]);
    for (query, status, part) in [
        ("", 200, "raft_proxy_term"),
        ("step=5m", 400, "name is missing"),
        ("name=../identity", 404, "there is no metric"),
        ("name=raft_proxy_write_duration_seconds", 400, "append _count"),
        ("name=raft_proxy_term&from=yesterday", 400, "from must be a Unix time in seconds"),
        ("name=raft_proxy_term&to=1800000000000", 400, "to must be a Unix time in seconds"),
        ("name=raft_proxy_term&from=NaN", 400, "from must be"),
        ("name=raft_proxy_term&from=-1h&to=-2h", 400, "from must not be after to"),
        ("name=raft_proxy_term&step=0", 400, "step must be"),
        ("name=raft_proxy_term&start=1", 400, "has no argument"),
    ] {
        let answer = http::get(&node.http, &format!("/metrics/history?{query}"));
        assert!(answer.status == status && answer.body.contains(part), "{query}: {answer:?}");
    }
    let off = Solo::start(&[("metrics.history_retention", "0s")]);
    assert!(
        http::get(&off.http, "/metrics/history?name=raft_proxy_term").body.contains("the history is off")
    );
}

#[test]
fn an_unwritable_history_logs_one_warning_and_resumes() {
    let mut cluster = Cluster::prepare(&[Embedded], &[OFTEN]).with_http();
    let directory = cluster.nodes[0].dir.join("data/metrics");
    fs::create_dir_all(directory.parent().unwrap()).unwrap();
    fs::write(&directory, "in the way").unwrap();
    cluster.launch_all();
    let warnings = || cluster.log(0).matches("the metric history cannot be written").count();
    wait_for("the warning", || warnings() > 0);
    cluster.run(0, "SET k v");
    fs::remove_file(&directory).unwrap();
    wait_for("a sample", || !samples(cluster.http(0), "name=raft_proxy_term", json!({})).is_empty());
    assert_eq!(warnings(), 1);
}
