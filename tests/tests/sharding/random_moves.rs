//! Moves under random commands, with lost, repeated and delayed steps, and a driver that changes replicas. A cluster
//! without shards gets the same commands, and must give the same replies.

use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;

use adapter::command::shard::{Comparison, Step, slot_of};
use adapter::command::{self, expire_due};
use adapter::shard::{Ownership, Progress, Stage, State};
use adapter::snapshot::Digest;
use adapter::{CommandBuffer, Reply};
use raft::boxed::Boxed;
use raft::shard::{Group, Mover, ShardError};
use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use tests::differential::grammar::{RULES, generate_well_formed};

use crate::fixture::{MOVING, SMALL, Shard, in_memory, on_all_storages, shown};

/// The slots of the first two move.
const TAGS: [&str; 3] = ["a", "b", "c"];

/// What the grammar lacks, and what matters most to a move.
const MORE_RULES: &[&str] = &[
    "rename $k $k",
    "move $k ( 0 | 1 )",
    "copy $k $k replace db ( 0 | 1 )",
    "pexpire $k ( 1 | 20 )",
    "hpexpire $h ( 1 | 20 | 100000 ) fields 1 $f",
    "hset $h { $f $v }",
    "rpush $l { $v }",
    "xadd $stream * { $f $v }",
    "json.set json . {\"a\":[1],\"n\":1}",
    "json.arrappend json .a ( 1 | 2 )",
    "bf.add filter $f",
    "vadd vectors values 2 ( 1 | 2 | 3 ) 1 ( a | b | c )",
    "vrem vectors ( a | b )",
    "eval redis.call('rpush',KEYS[1],'x','y')return(redis.call('lpop',KEYS[1])) 1 $l",
];

struct World<'a> {
    shards: [&'a Shard; 2],
    model: Shard,
    rng: Mutex<SmallRng>,
    /// Steps that arrive later, or again, with the shard that they are for.
    delayed: Mutex<Vec<(usize, Step)>>,
}

/// A shard behind a faulty network. Clients run before every step.
struct Faulty<'a>(&'a World<'a>, usize);

impl World<'_> {
    fn draw<T>(&self, draw: impl FnOnce(&mut SmallRng) -> T) -> T {
        draw(&mut self.rng.lock().unwrap())
    }

    /// A call whose keys share a slot.
    fn call(rng: &mut SmallRng) -> CommandBuffer {
        loop {
            let rule = if rng.random_ratio(1, 3) { MORE_RULES } else { RULES }.choose(rng).unwrap();
            let (mut call, tag) = (generate_well_formed(rule, rng.random()), TAGS.choose(rng).unwrap());
            let borrowed: Vec<&[u8]> = call.iter().map(Vec::as_slice).collect();
            let Ok(spec) = command::resolve(&borrowed) else { continue };
            for index in spec.key_indices(&borrowed) {
                call[index].splice(..0, format!("{{{tag}}}").bytes());
            }
            let (args, mut commands) =
                (Vec::from_iter(call.iter().map(Vec::as_slice)), CommandBuffer::default());
            if matches!(slot_of(spec, &args), Ok(Some(_))) {
                commands.push_in(Some(rng.random_ratio(1, 5).into()), &args);
                return commands;
            }
        }
    }

    /// Sends a call to both shards. One of them must run it, unless the slot is being handed over.
    async fn send(&self, call: &CommandBuffer) {
        let (seed, mut served, mut waits) = (self.draw(|rng| rng.random()), Vec::new(), false);
        for shard in self.shards {
            let reply = shard.apply(call, seed).await.remove(0);
            match shown(&reply) {
                text if text == MOVING => waits = true,
                text if text.starts_with("-MOVED ") => {}
                _ => served.push(reply),
            }
        }
        if !served.is_empty() || !waits {
            assert_eq!(served, self.model.apply(call, seed).await, "{:?}", call.calls());
        }
    }

    async fn run_clients(&self, calls: usize) {
        for _ in 0..calls {
            let passed = self.draw(|rng| rng.random_range(0..5));
            for shard in self.shards.into_iter().chain([&self.model]) {
                shard.now_ms.fetch_add(passed, Relaxed);
            }
            self.send(&self.draw(Self::call)).await;
            if passed == 4 {
                self.expire().await;
            }
        }
    }

    async fn expire(&self) {
        for shard in self.shards {
            let due = shard.replicas[0].due_keys(shard.now_ms.load(Relaxed), 2).await.unwrap();
            if !due.is_empty() {
                assert_eq!(
                    shard.apply(&expire_due(&due), 0).await,
                    self.model.apply(&expire_due(&due), 0).await
                );
            }
        }
    }

    async fn assert_sizes(&self) {
        let size = async |shard: &Shard| shard.read("DBSIZE").await[1..].parse::<u64>().unwrap();
        assert_eq!(size(self.shards[0]).await + size(self.shards[1]).await, size(&self.model).await);
    }

    async fn move_slots(&self, from: usize) {
        let (source, target) = (Faulty(self, from), Faulty(self, 1 - from));
        let shard = self.shards[from];
        shard.begin(&TAGS[..2], self.shards[1 - from]).await;
        let views: Vec<_> = (0..shard.replicas.len()).map(|replica| shard.views(replica)).collect();
        let mut movers: Vec<_> = views.iter().map(|views| Mover::new(&source, views, SMALL)).collect();
        let mut records = Vec::new();
        while shard.record().state != State::Idle {
            assert!(records.len() < 2000, "{:?}", shard.record());
            records.push(shard.record());
            // A deposed leader acts on an old record.
            let age =
                self.draw(|rng| if rng.random_ratio(1, 8) { rng.random_range(0..records.len()) } else { 0 });
            let (record, mover) =
                (&records[records.len() - 1 - age], self.draw(|rng| rng.random_range(0..views.len())));
            let outcome = match record.state {
                State::Purging(_) => source.step(Step::Purge).await.map(drop),
                _ => movers[mover].advance(record, &target).await,
            };
            assert!(!matches!(outcome, Err(ShardError::Refused(_))), "{outcome:?}");
            assert!(!matches!(shard.stage(), Stage::Cancelled(_)), "{:?}", shard.stage());
            if !matches!(shard.record().state, State::Sending(_, Stage::Released(_))) {
                self.assert_sizes().await;
            }
        }
        assert!(matches!(shard.stage(), Stage::Released(_)));
    }

    async fn assert_equal_content(&self) {
        assert_eq!(self.shards[0].stored_keys() + self.shards[1].stored_keys(), self.model.stored_keys());
        for database in [0, 1] {
            let listed =
                self.model.replicas[0].read(database, vec!["KEYS".into(), "*".into()], 0).await.reply;
            let Reply::Array(keys) = listed else { panic!("{listed:?}") };
            assert!(!keys.is_empty());
            for (key, name) in keys.iter().flat_map(|key| [(key, "DUMP"), (key, "PEXPIRETIME")]) {
                let (Reply::Bulk(key), mut call) = (key, CommandBuffer::default()) else { panic!("{key:?}") };
                call.push_in(Some(database), &[name.as_bytes(), key]);
                self.send(&call).await;
            }
        }
    }
}

