//! The rules of a move, each in a situation that is built for it.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use adapter::command::missing_keys::registration;
use adapter::command::shard::{Comparison, Limits, SourceStep, Step, TargetStep};
use adapter::events::{Event, EventInterest, Listener};
use adapter::shard::{Cursor, Handover, Move, Ownership, Progress, Stage, State};
use adapter::snapshot::Digest;
use adapter::{DatabaseKey, Reply};
use raft::boxed::Boxed;
use raft::shard::{Group, Mover, ShardError};

use crate::fixture::{CROSS_SLOT, MOVING, SMALL, Shard, commands, in_memory, moved, on_all_storages};

fn terms(source: &Shard) -> Move {
    let State::Sending(terms, _) = source.record().state else { panic!("{:?}", source.record()) };
    terms
}

fn progress(target: &Shard) -> Progress {
    match target.record().state {
        State::Receiving(_, receipt) => receipt.progress,
        _ => Progress::default(),
    }
}

/// Begins to move the slot of `a`, and copies its keys.
async fn copy(source: &Shard, target: &Shard) {
    source.begin(&["a"], target).await;
    source.drive_until(target, Limits::default(), || progress(target).cursor == Cursor::End).await;
}

async fn freeze(source: &Shard, target: &Shard) {
    source.drive_until(target, Limits::default(), || matches!(source.stage(), Stage::Frozen(_))).await;
}

async fn release(source: &Shard, target: &Shard) {
    source.drive_until(target, Limits::default(), || matches!(source.stage(), Stage::Released(_))).await;
}

fn assert_cancelled(source: &Shard, reason: &str) {
    assert_eq!(source.stage(), Stage::Cancelled(reason.to_owned()));
}

/// A target whose steps a test sees first, and may change.
struct Tapped<'a, F>(&'a Shard, F);

impl<F: Fn(&mut Step) + Send + Sync> Group for Tapped<'_, F> {
    fn step(&self, mut step: Step) -> Boxed<'_, Result<Ownership, ShardError>> {
        (self.1)(&mut step);
        self.0.step(step)
    }

    fn digest(&self, comparison: Comparison, at: Progress) -> Boxed<'_, Result<Digest, ShardError>> {
        self.0.digest(comparison, at)
    }
}

/// Completes a move, and returns the size of each parcel that it still had to send.
async fn parcels(source: &Shard, target: &Shard, limits: Limits) -> Vec<usize> {
    let sizes = Mutex::new(Vec::new());
    let tapped = Tapped(target, |step: &mut Step| {
        if let Step::Target(_, TargetStep::Receive(parcel)) = step {
            sizes.lock().unwrap().push(parcel.changes.len());
        }
    });
    source.drive_until(&tapped, limits, || matches!(source.record().state, State::Purging(_))).await;
    source.finish(target, limits).await;
    sizes.lock().unwrap().clone()
}

