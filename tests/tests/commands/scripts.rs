//! Scripts and functions: compared with Redis, on every node of a cluster, through failovers, and past their limits.

use std::thread;
use std::time::Duration;

use raft_proxy::resp::reply::Protocol;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use redis::{RedisResult, Value};
use tests::ask::ask;
use tests::cluster::Cluster;
use tests::differential::compare::{self, Rule};
use tests::differential::grammar::{self, RULES};
use tests::differential::resp::Frame;
use tests::differential::server::RedisServer;
use tests::differential::{call, show};
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::process::{cpu_seconds, memory};
use tests::raw::Client;
use tests::solo::Solo;

/// The interpreter's test scripts, one per line.
const CASES: &str = include_str!("../../../adapter/lua/tests/cases.lua");
/// The prefixes of cases whose replies intentionally differ from Redis 7.0.
const MEANT: &[&str] = &["[7.2]", "[tail]", "[quirk]"];

fn args<'a>(words: &[&'a str]) -> Vec<&'a [u8]> {
    words.iter().map(|word| word.as_bytes()).collect()
}

fn speak(client: &mut Client, protocol: Protocol) {
    if protocol == Protocol::Resp3 {
        client.call(&[b"HELLO", b"3"]);
    }
}

fn on_the_wire(protocol: Protocol) {
    let (redis, node) = (RedisServer::start(), Solo::start(&[]));
    let (mut theirs, mut ours) = (redis.connect(protocol), node.client());
    speak(&mut ours, protocol);
    let mut differences = Vec::new();
    for line in CASES.lines().filter(|line| !line.is_empty() && !line.starts_with("-- ")) {
        if MEANT.iter().any(|mark| line.starts_with(mark)) {
            continue;
        }
        let script = line.replace("\\n\\\\", "\n");
        let eval = args(&["EVAL", &script, "1", "k1", "a1", "7"]);
        let (there, here) = (theirs.call(&call(&eval)), ours.call(&eval));
        if format!("{there:?}") != format!("{here:?}") {
            differences.push(format!("{script}\n  theirs {there:?}\n  ours   {here:?}"));
        }
    }
    assert!(differences.is_empty(), "{}:\n{}", differences.len(), differences.join("\n"));
}

#[test]
fn script_replies_match_redis_in_resp2() {
    on_the_wire(Protocol::Resp2);
}

#[test]
fn script_replies_match_redis_in_resp3() {
    on_the_wire(Protocol::Resp3);
}

/// Scripts that return a command's reply in different ways.
const WAYS: &[&str] = &[
    "return redis.pcall(unpack(ARGV))",
    "return redis.call(unpack(ARGV))",
    "redis.setresp(3) return redis.pcall(unpack(ARGV))",
    "local ok, r = pcall(redis.call, unpack(ARGV)) if ok then return r end return {ok, r.err or r}",
    "return cjson.encode({redis.pcall(unpack(ARGV))})",
    "return cmsgpack.pack(redis.pcall(unpack(ARGV)))",
];

/// Whether a call's reply is deterministic in Redis: independent of time, randomness and internal order.
fn is_settled(call: &tests::differential::Call) -> bool {
    compare::rule(call) == Rule::Exact
        && compare::key_of_lexical_range(call).is_none()
        && !["dbsize", "flushall", "flushdb"].iter().any(|name| call[0].eq_ignore_ascii_case(name.as_bytes()))
}

/// Blocking commands that scripts may call, without blocking, since Redis 7.2.
const WAIT_SINCE_7_2: &[&str] = &["blmove", "blpop", "brpop", "brpoplpush", "bzpopmax", "bzpopmin"];