impl Group for Faulty<'_> {
    fn step(&self, step: Step) -> Boxed<'_, Result<Ownership, ShardError>> {
        let Self(world, to) = *self;
        Box::pin(async move {
            world.run_clients(world.draw(|rng| rng.random_range(0..3))).await;
            let late = world.draw(|rng| {
                let mut delayed = world.delayed.lock().unwrap();
                let at = rng.random_range(0..delayed.len() + 8);
                (at < delayed.len()).then(|| delayed.swap_remove(at))
            });
            if let Some((to, step)) = late {
                world.shards[to].step(step).await.unwrap();
            }
            let fault = world.draw(|rng| rng.random_range(0..40));
            if fault < 3 {
                world.delayed.lock().unwrap().push((to, step.clone()));
            }
            let lost = || Err(ShardError::Unavailable("lost".to_owned()));
            match fault {
                0 => lost(),
                1 => world.shards[to].step(step).await.and(lost()),
                _ => world.shards[to].step(step).await,
            }
        })
    }

    fn digest(&self, comparison: Comparison, at: Progress) -> Boxed<'_, Result<Digest, ShardError>> {
        self.0.shards[self.1].digest(comparison, at)
    }
}

async fn move_back_and_forth(shards: [&Shard; 2], moves: usize) {
    let (rng, delayed) = (Mutex::new(tests::seed::rng()), Mutex::default());
    let world = World { shards, model: Shard::in_memory(3), rng, delayed };
    shards[1].set_clock_offset(-5000).await;
    shards[0].add(shards[1]).await;
    world.run_clients(300).await;
    for from in (0..moves).map(|number| number % 2) {
        world.move_slots(from).await;
        world.assert_equal_content().await;
        for shard in shards {
            shard.assert_equal_replicas().await;
        }
    }
}

#[test]
fn moves_lose_nothing() {
    in_memory(async |one, other| move_back_and_forth([one, other], 8).await);
}

#[test]
#[ignore = "make test-all: slow"]
fn every_storage_records_and_applies_the_same_changes() {
    on_all_storages(async |one, other| move_back_and_forth([one, other], 2).await);
}
