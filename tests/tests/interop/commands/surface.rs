//! Our command table against `COMMAND DOCS` and `COMMAND INFO` of Redis 8 and Valkey 9.

use std::collections::{BTreeMap, BTreeSet};

use tests::differential::resp::Frame;
use tests::raw::Client;
use tests::solo::Solo;
use tests::stock::{Flavor, Stock};

/// The groups that are left out: administration, and the types that we do not have.
const EXCLUDED_GROUPS: &[&str] = &["array", "cluster", "connection", "module", "server"];

/// Commands and their tokens, by full name.
type Tokens = BTreeMap<String, BTreeSet<String>>;

fn field<'f>(map: &'f Frame, name: &str) -> Option<&'f Frame> {
    map.items().chunks(2).find(|pair| pair[0].text() == name).map(|pair| pair[1])
}

fn tokens_of(parent: &Frame) -> BTreeSet<String> {
    let arguments = field(parent, "arguments").map(Frame::items).unwrap_or_default();
    let own = arguments.iter().filter_map(|argument| field(argument, "token"));
    let nested = arguments.iter().flat_map(|argument| tokens_of(argument));
    own.map(|token| token.text().to_uppercase()).chain(nested).collect()
}

fn data_commands(docs: &Frame) -> Tokens {
    let mut found = Tokens::new();
    for pair in docs.items().chunks(2) {
        if !EXCLUDED_GROUPS.contains(&field(pair[1], "group").unwrap().text().as_str()) {
            found.insert(pair[0].text(), tokens_of(pair[1]));
            found.extend(field(pair[1], "subcommands").map(data_commands).unwrap_or_default());
        }
    }
    found
}

fn documented(mut client: Client) -> Tokens {
    data_commands(&client.call(&[b"COMMAND", b"DOCS"]))
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn every_data_command_and_option_of_redis_8_and_valkey_9_is_here() {
    let node = Solo::start(&[]);
    let ours = documented(node.client());
    let mut missing = Vec::new();
    for flavor in [Flavor::Redis8, Flavor::Valkey9] {
        let server = Stock::start(flavor, &[]);
        let theirs = documented(server.client());
        assert!(theirs["set"].contains("IFEQ") && theirs.contains_key("xgroup|create"), "{flavor:?}");
        for (name, tokens) in &theirs {
            match ours.get(name) {
                Some(known) => {
                    missing.extend(tokens.difference(known).map(|token| format!("{name} {token}")))
                }
                None => missing.push(name.clone()),
            }
        }
    }
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn new_commands_have_the_flags_categories_and_keys_of_the_originals() {
    let node = Solo::start(&[]);
    let (redis, valkey) = (Stock::start(Flavor::Redis8, &[]), Stock::start(Flavor::Valkey9, &[]));
    let mut ours = node.client();
    let of_redis = [
        "DELEX k",
        "DELEX k IFDEQ x",
        "DIGEST k",
        "INCREX k EX 5",
        "MSETEX 2 a 1 b 2 NX",
        "MSETEX 2 a 1 b",
        "MSETEX 3 a 1 b",
        "MSETEX 0 a 1",
        "SET k v IFEQ x",
        "SET k v IFDNE x GET",
        "XACKDEL k g IDS 1 1",
        "XCFGSET k IDMP-MAXSIZE 5",
        "XDELEX k IDS 1 1",
        "XIDMPRECORD k p i 1",
        "XNACK k g FAIL IDS 1 1",
        "XREADGROUP GROUP g c CLAIM 5 STREAMS a b > >",
    ];
    for (server, calls) in [(&redis, &of_redis[..]), (&valkey, &["DELIFEQ k v"][..])] {
        let mut theirs = server.client();
        for call in calls {
            let name = call.split(' ').next().unwrap();
            for line in [format!("COMMAND INFO {name}"), format!("COMMAND GETKEYSANDFLAGS {call}")] {
                assert_eq!(ours.ask(&line), theirs.ask(&line), "{line}");
            }
        }
    }
    let mut theirs = redis.client();
    for rules in ["~a +@all", "%R~* +@all", "%W~* +@all", "~* +@string -@write", "~* +@stream +msetex"] {
        let user = format!("ACL SETUSER app reset on {rules}");
        assert_eq!((ours.ask(&user), theirs.ask(&user)), ("+OK".to_owned(), "+OK".to_owned()));
        for call in of_redis {
            let line = format!("ACL DRYRUN app {call}");
            assert_eq!(ours.ask(&line), theirs.ask(&line), "{rules}: {call}");
        }
    }
}
