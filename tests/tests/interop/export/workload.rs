//! Random writes, which replicas must repeat exactly. `EXPORT_ROUNDS` sets the length.

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use tests::differential::grammar::{self, RULES};
use tests::differential::{Call, call};
use tests::engine;
use tests::raw::Client;
use tests::stock::Flavor;

use super::{assert_replicated, info, node, replica_of, sample};

/// Commands that the differential test's grammar lacks, or generates too rarely.
const MORE_RULES: &[&str] = &[
    "hpexpire $h $ms fields 1 $f",
    "hexpire $h 0 fields 1 $f",
    "hpersist $h fields 1 $f",
    "hsetex $h ( px $ms | keepttl ) fields 2 $f $v $f $v",
    "hgetex $h ( px $ms | persist ) fields 1 $f",
    "hgetdel $h fields 1 $f",
    "xadd $stream [ maxlen 8 ] ( * | $next ) { $f $v }",
    "xadd $stream ( * | $next ) { $f $v }",
    "xgroup create $stream $group 0 mkstream",
    "xreadgroup group $group $q count 2 streams $stream ( > | > | 0 )",
    "xreadgroup group $group $q streams $stream >",
    "xautoclaim $stream $group $q 0 0",
    "xgroup setid $stream $group 0",
    "copy $stream $stream replace [ db 1 ]",
    "xadd $stream ( keepref | delref | acked ) maxlen ( 1 | 3 ) * $f $v",
    "xtrim $stream ( keepref | delref | acked ) maxlen ( 0 | 2 )",
    "xdelex $stream ( keepref | delref | acked ) ids 2 $id $id",
    "xackdel $stream $group ( keepref | delref | acked ) ids 2 $id $id",
    "xreadgroup group $group $q claim 0 streams $stream >",
    "msetex 2 $s $v $s $v [ ( px $ms | keepttl ) ]",
    "delex $s [ ifne $v ]",
    "increx $s [ px $ms ]",
    "bitop ( diff | one ) $s $s $s",
    "rpush $l { $f } { $f }",
    "linsert $l ( before | after ) $f $f",
    "lrem $l ( 0 | 1 | -1 | -2 ) $f",
];

/// Commands whose effects only Redis 8.8 can store.
const STREAM_STATE_RULES: [&str; 3] = [
    "xadd $stream idmp $q $f [ maxlen ( 0 | 3 ) ] * $f $v",
    "xcfgset $stream idmp-duration 86400 idmp-maxsize ( 1 | 2 )",
    "xnack $stream $group ( silent | fail | fatal ) ids 2 $id $id [ force ]",
];

const CALL: &[u8] = b"return redis.pcall(unpack(ARGV))";
/// Writes, and is then rolled back for its use of memory.
const ROLLED_BACK: &[u8] =
    b"redis.pcall(unpack(ARGV)) redis.call('SET', 'undone', 1) return string.rep('x', 2^29)";
const NOT_REPEATABLE: &[u8] = b"redis.call('SET', 'time', redis.call('TIME')[2] .. math.random())";

fn rules() -> Vec<&'static str> {
    let writes = |rule: &&str| {
        let spec = adapter::command::lookup(grammar::name(rule).as_bytes()).unwrap();
        let blocks = spec.flags.has(adapter::command::Flags::BLOCKING) && !rule.starts_with("xreadgroup");
        let may_write = spec.handler.may_write() || spec.name == "xgroup";
        // Redis 8 limits the counter of entries read, so an impossible one would differ.
        let is_impossible = rule.contains("entriesread") || rule.contains("entriesadded");
        may_write && !blocks && !is_impossible && !rule.contains("block") && !rule.starts_with("flush")
    };
    RULES.iter().copied().filter(writes).chain(MORE_RULES.iter().copied()).collect()
}

fn round(rng: &mut SmallRng, rules: &[&str], payloads: &[Vec<u8>]) -> Vec<Call> {
    let mut calls = Vec::new();
    for _ in 0..150 {
        let random =
            |rng: &mut SmallRng| grammar::generate(rules.choose(rng).unwrap(), rng.random(), payloads);
        let script = |source: &[u8], args: Call| [call(&[b"EVAL", source, b"0"]), args].concat();
        let name = ["first", "second", "third"].choose(rng).unwrap();
        match rng.random_range(0..1000) {
            0 => calls.push(call(&[b"FLUSHALL"])),
            1 => calls.push(call(&[b"FLUSHDB"])),
            2 => calls.push(call(&[b"FUNCTION", b"FLUSH"])),
            3..8 => calls.push(call(&[b"FUNCTION", b"DELETE", name.as_bytes()])),
            8..18 => {
                calls.push(call(&[b"FUNCTION", b"LOAD", b"REPLACE", &sample::library(name, rng.random())]))
            }
            18..38 => calls.push(call(&[b"SELECT", [b"0", b"0", b"1"].choose(rng).unwrap().as_slice()])),
            38..48 => calls.push(script(NOT_REPEATABLE, Vec::new())),
            48..68 => calls.push(script(ROLLED_BACK, random(rng))),
            68..150 => calls.push(script(CALL, random(rng))),
            150..230 => calls.extend([call(&[b"MULTI"]), random(rng), random(rng), call(&[b"EXEC"])]),
            _ => calls.push(random(rng)),
        }
    }
    calls
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn replicas_repeat_a_random_workload() {
    replicate(Flavor::ALL, &rules(), tests::env::number("EXPORT_ROUNDS", 12));
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn redis_8_repeats_a_random_workload_on_streams() {
    let rules = MORE_RULES.iter().copied().filter(|rule| rule.contains("$stream")).chain(STREAM_STATE_RULES);
    replicate([Flavor::Redis8], &rules.collect::<Vec<_>>(), tests::env::number("EXPORT_ROUNDS", 3));
}

fn replicate<const N: usize>(flavors: [Flavor; N], rules: &[&str], rounds: u64) {
    let mut rng = tests::seed::rng();
    engine::on_each(|engine| {
        let cluster = node(engine);
        let port = cluster.nodes[0].port;
        let mut client = Client::connect(port);
        sample::write_portable(&mut client);
        let dump = |key: &str| client.call(&[b"DUMP", key.as_bytes()]).bytes().unwrap().to_vec();
        let payloads = ["text", "list", "set", "zset", "hash", "stream", "empty"].map(dump);
        client.check(&[("FLUSHALL", "+OK")]);
        let mut write = || {
            let calls = round(&mut rng, rules, &payloads);
            calls.iter().for_each(|call| client.send(&call.iter().map(Vec::as_slice).collect::<Vec<_>>()));
            calls.iter().for_each(|_| drop(client.receive()));
        };
        // Each replica attaches during writes.
        let replicas = flavors.map(|flavor| {
            write();
            let replica = replica_of(flavor, port);
            write();
            replica
        });
        for _ in 0..rounds {
            write();
            assert_replicated(port, &replicas);
        }
        assert_eq!(client.ask("EXISTS undone"), ":0");
        // A second synchronization could hide a wrong effect.
        assert_eq!(info(port, "stats", "sync_full"), N.to_string(), "{}", cluster.log(0));
    });
}
