//! Authentication as the ACL user that a client certificate names.

use std::fs::File;
use std::net::TcpStream;
use std::process::{Command, Stdio};

use tests::ask::wait_for;
use tests::certificates::Certificates;
use tests::cluster::{Cluster, binary};
use tests::engine::Engine::Embedded;
use tests::ports;

const NO_AUTH: &str = "NOAUTH Authentication required.";

/// Starts three nodes, and issues certificates for `names`, which need not be existing users.
fn start(certificates: &Certificates, names: &[&str]) -> Cluster {
    names.iter().for_each(|name| certificates.issue(name, None));
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[]).with_http();
    let settings = [
        ("tls.mode", "allow"),
        ("tls.auth_clients_user", "CN"),
        ("tls_http.mode", "require"),
        ("tls_http.auth_clients_user", "CN"),
    ];
    certificates.give(&mut cluster, &settings);
    let audit = cluster.dir().join("audit.log");
    cluster.nodes[0].set("audit.file", audit.to_str().unwrap());
    cluster.form();
    cluster.client(1).check(&[
        ("ACL SETUSER root on ~* &* +@all", "+OK"),
        ("ACL SETUSER app on ~app:* +@all -@admin", "+OK"),
        ("ACL SETUSER gone off ~* +@all", "+OK"),
        ("ACL SETUSER spiffe://test/app on ~* +@all", "+OK"),
        ("ACL SETUSER default resetpass >secret", "+OK"),
    ]);
    cluster
}

#[test]
fn a_client_certificate_authenticates_its_user_on_every_node() {
    let certificates = Certificates::new();
    let uris = ["spiffe://test/nobody", "spiffe://test/app"].map(str::to_owned);
    certificates.write("by-uri", &certificates.authority.issue("root", &uris, None).unwrap());
    let cluster = start(&certificates, &["root", "app", "gone", "nobody", "default"]);
    for port in cluster.ports() {
        let ask = |name: &str, command: &str| certificates.ask(port, name, command);
        assert_eq!(ask("app", "ACL WHOAMI"), "app");
        assert_eq!(ask("app", "SET app:1 x"), "OK");
        assert_eq!(ask("app", "SET other x"), "NOPERM No permissions to access a key");
        assert_eq!(ask("default", "ACL WHOAMI"), "default", "also where it has a password");
        for nobody in ["gone", "nobody"] {
            assert_eq!(ask(nobody, "GET app:1"), NO_AUTH, "{nobody}");
        }
        // The client is authenticated before its first request, so the limits for unauthenticated requests do not
        // apply.
        let mut app = certificates.redis(port, Some("app"));
        assert_eq!(app.ask(&format!("SET app:1 {}", "x".repeat(100_000))), "+OK");
        app.check(&[
            ("RESET", "+RESET"),
            ("GET app:1", &format!("-{NO_AUTH}")),
            ("AUTH secret", "+OK"),
            ("ACL WHOAMI", "\"default\""),
        ]);
    }

    let port = cluster.nodes[0].port;
    let told = certificates.ask(port, "root", "ACL LOG");
    assert!(told.contains("tls-cert") && told.contains("nobody") && told.contains("gone"), "{told}");
    assert!(certificates.ask(port, "root", "INFO stats").contains("acl_access_denied_tls_cert:2"));
    let audit = std::fs::read_to_string(cluster.dir().join("audit.log")).unwrap();
    for (user, what, outcome) in
        [("app", "certificate of app", "done"), ("(unknown)", "certificate of gone", "failed")]
    {
        let line = audit.lines().find(|line| line.contains(what)).unwrap_or_else(|| panic!("{audit}"));
        let line: serde_json::Value = serde_json::from_str(line).unwrap();
        assert_eq!((&line["event"], &line["user"]), (&"login".into(), &user.into()), "{line}");
        assert_eq!(line["outcome"], outcome, "{line}");
    }

    let set =
        |value: &str| certificates.ask(port, "by-uri", &format!("CONFIG SET tls-auth-clients-user {value}"));
    assert_eq!(set("URI"), "OK", "it is still a root");
    assert_eq!(certificates.ask(port, "by-uri", "ACL WHOAMI"), "spiffe://test/app");
    assert_eq!(certificates.ask(port, "app", "ACL WHOAMI"), NO_AUTH);
    assert_eq!(set("off"), "OK");
    assert_eq!(certificates.ask(port, "by-uri", "ACL WHOAMI"), NO_AUTH);
}

