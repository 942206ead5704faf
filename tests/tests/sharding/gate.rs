//! The rules of Redis Cluster on one shard.

use adapter::command::shard::Step;
use adapter::command::{expire_due, revision};
use adapter::shard::{InvalidSlots, SlotMap, Slots};
use adapter::{DatabaseKey, Reply};
use raft::shard::{Group, ShardError};

use crate::fixture::{CROSS_SLOT, commands, in_memory, moved, on_all_storages, shown};

const SETS_BOTH: &str = "redis.call('SET',KEYS[1],'new')~return~redis.pcall('SET',ARGV[1],'new')";

#[test]
fn a_command_script_or_transaction_in_several_slots_changes_nothing() {
    on_all_storages(async |shard, _| {
        shard.check(&[("MSET a old b old", "+OK"), ("RPUSH {a}list 1", ":1")]).await;
        shard.enable().await;
        for line in
            ["MSET a new b new", "DEL a b", "RENAME a b", "COPY a b REPLACE", "BLPOP {a}list b 0", "MGET a b"]
        {
            assert_eq!(shard.write(line).await, CROSS_SLOT, "{line}");
        }
        for line in ["MGET a b", "EVAL_RO return~1 2 a b", "EVAL_RO return~redis.pcall('GET','b') 1 a"] {
            assert_eq!(shard.read(line).await, CROSS_SLOT, "{line}");
        }
        assert_eq!(shard.write(&format!("EVAL {SETS_BOTH} 1 a b")).await, CROSS_SLOT);
        for second in [
            "SET b new",
            "GET b",
            "RAFT.IF b 1 SET a new",
            "EVAL redis.call('GET','b') 0",
            "SPUBLISH b hello",
            "EVAL redis.pcall('SPUBLISH','b','hello') 0",
        ] {
            assert_eq!(
                shard.transaction(&["SET a new", second, "SET a newer"]).await,
                CROSS_SLOT,
                "{second}"
            );
        }
        let watched = [(DatabaseKey::of_first("{c}missing"), 0)].into();
        let exec = revision::exec(&[], &watched, &commands(&["SET a new"])).unwrap();
        let scope = adapter::batch::Scope::new(adapter::usage::Usage::IMPLIED_LIMITS);
        let exec = exec.in_scope(adapter::batch::Scope { is_transaction: true, ..scope });
        assert_eq!(shown(&shard.apply(&exec, 1).await[0]), CROSS_SLOT);

        // A snapshot has the record.
        shard.install_snapshot().await;
        assert_eq!(shard.read("MGET a b").await, CROSS_SLOT);
        assert_eq!([shard.read("GET a").await, shard.read("GET b").await], ["\"old\"", "\"old\""]);
        shard.check(&[("FLUSHALL", "+OK"), ("MSET a 1 b 1", CROSS_SLOT)]).await;

        assert_eq!(shard.apply(&Step::Disable.command(), 0).await, [Reply::Null]);
        assert!(shard.replicas.iter().all(|replica| replica.ownership().is_none()));
        shard.check(&[("MSET a 1 b 1", "+OK"), ("SWAPDB 0 1", "+OK")]).await;
    });
}

#[test]
fn what_stays_in_one_slot_runs() {
    in_memory(async |shard, _| {
        shard.enable().await;
        let replies = shard.apply(&commands(&["MSET {a}1 x {a}2 y", "SET b z", "DBSIZE"]), 1).await;
        assert_eq!(replies, [Reply::OK, Reply::OK, Reply::Integer(3)]);
        assert_eq!(shard.transaction(&["INCR {a}n", "DBSIZE", "MOVE {a}n 1"]).await, "[:1, :4, :1]");
        shard
            .check(&[
                (&format!("EVAL {SETS_BOTH} 1 a {{a}}undeclared"), "+OK"),
                (&format!("EVAL #!lua~flags=allow-cross-slot-keys\n{SETS_BOTH} 1 a b"), "+OK"),
                ("EVAL return~redis.call('GET','b') 0", "\"new\""),
                ("RPUSH {a}list 1", ":1"),
                (
                    "SORT {a}list BY {a}* GET # GET {a}*",
                    "-ERR One or more scores can't be converted into double",
                ),
                ("SORT {a}list BY nosort GET # GET {a}*", "[\"1\", \"x\"]"),
                ("PSETEX a 1 v", "+OK"),
                ("PSETEX b 1 v", "+OK"),
            ])
            .await;
        shard.now_ms.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let due = shard.replicas[0].due_keys(u64::MAX, 10).await.unwrap();
        assert_eq!(shard.apply(&expire_due(&due), 1).await, [Reply::Integer(2)]);
    });
}

