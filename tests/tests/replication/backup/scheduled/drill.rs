//! The manual's drill: a mistaken `FLUSHALL` is undone, and every write before it is kept.

use tests::ask::{ask, wait_for};
use tests::cli::stderr;
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::history::Writers;

use super::super::{check_filled, fill, restore_all};
use super::{Archive, alone, assert_restores, files, info, wait_for_backup, wait_until_archived};

#[test]
fn an_export_never_stops_inside_a_transaction() {
    let archive = Archive::new();
    let cluster = Cluster::start_with(&[Engine::Embedded], &archive.settings(&[]));
    let mut connection = cluster.connect(0);
    wait_for_backup(&mut connection);
    cluster.run(0, "MSET from 10 to 0");
    let before = wait_until_archived(&cluster, 0);
    redis::pipe().atomic().decr("from", 3).incr("to", 3).set("done", 1).exec(&mut connection).unwrap();
    wait_until_archived(&cluster, 0);
    drop(cluster);

    let listed = String::from_utf8(archive.run("archive log --grep done").stdout).unwrap();
    assert!(listed.ends_with(&format!(" (transaction {})\n", find(&archive, "decr").0)), "{listed}");
    for command in ["decr", "incr", "done"] {
        let (_, report) = archive.export(&format!("--before {}", find(&archive, command).0));
        assert_eq!(report["digest"], before.1, "{command}");
    }
}

/// The position and the time of the first archived command that contains a text.
fn find(archive: &Archive, text: &str) -> (String, String) {
    let output = archive.run(&format!("archive log --grep {text}"));
    assert!(output.status.success() && output.stderr.is_empty(), "{}", stderr(&output));
    let lines = String::from_utf8(output.stdout).unwrap();
    // A retry after a change of leader is listed again.
    let words: Vec<&str> = lines.lines().next().expect(text).split(' ').collect();
    (words[0].to_owned(), words[1].to_owned())
}

pub(super) fn undo_flushall(archive: &Archive, engine: Engine) {
    let mut cluster = Cluster::start_with(&[engine; 3], &archive.settings(&ALL_ON_KIWI));
    wait_for_backup(&mut cluster.connect(0));
    // This data is only in the archived log, and includes a chunked value.
    fill(&mut cluster.connect(0));
    let writers = Writers::start(4, cluster.ports());
    writers.wait_for(100);
    let leader = cluster.leader();
    cluster.kill(leader);
    writers.wait_for(100);
    let history = writers.finish();
    let node = cluster.leader();
    let mut connection = cluster.connect(node);
    let script = "redis.call('SET', KEYS[1], redis.call('SRANDMEMBER', 'set') .. redis.call('TIME')[2])";
    let () = redis::cmd("EVAL").arg(script).arg(1).arg("drawn").query(&mut connection).unwrap();
    let drawn: String = ask(&mut connection, "GET drawn").unwrap();
    // These share a log entry.
    let mut mistake = redis::pipe();
    mistake.cmd("SET").arg("just").arg("before").cmd("FLUSHALL").cmd("SET").arg("just").arg("after");
    mistake.exec(&mut connection).unwrap();
    let latest = wait_until_archived(&cluster, node);
    let timeline = info(&mut connection, "timeline");
    drop(cluster);

    let listed = archive.list();
    assert_eq!((listed.len(), listed[0]["restorable"].as_array().unwrap().len()), (1, 1), "{listed:?}");
    assert_restores(archive, &format!("--base {}", listed[0]["backups"][0]["index"]), &latest);
    let (file, _) = archive.export(&format!("--before {}", find(archive, "flushall").0));
    let mut restored = Cluster::prepare(&[engine], &archive.settings(&ALL_ON_KIWI));
    restore_all(&mut restored, &file);
    let mut connection = restored.connect(0);
    history.check(&mut connection);
    check_filled(&mut connection);
    assert_eq!(ask::<[String; 2]>(&mut connection, "MGET just drawn").unwrap(), ["before", &drawn]);

    // The restored cluster shares the destination, and leaves the old timeline alone.
    wait_for_backup(&mut connection);
    let now = wait_until_archived(&restored, 0);
    let own = info(&mut connection, "timeline");
    assert_ne!(own, timeline);
    assert!(archive.list().contains(&listed[0]));
    let (offer, began) = (archive.refusal(""), listed[0]["restorable"][0]["from_time"].as_str().unwrap());
    assert!(
        offer.contains("give --timeline") && offer.contains(&format!("{timeline}  {began} to ")),
        "{offer}"
    );
    assert_restores(archive, &format!("--timeline {own}"), &now);
}

#[test]
#[ignore = "make test-all: slow"]
fn a_flushall_is_undone_across_a_leader_kill() {
    undo_flushall(&Archive::new(), Engine::Embedded);
}

