//! Scheduled backups, the log archive, and restores to a point in the log.

mod destination;
mod drill;
mod s3;
mod timelines;

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;
use tests::ask::{ask, wait_for};
use tests::cli::{json, stderr};
use tests::cluster::{Cluster, binary};

use super::alone;

/// The `[backup]` section of a test, and a directory for its files.
struct Archive {
    settings: Vec<(String, String)>,
    dir: TempDir,
}

impl Archive {
    /// An archive in a temporary directory, to which the log is written several times a second.
    fn new() -> Self {
        let archive = Self { settings: Vec::new(), dir: TempDir::new().unwrap() };
        let root = archive.root();
        std::fs::create_dir(&root).unwrap();
        archive.with("destination", root.to_str().unwrap()).with("log_interval", "200ms")
    }

    fn with(mut self, key: &str, value: &str) -> Self {
        let name = format!("backup.{key}");
        self.settings.retain(|(other, _)| *other != name);
        self.settings.push((name, value.to_owned()));
        self
    }

    fn encrypted(self, passphrase: &str) -> Self {
        let file = self.dir.path().join("passphrase");
        std::fs::write(&file, passphrase).unwrap();
        self.with("passphrase_file", file.to_str().unwrap())
    }

    fn root(&self) -> PathBuf {
        self.dir.path().join("archive")
    }

    fn settings<'a>(&'a self, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        self.settings.iter().map(|(name, value)| (&**name, &**value)).chain(more.iter().copied()).collect()
    }

    /// `raft-proxy` with these arguments and the settings.
    fn run(&self, line: &str) -> Output {
        let mut command = Command::new(binary());
        command.current_dir(self.dir.path()).args(line.split_whitespace());
        for (name, value) in &self.settings {
            command.arg(format!("--{}", name.replace(['.', '_'], "-"))).arg(value);
        }
        command.env_remove("AWS_ACCESS_KEY_ID").env_remove("AWS_SECRET_ACCESS_KEY").output().unwrap()
    }

    /// The timelines.
    fn list(&self) -> Vec<Value> {
        json(self.run("archive list --json")).as_array().unwrap().clone()
    }

    /// The file that an export writes, and its report.
    fn export(&self, options: &str) -> (PathBuf, Value) {
        let report = json(self.run(&format!("archive export exported --force --json {options}")));
        (self.dir.path().join("exported"), report)
    }

    /// The error of an export, which must leave nothing behind.
    fn refusal(&self, options: &str) -> String {
        let before = files(self.dir.path());
        let output = self.run(&format!("archive export refused {options}"));
        assert!(!output.status.success(), "{options}");
        assert_eq!(files(self.dir.path()), before);
        stderr(&output)
    }
}

/// The entries of a directory, sorted.
fn files(directory: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> =
        std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

/// A field of `INFO backup`.
fn info(connection: &mut redis::Connection, name: &str) -> String {
    let text: String = ask(connection, "INFO backup").unwrap();
    let prefix = format!("backup_{name}:");
    text.lines().find_map(|line| line.strip_prefix(&prefix)).unwrap_or_else(|| panic!("{text}")).to_owned()
}

fn number(connection: &mut redis::Connection, name: &str) -> u64 {
    info(connection, name).parse().unwrap()
}

fn wait_for_backup(connection: &mut redis::Connection) {
    wait_for("a backup", || number(connection, "last_success_time") > 0);
}

/// Waits until the archive has all that a node has applied. Returns that index and its digest.
fn wait_until_archived(cluster: &Cluster, node: usize) -> (u64, String) {
    let mut connection = cluster.connect(node);
    let _: u64 = ask(&mut connection, "DBSIZE").unwrap();
    let (index, digest) = cluster.digest(node);
    wait_for("the log to be archived", || {
        number(&mut connection, "archived_index") >= index && info(&mut connection, "last_error").is_empty()
    });
    (index, digest)
}

/// Checks that the archive yields this digest at this index.
fn assert_restores(archive: &Archive, options: &str, (index, digest): &(u64, String)) {
    let (_, report) = archive.export(&format!("--to-index {index} {options}"));
    assert_eq!((report["index"].as_u64(), report["digest"].as_str()), (Some(*index), Some(&**digest)));
}

#[test]
#[ignore = "make test-all: slow"]
fn a_node_without_a_quorum_gives_a_backup_only_on_request_and_marks_it() {
    let settings = [("listen.consistency", "eventual")];
    let mut cluster = Cluster::start_with(&[tests::engine::Engine::Embedded; 3], &settings);
    let mut connection = cluster.connect(0);
    let () = ask(&mut connection, "SET k v").unwrap();
    let file = cluster.dir().join("backup");
    let take = |cluster: &Cluster, flags: &[&str]| {
        super::backup_command(cluster, 0, &file).arg("--force").args(flags).output().unwrap()
    };
    let healthy = json(take(&cluster, &["--without-quorum"]));
    assert_eq!(healthy["without_quorum"], false);

    cluster.kill(1);
    cluster.kill(2);
    assert!(!take(&cluster, &[]).status.success());
    let marked = json(take(&cluster, &["--without-quorum"]));
    assert_eq!(marked["without_quorum"], true);
    assert!(marked["index"].as_u64() >= healthy["index"].as_u64());
    assert_eq!(json(super::inspect(&file))["without_quorum"], true);

    let mut restored = Cluster::prepare_beside_others(&[tests::engine::Engine::Embedded], &[]);
    let output = super::restore(&restored, 0, &file);
    assert!(output.status.success() && stderr(&output).contains("was taken without a quorum"), "{output:?}");
    restored.launch_all();
    assert_eq!(restored.get(0, "k").unwrap(), "v");
    assert_eq!(restored.backup(0, &restored.dir().join("next"))["without_quorum"], false);
}

#[test]
fn wrong_settings_are_refused_by_name_and_without_their_secrets() {
    let s3 = || Archive::new().with("destination", "s3://bucket/x").with("s3_endpoint", "http://127.0.0.1:1");
    let keys = || s3().with("s3_access_key_id", "id").with("s3_secret_access_key", "hunter2");
    assert!(keys().run("check").status.success());
    for (archive, wanted) in [
        (s3(), "S3 needs credentials"),
        (s3().with("s3_secret_access_key", "hunter2"), "S3 needs credentials"),
        (keys().with("s3_secret_access_key", "hunter2\n"), "contain a newline"),
        (keys().with("destination", "s3://id:hunter2@bucket"), "without credentials"),
        (keys().with("s3_endpoint", "http://id:hunter2@127.0.0.1:1"), "without credentials"),
        (keys().with("s3_endpoint", "http://127.0.0.1:99999"), "backup.s3_endpoint"),
        (keys().with("destination", "gs://bucket"), "must be a directory or s3://"),
        (Archive::new().with("destination", "raft-proxy-data/backups"), "is inside node.data_dir"),
        (Archive::new().with("retention", "7"), "a duration with a unit"),
        (Archive::new().with("passphrase_file", "absent"), "backup.passphrase_file"),
    ] {
        let output = archive.run("check");
        let error = stderr(&output);
        assert_eq!(output.status.code(), Some(64), "{error}");
        assert!(error.contains(wanted) && !error.contains("hunter2"), "{wanted}: {error}");
    }
}
