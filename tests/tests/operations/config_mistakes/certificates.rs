//! Certificate mistakes.

use std::fs;
use std::process::Command;

use nix::sys::signal::Signal;
use tests::ask::wait_for;
use tests::certificates::Certificates;
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;
use tests::http;
use tls::issue::Authority;

use super::{assert_says, connect, outcome, run};

/// The first of January 2044, when the certificates of [`Authority`] expire.
const EXPIRY: u64 = 2_335_219_200;

/// Uses `openssl` to issue a certificate for this machine that is valid for a month.
fn issue_with_openssl(certificates: &Certificates, name: &str) {
    let script = format!(
        "openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}-key.pem -subj /CN={name} \
         -addext subjectAltName=IP:127.0.0.1 | openssl x509 -req -copy_extensions copy -days 30 -CA ca.pem \
         -CAkey ca-key.pem -out {name}.pem"
    );
    let dir = certificates.file("ca").with_file_name("");
    assert_says(outcome(Command::new("sh").current_dir(dir).args(["-c", &script])), 0, "");
}

#[test]
fn check_finds_certificates_that_cannot_work() {
    let certificates = Certificates::new();
    certificates.issue("good", Some(1));
    certificates.issue("second", Some(2));
    certificates.issue_expired("expired");
    certificates.write("foreign", &Authority::new("other").unwrap().issue("foreign", &[], Some(1)).unwrap());
    certificates
        .write("elsewhere", &certificates.authority.issue("n", &["n.example".to_owned()], None).unwrap());
    fs::write(certificates.file("v1"), include_str!("version-1.pem")).unwrap();
    let text = |cert: &str, key: &str| {
        let (cert, key, ca) =
            (certificates.path(cert), certificates.path(&format!("{key}-key")), certificates.path("ca"));
        format!(
            "[cluster]\nmembers = [\"1=127.0.0.1:1\"]\n[tls_raft]\nmode = \"require\"\n\
             cert_file = {cert:?}\nkey_file = {key:?}\nca_file = {ca:?}\n"
        )
    };
    let dir = tempfile::tempdir().unwrap();
    assert_says(run("check", dir.path(), text("good", "good")), 0, "is good");
    for (cert, key, cause) in [
        ("missing", "good", "missing.pem: No such file"),
        ("good", "second", "the key does not match"),
        ("expired", "expired", "has expired on 2021-01-01"),
        ("second", "second", "is for node 2, but this is node 1"),
        ("foreign", "foreign", "not signed by a CA in ca_file"),
        ("elsewhere", "elsewhere", "not valid for name"),
        ("v1", "good", "X.509 version 1, which is not supported; issue it again"),
    ] {
        assert_says(run("check", dir.path(), text(cert, key)), 64, cause);
    }
    assert_says(run("serve", dir.path(), text("good", "good")), 0, "stopped");
    assert_says(run("check", dir.path(), text("expired", "expired")), 0, "has expired");
}

#[test]
fn every_ca_of_a_bundle_from_windows_is_trusted_unless_it_is_commented_out() {
    let (certificates, mut bundle) = (Certificates::new(), String::new());
    for name in ["first", "second", "third"] {
        let authority = Authority::new(name).unwrap();
        certificates.write(name, &authority.issue(name, &[], None).unwrap());
        bundle += &format!("\u{feff}{}", authority.issued().certificate.trim_end().replace('\n', "\r\n"));
    }
    let retired = Authority::new("retired").unwrap();
    certificates.write("retired", &retired.issue("retired", &[], None).unwrap());
    bundle += &format!("\n#{}", retired.issued().certificate.replace('\n', "\n#"));
    fs::write(certificates.file("bundle"), bundle).unwrap();
    let mut cluster = Cluster::prepare(&[Embedded], &[]);
    certificates.give(&mut cluster, &[("tls.mode", "allow"), ("tls.ca_file", &certificates.path("bundle"))]);
    cluster.launch_all();
    for name in ["first", "second", "third"] {
        assert_eq!(certificates.redis(cluster.nodes[0].port, Some(name)).ask("PING"), "+PONG", "{name}");
    }
    assert!(certificates.redis(cluster.nodes[0].port, Some("retired")).try_ask("PING").is_err());
}

#[test]
#[ignore = "make test-all: needs openssl"]
fn a_renewal_shows_without_a_tls_connection_and_an_expired_certificate_is_not_taken() {
    let certificates = Certificates::new();
    certificates.issue("client", None);
    let mut cluster = Cluster::prepare(&[Embedded], &[]).with_http();
    certificates.give(&mut cluster, &[("tls.mode", "allow"), ("tls_raft.mode", "require")]);
    cluster.launch_all();
    let mut client = connect(&cluster, 0);
    client.await_info("server", &format!("tls_raft_certificate_expiry:{EXPIRY}"));
    let expiry = |port: &str| -> u64 {
        let name = format!("raft_proxy_tls_certificate_expiry_timestamp_seconds{{port=\"{port}\"}} ");
        let metrics = http::get(cluster.http(0), "/metrics").body;
        metrics.lines().find_map(|line| line.strip_prefix(&name)).unwrap().parse().unwrap()
    };

    certificates.issue_expired("node-1");
    cluster.signal(0, Signal::SIGHUP);
    cluster.wait_for_log(0, "was reloaded");
    assert!(cluster.log(0).contains("has expired on 2021-01-01"), "{}", cluster.log(0));
    assert_eq!(certificates.redis(cluster.nodes[0].port, Some("client")).ask("PING"), "+PONG");
    assert_eq!([expiry("resp"), expiry("raft")], [EXPIRY; 2]);

    issue_with_openssl(&certificates, "node-1");
    wait_for("the new expiry", || expiry("resp") < EXPIRY && expiry("raft") < EXPIRY);
    client.await_info("server", &format!("tls_resp_certificate_expiry:{}", expiry("resp")));
}
