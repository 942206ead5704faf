//! The embedded engine and the reference storage meter commands alike.

use adapter::batch::{Assembly, Scope};
use adapter::command::DEFERRED;
use adapter::embedded::EmbeddedAdapter;
use adapter::memory::MemoryAdapter;
use adapter::usage::{DISK_EXCEEDED, MEMORY_EXCEEDED, Usage, WORK_EXCEEDED};
use adapter::version::{CURRENT, WITH_METER};
use adapter::{Adapter, Batch, CommandBuffer, Position, Reply, Run};
use tempfile::TempDir;

const MIB: u64 = 1 << 20;
const AMPLE: Usage = Usage::IMPLIED_LIMITS;
const SMALL: Usage = Usage::new(MIB, 1_000_000, u64::MAX);

/// Commands separated by `;`. A `~` stands for a blank inside a word.
fn commands(text: &str, limits: Usage, is_transaction: bool) -> CommandBuffer {
    let mut commands = CommandBuffer::default();
    for line in text.split_terminator(';') {
        let words: Vec<_> = line.split_whitespace().map(|word| word.replace('~', " ")).collect();
        commands.push_in(Some(0), &words.iter().map(String::as_bytes).collect::<Vec<_>>());
    }
    commands.in_scope(Scope { limits, is_transaction, is_deferrable: true })
}

fn position(index: u64) -> Position {
    Position { index, ..Position::default() }
}

struct Replicas {
    engine: EmbeddedAdapter,
    model: MemoryAdapter,
    /// It builds no replies.
    follower: MemoryAdapter,
    version: u16,
    _dir: TempDir,
}

impl Replicas {
    async fn with(content: &str) -> Self {
        let _dir = tempfile::tempdir().unwrap();
        let engine = EmbeddedAdapter::open(_dir.path(), &conf::Storage::default(), false).unwrap();
        let all = Self {
            engine,
            model: MemoryAdapter::new(),
            follower: MemoryAdapter::new(),
            version: CURRENT,
            _dir,
        };
        assert!(!all.run(content, AMPLE).await.iter().any(Reply::is_error));
        all
    }

    async fn apply(&self, batch: Batch) -> Vec<Reply> {
        let index = self.model.applied().position.index + 1;
        let batch = batch.at_revision(index).at_version(self.version);
        let run = |batch| Run { batches: vec![batch], position: position(index) };
        let replies = self.engine.apply(run(batch.clone())).await.unwrap();
        assert!(replies == self.model.apply(run(batch.clone())).await.unwrap());
        self.follower.apply(run(batch.silent())).await.unwrap();
        let digest = self.model.digest().await.unwrap();
        assert_eq!(self.engine.digest().await.unwrap(), digest);
        assert_eq!(self.follower.digest().await.unwrap(), digest);
        replies.concat()
    }

    async fn run(&self, text: &str, limits: Usage) -> Vec<Reply> {
        self.apply(Batch::new(1, 2, [&commands(text, limits, false)])).await
    }
}

/// A string, a list, a set, a sorted set, a hash and a stream of 2 MB each.
fn large_keys() -> String {
    let long = "a".repeat(20_000);
    let add = |n| {
        format!(
            "RPUSH l {n}{long}; SADD s {n}{long}; ZADD z {n} {n}{long}; HSET h {n} {long}; XADD x {n} f {long};"
        )
    };
    (1..=100).map(add).collect::<String>() + "SETRANGE v 2000000 end"
}