#[test]
#[ignore = "make test-all: slow"]
fn a_flushall_is_undone_on_kiwi() {
    engine::on_each_kiwi(|engine| undo_flushall(&Archive::new(), engine));
}

#[test]
#[ignore = "make test-all: slow"]
fn an_export_stops_at_a_time_and_never_passes_a_missing_or_corrupt_file() {
    let archive = Archive::new();
    let cluster = Cluster::start_with(&[Engine::Embedded], &archive.settings(&[]));
    let mut connection = cluster.connect(0);
    wait_for_backup(&mut connection);
    let () = ask(&mut connection, "ACL SETUSER app on >hunter2").unwrap();
    let states = ["first", "second", "third"].map(|value| {
        let () = ask(&mut connection, &format!("SET k {value}")).unwrap();
        let state = wait_until_archived(&cluster, 0);
        // Give each write a distinct timestamp.
        std::thread::sleep(std::time::Duration::from_millis(5));
        state
    });
    let log = archive.root().join(info(&mut connection, "timeline")).join("log");
    drop(cluster);

    let user = String::from_utf8(archive.run("archive log --grep app").stdout).unwrap();
    assert!(user.contains("app (redacted)") && !user.contains('#'), "{user}");
    let (file, _) = archive.export(&format!("--to-time {}", find(&archive, "second").1));
    let mut node = alone("restored", archive.dir.path());
    node.restore(&file);
    node.launch();
    assert_eq!(ask::<String>(&mut node.connect(), "GET k").unwrap(), "second");
    assert_eq!(archive.export("").1["digest"], states[2].1);
    let index: u64 = find(&archive, "second").0.split(':').next().unwrap().parse().unwrap();
    for (options, wanted) in [
        ("--to-time 2001-01-01T00:00:00+02:00".to_owned(), "before the oldest backup"),
        ("--to-time 2999-01-01T00:00:00Z".to_owned(), "the archive ends at index"),
        ("--to-time 2026-01-01T00:00:00".to_owned(), "a time with its zone"),
        (format!("--to-index {}", index + 1000), "the archive ends at index"),
        (format!("--before {index}:9"), "has only 1 commands"),
    ] {
        let error = archive.refusal(&options);
        assert!(error.contains(wanted), "{options}: {error}");
    }

    let last_of = |path: &std::path::PathBuf| {
        path.file_name().unwrap().to_str().unwrap()[21..41].parse::<u64>().unwrap()
    };
    let second = files(&log).into_iter().find(|path| last_of(path) >= index).unwrap();
    let bytes = std::fs::read(&second).unwrap();
    let other = std::fs::read(files(&log).pop().unwrap()).unwrap();
    for wrong in [&bytes[..bytes.len() - 1], &other] {
        std::fs::write(&second, wrong).unwrap();
        let error = archive.refusal("");
        assert!(error.contains(second.file_name().unwrap().to_str().unwrap()), "{error}");
    }
    std::fs::remove_file(&second).unwrap();
    let error = archive.refusal("");
    assert!(
        error.contains("has a gap") && error.contains(&format!("to {} are missing", last_of(&second))),
        "{error}"
    );
    assert!(stderr(&archive.run("archive log")).contains("has a gap"));
    assert_restores(&archive, "", &states[0]);
}

#[test]
#[ignore = "make test-all: slow"]
fn backups_and_log_are_encrypted_and_a_new_passphrase_brings_a_new_backup() {
    let archive = Archive::new().encrypted("first");
    let mut cluster = Cluster::start_with(&[Engine::Embedded], &archive.settings(&[]));
    let mut connection = cluster.connect(0);
    wait_for_backup(&mut connection);
    let () = ask(&mut connection, "SET k v").unwrap();
    let state = wait_until_archived(&cluster, 0);
    let timeline = archive.root().join(info(&mut connection, "timeline"));
    cluster.kill(0);
    assert_restores(&archive, "", &state);
    let mut stored = [files(&timeline.join("backups")), files(&timeline.join("log"))].concat();
    stored.retain(|path| !path.to_str().unwrap().contains('#'));
    stored.push(archive.dir.path().join("exported"));
    assert!(stored.len() >= 3);
    for path in stored {
        assert!(std::fs::read(&path).unwrap().starts_with(b"age-encryption.org/v1"), "{path:?}");
    }

    let archive = archive.encrypted("second");
    assert!(archive.refusal("").contains("the passphrase is wrong"));
    cluster.launch(0);
    let mut connection = cluster.connect(0);
    wait_for("a second backup", || super::number(&mut connection, "last_index") >= state.0);
    let () = ask(&mut connection, "SET k w").unwrap();
    assert_restores(&archive, "", &wait_until_archived(&cluster, 0));
    let archive = archive.with("passphrase_file", "");
    assert!(archive.refusal("").contains("is encrypted: set backup.passphrase_file"));
}
