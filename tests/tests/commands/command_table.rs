//! Compares `COMMAND` with a real Redis: every field of every entry, and key extraction.
//!
//! The table follows Redis 7.2, against which everything is compared. Redis 7.0 words its documentation differently, so
//! against it the prose fields are skipped.

use std::collections::{BTreeMap, BTreeSet};

use tests::differential::resp::Frame;
use tests::differential::server::RedisServer;
use tests::raw::Client;
use tests::solo::Solo;

/// Commands of Redis that have no meaning here.
const ABSENT: &[&str] = &[
    "cluster|addslots",
    "cluster|addslotsrange",
    "cluster|bumpepoch",
    "cluster|delslots",
    "cluster|delslotsrange",
    "cluster|flushslots",
    "cluster|set-config-epoch",
    "cluster|setslot",
];

/// Commands with options of later versions. `tests/interop/commands` compares those with Redis 8 and Valkey 9.
const EXTENDED: &[&str] = &[
    "bitcount",
    "bitop",
    "client|kill",
    "geosearch",
    "geosearchstore",
    "hscan",
    "set",
    "xadd",
    "xreadgroup",
    "xtrim",
    "zinter",
    "zinterstore",
    "zscan",
    "zunion",
    "zunionstore",
];

/// Intentional differences: a field, and the commands in which it differs.
const MEANT: &[(&str, &[&str])] = &[
    ("arguments", EXTENDED),
    ("history", EXTENDED),
    ("tokens", EXTENDED),
    // Scripts may call it since Redis 7.4.
    ("flags", &["waitaof"]),
    // Redis's text has a typo.
    ("summary", &["readwrite"]),
];

/// The compared fields that differ between Redis 7.0 and 7.2.
const SINCE_7_2: &[(&str, &[&str])] = &[
    ("arity", &["command|getkeys", "command|getkeysandflags", "zrank", "zrevrank"]),
    (
        "flags",
        &[
            "blmove",
            "blpop",
            "brpop",
            "brpoplpush",
            "bzpopmax",
            "bzpopmin",
            "cluster|shards",
            "cluster|slots",
            "wait",
        ],
    ),
    ("since", &["client|pause"]),
    (
        "tips",
        &[
            "acl|deluser",
            "acl|save",
            "acl|setuser",
            "client|setname",
            "config|resetstat",
            "config|rewrite",
            "latency|reset",
            "msetnx",
            "randomkey",
            "scan",
        ],
    ),
    ("tokens", &["zrank", "zrevrank"]),
];

/// The fields compared with a Redis older than 7.2. The others are prose.
const NO_WORDS: [&str; 9] =
    ["arity", "categories", "flags", "group", "key specs", "keys", "since", "tips", "tokens"];

/// The fields of each command, by full command name.
type Described = BTreeMap<String, BTreeMap<String, String>>;

fn describe(client: &mut Client) -> Described {
    client.ask("HELLO 3");
    let mut all = Described::new();
    client.call(&[b"COMMAND"]).items().iter().for_each(|entry| add_entry(&mut all, entry));
    add_docs(&mut all, &client.call(&[b"COMMAND", b"DOCS"]));
    all
}

/// Adds an entry of `COMMAND`, and those of its subcommands.
fn add_entry(all: &mut Described, entry: &Frame) {
    let parts = entry.items();
    let fields = all.entry(parts[0].text()).or_default();
    for (name, part) in [("arity", 1), ("flags", 2), ("categories", 6), ("tips", 7), ("key specs", 8)] {
        fields.insert(name.to_owned(), shown(parts[part]));
    }
    fields.insert("keys".to_owned(), format!("{:?}", &parts[3..6]));
    parts[9].items().iter().for_each(|sub| add_entry(all, sub));
}

/// Adds the documents of `COMMAND DOCS`, and those of subcommands.
fn add_docs(all: &mut Described, docs: &Frame) {
    for pair in docs.items().chunks(2) {
        let name = pair[0].text();
        let mut tokens = Vec::new();
        for field in pair[1].items().chunks(2) {
            match field[0].text().as_str() {
                "subcommands" => add_docs(all, field[1]),
                other => {
                    if other == "arguments" {
                        add_tokens(&mut tokens, field[1]);
                    }
                    all.entry(name.clone()).or_default().insert(other.to_owned(), shown(field[1]));
                }
            }
        }
        all.entry(name).or_default().insert("tokens".to_owned(), format!("{tokens:?}"));
    }
}

/// Adds the tokens of arguments, and of those in groups.
fn add_tokens(tokens: &mut Vec<String>, arguments: &Frame) {
    for argument in arguments.items() {
        for field in argument.items().chunks(2) {
            match field[0].text().as_str() {
                "token" => tokens.push(field[1].text()),
                "arguments" => add_tokens(tokens, field[1]),
                _ => {}
            }
        }
    }
}

/// Formats a frame canonically: sets and maps are sorted.
fn shown(frame: &Frame) -> String {
    match frame {
        Frame::Map(pairs) => {
            let pairs: BTreeSet<_> =
                pairs.iter().map(|(name, value)| format!("{}: {}", name.text(), shown(value))).collect();
            format!("{pairs:?}")
        }
        Frame::Set(items) => format!("{:?}", items.iter().map(shown).collect::<BTreeSet<_>>()),
        Frame::Array(items) => format!("{:?}", items.iter().map(shown).collect::<Vec<_>>()),
        other => format!("{other:?}"),
    }
}

