//! Backups that are corrupt, encrypted, interrupted, or too large for the disk.

use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tests::cli::{json, stderr};
use tests::cluster::{Cluster, WAIT_TIMEOUT, binary};
use tests::engine::Engine;
use tests::harness::ground::Disk;

use super::{backup_command, fill, inspect};
use crate::fill_with_noise;

#[test]
#[ignore = "make test-all: slow"]
fn a_corrupt_backup_is_rejected_wherever_the_corruption_is() {
    let source = Cluster::start(&[Engine::Embedded]);
    fill(&mut source.connect(0));
    let file = source.dir().join("backup");
    source.backup(0, &file);
    let damaged = source.dir().join("damaged");
    let whole = fs::read(&file).unwrap();
    let regions = 64;
    let places: Vec<usize> =
        (0..20).chain((0..regions).map(|region| whole.len() * region / regions)).collect();
    for at in places.into_iter().chain([whole.len() - 1]) {
        let mut bytes = whole.clone();
        bytes[at] ^= 0x40;
        fs::write(&damaged, &bytes).unwrap();
        let output = inspect(&damaged);
        assert_eq!(output.status.code(), Some(1), "byte {at} of {} flipped", whole.len());
        let said = stderr(&output);
        assert!(said.contains("damaged: malformed snapshot: ") && said.contains(", at byte "), "{said}");
    }
    fs::write(&damaged, &whole[..whole.len() / 2]).unwrap();
    assert!(stderr(&inspect(&damaged)).contains("truncated"));
    let empty = source.dir().join("new");
    let refused = Command::new(binary())
        .args(["restore", "--node-id", "1", "--cluster-members", "1=127.0.0.1:1", "--dir"])
        .args([&empty, &damaged])
        .output()
        .unwrap();
    assert!(!refused.status.success() && stderr(&refused).contains("truncated"), "{refused:?}");
    assert!(!empty.exists(), "something was made from a damaged backup");
}

/// Runs a backup, inspect or restore command with a passphrase file.
fn with_passphrase(mut command: Command, passphrase: &Path) -> Output {
    command.arg("--passphrase-file").arg(passphrase).stdin(Stdio::null()).output().unwrap()
}

#[test]
#[ignore = "make test-all: slow"]
fn an_encrypted_backup_needs_its_passphrase_and_a_corrupt_one_restores_nothing() {
    let mut source = Cluster::start(&[Engine::Embedded]);
    fill(&mut source.connect(0));
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    fs::write(at("right"), "correct horse battery staple\n").unwrap();
    fs::write(at("wrong"), "correct horse battery stable\n").unwrap();
    let file = at("backup.age");
    let report = json(with_passphrase(backup_command(&source, 0, &file), &at("right")));
    let whole = fs::read(&file).unwrap();
    assert!(whole.starts_with(b"age-encryption.org/v1\n"));
    assert!(!whole.windows(6).any(|bytes| bytes == b"string"), "it can be read");
    // Encryption also works when writing to a pipe.
    let piped = with_passphrase(backup_command(&source, 0, Path::new("-")), &at("right"));
    assert!(piped.status.success(), "{}", stderr(&piped));
    fs::write(at("piped"), &piped.stdout).unwrap();
    source.stop(0);

    let inspecting = |file: &Path| {
        let mut command = Command::new(binary());
        command.args(["snapshot", "inspect", "--json"]).arg(file);
        command
    };
    for file in [&file, &at("piped")] {
        assert_eq!(json(with_passphrase(inspecting(file), &at("right")))["digest"], report["digest"]);
    }
    assert!(stderr(&inspect(&file)).contains("it is encrypted: give --passphrase-file"));
    let restoring = |file: &Path| {
        let mut command = Command::new(binary());
        command.args(["restore", "--cluster-members", "1=127.0.0.1:1", "--dir"]).arg(at("data")).arg(file);
        command
    };
    let broken = |bytes: &[u8], passphrase: &str, reason: &str| {
        fs::write(at("broken"), bytes).unwrap();
        let restored = with_passphrase(restoring(&at("broken")), &at(passphrase));
        assert!(!restored.status.success());
        assert!(stderr(&restored).contains(reason), "{reason}: {}", stderr(&restored));
        assert!(!at("data").exists(), "something was made from a broken backup");
    };
    broken(&whole, "wrong", "the passphrase is wrong");
    broken(&whole[..whole.len() - 1], "right", "the encrypted file is corrupt or truncated at chunk");
    let mut changed = whole.clone();
    changed[whole.len() / 2] ^= 1;
    broken(&changed, "right", "the encrypted file is corrupt or truncated at chunk");
    broken(b"KRSNAP", "right", "it is not encrypted, though a passphrase is given");
    let restored = with_passphrase(restoring(&file), &at("right"));
    assert!(restored.status.success(), "{}", stderr(&restored));
    assert!(at("data").exists());
}

