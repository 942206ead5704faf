//! Keyspace notifications: for every write command, the storages emit the same events as a real Redis.
//!
//! Random writes hit keys that exist, are missing, have another type, lose their last element, or have expired. The
//! events of each call are compared in order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::thread::sleep;
use std::time::Duration;

use adapter::batch::{Batch, CommandBuffer};
use adapter::command::{self, Spec};
use adapter::embedded::EmbeddedAdapter;
use adapter::events::{Class, Event, EventInterest, Listener};
use adapter::memory::MemoryAdapter;
use adapter::{Adapter, Position, Reply, Run};
use bytes::Bytes;
use raft_proxy::resp::reply::Protocol;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tests::differential::compare::{self, Rule};
use tests::differential::grammar::{self, RULES};
use tests::differential::resp::Frame;
use tests::differential::server::{Connection, RedisServer, make_payloads};
use tests::differential::{Call, now_ms, show, split};
use tokio::runtime::Runtime;

/// Calls that are compared.
const CALLS: usize = 20_000;
/// The number of calls between flushes.
const CALLS_OF_A_CASE: usize = 60;
/// The TTL of a key that the test lets expire, in milliseconds.
const SOON: u64 = 5;

/// A notification: the database, the event name and the key.
type Told = (u8, String, Bytes);

/// The event classes, by their `notify-keyspace-events` letter.
const CLASSES: &[(char, Class)] = &[
    ('g', Class::Generic),
    ('$', Class::String),
    ('l', Class::List),
    ('s', Class::Set),
    ('h', Class::Hash),
    ('z', Class::SortedSet),
    ('t', Class::Stream),
    ('x', Class::Expired),
    ('n', Class::New),
];
/// All classes except key misses (`m`), which come from reads outside the log.
const ALL_CLASSES: &str = "KEAn";

/// Write commands for which Redis emits no notification.
const SILENT: &[&str] = &["flushall", "flushdb", "swapdb", "pfdebug", "xack"];

fn texts(call: &[&str]) -> Call {
    call.iter().map(|word| word.as_bytes().to_vec()).collect()
}

#[derive(Default)]
struct Ear(Mutex<Vec<Event>>);

impl Listener for Ear {
    fn wants(&self) -> EventInterest {
        EventInterest { notifications: true, ..EventInterest::default() }
    }

    fn hear(&self, events: &[Event]) {
        self.0.lock().unwrap().extend_from_slice(events);
    }
}

/// A storage with an event listener.
struct Ours {
    name: &'static str,
    adapter: Box<dyn Adapter>,
    ear: Arc<Ear>,
    index: u64,
}

impl Ours {
    fn new(name: &'static str, adapter: Box<dyn Adapter>) -> Self {
        let ear = Arc::new(Ear::default());
        adapter.listeners().add(Arc::<Ear>::clone(&ear));
        Self { name, adapter, ear, index: 0 }
    }

    /// Applies a call as a log entry. Returns its reply, and its notifications with their classes.
    fn run(
        &mut self,
        runtime: &Runtime,
        database: u8,
        call: &Call,
        now_ms: u64,
    ) -> (Reply, Vec<(Class, Told)>) {
        let mut commands = CommandBuffer::default();
        commands.push_in(Some(database), &call.iter().map(Vec::as_slice).collect::<Vec<_>>());
        self.index += 1;
        let batch = Batch::new(now_ms, self.index, [&commands]).at_revision(self.index);
        let run = Run { batches: vec![batch], position: Position { index: self.index, mark: Bytes::new() } };
        let mut replies = runtime.block_on(self.adapter.apply(run)).unwrap();
        let told = std::mem::take(&mut *self.ear.0.lock().unwrap()).into_iter().map(|event| match event {
            Event::Notified { class, name, key } => (class, (key.database, name.to_owned(), key.key)),
            other => panic!("nobody has asked for {other:?}"),
        });
        (replies.remove(0).remove(0), told.collect())
    }
}

