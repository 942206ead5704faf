//! Seeded differential tests against Redis 8 and Valkey 9. `DIFFERENTIAL_CASES` sets the number of cases of each test.

use raft_proxy::resp::reply::Protocol;
use rand::RngExt;
use tests::differential::resp::{Frame, frame_of};
use tests::differential::storage::{self, Storage};
use tests::differential::{Call, now_ms, show};
use tests::raw::Client;
use tests::solo::Solo;
use tests::stock::{Flavor, Stock};

use super::calls::{after, case, comparable, differences, is_accepted_only_here};
use super::{send, words};

/// The random calls of a case.
const CALLS: usize = 40;

pub(super) fn cases(default: usize) -> usize {
    tests::env::number("DIFFERENTIAL_CASES", default)
}

pub(super) fn reader(storage: &dyn Storage) -> impl FnMut(&Call) -> Frame {
    |call| frame_of(&storage.read(call, now_ms()).0, Protocol::Resp2)
}

pub(super) fn listing(calls: &[Call]) -> String {
    calls.iter().map(|call| show(call) + "\n").collect()
}

fn compare_storages(flavor: Flavor, cases: usize) {
    let server = Stock::start(flavor, &[]);
    let (mut resp2, mut resp3) = (server.client(), server.client());
    resp3.ask("HELLO 3");
    let (mut storages, mut rng) = (storage::all(), tests::seed::rng());
    let (mut failures, mut succeeded) = (Vec::new(), 0);
    'cases: for number in 0..cases {
        let calls = case(flavor, number, CALLS, &mut rng);
        let (protocol, client) =
            if rng.random() { (Protocol::Resp2, &mut resp2) } else { (Protocol::Resp3, &mut resp3) };
        for (index, call) in calls.iter().enumerate() {
            let theirs = send(client, call);
            if is_accepted_only_here(call, &theirs) {
                continue;
            }
            let now = now_ms();
            let replies: Vec<_> = storages.iter_mut().map(|storage| storage.apply(call, now, 0)).collect();
            assert!(replies.iter().all(|reply| *reply == replies[0]), "{}: {replies:?}", show(call));
            let ours = frame_of(&replies[0], protocol);
            if comparable(call, &ours) != comparable(call, &theirs) {
                failures.push(format!("{}  ours   {ours:?}\n  theirs {theirs:?}", listing(&calls[..=index])));
                continue 'cases;
            }
            succeeded += usize::from(!replies[0].is_error());
        }
        for storage in &storages {
            storage.settle();
            assert_eq!(storage.digest(), storages[0].digest(), "{}", listing(&calls));
        }
        let different =
            differences(&mut reader(&*storages[storages.len() - 1]), &mut |call| send(&mut resp2, call));
        failures.extend((!different.is_empty()).then(|| listing(&calls) + &different));
    }
    assert!(failures.is_empty(), "{} cases differ:\n{}", failures.len(), failures.join("\n\n"));
    assert!(succeeded > cases * CALLS / 2, "only {succeeded} calls succeeded");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn replies_and_contents_equal_those_of_redis_8_on_every_storage() {
    compare_storages(Flavor::Redis8, cases(70));
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn replies_and_contents_equal_those_of_valkey_9_on_every_storage() {
    compare_storages(Flavor::Valkey9, cases(24));
}

/// A connection for calls, and one that receives the keyspace notifications.
struct Observed {
    caller: Client,
    listener: Client,
}

impl Observed {
    fn new(port: u16) -> Self {
        let (mut caller, mut listener) = (Client::connect(port), Client::connect(port));
        caller.check(&[("CONFIG SET notify-keyspace-events EA", "+OK")]);
        listener.ask("PSUBSCRIBE __keyevent@0__:*");
        Self { caller, listener }
    }

    /// The reply to a call that is sent directly, in a script or in a transaction, and the events that it raised.
    fn run(&mut self, call: &Call, way: usize) -> (Frame, Vec<String>) {
        let reply = match way {
            0 => send(&mut self.caller, call),
            1 => send(
                &mut self.caller,
                &[words("EVAL return(redis.pcall(unpack(ARGV))) 0"), call.clone()].concat(),
            ),
            _ => {
                self.caller.ask("MULTI");
                let queued = send(&mut self.caller, call);
                let replies = self.caller.call(&[b"EXEC"]);
                replies.items().first().map_or(queued, |reply| (*reply).clone())
            }
        };
        // A write's events follow those of the write before it.
        self.caller.check(&[("SET end 1", "+OK")]);
        let events = std::iter::repeat_with(|| {
            let message = self.listener.receive();
            format!("{} {}", message.items()[2].text(), message.items()[3].text())
        });
        let mut events: Vec<String> = events.take_while(|event| !event.ends_with(" end")).collect();
        if call[0] == b"msetex" {
            // Redis sends `expire` before `set`. We send it after, as Valkey does.
            events.sort();
        }
        (comparable(call, &reply), events)
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn replies_and_notifications_are_equal_directly_in_scripts_and_in_transactions() {
    let (node, mut rng) = (Solo::start(&[]), tests::seed::rng());
    let (mut ours, mut events) = (Observed::new(node.port), 0);
    for flavor in [Flavor::Redis8, Flavor::Valkey9] {
        let server = Stock::start(flavor, &[]);
        let mut theirs = Observed::new(server.port);
        for number in 0..cases(if flavor == Flavor::Redis8 { 14 } else { 3 }) {
            let hello = format!("HELLO {}", rng.random_range(2..=3));
            ours.caller.ask(&hello);
            theirs.caller.ask(&hello);
            let calls = case(flavor, number, CALLS, &mut rng);
            for (index, call) in calls.iter().enumerate() {
                // A key that is set with a deadline in the past expires at another moment on each side.
                let deadline = after(call, "exat").or(after(call, "pxat"));
                let is_past = deadline.is_some_and(|time| time.len() < 10) && call[0] != b"increx";
                // Lua rejects these itself, in words that differ between the servers.
                let args: Vec<&[u8]> = call.iter().map(Vec::as_slice).collect();
                if is_past || adapter::command::resolve(&args).is_err() {
                    continue;
                }
                let way = rng.random_range(0..3);
                let expected = theirs.run(call, way);
                if !is_accepted_only_here(call, &expected.0) {
                    assert_eq!(ours.run(call, way), expected, "way {way}:\n{}", listing(&calls[..=index]));
                    events += expected.1.len();
                }
            }
        }
    }
    assert!(events > 100, "{events}");
}
