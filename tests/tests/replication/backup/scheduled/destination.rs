//! Outages of the backup destination, and retention of old files.

use std::fs::{self, File};
use std::time::{Duration, SystemTime};

use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::disk_fault::{Disk, DiskFault};
use tests::engine::Engine::Embedded;

use super::{Archive, assert_restores, files, info, number, wait_for_backup, wait_until_archived};

fn metric(cluster: &Cluster, node: usize, name: &str) -> f64 {
    cluster.metric(node, &format!("backup_{name}"))
}

/// Makes the destination unavailable, writes, and makes every node purge its log. Returns the index and digest before
/// and during the outage.
fn write_during_outage(archive: &Archive, nodes: usize) -> (Cluster, [(u64, String); 2]) {
    let settings = archive.settings(&[("raft.keep_entries", "0")]);
    let mut cluster = Cluster::prepare(&vec![Embedded; nodes], &settings).with_http();
    cluster.launch_all();
    let mut connection = cluster.connect(0);
    wait_for_backup(&mut connection);
    let () = ask(&mut connection, "SET before outage").unwrap();
    let before = wait_until_archived(&cluster, 0);
    fs::rename(archive.root(), archive.dir.path().join("away")).unwrap();
    for _ in 0..20 {
        let _: u64 = ask(&mut connection, "INCR during").unwrap();
    }
    let during = cluster.digest(0);
    let () = ask(&mut connection, "SET one more").unwrap();
    cluster.settle();
    for node in 0..nodes {
        let mut connection = cluster.connect(node);
        let index: u64 = ask(&mut connection, "RAFT.SNAPSHOT CREATE").unwrap();
        wait_for("the purge", || cluster.status(node).is_some_and(|status| status.purged >= index));
        wait_for("the error", || info(&mut connection, "last_error").contains("is not a directory"));
        wait_for("the metrics", || {
            metric(&cluster, node, "failing") == 1.0
                && metric(&cluster, node, "log_lag_seconds") > 0.0
                && metric(&cluster, node, "last_success_timestamp_seconds") > 1e9
        });
    }
    assert!(!archive.root().exists());
    (cluster, [before, during])
}

#[test]
#[ignore = "make test-all: slow"]
fn an_outage_shows_on_every_node_and_the_next_leader_fills_the_archive_without_a_gap() {
    let archive = Archive::new();
    let (mut cluster, [_, during]) = write_during_outage(&archive, 3);
    cluster.kill(cluster.leader());
    let node = cluster.leader();
    fs::rename(archive.dir.path().join("away"), archive.root()).unwrap();
    let latest = wait_until_archived(&cluster, node);
    wait_for("no failure", || metric(&cluster, node, "failing") == 0.0);
    assert_restores(&archive, "", &during);
    assert_restores(&archive, "", &latest);
}

#[test]
#[ignore = "make test-all: slow"]
fn beyond_max_log_bytes_the_log_is_purged_and_the_gap_is_reported() {
    let archive = Archive::new().with("max_log_bytes", "0");
    let (cluster, [before, during]) = write_during_outage(&archive, 1);
    fs::rename(archive.dir.path().join("away"), archive.root()).unwrap();
    let mut connection = cluster.connect(0);
    wait_for("a new backup", || number(&mut connection, "last_index") > during.0);
    let () = ask(&mut connection, "SET after outage").unwrap();
    let latest = wait_until_archived(&cluster, 0);
    assert_eq!((number(&mut connection, "log_gaps"), metric(&cluster, 0, "log_gaps")), (1, 1.0));
    assert!(String::from_utf8(archive.run("archive list").stdout).unwrap().contains("  gap "));
    let error = archive.refusal(&format!("--to-index {}", during.0));
    assert!(error.contains("the archive has a gap: log entries"), "{error}");
    assert_restores(&archive, "", &before);
    assert_restores(&archive, "", &latest);
}

#[test]
#[ignore = "make test-all: slow"]
fn the_log_is_archived_while_the_first_backup_is_stored() {
    let archive = Archive::new().with("max_log_bytes", "1MiB").with("log_interval", "1h");
    let mut cluster = Cluster::prepare(&[Embedded], &archive.settings(&[("raft.keep_entries", "0")]));
    let disks = Disk::give_all(&mut cluster);
    disks[0].inject(DiskFault::Stalled, ".backup");
    cluster.launch_all();
    let (mut connection, mut points) = (cluster.connect(0), Vec::new());
    let timeline = |connection: &mut _| archive.root().join(info(connection, "timeline"));
    wait_for("the start of the backup", || timeline(&mut connection).join("backups").exists());
    let log = timeline(&mut connection).join("log");
    for key in 1..=3 {
        redis::cmd("SET").arg(key).arg(tests::seed::noise(1200 << 10)).exec(&mut connection).unwrap();
        points.push(cluster.digest(0));
        let _: u64 = ask(&mut connection, "RAFT.SNAPSHOT CREATE").unwrap();
        wait_for("the archived log", || tests::disk_use::size_of_all(&log) >= key << 20);
    }
    assert_eq!(number(&mut connection, "archived_index"), 0, "nothing can be restored yet");
    disks[0].heal();
    points.push(wait_until_archived(&cluster, 0));
    assert_eq!((files(&log.with_file_name("backups")).len(), number(&mut connection, "log_gaps")), (1, 0));
    points.iter().for_each(|point| assert_restores(&archive, "", point));
}

