//! Differential ACL tests: the same rules must give the same permissions and errors as on a real Redis.

use std::collections::BTreeSet;

use adapter::command;
use raft_proxy::resp::reply::Protocol;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tests::ask::wait_for;
use tests::differential::grammar::{self, RULES};
use tests::differential::resp::Frame;
use tests::differential::server::{Connection, RedisServer};
use tests::differential::{Call, show};
use tests::raw::Client;
use tests::solo::Solo;
use tests::talk::StepRunner;

/// The ACL rules from which random users are built.
const WORDS: &[&str] = &[
    "on",
    "off",
    "reset",
    "resetkeys",
    "resetchannels",
    "resetpass",
    "clearselectors",
    "nopass",
    ">one",
    ">two",
    "<one",
    "#148de9c5a7a44d19e56cd9ae1a554bf67847afb0c58f6e12fa29ac7ddfca9940",
    "#148de9",
    "allkeys",
    "allchannels",
    "~*",
    "~k*",
    "~k1",
    "%R~k*",
    "%W~k*",
    "%RW~k2",
    "%X~k2",
    "&*",
    "&c*",
    "&c1",
    "+@all",
    "-@all",
    "+@read",
    "-@read",
    "+@write",
    "-@write",
    "+@list",
    "-@list",
    "+@string",
    "+@dangerous",
    "-@dangerous",
    "+@nothing",
    "+get",
    "-get",
    "+set",
    "-set",
    "+config",
    "-config",
    "+config|get",
    "-config|get",
    "+config|nothing",
    "+select|0",
    "+select|1",
    "+nothing",
    "(+get ~k1)",
    "(+@write %W~k*)",
    "(+@read ~k1 &c1)",
    "(+get",
    "~k3)",
    "(on)",
    "what",
    "",
];

/// Further commands: keyless, Pub/Sub, scripting and malformed ones.
const OTHERS: &[&str] = &[
    "PING",
    "SELECT 0",
    "SELECT 1",
    "CONFIG GET x",
    "CONFIG SET x y",
    "PUBLISH c1 x",
    "SPUBLISH d x",
    "SUBSCRIBE c1 c2 d",
    "PSUBSCRIBE c*",
    "PSUBSCRIBE c1",
    "UNSUBSCRIBE d",
    "AUTH x",
    "EVAL x 1 k1",
    "EVAL x 2 k1 other",
    "NOTHING",
    "GET",
    "CONFIG NOTHING x",
];

struct Pair {
    theirs: Connection,
    ours: Client,
    is_7_2: bool,
    _redis: RedisServer,
    _node: Solo,
}

impl Pair {
    fn start() -> Self {
        let (redis, node) = (RedisServer::start(), Solo::start(&[]));
        let (theirs, ours) = (redis.connect(Protocol::Resp2), node.client());
        Self { theirs, ours, is_7_2: redis.is_7_2(), _redis: redis, _node: node }
    }

    fn both(&mut self, call: &Call) -> (Frame, Frame) {
        let args: Vec<&[u8]> = call.iter().map(Vec::as_slice).collect();
        (self.ours.call(&args), self.theirs.call(call))
    }

    fn same(&mut self, call: &Call) -> Frame {
        let (ours, theirs) = self.both(call);
        assert_eq!(ours, theirs, "{}", show(call));
        ours
    }
}

/// Normalizes a reply for comparison. Redis 7.0 words permission errors differently from 7.2, so with 7.0 only the fact
/// of the denial is compared.
fn as_old(text: &str, is_7_2: bool) -> String {
    let is_refusal = !is_7_2 && ["ermission", "ACL failure"].iter().any(|words| text.contains(words));
    if is_refusal { "refused".to_owned() } else { text.to_owned() }
}

/// Whether the proxy deliberately checks different keys than Redis does.
fn is_meant(call: &Call) -> bool {
    let args: Vec<&[u8]> = call.iter().map(Vec::as_slice).collect();
    let Ok(spec) = command::resolve(&args) else { return false };
    // Redis does not check the destination key if no source key is given.
    let has_no_source = spec.name == "pfmerge" && args.len() == 2;
    // The command will fail anyway, because its key count is invalid.
    has_no_source || spec.has_keys() && spec.keys_and_uses(&args).is_empty()
}

fn words(line: &[&str]) -> Call {
    line.iter().map(|word| word.as_bytes().to_vec()).collect()
}

