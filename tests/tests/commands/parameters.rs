//! Compares `CONFIG` with a real Redis: parameter names, accepted values and error messages.

use std::collections::{BTreeMap, BTreeSet};

use tests::differential::server::RedisServer;
use tests::raw::Client;
use tests::solo::Solo;

/// Parameters that Redis 7.2 no longer has.
const GONE: &[&str] = &["aof-disable-auto-gc"];

/// Parameters that intentionally differ from Redis, with the reason.
const MEANT: &[(&str, &str)] = &[
    ("activedefrag", "Redis may be built without it"),
    ("appendfsync", "raft.durability is read at startup"),
    ("bind", "listen.resp is bound when the node starts"),
    ("bind-source-addr", "the operating system chooses the address"),
    ("client-query-buffer-limit", "limits.query_buffer_bytes has another range"),
    ("cluster-allow-reads-when-down", "raft.consistency says it"),
    ("cluster-announce-bus-port", "advertise.resp says it"),
    ("cluster-announce-hostname", "advertise.resp says it"),
    ("cluster-announce-ip", "advertise.resp says it"),
    ("cluster-announce-port", "advertise.resp says it"),
    ("cluster-announce-tls-port", "advertise.resp says it"),
    ("cluster-node-timeout", "set raft.election_timeout_min instead"),
    ("cluster-preferred-endpoint-type", "advertise.resp says it"),
    ("cluster-replica-no-failover", "every voter can be elected"),
    ("cluster-slave-no-failover", "every voter can be elected"),
    ("locale-collate", "strings are ordered by their bytes"),
    ("loglevel", "7.0 has one word less"),
    ("masterauth", "a password is not shown"),
    ("min-replicas-to-write", "a write is on a majority"),
    ("min-slaves-to-write", "a write is on a majority"),
    ("oom-score-adj", "the node leaves that to the operating system"),
    ("port", "listen.resp is bound when the node starts"),
    ("proc-title-template", "nobody reads it here, so anything goes"),
    ("proto-max-bulk-len", "limits.max_bulk_bytes has another range"),
    ("repl-backlog-size", "Redis makes it larger than it is told"),
    ("replica-announce-ip", "advertise.resp says it"),
    ("replica-announce-port", "advertise.resp says it"),
    ("replica-priority", "every voter can be elected"),
    ("requirepass", "it would shut this test out"),
    ("slave-announce-ip", "advertise.resp says it"),
    ("slave-announce-port", "advertise.resp says it"),
    ("slave-priority", "every voter can be elected"),
    ("tcp-keepalive", "it is what it is"),
];

/// The values tried for each parameter. No parameter accepts all of them.
const VALUES: &[&str] = &["nonsense", "-999999999999", "", "3mb", "7", "yes", "1 2"];

type Parameters = BTreeMap<String, String>;

fn parameters(client: &mut Client) -> Parameters {
    let reply = client.call(&[b"CONFIG", b"GET", b"*"]);
    let text = |index: usize| reply.items()[index].text();
    (0..reply.items().len()).step_by(2).map(|index| (text(index), text(index + 1))).collect()
}

fn set(client: &mut Client, name: &str, value: &str) -> String {
    format!("{:?}", client.call(&[b"CONFIG", b"SET", name.as_bytes(), value.as_bytes()]))
}

#[test]
#[ignore = "make test-all: slow"]
fn every_redis_parameter_exists_and_accepts_the_same_values() {
    let (redis, solo) = (RedisServer::start_with_port(), Solo::start(&[]));
    let (mut theirs, mut ours) = (Client::connect(redis.port()), solo.client());
    let (names, known) = (parameters(&mut theirs), parameters(&mut ours));
    let mut differences = Vec::new();
    for (name, value) in names.iter().filter(|(name, _)| !GONE.contains(&name.as_str())) {
        let Some(here) = known.get(name) else {
            differences.push(format!("{name} is not there"));
            continue;
        };
        if name.starts_with("tls-") || MEANT.iter().any(|(meant, _)| meant == name) {
            // Setting the current value must still succeed, unless the parameter cannot be set at all.
            let same = set(&mut ours, name, here);
            if same != "+OK"
                && !["-ERR CONFIG SET failed", "can't set"].iter().all(|part| same.contains(part))
            {
                differences.push(format!("{name} {here}: {same}"));
            }
            continue;
        }
        for tried in VALUES {
            let (there, here) = (set(&mut theirs, name, tried), set(&mut ours, name, tried));
            if there != here {
                differences.push(format!("{name} {tried:?}: {here}\n  not {there}"));
            }
            let get = format!("CONFIG GET {name}");
            let (there_now, now) = (theirs.ask(&get), ours.ask(&get));
            if there == "+OK" && there_now != now {
                differences.push(format!("{name} {tried:?} is {now}\n  not {there_now}"));
            }
        }
        set(&mut theirs, name, value);
        set(&mut ours, name, &known[name]);
    }
    assert!(differences.is_empty(), "{} differences:\n{}", differences.len(), differences.join("\n"));
    let unknown: BTreeSet<_> =
        known.keys().filter(|name| !name.contains('.') && !names.contains_key(*name)).collect();
    let newer = [
        "aof-rewrite-cpulist",
        "bgsave-cpulist",
        "bio-cpulist",
        "cluster-announce-human-nodename",
        "hide-user-data-from-log",
        "locale-collate",
        "max-new-connections-per-cycle",
        "max-new-tls-connections-per-cycle",
        "server-cpulist",
        "set-max-listpack-entries",
        "set-max-listpack-value",
        "tls-auth-clients-user",
    ];
    assert!(unknown.iter().all(|name| newer.contains(&name.as_str())), "Redis has none of {unknown:?}");
}

#[test]
fn values_are_set_together_or_not_at_all_and_refused_with_the_reason() {
    let (redis, solo) = (RedisServer::start_with_port(), Solo::start(&[]));
    let (mut theirs, mut ours) = (Client::connect(redis.port()), solo.client());
    for line in [
        "CONFIG SET hz 20 hz 30",
        "CONFIG SET hz x databases 3",
        "CONFIG SET hz x timeout -3",
        "CONFIG SET hz 20 nonsense 3",
        "CONFIG SET hz 20 timeout",
        "CONFIG SET HZ x",
        "CONFIG SET replicaof no",
        "CONFIG SET dir /",
        "CONFIG GET hz",
        "CONFIG SET hz 20 timeout 100 ACTIVEDEFRAG NO",
        "CONFIG GET hz h? hz",
        "CONFIG SET hash-max-ziplist-entries 7",
        "CONFIG GET hash-max-listpack-entries",
        "CONFIG SET lua-time-limit 100",
        "CONFIG GET busy-reply-threshold",
    ] {
        assert_eq!(ours.ask(line), theirs.ask(line), "{line}");
    }
    let failed = |name: &str, why: &str| {
        format!("-ERR CONFIG SET failed (possibly related to argument '{name}') - {why}")
    };
    for (line, reply) in [
        (
            "CONFIG SET hz 40 oom-score-adj yes",
            failed("oom-score-adj", "the node leaves that to the operating system"),
        ),
        ("CONFIG SET maxmemory-policy noeviction appendfsync always", "+OK".to_owned()),
        ("CONFIG SET port 1", failed("port", "listen.resp: it is advertised or bound at startup")),
        ("CONFIG SET timeout 1 limits.idle_timeout 2s", failed("limits.idle_timeout", "duplicate parameter")),
        ("CONFIG GET hz", "[\"hz\", \"20\"]".to_owned()),
    ] {
        assert_eq!(ours.ask(line), reply, "{line}");
    }
}