/// A real Redis with active expiry disabled, and a subscriber to all of its notifications.
struct Redis {
    caller: Connection,
    subscriber: Connection,
    _server: RedisServer,
}

impl Redis {
    fn start() -> Self {
        let server = RedisServer::start_with(&["--databases", "16", "--enable-debug-command", "yes"]);
        let mut caller = server.connect(Protocol::Resp2);
        caller.call(&split("DEBUG SET-ACTIVE-EXPIRE 0"));
        let mut subscriber = server.connect(Protocol::Resp2);
        subscriber.call(&split("SUBSCRIBE end"));
        subscriber.call(&split("PSUBSCRIBE __key*@*__:*"));
        Self { caller, subscriber, _server: server }
    }

    fn run(&mut self, database: u8, call: &Call) -> Vec<Told> {
        self.caller.call(&split(&format!("SELECT {database}")));
        if !matches!(self.caller.call_at_once(call), Frame::Error(_)) {
            compare::new_consumers(call).iter().for_each(|call| drop(self.caller.call(call)));
        }
        self.caller.call(&split("PUBLISH end -"));
        let mut told = Vec::new();
        loop {
            let message = self.subscriber.receive();
            let parts: Vec<&[u8]> = message.items().into_iter().filter_map(|part| part.bytes()).collect();
            let [b"pmessage", _, channel, content] = parts[..] else { return told };
            let channel = String::from_utf8(channel.to_vec()).unwrap();
            let (place, rest) = channel.split_once("__:").unwrap_or_else(|| panic!("{channel}"));
            // Each event arrives on a keyspace and a keyevent channel. Count only one.
            if let Some(database) = place.strip_prefix("__keyevent@") {
                told.push((database.parse().unwrap(), rest.to_owned(), Bytes::copy_from_slice(content)));
            }
        }
    }
}

struct Bench {
    redis: Redis,
    ours: Vec<Ours>,
    runtime: Runtime,
    /// The only enabled event class; `None` enables all.
    only: Option<Class>,
    /// The calls since the last flush, for failure messages.
    calls: Vec<String>,
    /// The commands that have been covered.
    heard_of: BTreeSet<String>,
    _dir: tempfile::TempDir,
}

impl Bench {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let runtime = Runtime::new().unwrap();
        let _inside = runtime.enter();
        let embedded =
            EmbeddedAdapter::open(&dir.path().join("data"), &conf::Storage::default(), false).unwrap();
        let ours = vec![
            Ours::new("embedded", Box::new(embedded)),
            Ours::new("memory", Box::new(MemoryAdapter::new())),
        ];
        drop(_inside);
        let (redis, calls, heard_of) = (Redis::start(), Vec::new(), BTreeSet::new());
        let mut bench = Self { redis, ours, runtime, only: None, calls, heard_of, _dir: dir };
        bench.begin(None);
        bench
    }

    /// Flushes all data, and enables one event class or all.
    fn begin(&mut self, only: Option<(char, Class)>) {
        let classes = only.map_or(ALL_CLASSES.to_owned(), |(letter, _)| format!("E{letter}"));
        self.redis.caller.call(&split(&format!("CONFIG SET notify-keyspace-events {classes}")));
        self.only = only.map(|(_, class)| class);
        self.compare(0, &split("FLUSHALL"));
        self.calls = vec![classes];
    }

    /// Runs a call on both sides, and compares the notifications.
    fn compare(&mut self, database: u8, call: &Call) {
        let mut theirs = Vec::new();
        if replaces_unseen(call) {
            theirs = self.redis.run(database, &keys_of(call));
        }
        theirs.extend(self.redis.run(database, call));
        self.check(database, call, theirs, now_ms());
    }

    /// Gives a key a deadline and waits for that to pass.
    fn expire(&mut self, database: u8, key: &str) {
        let at = now_ms() + SOON;
        let call = split(&format!("PEXPIREAT {key} {at}"));
        let theirs = self.redis.run(database, &call);
        // On a busy machine, the deadline may have passed before Redis got the command.
        let is_late = theirs.iter().any(|(_, event, _)| event == "del");
        self.check(database, &call, theirs, if is_late { at } else { at - 1 });
        while now_ms() <= at {
            sleep(Duration::from_millis(1));
        }
    }

    fn check(&mut self, database: u8, call: &Call, theirs: Vec<Told>, now_ms: u64) {
        self.calls.push(format!("{database}> {}", show(call)));
        for ours in &mut self.ours {
            let (_, told) = ours.run(&self.runtime, database, call, now_ms);
            let is_wanted = |class: &Class| self.only.is_none_or(|only| only == *class);
            let told = told.into_iter().filter(|(class, _)| is_wanted(class)).map(|(_, told)| told);
            let told: Vec<Told> = told.collect();
            // Redis also deletes the expired keys that a command only reads. Here a later log entry does.
            let mut met = theirs.clone();
            met.retain(|theirs| theirs.1 == "expired" && !told.contains(theirs));
            for expired in &met {
                let removal = vec![b"raft.expire".to_vec(), expired.2.to_vec()];
                let (_, removed) = ours.run(&self.runtime, expired.0, &removal, now_ms);
                assert_eq!(removed, [(Class::Expired, expired.clone())], "{}", self.calls.join("\n"));
            }
            let rest: Vec<Told> = theirs.iter().filter(|theirs| !met.contains(theirs)).cloned().collect();
            assert!(
                same_order(&rest, &told),
                "{}\n{}: {told:?}\nRedis: {rest:?}",
                self.calls.join("\n"),
                ours.name
            );
        }
        if !theirs.is_empty() {
            self.heard_of.insert(full_name(call));
        }
    }
}

