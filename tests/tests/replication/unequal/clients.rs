//! The concurrent clients of a round.

use std::sync::atomic::{AtomicBool, Ordering};

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use tests::differential::mirror::{Mirror, pipeline};
use tests::differential::resp::Frame;
use tests::differential::{Call, template};
use tests::raw::Client;
use tests::stop_guard::StopGuard;

use super::calls::{self, Large, PREDICTABLE, draw};

/// The database in which clients race for the same keys. The large key is in database 0.
const CONTENDED: u8 = 1;
/// Each client sends at least this many pipelines in a round.
const MIN_PIPELINES: usize = 10;

/// One client.
pub(super) struct Worker<'a> {
    pub(super) port: u16,
    pub(super) redis: u16,
    pub(super) rng: SmallRng,
    pub(super) stop: &'a AtomicBool,
}

impl Worker<'_> {
    /// Uses a database of its own, and compares every reply with that of Redis. Returns the number of successful calls.
    pub(super) fn compare(self, database: u8) -> usize {
        let mut mirror = Mirror::connect(self.port, self.redis);
        mirror.check(&format!("SELECT {database}"));
        self.repeat(|rng| {
            let calls = (0..rng.random_range(1..16)).map(|_| draw(PREDICTABLE.choose(rng).unwrap(), rng));
            mirror.check(&calls.collect::<Vec<_>>().join(";"))
        })
    }

    /// Sends any calls on keys that other clients use too. Returns the number of successful calls.
    pub(super) fn contend(self) -> usize {
        let mut client = Client::connect(self.port);
        client.check(&[(&format!("SELECT {CONTENDED}"), "+OK")]);
        self.repeat(|rng| {
            let calls: Vec<Call> = (0..rng.random_range(1..24)).flat_map(|_| calls::any(rng)).collect();
            pipeline(&mut client, &calls)
        })
    }

    /// Derives keys from a large one: undisturbed, after a write in the same pipeline, and while another client writes.
    pub(super) fn derive(mut self, large: &Large) {
        let mut mirror = Mirror::connect(self.port, self.redis);
        let [write, derive] = [large.write, large.derive].map(|rule| draw(rule, &mut self.rng));
        for step in [large.create, &derive, large.read, &format!("{write}; {derive}"), large.read] {
            assert_succeeded(&mirror.check(step));
        }
        let (mut client, stop) = (Client::connect(self.port), AtomicBool::new(false));
        let writer = Worker { stop: &stop, ..self };
        std::thread::scope(|scope| {
            let _stops = StopGuard(&stop);
            scope.spawn(|| writer.repeat(|rng| mirror.check(&draw(large.write, rng))));
            assert_succeeded(&pipeline(&mut client, &template::expand(&derive)));
        });
        let reads: Vec<Call> = template::expand(large.read).into_iter().map(calls::recorded).collect();
        assert_succeeded(&pipeline(&mut client, &reads));
    }

    fn repeat(mut self, mut send: impl FnMut(&mut SmallRng) -> Vec<Frame>) -> usize {
        let (mut pipelines, mut calls, mut succeeded) = (0, 0, 0);
        while pipelines < MIN_PIPELINES || !self.stop.load(Ordering::Relaxed) {
            let replies = send(&mut self.rng);
            pipelines += 1;
            calls += replies.len();
            succeeded += replies.iter().filter(|reply| !is_error(reply)).count();
        }
        assert!(succeeded * 10 > calls, "only {succeeded} of {calls} calls succeeded");
        succeeded
    }
}

fn is_error(reply: &Frame) -> bool {
    matches!(reply, Frame::Error(_))
}

pub(super) fn assert_succeeded(replies: &[Frame]) {
    assert_eq!(replies.iter().find(|reply| is_error(reply)), None);
}
