//! A key that was changed behind the sidecar is repaired alone, and a Kiwi outlives its sidecar's volume.

use redis::{Commands, Value};
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI, Engine};

use crate::partial_faults::wait_until_replaced;

/// A write through the cluster, a change on one Kiwi, and a read that Kiwi also supports.
const CASES: [[&str; 3]; 8] = [
    ["SET changed right", "SET changed wrong", "GET changed"],
    ["SET deleted right", "DEL deleted", "GET deleted"],
    ["SET retyped right", "DEL retyped;RPUSH retyped wrong", "GET retyped"],
    ["SETRANGE long 100000 right", "SETRANGE long 100000 wrong", "GETRANGE long 99990 -1"],
    ["HSET hash a right b right", "HSET hash a wrong c wrong", "HMGET hash a b c"],
    ["HSET was-hash a right", "DEL was-hash;SET was-hash wrong", "HGET was-hash a"],
    ["RPUSH shifted a b c", "LPOP shifted", "LRANGE shifted 0 -1"],
    ["RPUSH gone a b c", "DEL gone", "LRANGE gone 0 -1"],
];
const REBUILT: &str = "the storage has been rebuilt";

fn tampered(engine: Engine) -> Cluster {
    let cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
    CASES.iter().for_each(|[write, ..]| ask(&mut cluster.connect(1), write).unwrap());
    cluster.settle();
    let mut kiwi = cluster.kiwi(0).connect();
    CASES.iter().flat_map(|case| case[1].split(';')).for_each(|change| ask(&mut kiwi, change).unwrap());
    cluster
}

fn assert_repaired_in_place(cluster: &Cluster) {
    for [.., read] in CASES {
        let expected = ask::<Value>(&mut cluster.connect(1), read).unwrap();
        wait_for(read, || ask(&mut cluster.kiwi(0).connect(), read).as_ref() == Ok(&expected));
    }
    assert!(cluster.backend(0, "repaired_keys").parse::<usize>().unwrap() >= CASES.len());
    assert!(!cluster.log(0).contains(REBUILT), "{}", cluster.log(0));
    cluster.assert_equal_digests();
}

#[test]
fn a_read_of_a_changed_key_succeeds_and_repairs_it() {
    engine::on_each_kiwi(|engine| {
        let cluster = tampered(engine);
        for [.., read] in CASES {
            let [here, there] = [0, 1].map(|index| ask::<Value>(&mut cluster.connect(index), read).unwrap());
            assert_eq!(here, there, "{read}");
        }
        assert_repaired_in_place(&cluster);
    });
}

#[test]
fn the_background_comparison_repairs_changed_keys_unasked() {
    engine::on_each_kiwi(|engine| {
        let cluster = tampered(engine);
        cluster.run(0, "CONFIG SET raft.compare_interval 1s");
        assert_repaired_in_place(&cluster);
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_node_is_rebuilt_if_too_many_keys_are_lost_or_no_peer_has_the_value() {
    engine::on_each_kiwi(|engine| {
        let cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let victim = (cluster.leader() + 1) % 3;
        let (mut client, mut kiwi) = (cluster.connect(victim), cluster.kiwi(victim).connect());
        let keys: Vec<u64> = (0..257).collect();
        let () = client.mset(&keys.iter().zip(&keys).collect::<Vec<_>>()).unwrap();
        cluster.settle();
        let () = kiwi.del(&keys).unwrap();
        // The digest notices the loss. It fails, or starts over after the rebuild.
        let _ = ask::<Value>(&mut client, "RAFT.DIGEST");
        wait_for("a rebuild", || cluster.log(victim).matches(REBUILT).count() == 1);
        cluster.settle();
        assert_eq!((kiwi.exists(&keys), &*cluster.backend(victim, "repaired_keys")), (Ok(257), "0"));

        // The peers have overwritten the value by the time that this node asks for it.
        let () = kiwi.del(7).unwrap();
        assert_eq!(cluster.connect(cluster.leader()).append(7, 1), Ok(2));
        wait_for("the new value on Kiwi", || kiwi.get(7) == Ok(Some(71)));
        cluster.assert_equal_when_settled();
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_kiwi_is_reclaimed_by_its_cluster_but_not_by_a_new_one_with_the_same_configuration() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::start_shipped(&[engine; 3], &ALL_ON_KIWI);
        let on_kiwi = |cluster: &Cluster, index, key: &str| {
            cluster.kiwi(index).connect().get::<_, Option<String>>(key).unwrap()
        };
        let () = cluster.connect(0).set("key", "first").unwrap();
        for lost in ["index", ""] {
            cluster.settle();

            cluster.kill(2);
            std::fs::remove_dir_all(cluster.data_dir(2).join(lost)).unwrap();
            let value = format!("without {lost}/");
            let () = cluster.connect(cluster.leader()).set("key", &value).unwrap();
            cluster.launch(2);
            wait_for("the refill", || on_kiwi(&cluster, 2, "key").as_ref() == Some(&value));
        }
        wait_until_replaced(&mut cluster, 2);
        cluster.assert_equal_when_settled();

        cluster.kill_all();
        (0..3).for_each(|index| std::fs::remove_dir_all(cluster.data_dir(index)).unwrap());
        cluster.nodes[2].id = cluster.nodes[2].configured_id.take().unwrap();
        cluster.launch_all();
        // A sidecar inspects a refused Kiwi at least once a second.
        std::thread::sleep(std::time::Duration::from_secs(3));
        for index in 0..3 {
            cluster.wait_for_storage(index, "the data of another node");
            assert_eq!(on_kiwi(&cluster, index, "key").as_deref(), Some("without /"));
        }
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn up_to_256_lost_keys_are_repaired_in_place() {
    engine::on_each_kiwi(|engine| {
        let cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let victim = (cluster.leader() + 1) % 3;
        let (mut client, mut kiwi) = (cluster.connect(victim), cluster.kiwi(victim).connect());
        let keys: Vec<usize> = (0..256).collect();
        let () = client.mset(&keys.iter().zip(&keys).collect::<Vec<_>>()).unwrap();
        for lost in [255, 256] {
            cluster.settle();
            let () = kiwi.del(&keys[..lost]).unwrap();
            // The digest notices the loss. It fails, or starts over after the repair.
            let _ = ask::<Value>(&mut client, "RAFT.DIGEST");
            wait_for("the repair", || kiwi.exists(&keys) == Ok(256));
        }
        assert!(!cluster.log(victim).contains(REBUILT));
    });
}