/// Whether the events match in order. Redis expires all keys of some commands up front, so our `expired` may come
/// later, but must precede the other events of its key.
fn same_order(theirs: &[Told], ours: &[Told]) -> bool {
    let lasting = |told: &[Told]| told.iter().filter(|told| told.1 != "expired").cloned().collect::<Vec<_>>();
    let by_key = |told: &[Told]| {
        let mut told = told.to_vec();
        told.sort_by(|one, other| (one.0, &one.2).cmp(&(other.0, &other.2)));
        told
    };
    lasting(theirs) == lasting(ours) && by_key(theirs) == by_key(ours)
}

/// The commands that may write, subcommands included, by their full names.
fn writers() -> BTreeMap<String, &'static Spec> {
    let own = command::all().map(|spec| (spec.name.to_owned(), spec));
    let subs = command::all().flat_map(|spec| spec.subcommands.iter().map(|sub| (sub.full_name(spec), sub)));
    own.chain(subs).filter(|(_, spec)| spec.handler.may_write()).collect()
}

/// The name of a call's command, with that of the subcommand.
fn full_name(call: &Call) -> String {
    let spec = command::lookup(&call[0]).unwrap_or_else(|| panic!("{}", show(call)));
    match call.get(1).and_then(|name| spec.subcommand(name)) {
        Some(sub) => sub.full_name(spec),
        None => spec.name.to_owned(),
    }
}

/// The full name of the command that a rule is for.
fn name_of(rule: &str) -> String {
    let words: Call = rule.split(' ').take(2).map(|word| word.as_bytes().to_vec()).collect();
    full_name(&words)
}

/// The rules for calls of commands that write.
fn writing_rules() -> Vec<&'static str> {
    let writers = writers();
    let rules = RULES.iter().copied().filter(|rule| writers.contains_key(&name_of(rule)));
    rules.filter(|rule| !rule.starts_with("flush")).collect()
}

/// Whether Redis overwrites the destination without checking its expiry. For an expired key it then emits `del` or
/// nothing, while we emit `expired`.
fn replaces_unseen(call: &Call) -> bool {
    let name = call[0].to_ascii_lowercase();
    let others = [&b"bitop"[..], b"georadius", b"georadiusbymember", b"restore-asking", b"sort"];
    name.ends_with(b"store") || others.contains(&&name[..])
}

