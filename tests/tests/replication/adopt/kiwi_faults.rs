//! An adoption copies everything, although Kiwi miscounts members and forgets cursors.

use nix::sys::signal::Signal;
use tests::ask::ask;
use tests::cluster::Cluster;
use tests::engine::{self, Engine};

use super::live::{adopt_until, ctl, on_kiwi, prepare, wait_for_counter};
use super::{Content, numbered};

#[test]
fn miscounted_sets_are_adopted_whole_and_corrected_on_kiwi() {
    engine::on_each_kiwi(|engine| {
        let (mut cluster, mut content) = (prepare(&[engine]), Content::default());
        // The members, and what Kiwi counts. The first page has 64.
        let mut cases = vec![(3, 2), (65, 64), (200, 64)];
        // A debug build of Kiwi panics instead of counting below 0.
        if engine == Engine::StandIn {
            cases.extend([(1, -1), (0, -1)]);
        }
        for &(len, count) in &cases {
            let (set, zset) = (format!("set{len}"), format!("zset{len}"));
            let mut part = Content::default();
            let members = || numbered("m", len + 1);
            part.sets.insert(set.clone().into(), members().collect());
            part.zsets.insert(zset.clone().into(), members().zip((0..).map(f64::from)).collect());
            part.put(&mut cluster.kiwi(0).connect());
            let last = format!(" m{len:06}").repeat((len as i64 + 1 - count) as usize);
            on_kiwi(&cluster, &[&format!("SREM {set}{last}"), &format!("ZREM {zset}{last}")]);
            assert_eq!(ask(&mut cluster.kiwi(0).connect(), &format!("SCARD {set}")), Ok(count));
            if len > 0 {
                content.sets.insert(set.into(), numbered("m", len).collect());
                content.zsets.insert(zset.into(), numbered("m", len).zip((0..).map(f64::from)).collect());
            }
        }
        content.strings.insert(b"counter".to_vec(), b"41".to_vec());
        cluster.launch_all();
        wait_for_counter(&cluster, 0, 41);
        ctl(cluster.nodes[0].port, "adopt --max-pause 10s").unwrap();
        content.check(&mut cluster.connect(0));
        ctl(cluster.nodes[0].port, "detach").unwrap();
        let mut kiwi = cluster.kiwi(0).connect();
        for (len, _) in cases.iter().filter(|(len, _)| *len > 0) {
            for command in [format!("SCARD set{len}"), format!("ZCARD zset{len}")] {
                assert_eq!(ask(&mut kiwi, &command), Ok(*len), "{command}");
            }
        }
    });
}

/// Adopts `content`, and starts more scans at `step` than Kiwi has cursors.
fn adopt_amid_scans(engine: Engine, content: &Content, step: &str, scan: fn(usize) -> String) {
    let mut cluster = Cluster::prepare(&[engine], &[]);
    cluster.kiwi_mut(0).launch();
    content.put(&mut cluster.kiwi(0).connect());
    cluster.launch_all();
    let adopting = adopt_until(&mut cluster, step);
    // Kiwi answers 100 connections at once, or else waits.
    let mut clients = Vec::from_iter((0..100).map(|_| cluster.kiwi(0).raw()));
    for first in (0..6000).step_by(clients.len()) {
        clients.iter_mut().zip(first..).for_each(|(client, number)| client.say(&scan(number)));
        clients.iter_mut().for_each(|client| assert_eq!(client.receive().items().len(), 2));
    }
    drop(clients);
    cluster.signal(0, Signal::SIGCONT);
    adopting.join().unwrap().unwrap();
    content.check(&mut cluster.connect(0));
}

#[test]
#[ignore = "make test-all: slow"]
fn an_adoption_outlasts_the_cursors_that_other_scans_evict() {
    engine::on_each_kiwi(|engine| {
        // More keys than one page has.
        adopt_amid_scans(engine, &Content::many_strings(5100), "adoption-copying", |_| {
            "SCAN 0 COUNT 1".to_owned()
        });
        let mut content = Content::default();
        content.hashes.insert(b"hash".to_vec(), numbered("f", 65).zip(numbered("v", 65)).collect());
        adopt_amid_scans(engine, &content, "adoption-paging", |number| {
            format!("HSCAN hash 0 COUNT 1 MATCH *{number}")
        });
    });
}
