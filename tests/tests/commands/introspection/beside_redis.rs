//! Compares field names and reply formats with a real Redis. Intentional omissions are in [`NOT_HERE`].

use std::collections::BTreeSet;

use raft_proxy::resp::reply::Protocol;
use tests::differential::resp::Frame;
use tests::differential::server::{Connection, RedisServer};
use tests::raw::Client;
use tests::solo::Solo;

/// Fields of Redis's `INFO` that have no meaningful value here.
const NOT_HERE: &[&str] = &[
    // How Redis was compiled.
    "atomicvar_api",
    "gcc_version",
    // The allocator has no such statistics.
    "allocator_active",
    "allocator_allocated",
    "allocator_frag_bytes",
    "allocator_frag_ratio",
    "allocator_resident",
    "allocator_rss_bytes",
    "allocator_rss_ratio",
    "rss_overhead_bytes",
    "rss_overhead_ratio",
    // Interpreters are per thread, and their compiled scripts are transient. Libraries may be stored in Kiwi, which
    // `INFO` does not wait for.
    "number_of_functions",
    "number_of_libraries",
    "used_memory_functions",
    "used_memory_lua",
    "used_memory_lua_human",
    "used_memory_scripts",
    "used_memory_scripts_eval",
    "used_memory_scripts_human",
    "used_memory_vm_eval",
    "used_memory_vm_functions",
    "used_memory_vm_total",
    "used_memory_vm_total_human",
    // There is no main thread, and no separate payload sanitization.
    "dump_payload_sanitizations",
    "expire_cycle_cpu_milliseconds",
    "io_threaded_reads_processed",
    "io_threaded_writes_processed",
    "reply_buffer_expands",
    "reply_buffer_shrinks",
    "total_reads_processed",
    "total_writes_processed",
    "used_cpu_sys_main_thread",
    "used_cpu_user_main_thread",
];

/// The `INFO` field names that do not depend on the workload.
fn names(info: &Frame) -> BTreeSet<String> {
    let text = String::from_utf8_lossy(info.bytes().unwrap()).into_owned();
    let names = text.lines().filter_map(|line| line.split_once(':')).map(|(name, _)| name.to_owned());
    let is_fixed = |name: &String| {
        !["cmdstat_", "errorstat_", "latency_percentiles_", "db", "listener"]
            .iter()
            .any(|begin| name.starts_with(begin))
    };
    names.filter(is_fixed).collect()
}

/// A Redis server and a node, with a connection to each.
struct Pair {
    _redis: RedisServer,
    _node: Solo,
    theirs: Connection,
    ours: Client,
}

impl Pair {
    fn start(protocol: Protocol) -> Self {
        let redis = RedisServer::start_with(&["--enable-debug-command", "yes"]);
        let node = Solo::start(&[]);
        let (theirs, mut ours) = (redis.connect(protocol), node.client());
        ours.call(&[b"HELLO", protocol.number().to_string().as_bytes()]);
        ours.ask("FLUSHALL");
        let mut pair = Self { theirs, ours, _redis: redis, _node: node };
        // Keep the slow log empty even on a slow machine.
        pair.ask("CONFIG SET slowlog-log-slower-than 1000000000");
        pair.ask("SLOWLOG RESET");
        pair
    }

    fn ask(&mut self, line: &str) -> (Frame, Frame) {
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        self.theirs.send(&args);
        (self.theirs.receive(), self.ours.call(&args))
    }
}

#[test]
fn info_has_every_applicable_redis_field() {
    let mut pair = Pair::start(Protocol::Resp2);
    let (theirs, ours) = pair.ask("INFO everything");
    let (theirs, ours) = (names(&theirs), names(&ours));
    let known: BTreeSet<String> = NOT_HERE.iter().map(|name| (*name).to_owned()).collect();
    let missing: BTreeSet<String> = theirs.difference(&ours).cloned().collect();
    let unknown: Vec<_> = missing.difference(&known).collect();
    assert!(unknown.is_empty(), "not in INFO: {unknown:?}");
    let there: Vec<_> = known.intersection(&ours).collect();
    assert!(there.is_empty(), "in INFO after all: {there:?}");
}

#[test]
fn sections_are_chosen_as_in_redis() {
    let mut pair = Pair::start(Protocol::Resp2);
    for line in [
        "INFO",
        "INFO default",
        "INFO all",
        "INFO everything",
        "INFO cpu",
        "INFO CPU errorstats",
        "INFO modules",
        "INFO commandstats latencystats",
        "INFO none",
        "INFO none memory none",
    ] {
        let titles = |info: &Frame| -> BTreeSet<String> {
            let text = String::from_utf8_lossy(info.bytes().unwrap()).into_owned();
            let titles = text.lines().filter(|line| line.starts_with('#')).map(str::to_owned);
            titles.filter(|title| !["# Raft", "# Storage"].contains(&&**title)).collect()
        };
        let (theirs, ours) = pair.ask(line);
        // Without modules, Redis shows this section only for `INFO modules`.
        let (mut theirs, mut ours) = (titles(&theirs), titles(&ours));
        theirs.remove("# Modules");
        ours.remove("# Modules");
        assert_eq!(ours, theirs, "{line}");
    }
}