#[test]
fn at_every_stage_at_most_one_shard_serves_the_slot() {
    on_all_storages(async |source, target| {
        source.check(&[("SET a 1", "+OK"), ("SET b 1", "+OK")]).await;
        source.add(target).await;
        let (here, there) = (moved("a", source), moved("a", target));
        let expect = async |replies: [&str; 4], sizes: [&str; 2]| {
            for shard in [source, target] {
                shard.install_snapshot().await;
            }
            let of_source = [source.write("INCR a").await, source.read("GET a").await];
            assert_eq!(
                [of_source, [target.write("INCR a").await, target.read("GET a").await]].concat(),
                replies
            );
            assert_eq!([source.read("DBSIZE").await, target.read("DBSIZE").await], sizes);
            assert_eq!(source.write("SET b 1").await, "+OK");
        };
        copy(source, target).await;
        expect([":2", "\"2\"", &here, &here], [":2", ":0"]).await;
        freeze(source, target).await;
        expect([MOVING, "\"2\"", &here, &here], [":2", ":0"]).await;
        release(source, target).await;
        expect([&there, &there, MOVING, MOVING], [":1", ":0"]).await;
        assert_eq!([source.read("KEYS *").await, target.read("SCAN 0").await], ["[\"b\"]", "[\"0\", []]"]);
        assert_eq!([source.stored_keys(), target.stored_keys()], [2, 1]);
        source.finish(target, SMALL).await;
        expect([&there, &there, ":3", "\"3\""], [":1", ":1"]).await;
        assert_eq!([source.stored_keys(), target.stored_keys()], [1, 1]);
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn large_keys_of_every_type_move_in_bounded_parcels_and_keep_their_times() {
    on_all_storages(async |source, target| {
        let each = |call: &str| format!("EVAL for~i=1,600~do~redis.call({call})~end 1 a");
        let calls = [
            "'APPEND','{a}string','0123456789abcdefghij'",
            "'RPUSH','{a}list',i",
            "'SADD','{a}set','m'..i",
            "'ZADD','{a}zset',i%7,i",
            "'HSET','{a}hash',i,i",
            "'XADD','{a}stream',i,'f',i",
        ];
        for call in calls {
            assert_eq!(source.write(&each(call)).await, "null");
        }
        let others = [
            "SADD {a}small z y x",
            "HPEXPIRE {a}hash 70000 FIELDS 1 5",
            "PEXPIRE {a}list 60000",
            "XGROUP CREATE {a}stream g 0",
            "XREADGROUP GROUP g c COUNT 2 STREAMS {a}stream >",
            "JSON.SET {a}json $ {\"n\":[1,2]}",
            "BF.ADD {a}filter x",
            "VADD {a}vectors VALUES 2 1 0 v",
        ];
        for line in others {
            assert!(!source.write(line).await.starts_with('-'), "{line}");
        }
        let mut reads = vec!["PEXPIRETIME {a}list".to_owned(), "HPEXPIRETIME {a}hash FIELDS 1 5".to_owned()];
        reads.extend(
            ["XPENDING {a}stream g - + 9", "SMEMBERS {a}small", "VEMB {a}vectors v"].map(str::to_owned),
        );
        let keys = ["string", "list", "set", "zset", "hash", "stream", "json", "filter"];
        reads.extend(keys.map(|key| format!("DUMP {{a}}{key}")));
        let mut before = Vec::new();
        for line in &reads {
            before.push(source.read(line).await);
            assert!(!before.last().unwrap().starts_with('-'), "{line}");
        }

        target.set_clock_offset(90_000).await;
        source.add(target).await;
        source.begin(&["a"], target).await;
        let sizes = parcels(source, target, Limits { parcel_bytes: 2048, round_bytes: 8192 }).await;
        assert!(sizes.len() > 20 && sizes.iter().all(|size| *size < 2 * 2048 + 128), "{sizes:?}");
        for (line, reply) in reads.iter().zip(before) {
            assert_eq!(target.read(line).await, reply, "{line}");
        }
        assert_eq!(source.stored_keys(), 0);
    });
}

#[test]
fn the_first_of_release_and_cancel_in_the_log_decides() {
    for is_released in [false, true] {
        in_memory(async |source, target| {
            source.write("SET a 1").await;
            source.add(target).await;
            copy(source, target).await;
            freeze(source, target).await;
            let (id, synced) = (terms(source).id, progress(target).synced);
            let counts = target.step(Step::Target(id, TargetStep::Seal(synced))).await.unwrap().hidden;
            let mut steps = [SourceStep::Cancel("test".to_owned()), SourceStep::Release { synced, counts }];
            steps.rotate_left(is_released.into());
            for step in steps {
                source.step(Step::Source(id, step)).await.unwrap();
            }
            source.finish(target, SMALL).await;
            let (owner, other) = if is_released { (target, source) } else { (source, target) };
            assert_eq!(
                [owner.write("INCR a").await, other.write("INCR a").await],
                [":2", &moved("a", owner)]
            );
            assert_eq!(other.stored_keys(), 0);
        });
    }
}

#[test]
fn a_step_out_of_turn_does_nothing() {
    in_memory(async |source, target| {
        source.write("SET a 1").await;
        source.add(target).await;
        source.begin(&["a"], target).await;
        let (terms, map) = (terms(source), source.record().map);
        let (id, accept) = (terms.id, Step::Accept(terms, map));
        let before = [source.record(), target.step(accept.clone()).await.unwrap()];
        for step in
            [SourceStep::Freeze, SourceStep::Release { synced: 0, counts: [].into() }, SourceStep::Finish]
        {
            source.step(Step::Source(id, step)).await.unwrap();
        }
        for step in [TargetStep::Seal(0), TargetStep::Activate(Handover { epoch: 2, revision: 1, at_ms: 0 })]
        {
            target.step(Step::Target(id, step)).await.unwrap();
        }
        assert_eq!([source.record(), target.record()], before);

        source.step(Step::Source(id, SourceStep::Cancel("test".to_owned()))).await.unwrap();
        source.finish(target, SMALL).await;
        assert_eq!(target.step(accept).await.unwrap().state, State::Idle);
    });
}

#[test]
fn a_copy_that_differs_cancels_the_move() {
    in_memory(async |source, target| {
        source.write("SET a 1").await;
        source.add(target).await;
        source.begin(&["a"], target).await;
        let corrupting = Tapped(target, |step: &mut Step| {
            if let Step::Target(_, TargetStep::Receive(parcel)) = step {
                parcel.changes =
                    parcel.changes.iter().map(|byte| if *byte == b'1' { b'2' } else { *byte }).collect();
            }
        });
        source.drive_until(&corrupting, SMALL, || source.record().state == State::Idle).await;
        assert_cancelled(source, "the target's copy differs from the source");
        source.finish(target, SMALL).await;
        assert_eq!((source.read("GET a").await, target.stored_keys()), ("\"1\"".to_owned(), 0));
    });
}

#[test]
fn a_flush_cancels_a_copy_and_waits_for_a_decision() {
    on_all_storages(async |source, target| {
        source.write("SET a 1").await;
        source.add(target).await;
        copy(source, target).await;
        assert_eq!(target.write("FLUSHALL").await, "+OK");
        source.finish(target, SMALL).await;
        assert_cancelled(source, "the target has dropped its copy");

        copy(source, target).await;
        assert_eq!(source.write("FLUSHDB").await, "+OK");
        source.finish(target, SMALL).await;
        assert_cancelled(source, "the source was flushed");
        assert_eq!([source.stored_keys(), target.stored_keys()], [0, 0]);

        copy(source, target).await;
        source.write("SET a 1").await;
        assert_eq!(source.transaction(&["INCR a", "FLUSHALL", "INCR a", "SET b 1"]).await, CROSS_SLOT);
        freeze(source, target).await;
        assert_eq!(source.write("FLUSHALL").await, MOVING);
        release(source, target).await;
        assert_eq!([source.write("FLUSHALL").await, target.write("FLUSHALL").await], ["+OK", MOVING]);
        source.finish(target, SMALL).await;
        assert_eq!(target.read("GET a").await, "\"1\"");
    });
}

#[derive(Default)]
struct Notifications(Mutex<Vec<Event>>);

impl Listener for Notifications {
    fn wants(&self) -> EventInterest {
        EventInterest { changes: false, notifications: true }
    }

    fn hear(&self, events: &[Event]) {
        self.0.lock().unwrap().extend(events.iter().filter(|event| **event != Event::Slots).cloned());
    }
}

#[test]
fn hidden_keys_neither_expire_nor_notify_and_no_expired_key_comes_back() {
    in_memory(async |source, target| {
        let heard = Arc::new(Notifications::default());
        target.replicas[0].listeners().add(Arc::clone(&heard) as _);
        source.write("PSETEX a 100 v").await;
        source.add(target).await;
        copy(source, target).await;
        assert_eq!(target.replicas[0].due_keys(u64::MAX, 9).await.unwrap(), []);
        assert_eq!(target.write("raft.expire a").await, ":0");

        freeze(source, target).await;
        source.now_ms.fetch_add(100, Relaxed);
        source.check(&[("raft.expire a", ":0"), ("GET a", "null")]).await;
        release(source, target).await;
        target.now_ms.fetch_add(99, Relaxed);
        let views = source.views(0);
        let early = Mover::new(source, &views, SMALL).advance(&source.record(), target).await;
        assert!(matches!(early, Err(ShardError::Unavailable(_))), "{early:?}");
        assert_eq!(target.read("GET a").await, MOVING);
        target.now_ms.fetch_add(1, Relaxed);
        source.finish(target, SMALL).await;
        assert_eq!(*heard.0.lock().unwrap(), []);
        assert_eq!(target.read("GET a").await, "null");
        assert_eq!(target.replicas[0].due_keys(u64::MAX, 9).await.unwrap(), [DatabaseKey::of_first("a")]);
    });
}

#[test]
fn a_target_whose_clock_is_far_behind_is_refused() {
    for (lag_ms, is_refused) in [(1000, false), (1001, true)] {
        in_memory(async |source, target| {
            source.add(target).await;
            source.now_ms.fetch_add(lag_ms, Relaxed);
            source.begin(&["a"], target).await;
            let accepted = target.step(Step::Accept(terms(source), source.record().map)).await;
            assert_eq!(accepted.is_err(), is_refused, "{accepted:?}");
        });
    }
}

#[test]
fn revisions_keep_increasing_and_sessions_stay_with_their_shard() {
    in_memory(async |source, target| {
        source.index.store(1000, Relaxed);
        source.write("SET a 1").await;
        let session = source.write("RAFT.SESSION OPEN").await.replace('"', "");
        let once = |sequence: u64| format!("RAFT.ONCE {session} {sequence} INCR {{a}}n");
        source.write(&once(1)).await;
        source.write("raft.watch {a}missing").await;
        source.write("raft.watch {b}missing").await;
        source.add(target).await;
        source.begin(&["a"], target).await;
        source.finish(target, SMALL).await;

        let revision =
            async || target.read("RAFT.REVISION a").await[2..].trim_end_matches(']').parse::<u64>().unwrap();
        assert_eq!(revision().await, 1001);
        target.check(&[("RAFT.IF a 1001 THEN INCR a", ":2"), ("RAFT.IF a 1001 THEN INCR a", "null")]).await;
        let Stage::Released(handover) = source.stage() else { panic!("{:?}", source.stage()) };
        assert!(revision().await > handover.revision && handover.revision > 1001);

        source.check(&[(&once(1), ":1"), (&once(2), &moved("a", target)), (&once(1), ":1")]).await;
        assert!(target.write(&once(1)).await.starts_with("-NOSESSION"));
        for (key, token) in [("{a}missing", 0), ("{b}missing", 2)] {
            let DatabaseKey { database, key } = registration(0, key.as_bytes());
            let found = source.replicas[0].read(database, vec!["RAFT.REVISION".into(), key], 0).await.reply;
            assert_eq!(found, Reply::Array(vec![Reply::Integer(token)]));
        }
    });
}

#[test]
fn a_busy_key_costs_its_changes_unless_one_command_changes_too_much() {
    const KEY_BYTES: usize = 1 << 20;
    for (appended, is_copied_again) in [(1, false), ((4 << 20) - 16, false), (4 << 20, true)] {
        in_memory(async |source, target| {
            source.write(&format!("SETRANGE a {} x", KEY_BYTES - 1)).await;
            source.add(target).await;
            copy(source, target).await;
            source.write(&format!("APPEND a {}", "y".repeat(appended))).await;
            let sent: usize = parcels(source, target, Limits::default()).await.into_iter().sum();
            assert_eq!((sent - appended) / KEY_BYTES, usize::from(is_copied_again), "{appended}: {sent}");
            assert_eq!(target.read("STRLEN a").await, format!(":{}", KEY_BYTES + appended));
        });
    }
}

#[test]
fn writers_wait_while_the_tail_is_too_long() {
    in_memory(async |source, target| {
        source.add(target).await;
        source.begin(&["a"], target).await;
        let value = vec![b'x'; (4 << 20) - 1024];
        let mut set = adapter::CommandBuffer::default();
        set.push_in(Some(0), &[b"SET", b"a", &value]);
        // Sixteen stay below the limit.
        for _ in 0..17 {
            assert_eq!(source.apply(&set, 0).await, [Reply::OK]);
        }
        source.check(&[("DEL a", MOVING), ("EXISTS a", ":1"), ("SET b 1", "+OK")]).await;
        source.drive_until(target, Limits::default(), || progress(target).cursor == Cursor::End).await;
        assert_eq!(source.write("DEL a").await, ":1");
    });
}

#[test]
fn the_tail_has_every_change_of_a_copied_key() {
    let (set, zset, list) = ("SADD $ a b c d", "ZADD $ 1 a 2 b 3 c", "RPUSH $ a b c d");
    let stream = "EVAL for~n=1,3~do~redis.call('XADD',KEYS[1],n,'f','v')~end 1 $";
    let changes = [
        ("SET $ text", "SETRANGE $ 1 a"),
        ("HSET $ a 1 b 2", "HDEL $ a"),
        (set, "SADD $ e"),
        (set, "SREM $ a"),
        (set, "SPOP $ 2"),
        (zset, "ZREM $ a"),
        (zset, "ZREMRANGEBYRANK $ 0 1"),
        (list, "LSET $ 1 x"),
        (list, "LINSERT $ BEFORE b x"),
        (list, "LREM $ 0 b"),
        (list, "LTRIM $ 1 2"),
        (stream, "XDEL $ 2"),
        (stream, "XTRIM $ MAXLEN 1"),
        ("XGROUP CREATE $ group 0 MKSTREAM", "XGROUP DESTROY $ group"),
    ];
    let on_key = |line: &str, number: usize| line.replace('$', &format!("{{a}}{number}"));
    on_all_storages(async |source, target| {
        for (number, (create, _)) in changes.iter().enumerate() {
            source.write(&on_key(create, number)).await;
        }
        source.add(target).await;
        copy(source, target).await;
        let mut dumps = Vec::new();
        for (number, (_, change)) in changes.iter().enumerate() {
            let dump = async || source.apply(&commands(&[&on_key("DUMP $", number)]), 0).await;
            let before = dump().await;
            source.write(&on_key(change, number)).await;
            dumps.push(dump().await);
            assert_ne!(dumps[number], before, "{change}");
        }
        source.finish(target, Limits::default()).await;
        for (number, (_, change)) in changes.iter().enumerate() {
            assert_eq!(
                target.apply(&commands(&[&on_key("DUMP $", number)]), 0).await,
                dumps[number],
                "{change}"
            );
        }
    });
}