#[tokio::test]
async fn a_command_beyond_a_limit_changes_nothing() {
    let all = Replicas::with(&large_keys()).await;
    let (_, before) = all.model.digest().await.unwrap();
    let (little_work, little_disk) =
        (Usage::new(AMPLE.memory, 2000, u64::MAX), Usage::new(AMPLE.memory, AMPLE.work, 0));
    for (call, limits, error) in [
        ("LPOP l 100", SMALL, MEMORY_EXCEEDED),
        ("SET v short GET", SMALL, MEMORY_EXCEEDED),
        ("ZPOPMIN z 40", SMALL, MEMORY_EXCEEDED),
        (&format!("LINSERT l BEFORE 50{} new", "a".repeat(20_000)), SMALL, MEMORY_EXCEEDED),
        ("RAFT.IF none 0 SPOP s 100", SMALL, MEMORY_EXCEEDED),
        ("BITOP OR l v v", little_work, WORK_EXCEEDED),
        ("SUNIONSTORE l s", little_disk, DISK_EXCEEDED),
        ("COPY h l DB 1", little_disk, DISK_EXCEEDED),
    ] {
        assert_eq!(all.run(call, limits).await, [Reply::error(error)], "{call:.30}");
        assert_eq!(all.model.digest().await.unwrap().1, before, "{call:.30}");
    }
    let script =
        "EVAL redis.call('FLUSHALL')for~i=1,1e9~do~pcall(redis.call,'SETBIT',i,60000,1)end 0; DBSIZE";
    assert_eq!(all.run(script, SMALL).await, [Reply::error(MEMORY_EXCEEDED), Reply::Integer(6)]);
}

#[tokio::test]
async fn commands_that_stream_spill_or_overwrite_need_little_memory() {
    let all = Replicas::with(&large_keys()).await;
    let calls = "COPY l l2; COPY v v2; COPY x x2; LPOS l none; LREM l 0 none; BITCOUNT v; HKEYS h; MEMORY USAGE z SAMPLES 0;
        SSCAN s 0 MATCH none COUNT 999; SRANDMEMBER s 5; XTRIM x MINID 90; LTRIM l 0 1;
        EVAL for~i=1,500~do~redis.call('SETBIT','v',i,1)redis.call('HGET','h',1)end 0";
    for (reply, call) in all.run(calls, SMALL).await.iter().zip(calls.split(';')) {
        assert!(!reply.is_error() && *reply != DEFERRED, "{call}: {reply:?}");
    }
}

#[tokio::test]
async fn only_the_commands_of_a_transaction_share_their_limits() {
    let all = Replicas::with("SETRANGE v 600000 end").await;
    let groups = [false, true, true]
        .map(|is_transaction| commands("GETEX v; GET v; APPEND a x", SMALL, is_transaction));
    let failed: Vec<_> = all.apply(Batch::new(1, 2, &groups)).await.iter().map(Reply::is_error).collect();
    assert_eq!(failed, [false, false, false, false, true, false, false, true, false]);
}

#[tokio::test]
async fn a_full_entry_defers_costly_commands_and_whatever_follows_them() {
    for (len, is_full) in [(MIB, false), (MIB + 1024, true)] {
        let all = Replicas::with(&format!("SETRANGE v {len} x")).await;
        let groups = [
            commands(&"GET v;".repeat(32), AMPLE, true),
            commands("INCR a; APPEND b x; INCR c", AMPLE, false),
            commands("INCR d; INCR e", AMPLE, true),
            commands("INCR f", AMPLE, false),
        ];
        let replies = all.apply(Batch::new(1, 2, &groups)).await;
        let deferred: Vec<_> = replies[32..].iter().map(|reply| *reply == DEFERRED).collect();
        assert_eq!(deferred, [false, is_full, is_full, is_full, is_full, false]);
        assert_eq!(all.run("EXISTS b c d e", AMPLE).await, [Reply::Integer(if is_full { 0 } else { 4 })]);
    }
}

#[tokio::test]
async fn writes_that_were_proposed_with_the_same_free_space_share_it() {
    let (all, limits) =
        (Replicas::with("SETRANGE v 2000000 x").await, Usage::new(MIB, AMPLE.work, 5_000_000));
    assert_eq!(all.run("COPY v a; COPY v b", limits).await, [Reply::Integer(1), DEFERRED]);
    assert_eq!(all.run("COPY v b", limits).await, [Reply::Integer(1)]);
    assert_eq!(
        all.run("COPY v c; APPEND d x", limits).await,
        [Reply::error(DISK_EXCEEDED), Reply::Integer(1)]
    );
}