/// An `EXISTS` of all keys of a call, which makes Redis expire them.
fn keys_of(call: &Call) -> Call {
    let args: Vec<&[u8]> = call.iter().map(Vec::as_slice).collect();
    let keys = command::lookup(args[0]).map(|spec| spec.key_indices(&args)).unwrap_or_default();
    [b"EXISTS".to_vec()].into_iter().chain(keys.into_iter().map(|key| call[key].clone())).collect()
}

/// Whether a call is deterministic in Redis. Lexical ranges over different scores are not.
fn is_settled(call: &Call) -> bool {
    compare::key_of_lexical_range(call).is_none_or(|key| key.starts_with(b"y"))
}

#[test]
#[ignore = "make test-all: slow"]
fn notifications_of_every_write_command_match_redis() {
    let mut bench = Bench::new();
    let payloads = make_payloads(&mut RedisServer::start().connect(Protocol::Resp2));
    let seed = tests::seed::seed();
    let mut chance = SmallRng::seed_from_u64(seed);
    let rules = writing_rules();
    let untold = |bench: &Bench| -> Vec<&'static str> {
        let is_untold = |rule: &&str| {
            let name = name_of(rule);
            !SILENT.contains(&&name[..]) && !bench.heard_of.contains(&name)
        };
        rules.iter().copied().filter(is_untold).collect()
    };
    for number in 0..2 * CALLS {
        // In the second phase, favor the commands that have emitted no event yet.
        let left = if number < CALLS { Vec::new() } else { untold(&bench) };
        if number >= CALLS && left.is_empty() {
            break;
        }
        if number % CALLS_OF_A_CASE == 0 {
            bench.begin(CLASSES.choose(&mut chance).copied().filter(|_| chance.random_ratio(1, 3)));
        }
        let rule =
            left.choose(&mut chance).filter(|_| chance.random()).or(rules.choose(&mut chance)).unwrap();
        let call = grammar::generate(rule, chance.random(), &payloads);
        if !is_settled(&call) {
            continue;
        }
        let database = u8::from(chance.random_ratio(1, 10));
        bench.compare(database, &call);
        if compare::rule(&call) == Rule::Random && call.len() > 1 {
            // The two sides picked different random members.
            bench.compare(database, &vec![b"DEL".to_vec(), call[1].clone()]);
        }
        if bench.only.is_none() && chance.random_ratio(1, 20) {
            let key = ["s1", "s2", "h1", "l1", "l2", "t1", "t2", "z1", "z2"].choose(&mut chance).unwrap();
            bench.expire(database, key);
        }
    }
    let missing = untold(&bench);
    assert!(missing.is_empty(), "nothing was told of {missing:?}");
}

const SCRIPT: &str = "redis.call('SET', KEYS[1], 1) redis.call('RPUSH', KEYS[2], 'a') redis.call('DEL', KEYS[1]) \
                      redis.call('SELECT', 1) return redis.call('INCR', KEYS[1])";
const LIBRARY: &str = "#!lua name=l\nredis.register_function('work', function(keys) redis.call('RPUSH', keys[1], 'a') \
                       return redis.call('LPOP', keys[1]) end)";

impl Bench {
    /// Runs a call on our storages, and expects the events of equivalent calls on Redis.
    fn same(&mut self, here: &[&str], there: &[(u8, &[&str])]) {
        let theirs: Vec<Told> =
            there.iter().flat_map(|(database, call)| self.redis.run(*database, &texts(call))).collect();
        assert!(!theirs.is_empty(), "{here:?}");
        self.check(0, &texts(here), theirs, now_ms());
    }

    /// Runs a call that must succeed without emitting a notification.
    fn hidden(&mut self, call: &[&str]) -> Reply {
        self.hidden_call(&texts(call))
    }

    fn hidden_call(&mut self, call: &Call) -> Reply {
        self.heard_of.insert(full_name(call));
        let replies = self.ours.iter_mut().map(|ours| {
            let (reply, told) = ours.run(&self.runtime, 0, call, now_ms());
            assert!(!reply.is_error() && told.is_empty(), "{}: {reply:?}, {told:?}", show(call));
            reply
        });
        replies.last().unwrap()
    }
}