#[test]
fn a_restarted_node_accepts_certificates_of_users_added_while_it_was_down() {
    let certificates = Certificates::new();
    let mut cluster = start(&certificates, &["root", "new"]);
    let ports = cluster.ports();
    cluster.kill(2);
    wait_for("the others to go on", || {
        certificates.ask(ports[0], "root", "ACL SETUSER new on ~* +@all") == "OK"
    });
    cluster.launch(2);
    wait_for("the node to listen", || TcpStream::connect(("127.0.0.1", ports[2])).is_ok());
    assert_eq!(certificates.ask(ports[2], "new", "ACL WHOAMI"), "new");
}

#[test]
fn the_example_in_the_security_manual_works() {
    let text = include_str!("../../../../docs/tls.md");
    let lines = text.split("```bash\n").nth(1).unwrap().split("```").next().unwrap();
    let port = ports::free().to_string();
    let lines = lines
        .replace("raft-proxy", &binary().display().to_string())
        .replace(" serve ", &format!(" serve --listen-resp 127.0.0.1:{port} "))
        .replace("-p 6400 ", &format!("-p {port} "));
    // Unlike a person typing the commands, the script must wait for the node to start.
    let (before, after) = lines.split_at(lines.find("as admin").unwrap());
    let waits = "trap 'kill $!' EXIT; until as admin PING >/dev/null 2>&1; do sleep 0.05; done";
    let dir = tempfile::tempdir().unwrap();
    let mut shell = Command::new("bash");
    shell.args(["-c", &format!("{before}{waits}\n{after}")]).current_dir(&dir);
    // Use a file: the background node would keep a pipe open.
    let output = dir.path().join("output");
    let status = shell.stdout(File::create(&output).unwrap()).stderr(Stdio::null()).status().unwrap();
    let said = std::fs::read_to_string(output).unwrap();
    assert!(
        said.trim_end().ends_with("OK\nOK\nOK\nOK\nNOPERM No permissions to access a key"),
        "{status}: {said}"
    );
}

#[test]
#[ignore = "make test-all: needs curl"]
fn a_certificate_grants_its_users_permissions_over_http_but_not_cross_site() {
    let certificates = Certificates::new();
    let cluster = start(&certificates, &["root", "app", "nobody"]);
    let put = |index: usize, name: &str, header: &str| {
        let address = format!("https://{}/log-level", cluster.http(index));
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--output", "/dev/null", "--write-out", "%{http_code}", "--request", "PUT"])
            .args(["--header", "Content-Type: application/json", "--data", r#"{"level":"info"}"#])
            .args(["--header", header, "--cacert"])
            .arg(certificates.file("ca"))
            .arg("--cert")
            .arg(certificates.file(name))
            .arg("--key")
            .arg(certificates.file(&format!("{name}-key")));
        String::from_utf8(curl.arg(address).output().unwrap().stdout).unwrap()
    };
    for index in 0..3 {
        for (name, status) in [("root", "200"), ("app", "403"), ("nobody", "401")] {
            assert_eq!(put(index, name, "Accept: */*"), status, "{name}");
        }
        // A browser presents the certificate for cross-site requests too.
        for header in ["Origin: https://elsewhere.example", "Host: elsewhere.example"] {
            assert_eq!(put(index, "root", header), "403", "{header}");
        }
        // The Authorization header takes precedence over the certificate.
        assert_eq!(put(index, "root", "Authorization: Bearer wrong"), "401");
        assert_eq!(put(index, "app", "Authorization: Bearer secret"), "200");
    }
}
