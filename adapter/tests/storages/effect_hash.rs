use adapter::Adapter;
use adapter::Batch;
use adapter::CommandBuffer;
use adapter::Position;
use adapter::Run;
use adapter::command::scripting::{SCRIPT, ScriptContext};
use adapter::effect_hash::BatchHash;
use adapter::embedded::EmbeddedAdapter;
use adapter::memory::MemoryAdapter;

fn batch(lines: &[&str]) -> Batch {
    let (mut commands, terms) = (
        CommandBuffer::default(),
        ScriptContext { instructions: 100_000, ..ScriptContext::default() }.encode(),
    );
    for line in lines {
        let wrapper = if line.starts_with("EVAL") { vec![SCRIPT.as_bytes(), &terms] } else { Vec::new() };
        commands.push_in(Some(0), &[wrapper, line.split(' ').map(str::as_bytes).collect()].concat());
    }
    Batch::new(1000, 7, [&commands]).at_version(5).at_revision(1)
}

async fn apply(adapter: &dyn Adapter, batch: Batch) -> BatchHash {
    adapter.listeners().hash_effects(true);
    adapter.apply(Run { batches: vec![batch], position: Position::default() }).await.unwrap();
    adapter.listeners().take_hashes().unwrap().remove(0)
}

async fn after(setup: &str, batch: Batch) -> BatchHash {
    let adapter = MemoryAdapter::new();
    apply(&adapter, self::batch(&[setup])).await;
    apply(&adapter, batch).await
}

#[tokio::test]
async fn the_first_command_with_other_effects_is_named() {
    for (one, other, call, name) in [
        ("SET k 1", "SET k 2", "INCR k", "incr"),
        ("SET k 1", "SET j 1", "DEL k", "del"),
        ("SET k 1", "SET k 12", "COPY k copy", "copy"),
        ("RPUSH k a b", "RPUSH k b a", "SORT k BY nosort STORE sorted", "sort"),
        ("SET k 1", "SET k 2", "EVAL redis.call('INCR','k') 0", "eval"),
    ] {
        let calls = || batch(&["SET a 1", "GET k", "SET b 1", call, "APPEND k 1"]);
        let own = after(one, calls()).await;
        assert_eq!(own, after(one, calls().silent()).await, "{call}");
        let theirs = after(other, calls()).await;
        assert_ne!(own.hash, theirs.hash, "{call}");
        assert_eq!(own.first_difference(&theirs.commands), Some(name));
    }
}

#[tokio::test]
async fn a_script_that_is_rolled_back_leaves_nothing_in_the_hash() {
    let calls = || batch(&["EVAL redis.call('INCR','k')while(true)do\nend 0"]);
    assert_eq!(after("SET k 1", calls()).await, after("SET k 2", calls()).await);
}

#[tokio::test]
async fn a_copy_in_bulk_has_the_hash_of_one_by_elements() {
    let dir = tempfile::tempdir().unwrap();
    let embedded = EmbeddedAdapter::open(dir.path(), &conf::Storage::default(), false).unwrap();
    let fill = format!("RPUSH k{}", " element".repeat(70_000));
    apply(&embedded, batch(&[&fill])).await;
    let calls = || batch(&["COPY k copy", "LPUSH copy more"]);
    assert_eq!(apply(&embedded, calls()).await, after(&fill, calls()).await);
}

/// Earlier releases remove these members one by one, and compare their hashes with this one's.
#[tokio::test]
async fn a_removal_in_bulk_has_the_hash_of_one_by_members() {
    for (fill, bulk, single) in [
        ("ZADD k 1 a 2 b 3 c", "ZREMRANGEBYRANK k 0 1", &["ZREM k a b"][..]),
        ("ZADD k 1 a 2 b 3 c", "ZPOPMAX k 2", &["ZREM k c b"]),
        ("SADD k a b", "SPOP k 1", &["SREM k a", "SREM k b"]),
    ] {
        let mut hashes = Vec::new();
        for line in single {
            hashes.push(after(fill, batch(&[line])).await.hash);
        }
        assert!(hashes.contains(&after(fill, batch(&[bulk])).await.hash), "{bulk}");
    }
}