#[test]
#[ignore = "make test-all: slow"]
fn command_replies_pass_through_scripts_as_in_redis() {
    let (redis, node) = (RedisServer::start_with_databases(16), Solo::start(&[]));
    let (mut theirs, mut ours) = (redis.connect(Protocol::Resp2), node.client());
    let seed = tests::seed::seed();
    let mut chance = SmallRng::seed_from_u64(seed);
    // Expiry and stream ids depend on each side's clock. In Redis, `PFCOUNT` caches its result in the value, which
    // string commands would expose.
    let timed = |rule: &&&str| {
        let words = ["$ms", "$sec", "$unix", "$payload", "$stream", "swapdb", "pfcount"];
        words.iter().any(|word| rule.contains(word))
    };
    // Redis 7.0 does not let scripts call blocking commands.
    let is_new = redis.is_7_2();
    let is_there = |rule: &&&str| is_new || !WAIT_SINCE_7_2.contains(&grammar::name(rule));
    let rules: Vec<&&str> = RULES.iter().filter(|rule| !timed(rule)).filter(is_there).collect();
    let (mut differences, mut compared) = (Vec::new(), 0);
    for _ in 0..6000 {
        let made = grammar::generate(rules[chance.random_range(0..rules.len())], chance.random(), &[]);
        if !is_settled(&made) {
            continue;
        }
        compared += 1;
        let way = WAYS[chance.random_range(0..WAYS.len())];
        let mut eval: Vec<&[u8]> = vec![b"EVAL", way.as_bytes(), b"0"];
        eval.extend(made.iter().map(|arg| &arg[..]));
        let (there, here) = (theirs.call(&call(&eval)), ours.call(&eval));
        // Redis 7.0 prints scores with more digits, so their encoded forms differ.
        let has_scores = compare::has_scores(&made);
        if has_scores && (way.contains("cjson") || way.contains("cmsgpack")) {
            continue;
        }
        let written = |frame: &Frame| if has_scores { compare::canonical(frame) } else { frame.clone() };
        if written(&there) != written(&here) {
            differences.push(format!("{way} {}\n  theirs {there:?}\n  ours   {here:?}", show(&made)));
        }
    }
    assert!(compared > 3000, "{compared}");
    assert!(differences.is_empty(), "seed {seed}, {}:\n{}", differences.len(), differences.join("\n"));
}

const LIMITER: &str = "local count = redis.call('INCR', KEYS[1]) if count == 1 then redis.call('PEXPIRE', KEYS[1], \
                       ARGV[1]) end return {count, redis.call('PTTL', KEYS[1])}";
const LIBRARY: &str = "#!lua name=counters\nredis.register_function('up', function(keys, args) return \
                       redis.call('INCRBY', keys[1], args[1]) end)\nredis.register_function{function_name='now', \
                       callback=function(keys) return redis.call('GET', keys[1]) end, flags={'no-writes'}}";