fn text_of(reply: &Reply) -> String {
    let Reply::Bulk(bytes) = reply else { panic!("{reply:?}") };
    String::from_utf8(bytes.to_vec()).unwrap()
}

#[test]
fn wrapper_commands_emit_the_events_of_their_inner_commands() {
    let mut bench = Bench::new();
    let keys = ["2", "k", "l"];
    let eval = [&["EVAL", SCRIPT][..], &keys].concat();
    bench.same(&eval, &[(0, &eval)]);
    bench.same(&[&["raft.script", "16 100000 1000000"], &eval[..]].concat(), &[(0, &eval)]);
    let sha = text_of(&bench.hidden(&["SCRIPT", "LOAD", SCRIPT]));
    bench.same(&[&["EVALSHA", &sha][..], &keys].concat(), &[(0, &eval)]);
    bench.hidden(&["FUNCTION", "LOAD", LIBRARY]);
    bench.same(&["FCALL", "work", "1", "f"], &[(0, &["RPUSH", "f", "a"]), (0, &["LPOP", "f"])]);

    bench.same(
        &["RAFT.IF", "new", "0", "SET", "new", "1", "EX", "9"],
        &[(0, &["SET", "new", "1", "EX", "9"])],
    );
    let exec = ["raft.exec", "0", "0", "3", "SADD", "s", "a", "0", "2", "SPOP", "s", "1", "2", "INCR", "n"];
    bench.same(&exec, &[(0, &["SADD", "s", "a"]), (0, &["SPOP", "s"]), (1, &["INCR", "n"])]);

    bench.same(&["raft.by", "a number", "0", "SET", "by", "1"], &[(0, &["SET", "by", "1"])]);

    // All storages open the session at the same log index, so its id is the same.
    let session = text_of(&bench.hidden(&["RAFT.SESSION", "OPEN"]));
    bench.same(&["RAFT.ONCE", &session, "1", "HSET", "once", "f", "v"], &[(0, &["HSET", "once", "f", "v"])]);
    bench.hidden(&["RAFT.SESSION", "CLOSE", &session]);

    let create = ["XGROUP", "CREATE", "imported", "g", "0", "MKSTREAM"];
    bench.same(&create, &[(0, &create)]);
    bench.hidden(&["RAFT.XRESTORE", "imported", "PENDING", "g", "1-1", "5", "1"]);

    let Reply::Bulk(functions) = bench.hidden(&["FUNCTION", "DUMP"]) else {
        panic!("FUNCTION DUMP answers bytes")
    };
    bench.hidden(&["FUNCTION", "DELETE", "l"]);
    bench.hidden_call(&vec![b"FUNCTION".to_vec(), b"RESTORE".to_vec(), functions.to_vec()]);
    bench.hidden(&["FUNCTION", "FLUSH"]);
    bench.hidden(&["SCRIPT", "FLUSH"]);
    bench.hidden(&["FLUSHALL"]);
    // From here on the data is loading.
    bench.hidden(&["raft.adopt", "begin", "1", "1"]);

    let rules: BTreeSet<String> = RULES.iter().map(|rule| name_of(rule)).collect();
    // Publishing, watching, caching and ACL changes modify no client key, and `raft.as` emits the events of its inner command.
    // `tests/interop/eviction` checks the notifications of evictions, and `tests/sharding` that a move emits none.
    let known = [
        "raft.expire",
        "raft.evict",
        "publish",
        "spublish",
        "raft.acl",
        "raft.as",
        "raft.source",
        "raft.readonly",
        "raft.replacekey",
        "raft.reshard",
        "raft.watch",
        "raft.cache_script",
    ];
    let others = writers().into_iter().filter(|(name, spec)| {
        // This Redis lacks newer commands. They are covered below and in `tests/interop/commands`.
        !rules.contains(&name[..]) && !known.contains(&&name[..]) && spec.since < "7.4.0"
    });
    let missing: Vec<String> =
        others.map(|(name, _)| name).filter(|name| !bench.heard_of.contains(name)).collect();
    assert!(missing.is_empty(), "commands that write, and are not compared: {missing:?}");
}

