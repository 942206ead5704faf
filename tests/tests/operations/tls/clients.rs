//! Client certificate verification, with TLS required on every port.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Command, Output};

use tests::ask::wait_for;
use tests::certificates::Certificates;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tls::issue::Authority;

fn answer(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

#[test]
#[ignore = "make test-all: needs curl"]
fn only_clients_with_a_certificate_from_the_ca_are_accepted() {
    let certificates = Certificates::new();
    certificates.issue("client", None);
    let strangers = Authority::new("somebody else").unwrap();
    certificates.write("other-ca", strangers.issued());
    certificates.write("stranger", &strangers.issue("stranger", &[], None).unwrap());

    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &[]).with_http();
    certificates.give(
        &mut cluster,
        &[("tls.mode", "require"), ("tls_http.mode", "require"), ("tls_raft.mode", "require")],
    );
    let audit = cluster.dir().join("audit.log");
    cluster.nodes[1].set("audit.file", audit.to_str().unwrap());
    cluster.launch_each();
    let port = cluster.nodes[1].port;
    let set = || answer(&certificates.redis_cli(port, ("ca", Some("client")), &["SET", "key", "value"]));
    wait_for("a leader over TLS", || set() == "OK");
    let read = certificates.redis_cli(cluster.nodes[2].port, ("ca", Some("client")), &["GET", "key"]);
    assert_eq!(answer(&read), "value");

    // A client gets no data if it has no certificate, has an untrusted one, or trusts another CA.
    for (ca, client) in [("ca", None), ("ca", Some("stranger")), ("other-ca", Some("client"))] {
        let refused = certificates.redis_cli(port, (ca, client), &["GET", "key"]);
        assert!(!answer(&refused).contains("value"), "{ca} {client:?}: {refused:?}");
    }
    wait_for("the audit log to tell of them", || {
        std::fs::read_to_string(&audit).is_ok_and(|text| text.contains("\"event\":\"tls\""))
    });
    // A plaintext client gets no reply.
    let mut plain = TcpStream::connect(("127.0.0.1", port)).unwrap();
    plain.write_all(b"GET key\r\n").unwrap();
    let mut heard = Vec::new();
    // A reset is as acceptable as EOF.
    let _ = plain.read_to_end(&mut heard);
    assert!(heard.is_empty(), "{heard:?}");

    let http = |client: &[&str]| {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--max-time", "10", "--cacert"]).arg(certificates.file("ca")).args(client);
        curl.arg(format!("https://{}/livez", cluster.http(0))).output().unwrap()
    };
    let (client, key) = (certificates.file("client"), certificates.file("client-key"));
    let own = ["--cert", client.to_str().unwrap(), "--key", key.to_str().unwrap()];
    assert!(http(&own).status.success(), "{:?}", http(&own));
    assert!(!http(&[]).status.success());

    let status = Command::new(tests::cluster::binary())
        .args(["status", "--addr", &format!("127.0.0.1:{port}"), "--cacert"])
        .arg(certificates.file("ca"))
        .args(own)
        .output()
        .unwrap();
    assert!(status.status.success(), "{status:?}");
}