#[test]
fn retention_deletes_only_our_files_that_no_kept_backup_needs() {
    let archive = Archive::new().with("interval", "1s").with("retention", "0s");
    let mut cluster = Cluster::start_with(&[Embedded], &archive.settings(&[]));
    let mut connection = cluster.connect(0);
    wait_for_backup(&mut connection);
    let () = ask(&mut connection, "SET k v").unwrap();
    let (first, _) = wait_until_archived(&cluster, 0);
    let timeline = archive.root().join(info(&mut connection, "timeline"));
    let old = "00000000000000000001-20200101T000000.000Z-0000000000000000.backup";
    let newest = old.replacen('0', "1", 1);
    let foreign = [
        "../notes.txt".to_owned(),
        format!("../other-0123456789ab/backups/{old}"),
        format!("backups/{old}.keep"),
        "backups/notes#1".to_owned(),
        "log/1.log".to_owned(),
    ];
    let unfinished = format!("backups/{newest}#1");
    for name in foreign.iter().chain([&unfinished]) {
        let path = timeline.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        File::create(path).unwrap().set_modified(SystemTime::now() - Duration::from_secs(86_400)).unwrap();
    }

    let own = |archive: &Archive| {
        archive.list().into_iter().find(|listed| listed["timeline"] != "other-0123456789ab")
    };
    let oldest = |archive: &Archive| own(archive).unwrap()["backups"][0]["index"].as_u64().unwrap();
    let starts_with = |path: &std::path::PathBuf, index: u64| {
        path.file_name().unwrap().to_str().unwrap().contains(&format!("-{index:020}-"))
    };
    wait_for("old files to be deleted", || {
        let _: u64 = ask(&mut connection, "INCR n").unwrap();
        let has_old_log =
            files(&timeline.join("log")).iter().any(|path| (0..=first).any(|at| starts_with(path, at)));
        !has_old_log && !timeline.join(&unfinished).exists() && oldest(&archive) > first
    });
    let latest = wait_until_archived(&cluster, 0);
    cluster.kill(0);
    assert!(foreign.iter().all(|name| timeline.join(name).exists()));
    let listed = own(&archive).unwrap();
    assert!(listed["backups"].as_array().unwrap().len() >= 2, "{listed}");
    let name = listed["timeline"].as_str().unwrap();
    assert_restores(&archive, &format!("--timeline {name} --base {}", oldest(&archive)), &latest);
}

#[test]
#[ignore = "make test-all: slow"]
fn a_test_restore_finds_a_damaged_backup() {
    tests::engine::on_each(|engine| {
        let archive = Archive::new().with("verify_interval", "1s");
        let cluster = Cluster::prepare(&[engine], &archive.settings(&[])).with_http().formed();
        wait_for("a test restore", || metric(&cluster, 0, "last_verified_timestamp_seconds") > 1e9);
        let is_failing = || {
            ask::<String>(&mut cluster.connect(0), "RAFT.STATUS CONDITIONS")
                .unwrap()
                .contains("restore-check-failed")
        };
        let backup = &files(&files(&archive.root())[0].join("backups"))[0];
        let bytes = fs::read(backup).unwrap();
        fs::write(backup, &bytes[..bytes.len() - 1]).unwrap();
        wait_for("the failure", is_failing);
        fs::write(backup, bytes).unwrap();
        wait_for("a success", || !is_failing());
    });
}

#[test]
fn restore_takes_the_passphrase_from_the_configuration() {
    let archive = Archive::new().encrypted("a passphrase for the test").with("log_interval", "0s");
    let cluster = Cluster::start_with(&[Embedded], &archive.settings(&[]));
    wait_for_backup(&mut cluster.connect(0));
    let backup = &files(&files(&archive.root())[0].join("backups"))[0];
    let output = archive
        .run(&format!("restore {} --cluster-enabled false --node-data-dir restored", backup.display()));
    assert!(output.status.success(), "{output:?}");
}
