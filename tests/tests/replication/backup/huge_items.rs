//! A stream entry that is larger than any argument.

use std::time::Duration;

use tests::ask::ask;
use tests::cluster::Cluster;
use tests::engine;

use super::restore_all;

const SETTINGS: [(&str, &str); 1] = [("raft.request_timeout", "5m")];

fn connect(cluster: &Cluster) -> redis::Connection {
    let connection = cluster.connect(cluster.leader());
    connection.set_read_timeout(Some(Duration::from_secs(300))).unwrap();
    connection
}

#[test]
#[ignore = "make stress: takes gigabytes and a minute"]
fn an_entry_beyond_512_mib_is_saved_backed_up_and_restored() {
    let values = b"ab".map(|byte| vec![byte; 257 << 20]);
    engine::on_each(|engine| {
        let cluster = Cluster::start_with(&[engine], &SETTINGS);
        let mut connection = connect(&cluster);
        let fields = [("a", &values[0]), ("b", &values[1])];
        redis::cmd("XADD").arg("stream").arg("1-1").arg(&fields).exec(&mut connection).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("backup");
        let report = cluster.backup(0, &file);
        ask::<()>(&mut connection, "SAVE").unwrap();
        assert!(cluster.status(0).unwrap().storage.ok);
        drop(cluster);

        let mut restored = Cluster::prepare(&[engine], &SETTINGS);
        restore_all(&mut restored, &file);
        let mut connection = connect(&restored);
        assert_eq!(ask(&mut connection, "XLEN stream"), Ok(1));
        let (_, digest): (u64, String) = ask(&mut connection, "RAFT.DIGEST").unwrap();
        assert_eq!(report["digest"], digest);
    });
}