fn is_in(table: &[(&str, &[&str])], field: &str, command: &str) -> bool {
    table.iter().any(|(name, commands)| *name == field && commands.contains(&command))
}

#[test]
fn command_table_matches_redis() {
    let (redis, solo) = (RedisServer::start_with_port(), Solo::start(&[]));
    let (mut theirs, mut ours) = (Client::connect(redis.port()), solo.client());
    let is_new = redis.is_7_2();
    let (theirs, ours) = (describe(&mut theirs), describe(&mut ours));
    let mut differences = Vec::new();
    for (command, theirs) in &theirs {
        let parent = command.split('|').next().unwrap_or_default();
        let Some(ours) = ours.get(command) else {
            if !ABSENT.contains(&command.as_str()) && !ABSENT.contains(&parent) {
                differences.push(format!("{command} is not there"));
            }
            continue;
        };
        let fields: BTreeSet<_> = theirs.keys().chain(ours.keys()).collect();
        for field in fields {
            let is_known = is_in(MEANT, field, command) || !is_new && is_in(SINCE_7_2, field, command);
            let is_compared = is_new || NO_WORDS.contains(&field.as_str());
            if is_compared && !is_known && ours.get(field) != theirs.get(field) {
                differences.push(format!(
                    "{command} {field}: {:?}\n  not {:?}",
                    ours.get(field),
                    theirs.get(field)
                ));
            }
        }
    }
    assert!(differences.is_empty(), "{} differences:\n{}", differences.len(), differences.join("\n"));
    let is_later = |about: &BTreeMap<String, String>| about["since"] > format!("{:?}", "7.2.9");
    let unknown = ours.iter().find(|(name, about)| {
        !theirs.contains_key(*name)
            && !name.starts_with("raft.")
            && !name.starts_with("sentinel")
            && !is_later(about)
            && is_new
    });
    assert_eq!(unknown, None, "Redis has no such command");
}

#[test]
fn key_extraction_matches_redis() {
    let (redis, solo) = (RedisServer::start_with_port(), Solo::start(&[]));
    let (mut theirs, mut ours) = (Client::connect(redis.port()), solo.client());
    for call in [
        "BITFIELD k GET u8 0",
        "BITFIELD k GET u8 0 OVERFLOW SAT SET u8 1 1",
        "BITFIELD k SET",
        "BITOP AND d a b",
        "BLPOP a b 0",
        "CLIENT LIST",
        "COPY a b",
        "EVAL x 0",
        "EVAL x 2 a b c",
        "EVAL x 3 a",
        "EVAL x q a",
        "EVAL_RO x 2 a b",
        "FOO a",
        "GET a b",
        "LCS a b",
        "LMPOP 2 a b LEFT",
        "MSET a b c",
        "MSET a b c d",
        "OBJECT ENCODING k",
        "OBJECT ENCODING",
        "OBJECT FOO k",
        "PING a",
        "RENAME a b",
        "SET k v",
        "SET k v EX GET",
        "SET k v GET",
        "SINTERSTORE a b c",
        "SORT k BY x GET y STORE d",
        "SORT k LIMIT 0 1",
        "SORT_RO k GET x",
        "SPUBLISH a b",
        "SSUBSCRIBE a b",
        "SUBSCRIBE a",
        "WATCH a b",
        "ZUNION 0 a b",
        "ZUNION 2 a b",
        "ZUNION 5 a",
        "ZUNION x a b",
        "ZUNIONSTORE d 2 a b",
        "ZUNIONSTORE d 3 a b",
    ] {
        for subcommand in ["GETKEYS", "GETKEYSANDFLAGS"] {
            let line = format!("COMMAND {subcommand} {call}");
            assert_eq!(ours.ask(&line), theirs.ask(&line), "{line}");
        }
    }
}

#[test]
fn commands_are_listed_with_their_subcommands_and_by_filters() {
    let solo = Solo::start(&[]);
    let mut client = solo.client();
    let mut list = |filter: &str| -> BTreeSet<String> {
        let line = format!("COMMAND LIST{filter}");
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        client.call(&args).items().into_iter().map(Frame::text).collect()
    };
    let all = list("");
    assert!(all.contains("get") && all.contains("config|get") && !all.contains("raft.expire"));
    let config = ["config", "config|get", "config|help", "config|resetstat", "config|rewrite", "config|set"];
    assert_eq!(list(" FILTERBY PATTERN CONFIG*"), config.map(str::to_owned).into());
    let connection = list(" FILTERBY ACLCAT connection");
    assert!(
        connection.contains("client|id") && !connection.contains("client") && !connection.contains("get")
    );
    assert_eq!(list(" FILTERBY MODULE json"), BTreeSet::new());
    client.check(&[
        ("COMMAND LIST FILTERBY COLOUR red", "-ERR syntax error"),
        ("COMMAND COUNT 1", "-ERR wrong number of arguments for 'command|count' command"),
        ("COMMAND INFO nonsense", "[null]"),
        ("COMMAND DOCS nonsense", "[]"),
    ]);
}