#[test]
fn script_and_function_commands_match_redis() {
    let (redis, node) = (RedisServer::start_with_databases(16), Solo::start(&[]));
    let (mut theirs, mut ours) = (redis.connect(Protocol::Resp2), node.client());
    let hash = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";
    let other = "#!lua name=other\nredis.register_function('up', function() end)";
    let calls: &[&[&str]] = &[
        &["EVAL"],
        &["EVAL", "return 1"],
        &["EVAL", "return 1", "x"],
        &["EVAL", "return 1", "1"],
        &["EVAL", "return 1", "-1"],
        &["EVAL", "return", "0", "extra"],
        // In a script, `SORT` orders a set deterministically even with `BY nosort`.
        &["SADD", "letters", "c", "a", "e", "b", "d"],
        &["EVAL", "return redis.call('SORT', 'letters', 'BY', 'nosort')", "0"],
        &[
            "EVAL",
            "return redis.call('SORT_RO', 'letters', 'BY', 'x', 'DESC', 'LIMIT', 1, 3, 'GET', '#')",
            "0",
        ],
        &["EVAL", "return )", "0"],
        &["EVAL", "#!lua\nreturn 1", "0"],
        &["EVAL", "#!js\nreturn 1", "0"],
        &["EVAL", "#!lua flags=nothing\nreturn 1", "0"],
        &["EVAL", "#!lua flags=no-writes\nreturn redis.call('SET', 'k', 'v')", "0"],
        &["EVAL", "#!lua flags=no-writes,allow-stale\nreturn redis.call('GET', 'k')", "0"],
        &["EVAL_RO", "return redis.call('SET', KEYS[1], 1)", "1", "k"],
        &["EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "k"],
        &["EVAL_RO", "#!lua\nreturn 1", "0"],
        &["EVALSHA", hash, "0"],
        &["EVALSHA", "short", "0"],
        &["EVALSHA", hash, "x"],
        &["EVAL", "return 1", "0"],
        &["EVALSHA", hash, "0"],
        &["EVALSHA", "E0E1F9FABFC9D4800C877A703B823AC0578FF8DB", "0"],
        &["EVALSHA_RO", hash, "0"],
        &["SCRIPT", "EXISTS", hash, "short"],
        &["SCRIPT", "EXISTS"],
        &["SCRIPT", "LOAD", "return 2"],
        &["SCRIPT", "LOAD", "return )"],
        &["SCRIPT", "LOAD"],
        &["SCRIPT", "FLUSH", "LATER"],
        &["SCRIPT", "FLUSH", "SYNC"],
        &["EVALSHA", hash, "0"],
        &["SCRIPT", "KILL"],
        &["SCRIPT", "DEBUG", "NO"],
        &["SCRIPT", "DEBUG", "MAYBE"],
        &["SCRIPT", "NOTHING"],
        &["SCRIPT", "HELP"],
        &["SCRIPT"],
        &["EVAL", "return redis.call('EVAL', 'return 1', 0)", "0"],
        &["EVAL", "return redis.pcall('WATCH', 'k')", "0"],
        &["EVAL", "return redis.call('ECHO', 'x')", "0"],
        &["EVAL", "return {redis.call('PING'), redis.call('PING', 'x')}", "0"],
        &["EVAL", "redis.call('SELECT', 2) redis.call('SET', 'in', '2') return redis.call('DBSIZE')", "0"],
        &["EXISTS", "in"],
        &["EVAL", "return redis.pcall('SELECT', 16)", "0"],
        &["FUNCTION", "LOAD", LIBRARY],
        &["FUNCTION", "LOAD", LIBRARY],
        &["FUNCTION", "LOAD", "REPLACE", LIBRARY],
        &["FUNCTION", "LOAD", other],
        &["FUNCTION", "LOAD", "AGAIN", LIBRARY],
        &["FUNCTION", "LOAD", "REPLACE"],
        &["FUNCTION", "LOAD", "return 1"],
        &["FUNCTION", "LOAD", "#!lua name=a b\nreturn 1"],
        &["FUNCTION", "LOAD", "#!lua name=empty\nreturn 1"],
        &["FUNCTION", "LOAD", "#!lua name=bad\nreturn )"],
        &["FUNCTION", "LOAD", "#!lua name=bad\nredis.call('GET', 'k')"],
        &["FUNCTION", "LOAD", "#!lua name=one\nredis.register_function('one', function() return 'one' end)"],
        &["FCALL", "up", "1", "counter", "5"],
        &["FCALL", "up", "1"],
        &["FCALL", "up", "x"],
        &["FCALL", "up", "-1"],
        &["FCALL", "nothing", "0"],
        &["FCALL_RO", "now", "1", "counter"],
        &["FCALL_RO", "up", "1", "counter", "5"],
        &["FCALL", "one", "0"],
        &["FUNCTION", "LIST", "LIBRARYNAME", "on*", "WITHCODE"],
        &["FUNCTION", "LIST", "LIBRARYNAME"],
        &["FUNCTION", "LIST", "NOTHING"],
        &["FUNCTION", "LIST", "WITHCODE", "WITHCODE"],
        &["FUNCTION", "STATS"],
        &["FUNCTION", "DELETE", "one"],
        &["FUNCTION", "DELETE", "one"],
        &["FUNCTION", "RESTORE", "nothing"],
        &["FUNCTION", "FLUSH", "LATER"],
        &["FUNCTION", "KILL"],
        &["FUNCTION", "NOTHING"],
        &["MULTI"],
        &["EVAL", "return redis.call('INCR', 'counter')", "0"],
        &["FCALL", "up", "1", "counter", "1"],
        &["EVALSHA", "short", "0"],
        &["EVAL", "return )", "0"],
        &["GET", "counter"],
        &["EXEC"],
        &["FLUSHALL"],
        &["FCALL", "up", "1", "counter", "5"],
        &["FUNCTION", "FLUSH"],
        &["FUNCTION", "LIST"],
        &["FCALL", "up", "1", "counter", "5"],
    ];
    let mut differences = Vec::new();
    for words in calls {
        let (there, here) = (theirs.call(&call(&args(words))), ours.call(&args(words)));
        if format!("{there:?}") != format!("{here:?}") {
            differences.push(format!("{words:?}\n  theirs {there:?}\n  ours   {here:?}"));
        }
    }
    assert!(differences.is_empty(), "{}:\n{}", differences.len(), differences.join("\n"));
    // Each side restores the other's `FUNCTION DUMP`.
    for (here, there) in [(true, false), (false, true)] {
        let load = args(&["FUNCTION", "LOAD", LIBRARY]);
        let dump = args(&["FUNCTION", "DUMP"]);
        let payload = if here {
            ours.call(&load);
            ours.call(&dump)
        } else {
            theirs.call(&call(&load));
            theirs.call(&call(&dump))
        };
        let payload = payload.bytes().unwrap().to_vec();
        let restore: [&[u8]; 4] = [b"FUNCTION", b"RESTORE", &payload, b"FLUSH"];
        let fcall = args(&["FCALL", "up", "1", "restored", "1"]);
        let (restored, called) = if there {
            (ours.call(&restore), ours.call(&fcall))
        } else {
            (theirs.call(&call(&restore)), theirs.call(&call(&fcall)))
        };
        assert_eq!((format!("{restored:?}"), format!("{called:?}")), ("+OK".to_owned(), ":1".to_owned()));
    }
}

/// Scripts that depend on randomness, time or iteration order.
const SOURCES: &[&str] = &[
    "for i = 1, 50 do redis.call('RPUSH', 'random', math.random(), math.random(1000)) end",
    "math.randomseed(tonumber(ARGV[1])) redis.call('SET', 'seeded', math.random())",
    "redis.call('SET', 'time', cjson.encode(redis.call('TIME')))",
    "redis.call('RPUSH', 'members', unpack(redis.call('SRANDMEMBER', 'set', 5)))",
    "redis.call('RPUSH', 'popped', redis.call('SPOP', 'set'))",
    "redis.call('SET', 'randomkey', redis.call('RANDOMKEY'))",
    "local t = {} for i = 1, 40 do t['k' .. i * 7919] = i end for k, v in pairs(t) do redis.call('RPUSH', 'order', k) end",
    "redis.call('SET', 'address', tostring({}) .. tostring(print) .. tostring(function() end))",
    "redis.call('SET', 'float', string.format('%.17g %e %5.3f', 1/3, 1, 2^0.5))",
    "redis.call('SET', 'all', cjson.encode(redis.call('HGETALL', 'hash')))",
    "redis.call('SET', 'keys', cmsgpack.pack(redis.call('KEYS', '*')))",
    "redis.call('PEXPIRE', 'float', 100000) redis.call('SET', 'ttl', redis.call('PTTL', 'float'))",
    "redis.call('SET', 'gc', collectgarbage and collectgarbage('count') or 'none')",
    "redis.call('SET', 'clock', os.clock())",
    "redis.call('SET', 'pcall', select(2, pcall(error, {})) and 'x') error('an error of its own')",
];

#[test]
#[ignore = "make test-all: slow"]
fn randomness_time_and_order_are_the_same_on_every_node() {
    engine::on_each(|engine| {
        let cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let mut clients: Vec<Client> = cluster.ports().into_iter().map(Client::connect).collect();
        for number in 0..40 {
            clients[0].ask(&format!("SADD set member:{number}"));
            clients[1].ask(&format!("HSET hash field:{number} {number}"));
        }
        for round in 0..3 {
            for (number, source) in SOURCES.iter().enumerate() {
                clients[(round + number) % 3].call(&args(&["EVAL", source, "0", &number.to_string()]));
            }
        }
        cluster.assert_equal_when_settled();
        for key in ["random", "seeded", "time", "members", "popped", "randomkey", "order", "float", "ttl"] {
            assert_eq!(clients[1].ask(&format!("EXISTS {key}")), ":1", "{key}");
        }
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn scripts_and_libraries_are_on_every_node_after_failovers_snapshots_and_flushall() {
    engine::on_each(|engine| {
        let settings = [("raft.snapshot_log_bytes", "64KiB"), ("raft.keep_entries", "10")];
        let mut cluster = Cluster::start_with(&[engine; 3], &settings);
        let away = (cluster.leader() + 1) % 3;
        cluster.stop(away);
        let mut client = cluster.client(cluster.leader());
        let Frame::Bulk(hash) = client.call(&args(&["SCRIPT", "LOAD", LIMITER])) else { panic!("no hash") };
        let hash = String::from_utf8(hash.to_vec()).unwrap();
        assert_eq!(client.call(&args(&["FUNCTION", "LOAD", LIBRARY])), Frame::Bulk((*b"counters").into()));
        assert_eq!(client.ask("FLUSHALL"), "+OK");
        for number in 0..200 {
            client.ask(&format!("SET filler:{number} {}", "x".repeat(1000)));
        }
        cluster.launch(away);
        cluster.leader();
        cluster.settle();
        let mut count = 0;
        for round in 0..3 {
            let leader = cluster.leader();
            cluster.crash_and_restart(leader);
            cluster.leader();
            for node in 0..3 {
                let mut client = cluster.client(node);
                count += 1;
                let reply = format!("{:?}", client.call(&args(&["EVALSHA", &hash, "1", "limit", "1000000"])));
                assert!(reply.starts_with(&format!("[:{count}, :")), "round {round}, node {node}: {reply}");
                client.check(&[
                    ("FCALL up 1 counter 2", &format!(":{}", 2 * count)),
                    ("FCALL_RO now 1 counter", &format!("\"{}\"", 2 * count)),
                    (&format!("SCRIPT EXISTS {hash}"), "[:1]"),
                ]);
            }
        }
        cluster.assert_equal_when_settled();
    });
}

#[test]
fn scripts_are_rejected_while_debug_mode_is_requested() {
    let node = Solo::start(&[]);
    let mut client = node.client();
    for mode in ["YES", "SYNC"] {
        let refused = client.ask(&format!("SCRIPT DEBUG {mode}"));
        assert!(refused.starts_with("-ERR there is no debugger"), "{refused}");
        assert_eq!(client.ask("EVAL return(redis.call('INCR','k')) 0"), refused);
    }
    client.check(&[
        ("GET k", "null"),
        ("SCRIPT DEBUG NO", "+OK"),
        ("EVAL return(redis.call('INCR','k')) 0", ":1"),
    ]);
}

/// Scripts that would run forever, exhaust memory, or both.
const RUNAWAYS: &[&str] = &[
    "local t = {} while true do t[#t + 1] = {#t} end",
    "local s = 'x' while true do s = s .. s end",
    "local s = '' for i = 1, 1e9 do s = s .. i end",
    "return string.rep('x', 1e10)",
    "local function deep() return 1 + deep() end return deep()",
    "local function wide() local t = {} for i = 1, 1e5 do t[i] = wide end return wide() end return wide()",
    "return string.find(string.rep('a', 30000), string.rep('a*', 100) .. 'b')",
    "return string.gsub(string.rep('a', 1e6), '.', function(c) return string.rep(c, 1000) end)",
    "while true do pcall(function() while true do end end) end",
    "while true do redis.pcall('INCR', KEYS[1]) end",
    "for i = 1, 1e9 do redis.call('SET', 'runaway:' .. i, i) end",
    "for i = 1, 1e9 do redis.call('RPUSH', KEYS[1] .. 'l', string.rep('x', 10000)) end",
    "for i = 1, 1e9 do redis.call('SETRANGE', 'runaway:' .. i, 1000000, 'x') end",
    "redis.call('FLUSHALL') while true do redis.call('SWAPDB', 0, 1) end",
    "local t = {} t.t = t return cjson.encode(t)",
    "return cjson.decode(string.rep('[', 1e6))",
    "table.sort({3, 2, 1}, function() while true do end end)",
    "setmetatable(_G, {__index = function() while true do end end}) return nothing",
    "local c = coroutine and coroutine.wrap(function() while true do end end) if c then c() end while true do end",
    "return unpack({}, 1, 1e8)",
    "return #table.concat({string.rep('x', 1e7), string.rep('x', 1e8), string.rep('x', 1e8)})",
];

#[test]
#[ignore = "make test-all: timing"]
fn a_runaway_costs_its_caller_an_error_and_causes_no_election() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::prepare(&[engine; 3], &ALL_ON_KIWI);
        // Otherwise the peak includes what earlier scripts have freed, and depends on the speed of the machine.
        for node in &mut cluster.nodes {
            node.environment.push(("MIMALLOC_PURGE_DELAY".to_owned(), "10".to_owned()));
        }
        cluster.form();
        let leader = cluster.leader();
        let term = |node: usize| cluster.status(node).unwrap().term;
        let (before, follower) = (term(leader), (leader + 1) % 3);
        let mut client = cluster.client(follower);
        client.check(&[
            ("SET k 1", "+OK"),
            ("RPUSH kl a", ":1"),
            ("SELECT 1", "+OK"),
            ("SET other 1", "+OK"),
        ]);
        client.check(&[("SELECT 0", "+OK")]);
        // Three nodes run each script on the same cores, so the bound is on CPU time, relative to an empty loop.
        client.stream.set_read_timeout(Some(Duration::from_secs(300))).unwrap();
        let mut cost = |eval: &str, script: &str| {
            let before = cpu_seconds(cluster.pid(follower));
            let reply = format!("{:?}", client.call(&args(&[eval, script, "1", "k"])));
            assert!(reply.starts_with("-ERR "), "{eval} {script}: {reply}");
            cpu_seconds(cluster.pid(follower)) - before
        };
        let evals = ["EVAL", "EVAL_RO"];
        let empty_loop = evals.map(|eval| cost(eval, "while true do end"));
        // A script that calls no command does the same on every storage.
        for script in RUNAWAYS.iter().filter(|script| !engine.is_kiwi() || script.contains("redis.")) {
            for (eval, unit) in evals.into_iter().zip(empty_loop) {
                let ratio = cost(eval, script) / unit;
                println!("{ratio:.1} times an empty loop: {eval} {script}");
                assert!(ratio < 15.0, "{eval} {script}: {ratio:.1} times an empty loop");
            }
        }
        client.check(&[
            ("GET k", "\"1\""),
            ("LRANGE kl 0 -1", "[\"a\"]"),
            ("DBSIZE", ":2"),
            ("SELECT 1", "+OK"),
        ]);
        client.check(&[("GET other", "\"1\""), ("DBSIZE", ":1")]);
        cluster.assert_equal_when_settled();
        for node in 0..3 {
            assert_eq!(term(node), before, "there was an election");
            let most = memory(cluster.pid(node), "VmHWM").unwrap();
            println!("node {node} has peaked at {} MiB", most >> 20);
            assert!(most < 1 << 30, "{most} bytes");
        }
    });
}

/// Each acknowledged script is applied exactly once, and atomically.
#[test]
#[ignore = "make test-all: slow"]
fn many_clients_run_the_same_script_and_count_right_through_a_kill() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    let ports = cluster.ports();
    let source = "redis.call('RPUSH', KEYS[2], ARGV[1]) return redis.call('INCR', KEYS[1])";
    let workers: Vec<_> = (0..6)
        .map(|worker| {
            let ports = ports.clone();
            thread::spawn(move || {
                let (mut done, mut unknown) = (Vec::new(), 0);
                for number in 0..60 {
                    let client = redis::Client::open(("127.0.0.1", ports[(worker + number) % 3])).unwrap();
                    let Ok(mut connection) = client.get_connection() else { continue };
                    let name = format!("{worker}:{number}");
                    let result: RedisResult<Value> =
                        redis::cmd("EVAL").arg((source, 2, "n", "l", &name)).query(&mut connection);
                    match result {
                        Ok(_) => done.push(name),
                        Err(_) => unknown += 1,
                    }
                }
                (done, unknown)
            })
        })
        .collect();
    thread::sleep(Duration::from_millis(500));
    let leader = cluster.leader();
    cluster.crash_and_restart(leader);
    cluster.leader();
    let results: Vec<_> = workers.into_iter().map(|worker| worker.join().unwrap()).collect();
    let done: Vec<String> = results.iter().flat_map(|(done, _)| done.clone()).collect();
    let unknown: usize = results.iter().map(|(_, unknown)| *unknown).sum();
    let mut connection = cluster.connect(cluster.leader());
    let count: usize = ask(&mut connection, "GET n").unwrap();
    let list: Vec<String> = ask(&mut connection, "LRANGE l 0 -1").unwrap();
    assert_eq!(count, list.len(), "a script is done whole");
    assert!(
        done.len() > 100 && done.len() <= count && count <= done.len() + unknown,
        "{count} {}",
        done.len()
    );
    for name in &done {
        assert_eq!(list.iter().filter(|other| *other == name).count(), 1, "{name}");
    }
    cluster.assert_equal_when_settled();
}
