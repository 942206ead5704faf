//! Edits in the middle of a long list, whose elements are on Kiwi.

use rand::RngExt;
use redis::Commands;
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI, Engine};

#[test]
fn a_spliced_list_is_read_from_kiwi_and_written_anew() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::start_with(&[engine, Engine::Embedded, Engine::Embedded], &ALL_ON_KIWI);
        let (mut model, mut rng) = (Vec::from_iter(0..2500_u64), tests::seed::rng());
        let () = cluster.connect(1).rpush("jobs", &model).unwrap();
        for round in 0..4 {
            cluster.settle();
            let mut edits = redis::pipe();
            for new in 0..8 {
                let (index, new) = (rng.random_range(300..2200), 10_000 + round * 100 + new);
                if new % 2 == 0 {
                    edits.lrem("jobs", 1, model.remove(index));
                } else {
                    edits.linsert_before("jobs", model[index], new);
                    model.insert(index, new);
                }
                edits.cmd("LMOVE").arg(&["jobs", "jobs", "RIGHT", "LEFT"]);
                model.rotate_right(1);
            }
            if round == 3 {
                // The peers supply what Kiwi has lost. They are asked by index.
                let () = cluster.kiwi(0).connect().lset("jobs", 2300, "wrong").unwrap();
            }
            edits.exec(&mut cluster.connect(0)).unwrap();
            if round == 1 {
                cluster.crash_and_restart(0);
                cluster.leader();
            }
            assert_eq!(ask(&mut cluster.connect(0), "LRANGE jobs 0 -1").as_ref(), Ok(&model));
            let mut kiwi = cluster.kiwi(0).connect();
            wait_for("the list on Kiwi", || ask(&mut kiwi, "LRANGE jobs 0 -1").as_ref() == Ok(&model));
        }
        cluster.assert_equal_digests();
        assert!(!cluster.log(0).contains("the storage has been rebuilt"));
    });
}