#[test]
fn what_may_reach_other_slots_is_refused_whatever_the_data() {
    in_memory(async |shard, _| {
        shard.enable().await;
        for (line, error) in [
            ("SWAPDB 0 1", "SWAPDB is not allowed in cluster mode"),
            ("EVAL return~redis.call('SWAPDB',0,1) 0", "SWAPDB is not allowed in cluster mode"),
            ("SORT {a}list BY weight*", "BY option of SORT denied in Cluster mode"),
            ("SORT {a}list BY {a*}", "BY option of SORT denied in Cluster mode"),
            ("SORT_RO {a}list GET {b}*", "GET option of SORT denied in Cluster mode"),
            ("EVAL #!lua~flags=no-cluster\nreturn~1 0", "'no-cluster' flag is set"),
        ] {
            let reply = shard.write(line).await;
            assert!(reply.starts_with("-ERR ") && reply.contains(error), "{line}: {reply}");
        }
    });
}

#[test]
fn a_shard_joins_only_while_empty_and_then_redirects() {
    in_memory(async |first, second| {
        first.enable().await;
        second.enable().await;
        second.write("SET k v").await;
        let join = || Step::Join(first.record().map);
        let is_refused =
            |outcome, reason| matches!(outcome, Err(ShardError::Refused(text)) if text.contains(reason));
        assert!(is_refused(second.step(join()).await, "not empty"));
        assert!(is_refused(second.step(Step::Learn(first.record().map)).await, "different clusters"));
        second.write("FLUSHALL").await;

        // The write shares the entry of the step.
        let mut entry = join().command();
        entry.append(&commands(&["SET a v"]));
        assert_eq!(shown(&second.apply(&entry, 1).await[1]), moved("a", first));
        assert_eq!(second.read("GET a").await, moved("a", first));
        let script = "EVAL #!lua~flags=allow-cross-slot-keys\nreturn~redis.pcall('GET','a') 0";
        assert_eq!(second.write(script).await, "-ERR the command uses a key that another shard owns");
        assert!(is_refused(second.step(Step::Disable).await, "other shards"));
    });
}

#[test]
fn a_map_takes_newer_owners_but_never_changes_its_own_slots() {
    let parse = |text: &str| text.parse::<Slots>().unwrap();
    let mut own = SlotMap::new(1, adapter::shard::Shard::default());
    own.assign(&parse("100-199"), 2, 5);
    let mut other = own.clone();
    for (slots, shard, epoch) in [("0-9", 3, 9), ("100-109", 3, 6), ("110-119", 3, 4), ("120-129", 1, 9)] {
        other.assign(&parse(slots), shard, epoch);
    }
    own.merge(&other, 1);
    assert_eq!([1, 2, 3].map(|id| own.slots_of(id).to_string()), ["0-99,200-16383", "110-199", "100-109"]);
}

#[test]
fn slots_are_parsed_strictly() {
    assert_eq!("7,0-2,3,16383".parse::<Slots>().unwrap().to_string(), "0-3,7,16383");
    assert_eq!("0-5,5-9".parse::<Slots>(), Err(InvalidSlots::Overlap(5)));
    for text in ["", "16384", "5-4", "-1", "1-2-3", "a"] {
        assert_eq!(text.parse::<Slots>(), Err(InvalidSlots::Syntax(text.to_owned())));
    }
}
