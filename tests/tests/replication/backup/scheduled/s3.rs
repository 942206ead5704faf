//! S3 as the destination. Every test names an endpoint on loopback, and keys.

use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::{Child, Command};
use std::sync::mpsc;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rand::Rng;
use tempfile::TempDir;
use tests::ask::{ask, wait_for};
use tests::cli::stderr;
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;
use tests::ports;

use super::{Archive, assert_restores, info, number, wait_for_backup, wait_until_archived};

const KEY_ID: &str = "AKIDOFTHETESTS";
const SECRET: &str = "the-secret-key-of-the-tests";

fn bucket(port: u16) -> Archive {
    Archive::new()
        .with("destination", "s3://backups/of/tests")
        .with("s3_endpoint", &format!("http://127.0.0.1:{port}"))
        .with("s3_access_key_id", KEY_ID)
        .with("s3_secret_access_key", SECRET)
}

#[test]
fn a_server_that_hangs_or_refuses_stalls_no_write_and_reveals_no_credentials() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let archive = bucket(listener.local_addr().unwrap().port());
    let ((asked, was_asked), (answer, may_answer)) = (mpsc::channel(), mpsc::channel::<()>());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut request = vec![0; 8192];
            let length = stream.read(&mut request).unwrap_or(0);
            let _ = (asked.send(()), may_answer.recv());
            // Amazon quotes the request too.
            let quoted = String::from_utf8_lossy(&request[..length]);
            let body =
                format!("{KEY_ID} <Error><Code>AccessDenied</Code><Request>{quoted}</Request></Error>");
            let head =
                format!("HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Length: {}", body.len());
            let _ = write!(stream, "{head}\r\n\r\n{body}");
        }
    });
    let mut cluster = Cluster::start_with(&[Embedded], &archive.settings(&[]));
    wait_for("a request", || was_asked.try_recv().is_ok());
    let mut connection = cluster.connect(0);
    assert_eq!(ask::<u64>(&mut connection, "INCR n").unwrap(), 1);
    wait_for("the lag", || number(&mut connection, "log_lag_seconds") > 0);

    drop(answer);
    wait_for("the error", || info(&mut connection, "last_error").contains("AccessDenied"));
    let all: String = ask(&mut connection, "INFO everything").unwrap();
    let options: Vec<String> = ask(&mut connection, "CONFIG GET *").unwrap();
    assert!(
        all.contains("backup_last_success_time:0\r\n") && options.contains(&"backup.s3_region".to_owned())
    );
    let listing = stderr(&archive.run("archive list"));
    cluster.stop(0);
    assert!(listing.contains("AccessDenied") && cluster.log(0).contains("AccessDenied"));
    for text in [all, options.join(" "), listing, cluster.log(0)] {
        assert!(![KEY_ID, SECRET, "Signature="].iter().any(|secret| text.contains(secret)), "{text}");
    }
}

/// A SeaweedFS on loopback with the bucket `backups`. `WEED` names the program.
struct Seaweed {
    port: u16,
    process: Child,
    _dir: TempDir,
}

impl Seaweed {
    fn start() -> Self {
        let (dir, port) = (TempDir::new().unwrap(), ports::free());
        let mut command = Command::new(std::env::var_os("WEED").expect("WEED is set, as by `make test-s3`"));
        command.args([
            "server",
            "-s3",
            "-ip=127.0.0.1",
            "-ip.bind=127.0.0.1",
            "-dir=.",
            "-s3.port.iceberg=0",
        ]);
        command.args(["-master.telemetry=false", "-master.volumeSizeLimitMB=256", "-volume.max=32"]);
        command.args(["-volume.minFreeSpace=0", "-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]);
        for (part, port) in
            [("master", ports::free()), ("volume", ports::free()), ("filer", ports::free()), ("s3", port)]
        {
            command.args([format!("-{part}.port={port}"), format!("-{part}.port.grpc={}", ports::free())]);
        }
        let log = File::create(dir.path().join("log")).unwrap();
        command.current_dir(&dir).env("AWS_ACCESS_KEY_ID", KEY_ID).env("AWS_SECRET_ACCESS_KEY", SECRET);
        let process = command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
        let seaweed = Self { port, process, _dir: dir };
        for path in ["backups", "backups/ready"] {
            let mut put = Command::new("curl");
            put.args([
                "--silent",
                "--fail",
                "--noproxy",
                "*",
                "--aws-sigv4",
                "aws:amz:us-east-1:s3",
                "-X",
                "PUT",
            ]);
            put.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--header", "Content-Length: 0"]);
            put.args(["--user", &format!("{KEY_ID}:{SECRET}"), &format!("http://127.0.0.1:{port}/{path}")]);
            wait_for("SeaweedFS", || put.output().unwrap().status.success());
        }
        seaweed
    }

    fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.process.id() as i32), signal).unwrap();
    }
}

impl Drop for Seaweed {
    fn drop(&mut self) {
        let _ = (self.process.kill(), self.process.wait());
    }
}

#[test]
#[ignore = "make test-s3: needs SeaweedFS"]
fn a_flushall_is_undone_from_seaweedfs() {
    let seaweed = Seaweed::start();
    super::drill::undo_flushall(&bucket(seaweed.port), Embedded);
    let wrong = bucket(seaweed.port).with("s3_secret_access_key", "another");
    assert!(stderr(&wrong.run("archive list")).contains("SignatureDoesNotMatch"));
}

#[test]
#[ignore = "make test-s3: needs SeaweedFS"]
fn large_encrypted_backups_in_seaweedfs_survive_a_hang_and_expire() {
    let seaweed = Seaweed::start();
    let archive = bucket(seaweed.port).encrypted("passphrase");
    let archive = archive.with("interval", "3s").with("retention", "0s").with("min_backups", "1");
    let cluster = Cluster::start_with(&[Embedded], &archive.settings(&[]));
    let mut connection = cluster.connect(0);
    wait_for_backup(&mut connection);
    seaweed.signal(Signal::SIGSTOP);
    // Three parts of an upload, and two log files.
    let mut value = vec![0; 1 << 20];
    for key in 0..20 {
        rand::rng().fill_bytes(&mut value);
        redis::cmd("SET").arg(key).arg(&value).exec(&mut connection).unwrap();
    }
    wait_for("the lag", || number(&mut connection, "log_lag_seconds") > 0);
    seaweed.signal(Signal::SIGCONT);
    wait_for("a large backup", || number(&mut connection, "last_bytes") > 20 << 20);
    wait_for("the small ones to expire", || {
        archive.list()[0]["backups"][0]["bytes"].as_u64() > Some(20 << 20)
    });
    let () = ask(&mut connection, "SET k v").unwrap();
    let latest = wait_until_archived(&cluster, 0);
    drop(cluster);
    assert_restores(&archive, "", &latest);
}
