//! Mistakes in the configuration file.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use tests::cluster::{Cluster, binary};
use tests::engine::Engine::Embedded;

use super::{assert_says, connect, outcome, run, with_file};

const SAMPLE: &str = "the-same-random-text-on-all-nodes";

#[test]
fn mistakes_in_secrets_stop_a_new_cluster_and_only_warn_an_existing_one() {
    let cluster = "[cluster]\nmembers = [\"1=127.0.0.1:1\"]\n";
    for (mistake, cause) in [
        (&*format!("secret = \"{SAMPLE}\""), "cluster.secret: is a sample from the manual"),
        ("[listen]\npassword = \"PASSWORD\"", "listen.password: is a sample from the manual"),
        ("[listen]\npassword = \"hunter2\\n\"", "listen.password: ends in a newline"),
    ] {
        let (dir, text) = (tempfile::tempdir().unwrap(), format!("{cluster}{mistake}"));
        for verb in ["check", "serve"] {
            assert_says(run(verb, dir.path(), &text), 64, cause);
        }
        assert!(!dir.path().join("data").exists());
        assert_says(run("serve", dir.path(), cluster), 0, "stopped");
        for verb in ["check", "serve"] {
            assert_says(run(verb, dir.path(), &text), 0, cause);
        }
    }
}

#[test]
fn the_address_of_a_storage_needs_its_kind() {
    let (dir, text) = (tempfile::tempdir().unwrap(), "[storage]\naddress = \"127.0.0.1:1\"\n");
    for verb in ["check", "serve"] {
        assert_says(run(verb, dir.path(), text), 64, "storage.address: is set, but storage.kind is not");
    }
    assert!(!dir.path().join("data").exists());
    assert_says(run("check", dir.path(), format!("{text}kind = \"embedded\"")), 0, "the storage is embedded");
}

#[test]
fn a_node_with_a_sample_secret_may_join_a_cluster_but_not_found_one() {
    let mut cluster = Cluster::prepare(&[], &[("cluster.secret", SAMPLE)]);
    let index = cluster.add(Embedded);
    cluster.launch(index);
    cluster.wait_for_log(0, "ready for clients");
    let reply = connect(&cluster, index).ask("RAFT.CLUSTER INIT");
    assert!(reply.starts_with("-ERR") && reply.contains("is a sample from the manual"), "{reply}");
}

#[test]
fn every_secret_in_the_manual_and_the_examples_is_refused() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut grep = Command::new("grep");
    grep.current_dir(root).args([
        "-rhoE",
        "^(secret|password) = \"[^\"]+\"",
        "README.md",
        "docs",
        "examples",
    ]);
    let found = outcome(&mut grep).1;
    let lines: std::collections::BTreeSet<&str> = found.lines().collect();
    assert!(lines.len() >= 2, "{found}");
    let dir = tempfile::tempdir().unwrap();
    for line in lines {
        let section = if line.starts_with("secret") { "" } else { "[listen]\n" };
        let text = format!("[cluster]\nenabled = false\n{section}{line}");
        assert_says(run("check", dir.path(), text), 64, "and is public");
    }
}

#[test]
fn common_spellings_are_read_and_survive_a_rewrite() {
    let text = "\u{feff}[listen]\r\nclose_on_failure = yes # bare\r\nprotected_mode = \"No\"\r\n[limits]\r\n\
        max_data_bytes = 1TB\r\nquery_buffer_bytes = 1.5GB\r\nreply_buffer_bytes = \"512Mi\"\r\nidle_timeout = 1d\r\n\
        [raft]\r\nremove_dead_after = 0\r\nrequest_timeout = 9000ms\r\n";
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let (mut cluster, _) = with_file(1, "config", utf16);
    for _ in 0..2 {
        cluster.launch_all();
        let mut client = connect(&cluster, 0);
        for (name, value) in [
            ("listen.close_on_failure", "true"),
            ("listen.protected_mode", "false"),
            ("limits.max_data_bytes", "1024GiB"),
            ("limits.query_buffer_bytes", "1536MiB"),
            ("limits.reply_buffer_bytes", "512MiB"),
            ("timeout", "86400"),
            ("raft.request_timeout", "9s"),
            ("raft.remove_dead_after", "0s"),
        ] {
            assert_eq!(client.ask(&format!("CONFIG GET {name}")), format!("[{name:?}, {value:?}]"));
        }
        let refused = client.ask("CONFIG SET raft.remove_dead_after 3600");
        assert!(refused.contains("must be a duration with a unit"), "{refused}");
        client.check(&[("CONFIG SET maxclients 70", "+OK"), ("CONFIG REWRITE", "+OK")]);
        cluster.stop(0);
    }
}

#[test]
fn the_cause_is_named_for_a_wrong_kind_of_file() {
    let dir = tempfile::tempdir().unwrap();
    for (text, cause) in [
        (
            &b"# Redis\nrequirepass hunter2\nport 6379\n"[..],
            "cluster.conf:2: this line has the syntax of a redis.conf",
        ),
        (
            b"[limits]\nidle_timeout = 3600\n",
            "must be a duration with a unit, such as \"3600ms\" or \"3600s\"",
        ),
        (b"[node]\nid =\xc2\xa01\n", "the line has a no-break space"),
        (b"[cluster]\nenabled = no\n[listen]\npassword = \"hunter2 \"", "ends in white space"),
        (b"[node]\n# M\xfcller\n", "line 2 is not UTF-8"),
        (b"[cluster]\nsecret = \"hunter2-hunter2-hunter2\\n\"", "but it ends in a newline"),
    ] {
        let (code, said) = run("check", dir.path(), text);
        assert!(!said.contains("hunter2"), "{said}");
        assert_says((code, said), 64, cause);
    }
    let path = dir.path().join("large");
    File::create(&path).unwrap().set_len(81 << 20).unwrap();
    assert_says(
        outcome(Command::new(binary()).args(["check", "--config"]).arg(&path)),
        64,
        "larger than 4MiB",
    );
    fs::remove_file(path).unwrap();
}

#[test]
fn a_password_that_is_not_utf_8_is_not_dropped() {
    use std::os::unix::ffi::OsStrExt;
    let mut check = Command::new(binary());
    check.args(["check", "--cluster-enabled", "false"]);
    check.env("RAFT_PROXY_LISTEN_PASSWORD", std::ffi::OsStr::from_bytes(b"m\xfcller"));
    assert_says(outcome(&mut check), 64, "RAFT_PROXY_LISTEN_PASSWORD: is not UTF-8");
}

#[test]
fn output_to_a_closed_pipe_does_not_panic() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    assert_eq!(outcome(Command::new(binary()).arg("check").stdout(writer)), (141, String::new()));
}