#[tokio::test]
async fn a_speculated_command_is_charged_like_any_other() {
    let all = Replicas::with("SETRANGE v 17000000 x").await;
    let copies = commands("COPY v a; COPY v b", Usage::new(MIB, AMPLE.work, 20_000_000), true);
    let total = copies.bytes().len() as u64;
    let mut assembly = Assembly::new(1, total);
    assert!(assembly.add(0, copies.bytes()));
    all.engine.speculate(assembly.take_whole(CURRENT).unwrap()).await.unwrap().unwrap().await;
    let replies = all.apply(assembly.finish(&Batch::last(1, 2, 2, 1, total)).unwrap()).await;
    assert_eq!(replies, [Reply::Integer(1), Reply::error(DISK_EXCEEDED)]);
}

#[tokio::test]
async fn a_script_is_charged_for_a_command_that_was_speculated_for_its_entry() {
    let all = Replicas::with("SETRANGE v 17000000 x").await;
    let limits = Usage::new(MIB, AMPLE.work, 10_000_000);
    let mut both = commands("EVAL redis.call('COPY','v','a') 0", limits, false);
    both.append(&commands("COPY v a", AMPLE, false));
    let total = both.bytes().len() as u64;
    let mut assembly = Assembly::new(1, total);
    assert!(assembly.add(0, both.bytes()));
    all.engine.speculate(assembly.take_whole(CURRENT).unwrap()).await.unwrap().unwrap().await;
    let replies = all.apply(assembly.finish(&Batch::last(1, 2, 2, 1, total)).unwrap()).await;
    assert_eq!(replies, [Reply::error(DISK_EXCEEDED), Reply::Integer(1)]);
}

#[tokio::test]
async fn a_script_copies_large_keys_among_other_changes_and_is_rolled_back_with_them() {
    let fill = "EVAL for~i=1,ARGV[1]~do~redis.call('HSET','h',i,i)redis.call('RPUSH','l',i)end 0 3000";
    let all = Replicas::with(&format!("{fill}; SETRANGE v 17000000 x")).await;
    let copies = "redis.call('HSET','h','f',1)redis.call('LPOP','l')redis.call('APPEND','v','y')\
        for~_,k~in~ipairs{'h','l','v'}do~redis.call('COPY',k,k..2,'REPLACE')redis.call('COPY',k..2,k,'REPLACE')end~\
        redis.call('HDEL','h2',1)redis.call('RPOP','l2')redis.call('APPEND','v2','z')";
    assert!(all.run(&format!("EVAL {copies}string.rep('x',1e9) 0"), AMPLE).await[0].is_error());
    let sizes = all.run("DBSIZE; HLEN h; LLEN l; STRLEN v", AMPLE).await;
    assert_eq!(sizes, [3, 3000, 3000, 17_000_001].map(Reply::Integer));
    assert_eq!(all.run(&format!("EVAL {copies} 0"), AMPLE).await, [Reply::Null]);
}

#[tokio::test]
async fn an_older_entry_is_not_metered() {
    let all = Replicas { version: WITH_METER - 1, ..Replicas::with("SETRANGE v 2000000 x").await };
    let replies = all.run("GETEX v; FLUSHALL; APPEND a x", SMALL).await;
    assert!(!replies[0].is_error() && replies[2] == Reply::Integer(1));
}

#[tokio::test]
async fn a_run_ends_early_once_its_effects_are_large() {
    for (len, batches) in [(MIB, 3), (MIB + 1024, 2)] {
        let all = Replicas::with(&format!("SETRANGE v {len} x")).await;
        let batch = Batch::new(1, 2, [&commands(&"GETEX v;".repeat(8), AMPLE, false)]).at_version(CURRENT);
        let ending = |index| batch.clone().may_end_run_at(position(index));
        let run = Run { batches: vec![ending(2), ending(3), batch.clone()], position: position(4) };
        assert_eq!(all.engine.apply(run).await.unwrap().len(), batches);
        assert_eq!(all.engine.applied().position, position(1 + batches as u64));
    }
}

#[tokio::test]
async fn a_small_change_is_charged_for_the_record_that_it_rewrites() {
    let each = |count, call| format!("EVAL for~i=1,{count}~do~redis.call('HSET',i,{call})end 0");
    let all = Replicas::with(&each(400, "'f',('v'):rep(7000)")).await;
    assert_eq!(all.run(&each(400, "1,1"), SMALL).await, [Reply::error(MEMORY_EXCEEDED)]);
    assert_eq!(all.run(&each(300, "1,1"), SMALL).await, [Reply::Null]);
}