/// A time offset in milliseconds, a command, and the events of Redis 7.4 (8.8 for `HSETEX` and `HGETEX`). `raft.expire`
/// stands for Redis's active expiry. Unlike Redis, we also emit `hexpired` when `HSET` finds an expired field.
const OF_FIELDS: &[(u64, &str, &str)] = &[
    (0, "HSET h a 1 b 2 c 3 d 4", "new hset"),
    (0, "HPEXPIRE h 100 FIELDS 2 a b", "hexpire"),
    (0, "HPEXPIRE h 100 NX FIELDS 1 a", ""),
    (0, "HPEXPIRE h 100 FIELDS 1 x", ""),
    (0, "HPERSIST h FIELDS 1 b", "hpersist"),
    (0, "HPERSIST h FIELDS 2 b x", ""),
    (0, "HINCRBY h a 1", "hincrby"),
    (0, "HPEXPIRE h 0 FIELDS 2 d x", "hdel"),
    (99, "raft.expire h", ""),
    (100, "raft.expire h", "hexpired"),
    (100, "HPEXPIRE h 100 FIELDS 2 b c", "hexpire"),
    (200, "raft.expire h", "hexpired del"),
    (200, "HSET h a 1 b 1", "new hset"),
    (200, "HPEXPIRE h 100 FIELDS 1 a", "hexpire"),
    (300, "HINCRBY h a 1", "hexpired hincrby"),
    (300, "HPEXPIREAT h 1 FIELDS 2 a b", "hdel del"),
    (300, "HSET h a 1", "new hset"),
    (300, "HPEXPIRE h 100 FIELDS 1 a", "hexpire"),
    (400, "HSET h b 1", "hexpired del new hset"),
    (400, "HSETEX h EX 100 FIELDS 2 a 1 b 2", "hset hexpire"),
    (400, "HSETEX h KEEPTTL FIELDS 2 a 1 c 3", "hset"),
    (400, "HSETEX h FNX FIELDS 1 a 1", ""),
    (400, "HSETEX h EXAT 1 FIELDS 1 d 1", "hset hdel"),
    (400, "HSETEX gone EXAT 1 FIELDS 1 a 1", "new hset hdel del"),
    (400, "HGETEX h EX 100 FIELDS 2 a x", "hexpire"),
    (400, "HGETEX h EX 100 FIELDS 1 x", ""),
    (400, "HGETEX h FIELDS 1 a", ""),
    (400, "HGETEX h PERSIST FIELDS 2 a x", "hpersist"),
    (400, "HGETEX h PERSIST FIELDS 2 a x", ""),
    (400, "HGETDEL h FIELDS 2 a x", "hdel"),
    (400, "HGETDEL h FIELDS 1 x", ""),
    (400, "HGETEX h EXAT 1 FIELDS 2 b c", "hdel del"),
];

#[test]
fn field_expiry_events_match_redis_7_4() {
    let mut bench = Bench::new();
    let start = now_ms();
    for ours in &mut bench.ours {
        for (time, line, expected) in OF_FIELDS {
            let (reply, told) = ours.run(&bench.runtime, 0, &split(line), start + time);
            let told: Vec<String> = told.into_iter().map(|(_, (_, name, _))| name).collect();
            assert!(!reply.is_error() && told.join(" ") == *expected, "{}: {line}: {told:?}", ours.name);
        }
    }
}

#[test]
fn rolled_back_script_emits_no_events() {
    let mut bench = Bench::new();
    let endless = "redis.call('SET', 'k', 1) while true do redis.call('RPUSH', 'l', 1) end";
    let call = texts(&["raft.script", "16 10000 1000000", "EVAL", endless, "0"]);
    for ours in &mut bench.ours {
        let (reply, told) = ours.run(&bench.runtime, 0, &call, now_ms());
        assert!(reply.is_error() && told.is_empty(), "{reply:?}, {told:?}");
    }
}