#[test]
#[ignore = "make test-all: slow"]
fn random_acl_rules_give_the_same_permissions_as_on_redis() {
    let mut pair = Pair::start();
    let mut rng = SmallRng::seed_from_u64(7);
    let known: BTreeSet<&str> = ["acl", "raft"].into();
    let rules: Vec<&&str> =
        RULES.iter().filter(|rule| !known.iter().any(|name| grammar::name(rule).starts_with(name))).collect();
    for round in 0..300 {
        let count = rng.random_range(0..9);
        let chosen: Vec<&str> = (0..count).map(|_| *WORDS.choose(&mut rng).unwrap()).collect();
        let name = ["ann", "bob", "default2"][round % 3];
        pair.same(&words(&[&["ACL", "SETUSER", name], &chosen[..]].concat()));
        if pair.is_7_2 {
            pair.same(&words(&["ACL", "LIST"]));
            pair.same(&words(&["ACL", "GETUSER", name]));
        }
        let user = words(&["ACL", "DRYRUN", name]);
        let generated =
            (0..20).map(|_| grammar::generate(rules.choose(&mut rng).unwrap(), rng.random(), &[]));
        let generated: Vec<Call> = generated.collect();
        let others = (0..3).map(|_| words(&OTHERS.choose(&mut rng).unwrap().split(' ').collect::<Vec<_>>()));
        for call in generated.into_iter().chain(others) {
            let (ours, theirs) = pair.both(&[&user[..], &call].concat());
            // Skip commands that this version of Redis lacks.
            let is_unknown = |frame: &Frame| format!("{frame:?}").contains("not found");
            let is_known = !is_unknown(&theirs) || call[0].eq_ignore_ascii_case(b"nothing");
            if is_meant(&call) {
                continue;
            }
            let [ours, theirs] = [ours, theirs].map(|frame| as_old(&format!("{frame:?}"), pair.is_7_2));
            assert!(!is_known || ours == theirs, "{chosen:?} {}: {ours:?}, {theirs:?}", show(&call));
        }
    }
    pair.same(&words(&["ACL", "USERS"]));
    pair.same(&words(&["ACL", "DELUSER", "ann", "nobody", "bob"]));
    pair.same(&words(&["ACL", "USERS"]));
}

#[test]
fn authentication_and_permission_replies_match_redis() {
    let (redis, node) = (RedisServer::start_with_port(), Solo::start(&[]));
    let (mut ours, mut theirs) = (StepRunner::with(node.port), StepRunner::with(redis.port()));
    for step in [
        "admin: ACL SETUSER ann on >pw ~a* &c* +@all -@dangerous -del",
        "admin: ACL SETUSER bob off >pw ~* +@all",
        "admin: ACL SETUSER a\0b on",
        "ann: ACL WHOAMI",
        "ann: AUTH ann wrong",
        "ann: AUTH bob pw",
        "ann: AUTH nobody pw",
        "ann: AUTH ann pw",
        "ann: ACL WHOAMI",
        "ann: ACL LIST",
        "ann: ACL CAT nothing",
        "ann: SET a 1 | GET a | GET b | DEL a | MGET a b | FLUSHALL",
        "ann: SORT a BY w_* | SORT a GET # | SORT a BY nosort",
        "ann: MULTI | SET a 2 | SET b 2 | EXEC",
        "ann: MULTI | SET a 3 | EXEC",
        "ann: EVAL return{redis.pcall('GET','a'),redis.pcall('GET','b')} 0",
        "ann: EVAL return{redis.pcall('DEL','a')} 0",
        "ann: EVAL_RO return{redis.pcall('GET','a'),redis.pcall('GET','b')} 0",
        "ann: EVAL return{1} 1 b",
        "ann: PUBLISH d x",
        "ann: PUBLISH c x",
        "ann: HELLO 3 AUTH ann pw",
        "ann: SUBSCRIBE d",
        "ann: PSUBSCRIBE c1*",
        "admin: ACL SETUSER ann +del resetkeys ~b*",
        "ann: GET a | SET b 1 | DEL b",
        "admin: ACL GENPASS 0 | ACL GENPASS 4097 | ACL GENPASS x | ACL SETUSER | ACL NOTHING | ACL DELUSER default",
        "admin: ACL DRYRUN nobody GET a | ACL DRYRUN ann NOTHING | ACL DRYRUN ann GET | ACL DRYRUN ann GET a",
        "admin: ACL SAVE | ACL LOAD",
        "admin: ACL SETUSER default -@all +acl +ping +client +hello",
        "other: GET a",
        "admin: GET a",
        "admin: ACL SETUSER default +@all",
        "other: GET a",
    ] {
        let (ours, theirs) = (ours.play(step), theirs.play(step));
        let [ours, theirs] = [ours, theirs].map(|lines| as_old(&lines.join("\n"), redis.is_7_2()));
        assert_eq!(ours, theirs, "{step}");
    }
}

