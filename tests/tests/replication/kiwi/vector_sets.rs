//! Vector sets move from a lone Kiwi into a cluster, and back.

use std::collections::HashMap;

use redis::{Connection, Value, from_redis_value};
use tests::ask::{ask, connect, words};
use tests::cluster::Cluster;
use tests::engine;

fn add(port: u16, key: &str, count: usize) {
    // Kiwi answers 100 connections at once, or else waits.
    std::thread::scope(|scope| {
        for first in 0..100 {
            scope.spawn(move || {
                let mut kiwi = connect(port);
                for number in (first..count).step_by(100) {
                    ask::<()>(&mut kiwi, &format!("VADD {key} VALUES 2 {number} 4 e{number} NOQUANT"))
                        .unwrap();
                }
            });
        }
    });
}

fn dry_run(client: &mut Connection) -> (u64, Vec<String>) {
    let mut report: HashMap<String, Value> = ask(client, "RAFT.CLUSTER INIT ADOPT DRYRUN").unwrap();
    assert!(matches!(report["estimated_disk_bytes"], Value::Int(10_000..)), "{report:?}");
    let mut field = |name| report.remove(name).unwrap();
    (from_redis_value(field("keys")).unwrap(), from_redis_value(field("obstacles")).unwrap())
}

#[test]
#[ignore = "make test-all: slow"]
fn adoption_lists_all_obstacles_first_and_detaching_returns_the_sets() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::prepare(&[engine], &[]);
        cluster.kiwi_mut(0).launch();
        // By default, Kiwi lists at most 1000 elements.
        for (key, count) in [("listable", 1000), ("large1", 1001), ("large2", 1001)] {
            add(cluster.kiwi(0).port, key, count);
        }
        let mut kiwi = cluster.kiwi(0).connect();
        ask::<()>(&mut kiwi, "EXPIRE listable 9000").unwrap();
        let search = |server: &mut Connection| {
            ask::<Vec<String>>(server, "VSIM listable VALUES 2 3 4 COUNT 5").unwrap()
        };
        let nearest = search(&mut kiwi);
        drop(kiwi);
        cluster.launch_all();
        cluster.wait_for_newest_version();
        cluster.wait_for_storage(0, "not adopted yet");
        let mut client = cluster.connect(0);

        let (keys, obstacles) = dry_run(&mut client);
        assert_eq!((keys, obstacles.len()), (1, 2), "{obstacles:?}");
        let refused = ask::<()>(&mut client, "RAFT.CLUSTER INIT ADOPT").unwrap_err().to_string();
        assert!(
            ["'large1'", "'large2'", "vector-max-k 1001"].iter().all(|part| refused.contains(part)),
            "{refused}"
        );
        assert_eq!(ask(&mut client, "VCARD large1"), Ok(1001));
        ask::<()>(&mut client, "DEL large1 large2").unwrap();
        assert_eq!(dry_run(&mut client), (1, Vec::new()));
        ask::<()>(&mut client, "RAFT.CLUSTER INIT ADOPT").unwrap();
        assert_eq!((search(&mut client), ask(&mut client, "VCARD listable")), (nearest.clone(), Ok(1000)));

        ask::<()>(&mut client, "VADD listable VALUES 2 -1 0 added NOQUANT").unwrap();
        ask::<()>(&mut client, "VADD tagged VALUES 1 1 e SETATTR {}").unwrap();
        for dimension in [4095, 4096, 4097] {
            words(&format!("VADD wide{dimension} FP32"))
                .arg(vec![60_u8; 4 * dimension])
                .arg("e")
                .exec(&mut client)
                .unwrap();
        }
        cluster.settle();
        let mut kiwi = cluster.kiwi(0).connect();
        add(cluster.kiwi(0).port, "foreign", 1);
        let refused = ask::<Value>(&mut client, "RAFT.NODE DETACH EXPORT").unwrap_err().to_string();
        assert!(refused.contains("content differs"), "{refused}");
        ask::<()>(&mut kiwi, "DEL foreign").unwrap();
        let summary: HashMap<String, Value> = ask(&mut client, "RAFT.NODE DETACH EXPORT").unwrap();
        assert_eq!([&summary["keys"], &summary["exported_keys"]], [&Value::Int(4), &Value::Int(2)]);
        assert_eq!((search(&mut kiwi), ask(&mut kiwi, "VCARD listable")), (nearest, Ok(1001)));
        assert!((8000..=9000).contains(&ask::<i64>(&mut kiwi, "TTL listable").unwrap()));
        assert_eq!(ask(&mut kiwi, "EXISTS tagged wide4095 wide4096 wide4097"), Ok(3));
    });
}

#[test]
fn sets_around_the_batch_size_and_the_longest_name_are_adopted_and_detached() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::prepare(&[engine], &[]);
        cluster.kiwi_mut(0).launch();
        (99..=101).for_each(|count| add(cluster.kiwi(0).port, &count.to_string(), count));
        cluster.launch_all();
        cluster.wait_for_newest_version();
        cluster.wait_for_storage(0, "not adopted yet");
        let mut client = cluster.connect(0);
        ask::<()>(&mut client, "RAFT.CLUSTER INIT ADOPT").unwrap();
        for (key, len) in ["below", "at", "above"].into_iter().zip((1 << 20) - 1..) {
            words(&format!("VADD {key} VALUES 1 1")).arg("e".repeat(len)).exec(&mut client).unwrap();
        }
        cluster.settle();
        ask::<Value>(&mut client, "RAFT.NODE DETACH EXPORT").unwrap();
        let mut kiwi = cluster.kiwi(0).connect();
        let sizes = ["99", "100", "101", "below", "at", "above"]
            .map(|key| ask::<u64>(&mut kiwi, &format!("VCARD {key}")).unwrap());
        assert_eq!(sizes, [99, 100, 101, 1, 1, 0]);
    });
}
