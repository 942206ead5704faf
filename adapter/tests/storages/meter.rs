//! The embedded engine and the reference storage meter commands alike.

use adapter::batch::{Assembly, Scope};
use adapter::command::{DEFERRED, Deferral, refusal};
use adapter::embedded::EmbeddedAdapter;
use adapter::memory::MemoryAdapter;
use adapter::usage::{DISK_EXCEEDED, FEW_EDITS, MEMORY_EXCEEDED, Usage, WORK_EXCEEDED};
use adapter::version::{CURRENT, PREVIOUS, WITH_METER};
use adapter::{Adapter, Batch, CommandBuffer, Position, Reply, Run};
use tempfile::TempDir;

const MIB: u64 = 1 << 20;
const AMPLE: Usage = Usage::IMPLIED_LIMITS;
const SMALL: Usage = Usage::new(MIB, 1_000_000, u64::MAX);

/// Commands separated by `;`. A `~` stands for a blank inside a word.
fn commands(text: &str, limits: Usage, is_transaction: bool) -> CommandBuffer {
    in_scope(text, Scope { is_transaction, is_deferrable: true, ..Scope::new(limits) })
}

fn in_scope(text: &str, scope: Scope) -> CommandBuffer {
    let mut commands = CommandBuffer::default();
    for line in text.split_terminator(';') {
        let words: Vec<_> = line.split_whitespace().map(|word| word.replace('~', " ")).collect();
        commands.push_in(Some(0), &words.iter().map(String::as_bytes).collect::<Vec<_>>());
    }
    commands.in_scope(scope)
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

    async fn transact(&self, text: &str, limits: Usage) -> Vec<Reply> {
        self.apply(Batch::new(1, 2, [&commands(text, limits, true)])).await
    }

    fn at_version(self, version: u16) -> Self {
        Self { version, ..self }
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
    let all = Replicas::with("SETRANGE v 600000 end").await.at_version(PREVIOUS);
    let groups = [false, true, true]
        .map(|is_transaction| commands("GETEX v; GET v; APPEND a x", SMALL, is_transaction));
    let failed: Vec<_> = all.apply(Batch::new(1, 2, &groups)).await.iter().map(Reply::is_error).collect();
    assert_eq!(failed, [false, false, false, false, true, false, false, true, false]);

    let all = all.at_version(CURRENT);
    let replies = all.apply(Batch::new(1, 2, &groups)).await;
    let refused: Vec<_> = replies.chunks(3).map(|replies| refusal(replies).is_some()).collect();
    assert_eq!(
        (refused, all.run("STRLEN a", AMPLE).await),
        (vec![false, true, true], vec![Reply::Integer(4)])
    );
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

fn with_reply_limit(text: &str, limit: u64, is_transaction: bool) -> CommandBuffer {
    in_scope(text, Scope { is_transaction, reply_limit: Some(limit), ..Scope::new(AMPLE) })
}

#[tokio::test]
async fn a_command_whose_reply_exceeds_the_limit_is_rolled_back_and_deferred() {
    let all = Replicas::with(&large_keys()).await;
    let Reply::Bulk(session) = all.run("RAFT.SESSION OPEN 60", AMPLE).await.remove(0) else { panic!() };
    let once = format!("RAFT.ONCE {} 1 RPOP l 10", session.escape_ascii());
    let script = "EVAL redis.call('INCR','n')return(redis.call('LPOP','l',10)) 0";
    let calls =
        ["LPOP l 10", "RAFT.IF none 0 SPOP s 10", "XREADGROUP GROUP g c COUNT 10 STREAMS x >", script, &once];
    all.run("XGROUP CREATE x g 0", AMPLE).await;
    for (is_transaction, call) in [false, true].into_iter().flat_map(|kind| calls.map(|call| (kind, call))) {
        let text = format!(
            "SET a 1; {}; SET b 1; GETDEL b",
            call.replace(" 1 RPOP", &format!(" {} RPOP", 1 + u8::from(is_transaction)))
        );
        let probe = "LLEN l; SCARD s; GET n; XPENDING x g; EXISTS b";
        all.run("DEL a", AMPLE).await;
        let before = all.run(probe, AMPLE).await;
        let groups = [with_reply_limit(&text, 128 << 10, is_transaction), commands("EXISTS a", AMPLE, true)];
        let mut replies = all.apply(Batch::new(1, 2, &groups)).await;
        assert_eq!(replies.pop(), Some(Reply::Integer((!is_transaction).into())), "{call}");
        let Deferral { answered, reply_bytes } = Deferral::of(&replies).unwrap();
        assert_eq!(answered, usize::from(!is_transaction), "{call}");
        assert!((190_000..210_000).contains(&reply_bytes.unwrap()), "{call}: {reply_bytes:?}");
        assert_eq!(all.run(probe, AMPLE).await, before, "{call}");

        let replies =
            all.apply(Batch::new(1, 2, [&with_reply_limit(&text, 256 << 10, is_transaction)])).await;
        assert!(Deferral::of(&replies).is_none() && replies[1].size() > 200_000, "{call}");
    }
}

#[tokio::test]
async fn chained_scopes_are_deferred_together_and_refused_alone() {
    let all = Replicas::with("SETRANGE v 40000 x; SETRANGE w 600000 x").await;
    let apply = async |middle: &str, is_transaction, reply_limit| {
        let scope = Scope { is_deferrable: true, reply_limit, ..Scope::new(SMALL) };
        let groups = [
            in_scope("DEL a b c; GET v", scope),
            in_scope(middle, Scope { is_transaction, is_chained: true, ..scope }),
            in_scope("INCR b", Scope { is_transaction: true, is_chained: true, ..scope }),
            in_scope("INCR c", scope),
        ];
        let replies = all.apply(Batch::new(1, 2, &groups)).await;
        (Deferral::of(&replies).map(|it| it.answered), all.run("EXISTS a; EXISTS b; EXISTS c", AMPLE).await)
    };
    for (middle, is_transaction, reply_limit, answered, exist) in [
        ("INCR a; GET v", false, Some(128 << 10), None, [1, 1, 1]),
        ("INCR a; GET v", false, Some(64 << 10), Some(3), [1, 0, 1]),
        ("INCR a; GET v", true, Some(64 << 10), Some(2), [0, 0, 1]),
        ("BLPOP q 0; INCR a", false, None, Some(3), [0, 0, 1]),
        ("BLPOP q 0; INCR a", true, None, None, [1, 1, 1]),
        ("INCR a; GET w; GET w", true, None, None, [0, 1, 1]),
    ] {
        let expected = (answered, exist.map(Reply::Integer).to_vec());
        assert_eq!(apply(middle, is_transaction, reply_limit).await, expected, "{middle}, {is_transaction}");
    }
}

#[tokio::test]
async fn the_replies_of_a_scope_share_its_limit() {
    let all = Replicas::with(&large_keys()).await;
    let groups = [(); 2].map(|()| with_reply_limit(&"LPOP l;".repeat(5), 64 << 10, false));
    let replies = all.apply(Batch::new(1, 2, &groups)).await;
    assert!(replies.chunks(5).all(|replies| Deferral::of(replies).unwrap().answered == 3));
    assert_eq!(all.run("LLEN l", AMPLE).await, [Reply::Integer(94)]);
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
    assert_eq!(refusal(&replies), Some(&Reply::error(DISK_EXCEEDED)));
    assert_eq!(all.run("EXISTS a b", AMPLE).await, [Reply::Integer(0)]);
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

/// A command for each number from 1, which replaces `#`.
fn each(count: usize, call: &str) -> String {
    (1..=count).map(|number| call.replace('#', &number.to_string()) + ";").collect()
}

#[tokio::test]
async fn a_transaction_is_charged_for_the_records_that_common_writes_rewrite() {
    let long = "v".repeat(7000);
    let fill = format!("HSET h# f {long}; SADD s# {long}; ZADD z# 1 {long}; SET v# {long}");
    let mut all = Replicas::with(&each(400, &fill)).await;
    for call in [
        "HSET h# a 1",
        "HMSET h# b 1",
        "HDEL h# a",
        "HINCRBY h# b 1",
        "SADD s# a",
        "SREM s# a",
        "ZADD z# 1 a",
        "ZINCRBY z# 1 a",
        "ZREM z# a",
        "EXPIRE h# 999",
        "PEXPIREAT v# 999999",
        "EVAL redis.call('HSET',KEYS[1],'c',1) 1 h#",
    ] {
        let refused = all.transact(&each(400, call), SMALL).await;
        assert_eq!(refusal(&refused), Some(&Reply::error(MEMORY_EXCEEDED)), "{call}");
        all = all.at_version(PREVIOUS);
        if call.starts_with("HSET") {
            assert_eq!(all.transact(&each(400, call), SMALL).await, vec![Reply::Integer(1); 400]);
        }
        all = all.at_version(CURRENT);
        let replies = all.transact(&each(400, call), Usage { memory: 3 * MIB, ..SMALL }).await;
        assert!(refusal(&replies).is_none() && !replies.iter().any(Reply::is_error), "{call}");
    }
    assert_eq!(refusal(&all.transact(&each(1000, "HSET h1 a #"), SMALL).await), None);
}

#[tokio::test]
async fn a_write_is_charged_for_the_rows_of_a_collection_that_outgrows_its_record() {
    let fields: String = (0..100).map(|field| format!(" {field} 1")).collect();
    let all = Replicas::with(&each(330, &format!("HSET #{fields}"))).await;
    for (len, is_refused) in [(65, true), (64, false)] {
        let replies = all.transact(&each(330, &format!("HSET # 1 {}", "v".repeat(len))), SMALL).await;
        assert_eq!(refusal(&replies).is_some(), is_refused);
    }
}

#[tokio::test]
async fn removals_are_charged_for_the_pages_of_a_sorted_set() {
    let members =
        |score: &str, step| (0..20_000).step_by(step).map(|it| format!("{score} {it}")).collect::<String>();
    let all = Replicas::with(&format!("ZADD z{}", members(" 1", 1))).await;
    let (remove, limits) = (format!("ZREM z{}", members("", 20)), Usage { memory: MIB / 2, ..SMALL });
    assert_eq!(all.run(&remove, limits).await, [Reply::error(MEMORY_EXCEEDED)]);
    assert_eq!(all.at_version(PREVIOUS).run(&remove, limits).await, [Reply::Integer(1000)]);
}

#[tokio::test]
async fn an_entry_defers_writes_once_it_has_rewritten_many_records() {
    const KEYS: usize = 3400;
    let all = Replicas::with(&each(KEYS, &format!("HSET # f {}", "v".repeat(7500)))).await;
    let deferred = async |all: &Replicas, call: &str, is_transaction| {
        let clients =
            (1..=KEYS).map(|key| commands(&call.replace('#', &key.to_string()), AMPLE, is_transaction));
        let replies = all.apply(Batch::new(1, 2, &Vec::from_iter(clients))).await;
        replies.iter().filter(|reply| **reply == DEFERRED).count()
    };
    for (call, is_transaction) in [("HSET # a 1", false), ("HINCRBY # a 1", false), ("HSET # b 1", true)] {
        assert!((1..KEYS / 4).contains(&deferred(&all, call, is_transaction).await), "{call}");
    }
    assert_eq!(deferred(&all, "HSET 1 a #", false).await, 0);
    assert_eq!(deferred(&all.at_version(PREVIOUS), "HSET # c 1", false).await, 0);
}

#[tokio::test]
async fn a_refused_transaction_changes_nothing_whatever_ran_in_it() {
    let all = Replicas::with(&large_keys()).await;
    let (_, before) = all.model.digest().await.unwrap();
    let changes = "SET new 1; COPY v v2; APPEND v2 x; LPOP l; RPUSH l a; DEL s; RENAME h h2; XADD x 999 f v;
        EVAL redis.call('ZADD','z',0,'a')redis.call('RPUSH','l','b') 0; EVAL redis.call('INCR','n')error('x') 0;";
    for last in [
        "GET v; SET after 1",
        "SWAPDB 0 1; FLUSHALL; SET a 1; SETRANGE v 2000000 x; GET v",
        "EVAL pcall(redis.call,'GET','v') 0; SET after 1",
        "EVAL string.rep('x',1e9) 0",
        "RAFT.IF none 0 GET v",
        &each(3000, "SET # 1"),
    ] {
        let replies = all.transact(&format!("{changes}{last}"), SMALL).await;
        assert!(refusal(&replies).is_some_and(Reply::is_error), "{last:.30}");
        assert_eq!(all.model.digest().await.unwrap().1, before, "{last:.30}");
    }
    let replies = all.transact(changes, SMALL).await;
    assert_eq!((refusal(&replies), replies.iter().filter(|reply| reply.is_error()).count()), (None, 1));
}

#[tokio::test]
async fn a_session_stores_the_refusal_of_its_transaction() {
    let all = Replicas::with("SETRANGE v 2000000 x").await;
    let [Reply::Bulk(id)] = &all.run("RAFT.SESSION OPEN", AMPLE).await[..] else { panic!("no session") };
    let once = |sequence| {
        format!("RAFT.ONCE {} {sequence} raft.exec 0 0 2 INCR n 0 2 GET v 0 2 INCR n", id.escape_ascii())
    };
    for limits in [SMALL, AMPLE] {
        assert_eq!(all.transact(&once(1), limits).await, [Reply::error(MEMORY_EXCEEDED)]);
    }
    let all = all.at_version(PREVIOUS);
    let with_hole = vec![Reply::Integer(1), Reply::error(MEMORY_EXCEEDED), Reply::Integer(2)];
    assert_eq!(all.transact(&once(2), SMALL).await, [Reply::Array(with_hole)]);
}

#[tokio::test]
async fn searches_are_not_charged_for_what_they_discard() {
    let pending = each(6000, "XADD p # f v") + "XGROUP CREATE p g 0; XREADGROUP GROUP g c STREAMS p >";
    let mut all =
        Replicas::with(&(large_keys() + "; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >")).await;
    all.run(&pending, AMPLE).await;
    let ids: String = (1..=100).map(|id| format!(" {id}")).collect();
    for call in [
        "HSCAN h 0 MATCH none COUNT 999",
        "HSCAN h 0 COUNT 999 NOVALUES",
        "HRANDFIELD h 100",
        "XPENDING p g IDLE 999 - + 9",
        "XPENDING p g IDLE 999 - + 9 c",
        "XREADGROUP GROUP g c COUNT 1 CLAIM 0 STREAMS p >",
        "XAUTOCLAIM x g c 999 0",
        "XAUTOCLAIM p g c 999 0 COUNT 999",
        "XAUTOCLAIM x g c 0 0 JUSTID",
        &format!("XCLAIM x g c 999{ids}"),
        "ZRANGE z - + BYLEX LIMIT 90 1",
    ] {
        for (version, is_refused) in [(PREVIOUS, true), (CURRENT, false)] {
            all = all.at_version(version);
            let reply = all.run(call, SMALL).await.remove(0);
            assert_eq!(
                (reply == Reply::error(MEMORY_EXCEEDED), reply.is_error()),
                (is_refused, is_refused),
                "{call:.50}"
            );
        }
    }
    for call in ["HSCAN h 0 COUNT 999", "XPENDING p g - + 9999", "XAUTOCLAIM x g c 0 0"] {
        assert_eq!(all.run(call, SMALL).await, [Reply::error(MEMORY_EXCEEDED)], "{call}");
    }
}

#[tokio::test]
async fn a_few_edits_in_a_long_list_need_bounded_memory() {
    let push = format!("RPUSH l{}", format!(" {}", "e".repeat(100_000)).repeat(200));
    let marks = " a b".to_owned() + &" few".repeat(FEW_EDITS) + &" many".repeat(FEW_EDITS + 1);
    let all = Replicas::with(&format!("{push}; RPUSH l{marks}; {push}")).await.at_version(PREVIOUS);
    let (limits, refused) = (Usage { memory: 25 * MIB, ..SMALL }, Reply::error(MEMORY_EXCEEDED));
    assert_eq!(all.run("LREM l 1 a", limits).await[0], refused);
    let all = all.at_version(CURRENT);
    for (call, reply) in [
        ("LREM l 0 many", refused),
        ("LREM l 1 a", Reply::Integer(1)),
        ("LREM l 0 few", Reply::count(FEW_EDITS as u64)),
        ("LINSERT l BEFORE b new", Reply::count(403 + FEW_EDITS as u64)),
    ] {
        assert_eq!(all.run(call, limits).await, [reply], "{call}");
    }
}