/// The count, reason, context, object and user name of each `ACL LOG` entry.
fn denials(port: u16) -> Vec<String> {
    let log = Client::connect(port).call(&[b"ACL", b"LOG"]);
    let entry = |entry: &Frame| [1, 3, 5, 7, 9].map(|at| format!("{:?}", entry.items()[at])).join(" ");
    log.items().into_iter().map(entry).collect()
}

#[test]
fn denials_in_transactions_and_scripts_are_logged_with_their_context() {
    let (redis, node) = (RedisServer::start_with_port(), Solo::start(&[]));
    let (mut ours, mut theirs) = (StepRunner::with(node.port), StepRunner::with(redis.port()));
    for step in [
        "admin: ACL SETUSER ann on nopass ~a* &* +@all -del",
        "ann: AUTH ann x",
        "ann: DEL a",
        "ann: EVAL redis.call('DEL','a') 0",
        "ann: EVAL redis.pcall('GET','b')redis.pcall('GET','b') 0",
        "ann: MULTI | DEL a | DISCARD",
        // EXEC checks the queued commands again, including reads and non-data commands.
        "ann: MULTI | SET a 1 | GET a | CONFIG GET maxmemory",
        "admin: ACL SETUSER ann -set -config",
        "ann: EXEC",
        "ann: MULTI | GET a | PING",
        "admin: ACL SETUSER ann resetkeys ~other",
        "ann: EXEC",
    ] {
        let (ours, theirs) = (ours.play(step), theirs.play(step));
        let [ours, theirs] = [ours, theirs].map(|lines| as_old(&lines.join("\n"), redis.is_7_2()));
        assert_eq!(ours, theirs, "{step}");
        assert_eq!(denials(node.port), denials(redis.port()), "{step}");
    }
}

#[test]
fn a_script_can_check_permissions_and_its_denials_count_as_rejected_calls() {
    let node = Solo::start(&[]);
    let mut client = node.client();
    client.check(&[
        ("ACL SETUSER ann on nopass ~x* +@scripting +set", "+OK"),
        ("CONFIG RESETSTAT", "+OK"),
        ("AUTH ann x", "+OK"),
        ("EVAL return{redis.acl_check_cmd('set','xx',1)} 0", "[:1]"),
        ("EVAL return{redis.acl_check_cmd('set','yy',1)} 0", "[null]"),
        ("EVAL return{redis.acl_check_cmd('hset','xx','f',1)} 0", "[null]"),
        ("EVAL redis.pcall('set','yy',1)redis.pcall('set','xx',1) 0", "null"),
        ("EVAL return(redis.pcall('wait',1,0)) 0", REFUSED),
        ("AUTH default x", "+OK"),
        ("EVAL return{redis.call('wait',1,0)} 0", "[:0]"),
    ]);
    let calls = client.ask("INFO commandstats");
    let calls = calls.split("\\r\\n").find(|line| line.starts_with("cmdstat_set:")).unwrap();
    assert!(calls.contains("calls=1,") && calls.ends_with("rejected_calls=1,failed_calls=0"), "{calls}");
}

const REFUSED: &str = "-ERR ACL failure in script: User ann has no permissions to run the 'wait' command";

#[test]
fn a_blocked_command_that_loses_its_permission_counts_as_rejected() {
    let node = Solo::start(&[]);
    let (mut admin, mut ann) = (node.client(), node.client());
    admin.check(&[("ACL SETUSER ann on nopass ~* +@all", "+OK"), ("CONFIG RESETSTAT", "+OK")]);
    ann.check(&[("AUTH ann x", "+OK")]);
    ann.say("BLPOP k 0");
    wait_for("it to wait", || admin.ask("INFO clients").contains("blocked_clients:1"));
    admin.check(&[("ACL SETUSER ann resetkeys", "+OK"), ("RPUSH k x", ":1")]);
    assert_eq!(format!("{:?}", ann.receive()), "-NOPERM No permissions to access a key");
    let calls = admin.ask("INFO commandstats");
    let calls = calls.split("\\r\\n").find(|line| line.starts_with("cmdstat_blpop:")).unwrap();
    assert!(calls.contains("calls=0,") && calls.ends_with("rejected_calls=1,failed_calls=0"), "{calls}");
    assert_eq!(denials(node.port), [r#":1 "key" "toplevel" "k" "ann""#]);
}
