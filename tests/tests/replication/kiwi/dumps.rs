//! A dump that nobody reads yet stops no flush, and still has the content of its position.

use std::time::Duration;

use adapter::Reply;
use adapter::snapshot::Origin;
use tests::differential::Call;
use tests::differential::storage::{self, Storage};
use tests::engine;

const NOW_MS: u64 = 1_000_000;
const STRINGS: usize = 300;

fn apply(storage: &mut dyn Storage, words: &str, more: impl IntoIterator<Item = String>) {
    let call: Call = words.split(' ').map(str::to_owned).chain(more).map(String::into_bytes).collect();
    let reply = storage.apply(&call, NOW_MS, 0);
    assert!(!matches!(reply, Reply::Error(_)), "{words}: {reply:?}");
}

fn pairs(name: &str, count: usize, value: &str, len: usize) -> impl Iterator<Item = String> {
    (0..count).flat_map(move |number| [format!("{name}{number}"), format!("{value}{number:len$}")])
}

fn fill(storage: &mut dyn Storage) {
    apply(storage, "MSET", pairs("string:", STRINGS, "old", 100));
    // Saving this hash takes several rounds.
    apply(storage, "HSET large", pairs("field:", 500, "old", 20_000));
    apply(storage, "SET long", ["o".repeat(200_000)]);
    for key in ["packed", "renamed", "retyped"] {
        apply(storage, &format!("HSET {key}"), pairs("field:", 3, key, 10));
    }
    for key in ["shifted", "spliced"] {
        apply(storage, &format!("RPUSH {key}"), pairs("element:", 200, key, 100));
    }
    storage.settle();
}

fn change(storage: &mut dyn Storage, value: &str) {
    apply(storage, "MSET", pairs("string:", STRINGS, value, 100));
    for words in [
        format!("HSET large field:0 {value} field:499 {value}"),
        format!("SETRANGE long 100000 {value}"),
        format!("HSET packed field:1 {value}"),
        format!("SET retyped {value}"),
        "LPOP shifted 50".to_owned(),
        format!("LINSERT spliced BEFORE element:100 {value}"),
    ] {
        apply(storage, &words, []);
    }
    storage.settle();
}

/// Takes a snapshot before each step, and writes them all after the last.
fn check(steps: &[fn(&mut dyn Storage)]) {
    engine::on_each_kiwi(|engine| {
        let storage = &mut *storage::on(engine);
        fill(storage);
        let mut taken = Vec::new();
        for step in steps {
            taken.push((storage.digest(), storage.snapshot()));
            step(storage);
            storage.settle();
        }
        for (digest, snapshot) in taken {
            assert_ne!(storage.digest(), digest);
            assert_eq!(snapshot.write(Origin::anywhere(), &mut std::io::sink()).unwrap(), digest);
        }
    });
}

#[test]
fn keys_change_on_kiwi_while_dumps_wait() {
    check(&[
        |storage| change(storage, "first"),
        |storage| {
            change(storage, "second");
            apply(storage, "RENAME renamed packed", []);
            apply(storage, "DEL large long shifted", []);
        },
    ]);
}

#[test]
fn kiwi_is_emptied_while_a_dump_waits() {
    check(&[|storage| {
        change(storage, "first");
        apply(storage, "FLUSHALL", []);
    }]);
}

/// Fills the storage, and puts a file in the way of the directory for the saved values.
fn prevent_saving(storage: &mut dyn Storage) {
    apply(storage, "MSET", pairs("string:", STRINGS, "old", 100));
    storage.settle();
    std::fs::write(storage.directory().join("index/saved"), "").unwrap();
}

#[test]
fn changes_wait_for_a_backup_if_old_values_cannot_be_saved() {
    engine::on_each_kiwi(|engine| {
        let storage = &mut *storage::on(engine);
        prevent_saving(storage);
        let (digest, snapshot) = (storage.digest(), storage.snapshot());
        apply(storage, "MSET", pairs("string:", STRINGS, "new", 100));
        // Values are saved only for a dump that is older than a quarter of a second.
        std::thread::sleep(Duration::from_secs(1));
        assert!(!storage.is_settled());
        assert_eq!(snapshot.write(Origin::anywhere(), &mut std::io::sink()).unwrap(), digest);
        storage.settle();
        assert_ne!(storage.digest(), digest);
    });
}

fn check_cancellation(step: fn(&mut dyn Storage)) {
    engine::on_each_kiwi(|engine| {
        let storage = &mut *storage::on(engine);
        prevent_saving(storage);
        let snapshot = storage.retryable_snapshot();
        step(storage);
        storage.settle();
        let error = snapshot.write(Origin::anywhere(), &mut std::io::sink()).unwrap_err();
        assert!(error.to_string().contains("it was canceled"), "{error}");
        let repeated = storage.retryable_snapshot().write(Origin::anywhere(), &mut std::io::sink());
        assert_eq!(repeated.unwrap(), storage.digest());
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_routine_snapshot_that_blocks_changes_is_canceled() {
    check_cancellation(|storage| apply(storage, "MSET", pairs("string:", STRINGS, "new", 100)));
}

#[test]
#[ignore = "make test-all: slow"]
fn a_routine_snapshot_that_blocks_flushall_is_canceled() {
    check_cancellation(|storage| apply(storage, "FLUSHALL", []));
}
