//! Compressed files, archives, pipes, objects in S3, and AOFs that were cut off.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use tests::cli::{stderr, succeeded};
use tests::contents;
use tests::stock::{Flavor, Stock};

use super::refusals::{aof, refusal};
use super::{command_to, empty, empty_node, import, run, save};

fn shell(directory: &Path, script: &str) {
    succeeded(Command::new("sh").args(["-ec", script]).current_dir(directory).output().unwrap());
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn compressed_files_archives_and_pipes_are_imported() {
    let (node, server) = (empty_node(&[]), Stock::start(Flavor::Redis8, &["--appendonly", "yes"]));
    let (directory, out) = (server.dir(), server.dir().join("out"));
    run(&mut server.client(), "SET a 1; RPUSH list x y; SELECT 3; HSET hash f v; PING");
    let rdb = fs::read(save(&server)).unwrap();
    shell(directory, "mkdir out; tar cf out/aof.tar appendonlydir; tar czf out/flat.tgz -C appendonlydir .
         tar cf out/both.tar dump.rdb appendonlydir server.log; gzip -k dump.rdb; tar cf out/rdb.tar dump.rdb.gz
         (head -c 20 dump.rdb | gzip; tail -c +21 dump.rdb | gzip) > out/parts.gz");
    fs::write(out.join("no extension"), zstd::encode_all(&rdb[..], 1).unwrap()).unwrap();
    for name in ["aof.tar", "flat.tgz", "both.tar", "rdb.tar", "parts.gz", "no extension"] {
        for path in [&*out.join(name), Path::new("-")] {
            succeeded(
                command_to(path, node.port).stdin(File::open(out.join(name)).unwrap()).output().unwrap(),
            );
            contents::assert_equal(node.port, server.port);
            empty(&mut node.client());
        }
    }
    shell(
        directory,
        "head -c 520 out/rdb.tar > cut; head -c 1024 out/rdb.tar > unfinished; tar cf other server.log
         ln -s dump.rdb link.rdb; tar cf link link.rdb",
    );
    // One annotation of 300 MiB.
    fs::write(directory.join("bomb"), zstd::encode_all(&vec![b'#'; 1 << 20][..], 1).unwrap().repeat(300))
        .unwrap();
    for (name, cause) in [
        ("cut", "truncated"),
        ("unfinished", "truncated"),
        ("other", "no AOF manifest"),
        ("link", "not a regular file"),
        ("bomb", "raise --max-expansion"),
    ] {
        refusal(command_to(&directory.join(name), node.port), cause);
    }
    assert_eq!(contents::of(node.port).keys(), 0);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_object_in_s3_is_downloaded_once() {
    let (node, listener) = (empty_node(&[]), TcpListener::bind("127.0.0.1:0").unwrap());
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let command = |key: &str| {
        let mut command = command_to(Path::new("s3://bucket/daily/dump 1.aof"), node.port);
        command.env("AWS_ENDPOINT_URL_S3", &endpoint).env("NO_PROXY", "127.0.0.1");
        command.envs([("AWS_ACCESS_KEY_ID", key), ("AWS_SECRET_ACCESS_KEY", "secret")]);
        command
    };
    refusal(command(""), "set AWS_ACCESS_KEY_ID");
    let server = std::thread::spawn(move || {
        let ((mut stream, _), body) = (listener.accept().unwrap(), aof(&[]));
        let request: Vec<String> =
            BufReader::new(&stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
        write!(stream, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len()).unwrap();
        stream.write_all(&body).unwrap();
        request.join("\n")
    });
    succeeded(command("reader").output().unwrap());
    let request = server.join().unwrap();
    assert!(
        request.starts_with("GET /bucket/daily/dump%201.aof ") && request.contains("Credential=reader/"),
        "{request}"
    );
    node.client().check(&[("GET good", "\"2000\"")]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_truncated_aof_is_loaded_as_redis_loads_it() {
    let (node, whole) = (empty_node(&[]), aof(&["SET a 1", "MULTI", "INCR a", "SET b 1", "EXEC"]));
    for cut in [1, 14, 20, 80] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("appendonly.aof");
        fs::write(&path, &whole[..whole.len() - cut]).unwrap();
        let output = command_to(&path, node.port).output().unwrap();
        assert!(stderr(&output).contains("which is truncated"), "{output:?}");
        succeeded(output);
        let redis = Stock::start_in(Flavor::Redis8, directory, &["--appendonly", "yes"]);
        contents::assert_equal(node.port, redis.port);
        empty(&mut node.client());
    }
    let directory = tempfile::tempdir().unwrap();
    let write = |name, bytes: &[u8]| fs::write(directory.path().join(name), bytes).unwrap();
    write("cut", &whole[..whole.len() - 1]);
    write("whole", &whole);
    write("a.manifest", b"file cut seq 1 type i\nfile whole seq 2 type i\n");
    refusal(command_to(directory.path(), node.port), "the transaction at byte 48027 has no EXEC");
    write("a.manifest", b"file whole seq 1 type i\nfile cut seq 2 type i\n");
    import(directory.path(), node.port);
    node.client().check(&[("GET good", "\"4000\""), ("GET a", "\"1\"")]);
}