fn names(dir: &Path) -> Vec<String> {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[test]
fn an_interrupted_backup_leaves_nothing() {
    let cluster = Cluster::start(&[Engine::Embedded]);
    fill_with_noise(&mut cluster.connect(0), 24);
    let dir = cluster.dir().join("backups");
    fs::create_dir(&dir).unwrap();
    // Interrupt at various moments, more times than the node allows concurrent snapshots. On a fast machine, the backup
    // may finish first.
    for (round, signal) in [Signal::SIGINT, Signal::SIGTERM].into_iter().cycle().take(6).enumerate() {
        let file = dir.join(format!("interrupted{round}"));
        let mut child = backup_command(&cluster, 0, &file).stdout(Stdio::null()).spawn().unwrap();
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while names(&dir).is_empty() && Instant::now() < deadline {
            sleep(Duration::from_millis(1));
        }
        sleep(Duration::from_millis(10 * round as u64));
        kill(Pid::from_raw(child.id() as i32), signal).unwrap();
        let status = child.wait().unwrap();
        assert!(status.success() || status.code() == Some(130), "{status}");
        // The signal may also arrive between the completion of the file and the exit.
        if status.success() || file.exists() {
            assert_eq!(json(inspect(&file))["keys"], 24);
            fs::remove_file(&file).unwrap();
        }
        assert!(names(&dir).is_empty(), "{:?}", names(&dir));
    }
    // An existing file is not overwritten.
    let file = dir.join("kept");
    fs::write(&file, "precious").unwrap();
    let refused = backup_command(&cluster, 0, &file).output().unwrap();
    assert!(stderr(&refused).contains("already exists; --force replaces it"), "{}", stderr(&refused));
    assert_eq!(fs::read(&file).unwrap(), b"precious");
    // The node still works, and --force replaces the file.
    json(backup_command(&cluster, 0, &file).arg("--force").output().unwrap());
    assert_eq!(json(inspect(&file))["keys"], 24);
}

#[test]
#[ignore = "make test-all: needs root"]
fn a_backup_that_finds_the_disk_full_keeps_the_old_file() {
    let cluster = Cluster::start(&[Engine::Embedded]);
    fill_with_noise(&mut cluster.connect(0), 24);
    let dir = cluster.dir().join("small");
    let _disk = Disk::mount(&dir, "4m").unwrap();
    let file = dir.join("backup");
    fs::write(&file, "precious").unwrap();
    let full = backup_command(&cluster, 0, &file).arg("--force").output().unwrap();
    assert!(!full.status.success() && stderr(&full).contains("No space left"), "{full:?}");
    assert_eq!(names(&dir), ["backup"]);
    assert_eq!(fs::read(&file).unwrap(), b"precious");
    // Unlike the lazy unmount on drop, this fails if a file is still open.
    assert!(Command::new("umount").arg(&dir).status().unwrap().success());
    // The node still works.
    let file = cluster.dir().join("backup");
    cluster.backup(0, &file);
    assert_eq!(json(inspect(&file))["keys"], 24);
}
