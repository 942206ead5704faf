//! Thresholds that a template cannot reach: encoded sizes, expiry in the background, and blocked clients.

use adapter::CommandBuffer;
use tests::ask::wait_for;
use tests::differential::mirror::pipeline;
use tests::differential::resp::Frame;
use tests::differential::template::expand;
use tests::raw::Client;
use tests::solo::Solo;
use tests::stock::{Flavor, Stock};

use super::around;
use crate::unequal::nodes::{self, SHIPPED, SMALL};

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn a_write_whose_encoding_is_around_the_size_of_an_entry_or_of_an_upload_is_applied() {
    let cluster = nodes::start();
    let mut empty = CommandBuffer::default();
    empty.push(&[b"SET", b"k", b""]);
    let mut clients = [SHIPPED, SMALL].map(|node| cluster.client(node));
    // Frames and log records add headers, so every size up to 192 bytes below theirs is tried.
    let framed = [16 << 10, 64 << 10].into_iter().flat_map(|size| size - 192..=size + 1);
    for size in around(&[1 << 20, 2 << 20, 3 << 20, 4 << 20]).chain(framed) {
        let calls = expand(&format!("SET k {}^{size}; GET k", size - empty.bytes().len()));
        for client in &mut clients {
            let replies = pipeline(client, &calls);
            assert!(replies == [Frame::Status("OK".to_owned()), Frame::Bulk(calls[0][2].clone())], "{size}");
        }
    }
    nodes::assert_equal(&cluster);
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn incremental_work_completes_around_each_step_size() {
    let cluster = nodes::start();
    let port = cluster.nodes[SMALL].port;
    let mut client = Client::connect(port);
    for n in around(&[512, 1024]) {
        let fields = format!("HSET h stays v {n}*f#,v; HPEXPIRE h 1 FIELDS {n} {n}*f#");
        pipeline(&mut client, &expand(&format!("MULTI; {n}@SET k% v PX 1; {fields}; EXEC")));
        wait_for("the expiry", || client.ask("DBSIZE") == ":1" && client.ask("HLEN h") == ":1");
    }
    // Clients that are served together or woken at once, and keys that are listed as awaited.
    for (clients, keys) in around(&[32, 128]).map(|n| (n, 1)).chain(around(&[1024]).map(|n| (1, n))) {
        let pop = expand(&format!("BLPOP {keys}*l# 0")).remove(0);
        let pop: Vec<&[u8]> = pop.iter().map(Vec::as_slice).collect();
        let mut blocked: Vec<Client> = (0..clients).map(|_| Client::connect(port)).collect();
        blocked.iter_mut().for_each(|blocked| blocked.send(&pop));
        client.await_info("clients", &format!("blocked_clients:{clients}"));
        pipeline(&mut client, &expand(&format!("RPUSH l{keys} {clients}*e; LLEN l{keys}")));
        for blocked in &mut blocked {
            assert_eq!(format!("{:?}", blocked.receive()), format!("[\"l{keys}\", \"e\"]"));
        }
    }
    nodes::assert_equal(&cluster);
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn a_replica_gets_the_writes_that_follow_one_around_the_size_of_its_output_window() {
    let node = Solo::start(&[]);
    let stock = Stock::start(Flavor::Redis8, &["--replicaof", "127.0.0.1", &node.port.to_string()]);
    let (mut client, mut replica) = (node.client(), stock.client());
    replica.await_info("replication", "master_link_status:up");
    // The command's framing counts too.
    for size in (256 << 10) - 96..=(256 << 10) + 1 {
        pipeline(&mut client, &expand(&format!("SET k {size}^{size}")));
        client.check(&[(&format!("SET last {size}"), "+OK")]);
        wait_for("the replica", || replica.ask("GET last") == format!("\"{size}\""));
        replica.check(&[("STRLEN k", &format!(":{size}"))]);
    }
    client.await_info("stats", "sync_full:1");
}