/// Commands whose replies must be identical.
const SAME: &[&str] = &[
    "SLOWLOG GET -2",
    "SLOWLOG GET x",
    "SLOWLOG LEN",
    "SLOWLOG LEN x",
    "SLOWLOG RESET",
    "SLOWLOG GET",
    "SLOWLOG x",
    "SLOWLOG HELP",
    "LATENCY LATEST",
    "LATENCY HISTORY x",
    "LATENCY RESET",
    "LATENCY RESET x y",
    "LATENCY GRAPH x",
    "LATENCY HISTOGRAM x",
    "LATENCY x",
    "LATENCY HELP",
    "SET a 1",
    "MEMORY USAGE none",
    "MEMORY USAGE a SAMPLES -1",
    "MEMORY USAGE a SAMPLES",
    "MEMORY USAGE a x 1",
    "MEMORY PURGE",
    "MEMORY x",
    "MEMORY HELP",
    "ROLE",
    "ROLE x",
    "SAVE",
    "BGSAVE x",
    "DEBUG",
    "DEBUG OBJECT none",
    "DEBUG DIGEST-VALUE none",
    "DEBUG SET-ACTIVE-EXPIRE 1",
    "DEBUG SLEEP 0",
    "DEBUG SLEEP x",
    "DEBUG RELOAD",
    "DEBUG JMAP",
    "DEBUG LOG x",
    "DEBUG ERROR x",
    "DEBUG POPULATE -1",
    "DEBUG POPULATE 3",
    "DEBUG POPULATE 2 long 10",
    "GET key:2",
    "GET long:1",
    "GET long:2",
    "DBSIZE",
    "DEBUG PROTOCOL string",
    "DEBUG PROTOCOL integer",
    "DEBUG PROTOCOL double",
    "DEBUG PROTOCOL bignum",
    "DEBUG PROTOCOL null",
    "DEBUG PROTOCOL array",
    "DEBUG PROTOCOL set",
    "DEBUG PROTOCOL map",
    "DEBUG PROTOCOL attrib",
    "DEBUG PROTOCOL verbatim",
    "DEBUG PROTOCOL true",
    "DEBUG PROTOCOL false",
    "DEBUG PROTOCOL x",
    "MODULE x",
    "FAILOVER",
    "FAILOVER ABORT",
    "FAILOVER x",
    "FAILOVER TIMEOUT 0",
    "REPLICAOF NO ONE",
    "SLAVEOF NO ONE",
    "REPLICAOF a x",
    "SHUTDOWN ABORT",
    "SHUTDOWN x",
    "SHUTDOWN SAVE NOSAVE",
    "CONFIG GET slowlog-log-slower-than",
    "CONFIG GET slowlog-max-len",
    "CONFIG GET latency-monitor-threshold",
    "CONFIG GET latency-tracking",
    "CONFIG GET latency-tracking-info-percentiles",
    "CONFIG SET slowlog-log-slower-than x",
    "CONFIG SET slowlog-max-len -x",
    "CONFIG SET slowlog-log-slower-than 0",
    "CONFIG GET slowlog-log-slower-than",
    "MULTI",
    "MONITOR",
    "ROLE",
    "SAVE",
    "SHUTDOWN",
    "EXEC",
    "MULTI",
    "MONITOR",
    "EXEC",
];

/// Commands whose replies must have the same RESP types.
const ALIKE: &[&str] = &[
    "LASTSAVE",
    "MEMORY USAGE a",
    "MEMORY DOCTOR",
    "DEBUG OBJECT a",
    "DEBUG DIGEST",
    "DEBUG DIGEST-VALUE a none",
    "LOLWUT",
    "LOLWUT VERSION 5 1 1 1",
    "SLOWLOG GET 1",
    "LATENCY DOCTOR",
    "LATENCY HISTOGRAM lastsave",
];

/// The type of a frame and, recursively, of its first element.
fn shape(frame: &Frame) -> String {
    let name = format!("{:?}", std::mem::discriminant(frame));
    match frame {
        // The numbers of buckets and arguments vary.
        Frame::Array(items) | Frame::Set(items) => {
            items.first().map_or(name.clone(), |first| name + &shape(first))
        }
        Frame::Map(entries) => match entries.first() {
            Some((key, value)) => name + &shape(key) + &shape(value),
            None => name,
        },
        _ => name,
    }
}

#[test]
fn replies_match_redis_in_value_or_type() {
    for protocol in [Protocol::Resp2, Protocol::Resp3] {
        let mut pair = Pair::start(protocol);
        for line in SAME {
            let (theirs, ours) = pair.ask(line);
            assert_eq!(ours, theirs, "{line}");
        }
        for line in ALIKE {
            let (theirs, ours) = pair.ask(line);
            assert_eq!(shape(&ours), shape(&theirs), "{line}\n{ours:?}\n{theirs:?}");
        }
    }
}
