//! `examples/monitoring` with a real Prometheus.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{Seek, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use raft_proxy::metrics::catalog;
use serde_json::Value;
use tests::ask::{ask, wait_for};
use tests::certificates::Certificates;
use tests::cluster::Cluster;
use tests::engine::Engine::{Embedded, StandIn};
use tests::process::Parent;
use tests::solo::Solo;
use tests::{http, ports};

fn example(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/monitoring").join(name)
}

fn read(name: &str) -> String {
    fs::read_to_string(example(name)).unwrap()
}

fn assert_passes(promtool: &mut Command) {
    let output = promtool.output().expect("promtool is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}

/// A Prometheus with the shipped configuration, but with a cluster's addresses and short intervals.
struct Prometheus {
    address: String,
    _process: Parent,
}

impl Prometheus {
    fn start(cluster: &Cluster) -> Self {
        let config = (0..3).fold(read("prometheus.yml").replace("10s", "500ms"), |config, index| {
            config.replace(&format!("10.0.0.{}:9640", index + 1), cluster.http(index))
        });
        fs::write(cluster.dir().join("prometheus.yml"), config).unwrap();
        fs::copy(example("alerts.yml"), cluster.dir().join("alerts.yml")).unwrap();
        let address = format!("127.0.0.1:{}", ports::free());
        let mut command = Command::new("prometheus");
        command.current_dir(cluster.dir()).args(["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]);
        command.args(["--log.level=warn", "--web.listen-address", &address]);
        let process = Parent(command.spawn().expect("prometheus is installed"));
        wait_for("Prometheus", || {
            http::try_get(&address, "/-/ready").is_ok_and(|answer| answer.status == 200)
        });
        Self { address, _process: process }
    }

    /// The series of an instant query that have a number as their value.
    fn query(&self, expression: &str) -> Vec<Value> {
        let encoded: String = expression.bytes().map(|byte| format!("%{byte:02X}")).collect();
        // The body is JSON, but may be chunked, which the tests' own client does not decode.
        let url = format!("http://{}/api/v1/query?query={encoded}", self.address);
        let output = Command::new("curl").args(["--silent", "--noproxy", "*", &url]).output().unwrap();
        let answer: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(answer["status"], "success", "{expression}: {answer}");
        let series = answer["data"]["result"].as_array().unwrap();
        series.iter().filter(|series| series["value"][1] != "NaN").cloned().collect()
    }

    fn is_active(&self, alert: &str) -> bool {
        !self.query(&format!("ALERTS{{alertname=\"KiwiRaft{alert}\"}}")).is_empty()
    }
}

/// Replaces Grafana's variables.
fn expand(expression: &str) -> String {
    expression.replace("$job", "raft-proxy").replace("$instance", ".*").replace("$__rate_interval", "1m")
}

/// The labels that a legend or a summary shows.
fn labels_in(template: &str) -> impl Iterator<Item = &str> {
    let names = template.split("{{").skip(1).filter_map(|rest| rest.split("}}").next());
    names.map(|name| name.trim().trim_start_matches("$labels."))
}

#[test]
#[ignore = "make test-all: needs Prometheus"]
fn every_alert_fires_for_its_fault_and_only_then() {
    let cases = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/operations/monitoring/alerts.test.yml");
    assert_passes(Command::new("promtool").args(["check", "config"]).arg(example("prometheus.yml")));
    assert_passes(Command::new("promtool").args(["test", "rules"]).arg(&cases));
    let names = |text: &str, key: &str| -> BTreeSet<String> {
        text.lines().filter_map(|line| Some(line.split_once(key)?.1.to_owned())).collect()
    };
    let rules = read("alerts.yml");
    assert_eq!(names(&rules, "- alert: "), names(&fs::read_to_string(cases).unwrap(), "- alertname: "));
    let words = rules.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    for name in words.filter(|word| word.starts_with("raft_proxy_")) {
        assert!(catalog::find(name.trim_end_matches("_bucket")).is_some(), "{name} is no metric");
    }
}

#[test]
#[ignore = "make test-all: needs Prometheus"]
fn a_scrape_passes_promtools_checks() {
    let node = Solo::start(&[]);
    let scrape = http::get(&node.http, "/metrics").body;
    assert!(
        scrape.contains("raft_proxy_command_duration_seconds_bucket{cmd=\"set\",le=\"+Inf\"} 1\n"),
        "{scrape}"
    );
    let mut file: File = tempfile::tempfile().unwrap();
    file.write_all(scrape.as_bytes()).and_then(|()| file.rewind()).unwrap();
    assert_passes(Command::new("promtool").args(["check", "metrics"]).stdin(file));
}

#[test]
#[ignore = "make test-all: needs Prometheus"]
fn every_query_finds_data_in_a_real_cluster_and_alerts_follow_its_failures() {
    let certificates = Certificates::new();
    let settings = [("raft.health_interval", "200ms"), ("limits.max_data_bytes", "1GiB")];
    let mut cluster = Cluster::prepare(&[StandIn, Embedded, Embedded], &settings).with_http();
    certificates.give(&mut cluster, &[("tls.mode", "allow")]);
    cluster.launch_each();
    let prometheus = Prometheus::start(&cluster);
    let mut client = cluster.connect(cluster.leader());
    // The commands are only load: their outcome does not matter.
    let mut wait_for_data = |expression: &str, labels: &[&str]| {
        wait_for(&format!("{expression} with {labels:?}"), || {
            ["SET k v", "GET k", "LPUSH k v"].iter().for_each(|line| drop(ask::<()>(&mut client, line)));
            let has_labels = |series: &Value| labels.iter().all(|label| series["metric"][label].is_string());
            prometheus.query(&expand(expression)).iter().any(has_labels)
        });
    };

    let dashboard: Value = serde_json::from_str(&read("dashboard.json")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter().filter(|panel| panel["type"] != "row");
    let targets: Vec<&Value> = panels.flat_map(|panel| panel["targets"].as_array().unwrap()).collect();
    assert!(targets.len() > 20);
    for target in targets {
        let labels: Vec<&str> = labels_in(target["legendFormat"].as_str().unwrap_or_default()).collect();
        wait_for_data(target["expr"].as_str().unwrap(), &labels);
    }
    for variable in &dashboard["templating"]["list"].as_array().unwrap()[1..] {
        let arguments = variable["query"].as_str().unwrap().strip_prefix("label_values(").unwrap();
        let (selector, label) = arguments.trim_end_matches(')').rsplit_once(", ").unwrap();
        wait_for_data(selector, &[label]);
    }

    // Without its threshold, each rule yields the labels of its summary. The audit metric appears only on a failure.
    for rule in read("alerts.yml").split("- alert: ").skip(1).filter(|rule| !rule.contains("audit_failing")) {
        let field = |key: &str| rule.lines().find_map(|line| line.trim().strip_prefix(key)).unwrap();
        let expression = field("expr: ");
        let threshold = [" == ", " > ", " < "].iter().filter_map(|operator| expression.rfind(operator)).max();
        wait_for_data(&expression[..threshold.unwrap()], &labels_in(field("summary: ")).collect::<Vec<_>>());
    }

    wait_for("no alert about availability", || {
        !["NodeDown", "MemberUnhealthy", "NoQuorum"].iter().any(|alert| prometheus.is_active(alert))
    });
    cluster.kill(2);
    wait_for("alerts about one node", || {
        prometheus.is_active("NodeDown") && prometheus.is_active("MemberUnhealthy")
    });
    cluster.kill(1);
    wait_for("the alert about the quorum", || prometheus.is_active("NoQuorum"));
}
