//! Transfers to and from a faulty S3 on loopback.
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use conf::backup::Backup;

use super::store::Store;

fn response(status: &str, body: &str) -> String {
    format!(
        "HTTP/1.1 {status}\r\nConnection: close\r\nETag: \"tag\"\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

/// `answer` gets the head of each request, in lower case.
fn store(mut answer: impl FnMut(&str) -> String + Send + 'static) -> Arc<Store> {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let config = Backup {
        destination: "s3://bucket".into(),
        s3_endpoint: format!("http://{}", listener.local_addr().unwrap()),
        s3_access_key_id: "test-id".into(),
        s3_secret_access_key: "test-secret".into(),
        s3_single_deletes: true,
        ..Backup::default()
    };
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten().map(BufReader::new) {
            let mut head = String::new();
            while stream.read_line(&mut head).unwrap() > 2 {}
            head.make_ascii_lowercase();
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            stream.read_exact(&mut vec![0; length.unwrap_or(0)]).unwrap();
            stream.get_mut().write_all(answer(&head).as_bytes()).unwrap();
        }
    });
    Arc::new(Store::new(&config).unwrap().start().unwrap())
}

#[test]
fn a_part_outlasts_an_outage() {
    let mut first_part = None;
    let store = store(move |head| {
        if head.starts_with("put")
            && first_part.get_or_insert_with(Instant::now).elapsed() < Duration::from_secs(10)
        {
            return response("503 Slow Down", "");
        }
        response("200 OK", "<Result><UploadId>1</UploadId><ETag>tag</ETag></Result>")
    });
    let mut upload = store.upload("file", 1).unwrap();
    upload.write_all(b"x").unwrap();
    upload.complete().unwrap();
}

#[test]
fn a_download_resumes_after_each_reset() {
    const CONTENT: &str = "abcdefghijkl";
    // Each response breaks off after one byte. Together they take longer than object_store resumes by itself.
    let store = store(|head| {
        std::thread::sleep(Duration::from_millis(500));
        let start: usize = head
            .split_once("range: bytes=")
            .map_or(0, |(_, range)| range.split('-').next().unwrap().parse().unwrap());
        let status = if head.contains("range: ") {
            format!("206 Partial Content\r\nContent-Range: bytes {start}-11/12")
        } else {
            "200 OK".into()
        };
        response(&status, &CONTENT[start..]).strip_suffix(&CONTENT[start + 1..]).unwrap().to_owned()
    });
    assert_eq!(std::io::read_to_string(store.download("file").unwrap()).unwrap(), CONTENT);
}

#[test]
fn objects_can_be_deleted_singly_and_addressed_by_host() {
    let (sender, heads) = mpsc::channel();
    let store =
        store(move |head| sender.send(head.to_owned()).map(|()| response("204 No Content", "")).unwrap());
    store.delete(&["old".to_owned()]).unwrap();
    assert!(heads.recv().unwrap().starts_with("delete /bucket/old "));
    let config = Backup {
        s3_endpoint: "https://s3.example:9000/".into(),
        s3_virtual_hosted: true,
        ..Backup::default()
    };
    assert_eq!(super::s3::endpoint(&config, "bucket"), "https://bucket.s3.example:9000");
}
