//! Scripts over a keyspace in memory.

use std::sync::Arc;

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_api::{Batch, CommandBuffer, Reply, version};
use adapter_memory::MemoryKeyspace;

use super::ScriptContext;
use super::worker::with_worker;
use crate::acl::User;
use crate::command::{ReadBudget, dry_run, read, run_batch, run_in_entry};

fn keyspace() -> MemoryKeyspace {
    let mut keyspace = MemoryKeyspace::new(1_000_250);
    keyspace.set_revision(7);
    keyspace
}

fn call(keyspace: &mut MemoryKeyspace, args: &[&str]) -> Outcome<Reply> {
    let args: Vec<&[u8]> = args.iter().map(|arg| arg.as_bytes()).collect();
    run_in_entry(keyspace, Some(0), &args, 5, &mut ReadBudget::default())
}

fn says(outcome: Outcome<Reply>) -> String {
    match outcome {
        Ok(Reply::Error(text)) | Err(Stop::Error(text)) => text.into_owned(),
        other => panic!("no error: {other:?}"),
    }
}

#[test]
fn a_script_reads_and_writes_and_is_found_by_its_hash_from_then_on() {
    let mut keyspace = keyspace();
    let source = "return {redis.call('INCRBY', KEYS[1], ARGV[1]), redis.call('GET', KEYS[1])}";
    let reply = Reply::Array(vec![Reply::Integer(3), Reply::bulk(b"3")]);
    assert_eq!(call(&mut keyspace, &["EVAL", source, "1", "k", "3"]).unwrap(), reply);
    let Reply::Bulk(hash) = call(&mut keyspace, &["SCRIPT", "LOAD", source]).unwrap() else { panic!() };
    let hash = String::from_utf8(hash.to_vec()).unwrap();
    call(&mut keyspace, &["EVALSHA", &hash.to_uppercase(), "1", "k", "3"]).unwrap();
    assert_eq!(call(&mut keyspace, &["GET", "k"]).unwrap(), Reply::bulk(b"6"));
    assert_eq!(
        call(&mut keyspace, &["SCRIPT", "EXISTS", &hash, "x"]).unwrap(),
        Reply::Array(vec![Reply::Integer(1), Reply::Integer(0)])
    );
    assert_eq!(call(&mut keyspace, &["FLUSHALL"]).unwrap(), Reply::OK);
    call(&mut keyspace, &["EVALSHA", &hash, "1", "k", "3"]).unwrap();
    assert_eq!(call(&mut keyspace, &["SCRIPT", "FLUSH"]).unwrap(), Reply::OK);
    let text = says(call(&mut keyspace, &["EVALSHA", &hash, "1", "k", "3"]));
    assert_eq!(text, "NOSCRIPT No matching script. Please use EVAL.");
}

#[test]
#[ignore = "make test-all: slow"]
fn a_script_that_exceeds_a_limit_is_rolled_back() {
    let mut keyspace = keyspace();
    call(&mut keyspace, &["SET", "k", "v"]).unwrap();
    let terms =
        String::from_utf8(ScriptContext { instructions: 1_000_000, ..ScriptContext::default() }.encode())
            .unwrap();
    let endless = "redis.call('SET', KEYS[1], 'w') redis.call('FLUSHALL') redis.call('SET', 'l', 'w') while true do end";
    let text = says(call(&mut keyspace, &["raft.script", &terms, "EVAL", endless, "1", "k"]));
    assert_eq!(
        text,
        "ERR script ran for too long and was stopped; nothing of it was kept; see limits.script_instructions"
    );
    assert_eq!(
        call(&mut keyspace, &["MGET", "k", "l"]).unwrap(),
        Reply::Array(vec![Reply::bulk(b"v"), Reply::Null])
    );
    let greedy = "local t = {} for i = 1, 1e7 do t[i] = 'x' .. i redis.call('SET', 'l', i) end";
    assert!(says(call(&mut keyspace, &["EVAL", greedy, "0"])).starts_with("ERR script "));
    assert_eq!(call(&mut keyspace, &["EXISTS", "l"]).unwrap(), Reply::Integer(0));
    // An error raised by the script itself causes no rollback.
    let text = says(call(&mut keyspace, &["EVAL", "redis.call('SET', 'l', 'w') error('no')", "0"]));
    assert!(text.starts_with("ERR user_script:1: no"), "{text}");
    assert_eq!(call(&mut keyspace, &["GET", "l"]).unwrap(), Reply::bulk(b"w"));
}

#[test]
fn a_dry_run_has_a_tenth_of_the_instructions_and_the_real_run_all() {
    let terms = ScriptContext { instructions: 1_000_000, ..ScriptContext::default() }.encode();
    for (loops, is_dry, completes) in [(50_000, true, true), (200_000, true, false), (200_000, false, true)] {
        let (mut keyspace, mut commands) = (keyspace(), CommandBuffer::default());
        let source = format!("for i = 1, {loops} do end redis.call('SET', 'k', 'v')");
        commands.push(&[b"raft.script", &terms, b"EVAL", source.as_bytes(), b"0"]);
        let batch = Batch::new(1_000_250, 0, [&commands]).at_version(version::CURRENT);
        if is_dry {
            dry_run(&mut keyspace, &batch, || true).unwrap();
        } else {
            run_batch(&mut keyspace, &batch, || true).unwrap();
        }
        assert_eq!(keyspace.meta(b"k").unwrap().is_some(), completes, "{loops} {is_dry}");
    }
}

#[test]
fn a_script_is_charged_for_the_work_of_its_commands() {
    let mut keyspace = keyspace();
    let fill = "for i = 1, 5000 do redis.call('SET', i, i) redis.call('RPUSH', 'list', i) \
                redis.call('GEOADD', 'places', i / 100, i / 100, i) end";
    call(&mut keyspace, &["EVAL", fill, "0"]).unwrap();
    call(&mut keyspace, &["SETRANGE", "string", "10000000", "x"]).unwrap();
    call(&mut keyspace, &["PFADD", "sketch", "a"]).unwrap();
    call(&mut keyspace, &["PFDEBUG", "TODENSE", "sketch"]).unwrap();
    let expire = "redis.call('HSET', 'hash', 'live', 1) for i = 1, 5000 do redis.call('HSET', 'hash', i, i) \
                  redis.call('HPEXPIRE', 'hash', 1, 'FIELDS', 1, i) end";
    call(&mut keyspace, &["EVAL", expire, "0"]).unwrap();
    keyspace.set_now(2_000_000);
    let mut run = |version, source: &str, times: &str| {
        keyspace.set_cluster_version(version);
        let terms = ScriptContext { instructions: 2_000_000, version, ..ScriptContext::default() };
        let args = ["raft.script", &String::from_utf8(terms.encode()).unwrap(), "EVAL", source, "0", times];
        call(&mut keyspace, &args).map(|_| ())
    };
    for source in [
        "for i = 1, ARGV[1] do redis.call('KEYS', 'none') end",
        "for i = 1, ARGV[1] do redis.call('BITCOUNT', 'string') end",
        "for i = 1, ARGV[1] do redis.call('LPOS', 'list', 'none') end",
        "for i = 1, ARGV[1] do redis.call('GEORADIUS_RO', 'places', 25, 25, 1e7, 'm', 'COUNT', 1) end",
        "local eight = {} for i = 1, 8 do eight[i] = 'sketch' end \
         for i = 1, ARGV[1] do redis.call('PFCOUNT', unpack(eight)) end",
        "for i = 1, ARGV[1] do redis.call('SETRANGE', 'new', 9e6, 'x') redis.call('DEL', 'new') end",
        "for i = 1, ARGV[1] do redis.call('HLEN', 'hash') end",
    ] {
        for (version, too_many) in
            [(version::WITH_SINGLE_METER - 1, "400"), (version::WITH_SINGLE_METER, "800")]
        {
            run(version, source, "4").unwrap();
            let error = says(run(version, source, too_many).map(|()| Reply::OK));
            assert!(error.starts_with("ERR script ran for too long"), "{version} {source}: {error}");
        }
    }
    let cheap =
        "for i = 1, ARGV[1] do redis.call('LRANGE', 'list', 0, 9) redis.call('GETRANGE', 'string', 0, 9) end";
    run(version::WITH_SINGLE_METER - 1, cheap, "400").unwrap();
    run(version::WITH_SINGLE_METER, cheap, "400").unwrap();
}

#[test]
fn the_older_of_an_entry_and_its_script_selects_the_sandbox_and_the_errors() {
    let (new, old) = (version::WITH_OBJECT_KEYS, version::WITH_OBJECT_KEYS - 1);
    for (entry, version, is_new) in [(new, new, true), (new, old, false), (old, u16::MAX, false)] {
        let mut keyspace = keyspace();
        keyspace.set_cluster_version(entry);
        let terms =
            String::from_utf8(ScriptContext { version, ..ScriptContext::default() }.encode()).unwrap();
        let mut run = |source| call(&mut keyspace, &["raft.script", &terms, "EVAL", source, "0"]);
        assert_eq!(run("next({[{}] = 1})").unwrap().is_error(), !is_new);
        let error = says(run("string.rep('x', 2^30)"));
        assert_eq!(error.ends_with("kept; see limits.script_memory"), is_new, "{error}");
    }
}

#[test]
fn the_older_of_an_entry_and_its_script_decides_whether_commands_cost_instructions() {
    // Each run of `KEYS` takes 1,000 steps, or 10,000 instructions of the script meter.
    let (new, old) = (version::WITH_SINGLE_METER, version::WITH_SINGLE_METER - 1);
    for (entry, script, fits) in
        [(old, old, false), (old, u16::MAX, false), (new, old, false), (new, new, true)]
    {
        let (mut keyspace, mut commands) = (keyspace(), CommandBuffer::default());
        call(&mut keyspace, &["EVAL", "for i = 1, 1000 do redis.call('SET', i, i) end", "0"]).unwrap();
        let terms =
            ScriptContext { instructions: 100_000, version: script, ..ScriptContext::default() }.encode();
        commands.push(&[
            b"raft.script",
            &terms,
            b"EVAL",
            b"for i = 1, 15 do redis.call('KEYS', 'x') end",
            b"0",
        ]);
        let batch = Batch::new(1_000_250, 0, [&commands]).at_version(entry);
        let replies = run_batch(&mut keyspace, &batch, || true).unwrap();
        assert_eq!(replies == [Reply::Null], fits, "{entry} {script}: {replies:?}");
    }
}

#[test]
fn forbidden_calls_are_rejected_with_redis_errors() {
    let mut keyspace = keyspace();
    for (command, why) in [
        ("'NO'", "ERR Unknown Redis command called from script"),
        ("'raft.expire', 'k'", "ERR Unknown Redis command called from script"),
        ("'GET'", "ERR Wrong number of args calling Redis command from script"),
        ("'EVAL', 'return 1', 0", "ERR This Redis command is not allowed from script"),
        ("'MULTI'", "ERR This Redis command is not allowed from script"),
        ("'RAFT.REVISION', 'k'", "ERR This Redis command is not allowed from script"),
        ("'RAFT.IF', 'k', 0, 'SET', 'k', 'v'", "ERR This Redis command is not allowed from script"),
        ("'SELECT', 251", "ERR DB index is out of range"),
        ("'MOVE', 'k', 251", "ERR DB index is out of range"),
        ("'SET', '__raft_proxy__:x', 1", "ERR keys that begin with '__raft_proxy__:' are reserved"),
    ] {
        let text = says(call(&mut keyspace, &["EVAL", &format!("return redis.call({command})"), "0"]));
        assert!(text.starts_with(why), "{command}: {text}");
    }
    assert_eq!(keyspace.key_count().unwrap(), 0);
}

#[test]
fn a_read_only_script_cannot_write_and_time_comes_from_the_log() {
    let mut keyspace = keyspace();
    call(&mut keyspace, &["SET", "k", "v"]).unwrap();
    let read = |keyspace: &MemoryKeyspace, args: &[&str]| {
        let args: Vec<&[u8]> = args.iter().map(|arg| arg.as_bytes()).collect();
        read(keyspace, &args, 1)
    };
    let got = read(&keyspace, &["EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "k"]).unwrap();
    assert_eq!(got, Reply::bulk(b"v"));
    let text = says(read(&keyspace, &["EVAL_RO", "return redis.call('DEL', KEYS[1])", "1", "k"]));
    assert!(text.starts_with("ERR Write commands are not allowed from read-only scripts."), "{text}");
    let text =
        says(call(&mut keyspace, &["EVAL", "#!lua flags=no-writes\nreturn redis.call('DEL', 'k')", "0"]));
    assert!(text.starts_with("ERR Write commands are not allowed from read-only scripts."), "{text}");
    let text = says(read(&keyspace, &["EVAL_RO", "#!lua\nreturn 1", "0"]));
    assert_eq!(text, "ERR Can not execute a script with write flag using *_ro command.");
    let time = call(&mut keyspace, &["EVAL", "return redis.call('TIME')", "0"]).unwrap();
    assert_eq!(time, Reply::Array(vec![Reply::bulk(b"1000"), Reply::bulk(b"250000")]));
}

#[test]
fn select_in_a_script_does_not_affect_the_caller() {
    let mut keyspace = keyspace();
    let source = "redis.call('SELECT', 3) redis.call('SET', 'k', 'three') redis.call('SELECT', 0) return redis.call('GET', 'k')";
    assert_eq!(call(&mut keyspace, &["EVAL", source, "0"]).unwrap(), Reply::Null);
    call(&mut keyspace, &["EVAL", "redis.call('SELECT', 3)", "0"]).unwrap();
    assert_eq!(keyspace.selected(), 0);
    keyspace.select(3);
    assert_eq!(keyspace.string(b"k").unwrap().unwrap(), "three");
}

const LIBRARY: &str = "#!lua name=lib\nredis.register_function('put', function(keys, args) return redis.call('SET', \
                       keys[1], args[1]) end) redis.register_function{function_name='get', callback=function(keys) \
                       return redis.call('GET', keys[1]) end, flags={'no-writes'}, description='reads'}";

#[test]
fn functions_are_loaded_called_listed_dumped_and_restored() {
    let mut keyspace = keyspace();
    assert_eq!(call(&mut keyspace, &["FUNCTION", "LOAD", LIBRARY]).unwrap(), Reply::bulk(b"lib"));
    assert_eq!(says(call(&mut keyspace, &["FUNCTION", "LOAD", LIBRARY])), "ERR Library 'lib' already exists");
    assert_eq!(call(&mut keyspace, &["FUNCTION", "LOAD", "REPLACE", LIBRARY]).unwrap(), Reply::bulk(b"lib"));
    assert_eq!(call(&mut keyspace, &["FCALL", "put", "1", "k", "v"]).unwrap(), Reply::OK);
    assert_eq!(call(&mut keyspace, &["FCALL", "PUT", "1", "k", "v"]).unwrap(), Reply::OK);
    let args: [&[u8]; 4] = [b"FCALL_RO", b"get", b"1", b"k"];
    assert_eq!(read(&keyspace, &args, 1).unwrap(), Reply::bulk(b"v"));
    assert_eq!(
        says(read(&keyspace, &[b"FCALL_RO", b"put", b"1", b"k"], 1)),
        "ERR Can not execute a script with write flag using *_ro command."
    );
    assert_eq!(says(call(&mut keyspace, &["FCALL", "no", "x"])), "ERR Function not found");
    assert_eq!(says(call(&mut keyspace, &["FCALL", "put", "x"])), "ERR Bad number of keys provided");
    let other = LIBRARY.replace("name=lib", "name=other");
    let text = says(call(&mut keyspace, &["FUNCTION", "LOAD", &other]));
    assert!(text.starts_with("ERR Function ") && text.ends_with(" already exists"), "{text}");
    let Reply::Array(listed) = read(&keyspace, &[b"FUNCTION", b"LIST", b"WITHCODE"], 1).unwrap() else {
        panic!()
    };
    let Reply::Map(entries) = &listed[0] else { panic!() };
    assert_eq!((listed.len(), entries.len()), (1, 4));
    let Reply::Bulk(payload) = read(&keyspace, &[b"FUNCTION", b"DUMP"], 1).unwrap() else { panic!() };
    assert_eq!(call(&mut keyspace, &["FUNCTION", "DELETE", "lib"]).unwrap(), Reply::OK);
    assert_eq!(says(call(&mut keyspace, &["FUNCTION", "DELETE", "lib"])), "ERR Library not found");
    assert_eq!(says(call(&mut keyspace, &["FCALL", "get", "1", "k"])), "ERR Function not found");
    let restore: [&[u8]; 3] = [b"FUNCTION", b"RESTORE", &payload];
    let restored = run_in_entry(&mut keyspace, Some(0), &restore, 5, &mut ReadBudget::default());
    assert_eq!(restored.unwrap(), Reply::OK);
    assert_eq!(call(&mut keyspace, &["FCALL", "get", "1", "k"]).unwrap(), Reply::bulk(b"v"));
    for cut in 0..payload.len() {
        let restore: [&[u8]; 4] = [b"FUNCTION", b"RESTORE", &payload[..cut], b"REPLACE"];
        assert!(run_in_entry(&mut keyspace, Some(0), &restore, 5, &mut ReadBudget::default()).is_err());
    }
}

#[test]
fn a_change_of_one_library_compiles_no_other() {
    let library = |name: &str, function: &str| {
        format!("#!lua name={name}\nredis.register_function('{function}', function() return '{name}' end)")
    };
    let loads = || with_worker(|worker| Ok(worker.loads)).unwrap();
    let (mut keyspace, before) = (keyspace(), loads());
    for n in 0..600 {
        call(&mut keyspace, &["FUNCTION", "LOAD", &library(&format!("l{n}"), &format!("f{n}"))]).unwrap();
    }
    assert_eq!(loads() - before, 600);
    let taken = says(call(&mut keyspace, &["FUNCTION", "LOAD", "REPLACE", &library("l1", "f2")]));
    assert_eq!(taken, "ERR Function f2 already exists");
    call(&mut keyspace, &["FUNCTION", "LOAD", "REPLACE", &library("l2", "renamed")]).unwrap();
    call(&mut keyspace, &["FUNCTION", "LOAD", "REPLACE", &library("l1", "f2")]).unwrap();
    call(&mut keyspace, &["FUNCTION", "DELETE", "l3"]).unwrap();
    call(&mut keyspace, &["FUNCTION", "DUMP"]).unwrap();
    let stats = format!("{:?}", call(&mut keyspace, &["FUNCTION", "STATS"]).unwrap());
    assert_eq!(stats.matches("Integer(599)").count(), 2, "{stats}");
    assert_eq!(loads() - before, 600 + 3 + 3, "three new sources, and l1, l2 and l3 once each");
    assert_eq!(call(&mut keyspace, &["FCALL", "f2", "0"]).unwrap(), Reply::bulk(b"l1"));
    assert_eq!(says(call(&mut keyspace, &["FCALL", "f1", "0"])), "ERR Function not found");
}

#[test]
fn the_number_of_functions_is_limited_over_all_libraries() {
    let library = |name: &str, count: u32| {
        format!(
            "#!lua name={name}\nfor i = 1, {count} do redis.register_function('{name}_' .. i, function() end) end"
        )
    };
    let mut keyspace = keyspace();
    for n in 0..32 {
        call(&mut keyspace, &["FUNCTION", "LOAD", &library(&format!("l{n}"), 512)]).unwrap();
    }
    assert!(
        says(call(&mut keyspace, &["FUNCTION", "LOAD", &library("more", 1)])).starts_with("ERR too many")
    );
    call(&mut keyspace, &["FUNCTION", "LOAD", "REPLACE", &library("l0", 511)]).unwrap();
    call(&mut keyspace, &["FUNCTION", "LOAD", &library("more", 1)]).unwrap();
}

/// Each round costs the library's top level a million instructions, and next to none before cluster version 8.
fn costly_library(name: &str, rounds: u32) -> String {
    format!(
        "#!lua name={name}\nlocal a, b = ('a'):rep(32e3), ('b'):rep(32e3) \
         for _ = 1, {rounds}e3 do local less = a < b end redis.register_function('{name}', function() end)"
    )
}

#[test]
fn a_stored_library_that_is_too_costly_to_load_now_stays_callable() {
    let (mut keyspace, library) = (keyspace(), costly_library("old", 60));
    keyspace.set_cluster_version(version::CURRENT);
    let refused = says(call(&mut keyspace, &["FUNCTION", "LOAD", &library]));
    assert!(refused.ends_with("FUNCTION LOAD timeout"), "{refused}");
    keyspace.set_cluster_version(7);
    call(&mut keyspace, &["FUNCTION", "LOAD", &library]).unwrap();
    keyspace.set_cluster_version(version::CURRENT);
    assert_eq!(call(&mut keyspace, &["FCALL", "old", "0"]).unwrap(), Reply::Null);
}

#[test]
fn the_libraries_of_one_restore_share_a_limit() {
    let restore = |count: u32| {
        let sources = Vec::from_iter((0..count).map(|n| costly_library(&format!("l{n}"), 45).into()));
        let payload = crate::command::generic::function_payload::encode(sources.iter());
        let args: [&[u8]; 3] = [b"FUNCTION", b"RESTORE", &payload];
        run_in_entry(&mut keyspace(), Some(0), &args, 5, &mut ReadBudget::default())
    };
    assert_eq!(restore(20).unwrap(), Reply::OK);
    assert!(says(restore(25)).ends_with("FUNCTION LOAD timeout"));
}

#[test]
fn the_cluster_version_of_an_entry_decides_its_prices() {
    let mut keyspace = keyspace();
    let source = "local s, n = ('x'):rep(1e5), 0 for i = 1, 1e5 do n = n + 1 end return n";
    let mut run = |terms: &str| call(&mut keyspace, &["raft.script", terms, "EVAL", source, "0"]);
    for _ in 0..2 {
        assert_eq!(run("16 1000000 10000000 5 0 0").unwrap(), Reply::Integer(100_000));
        for old in ["16 1000000 10000000", "16 1000000 10000000 4 0 0"] {
            assert!(says(run(old)).starts_with("ERR script ran for too long"), "{old}");
        }
    }
}

#[test]
fn function_errors_match_redis() {
    let mut keyspace = keyspace();
    call(&mut keyspace, &["FUNCTION", "LOAD", LIBRARY]).unwrap();
    let Reply::Bulk(payload) = read(&keyspace, &[b"FUNCTION", b"DUMP"], 1).unwrap() else { panic!() };
    let restore: [&[u8]; 3] = [b"FUNCTION", b"RESTORE", &payload];
    let restored = run_in_entry(&mut keyspace, Some(0), &restore, 5, &mut ReadBudget::default());
    assert_eq!(says(restored), "ERR Library lib already exists");
    for (line, text) in [
        (
            "LOAD|#!lua name=x\nwhile true do end",
            "ERR Error registering functions: ERR FUNCTION LOAD timeout",
        ),
        ("RESTORE|x|now", "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE."),
        (
            "RESTORE|x|FLUSH|now",
            "ERR unknown subcommand or wrong number of arguments for 'RESTORE'. Try FUNCTION HELP.",
        ),
        ("FLUSH|now", "ERR FUNCTION FLUSH only supports SYNC|ASYNC option"),
        (
            "FLUSH|SYNC|now",
            "ERR unknown subcommand or wrong number of arguments for 'FLUSH'. Try FUNCTION HELP.",
        ),
    ] {
        let args: Vec<&str> = ["FUNCTION"].into_iter().chain(line.split('|')).collect();
        assert_eq!(says(call(&mut keyspace, &args)), text, "{line}");
    }
}

#[test]
fn script_contexts_round_trip_and_malformed_ones_are_rejected() {
    let origin = super::calls::origin_of(7);
    for (version, origin, is_full) in [(3, 0, false), (4, 0, false), (4, origin, true)] {
        for user in [None, Some(Arc::new(User::of_everybody("pw")))] {
            let user = user.filter(|_| version > 3);
            let terms =
                ScriptContext { databases: 16, instructions: 5, memory: 6, version, origin, is_full, user };
            assert_eq!(ScriptContext::decode(&terms.encode()).unwrap(), terms);
        }
    }
    for text in [
        "",
        "1",
        "1 2",
        "1 2 3 4",
        "1 2 3 4 5",
        "1 2 3 4 5 2",
        "1 2 3 4 5 0 7",
        "1 2 3 4 -5 0",
        "1 2 3 70000 0 0",
        "1 2 x",
        "300 2 3",
        "1 -2 3",
        "1  2 3",
    ] {
        assert!(ScriptContext::decode(text.as_bytes()).is_err(), "{text}");
    }
}

#[test]
fn the_logged_context_decides_what_a_script_may_do() {
    let mut keyspace = keyspace();
    let mut under = |terms: ScriptContext, source: &str| {
        let terms = String::from_utf8(terms.encode()).unwrap();
        call(&mut keyspace, &["raft.script", &terms, "EVAL", source, "0"])
    };
    let pops = "return redis.pcall('BLPOP', 'none', 0)";
    let text = says(under(ScriptContext { version: 3, ..ScriptContext::default() }, pops));
    assert_eq!(text, "ERR This Redis command is not allowed from script");
    assert_eq!(under(ScriptContext { version: 4, ..ScriptContext::default() }, pops).unwrap(), Reply::Null);

    let full = ScriptContext { is_full: true, ..ScriptContext::default() };
    let oom = "OOM command not allowed when used memory > 'maxmemory'.";
    for (source, is_refused) in [
        ("return redis.pcall('SET', 'k', 'v')", true),
        ("#!lua\nreturn 1", true),
        ("#!lua flags=allow-oom\nreturn redis.pcall('SET', 'k', 'v')", false),
        ("redis.call('DEL', 'k') return redis.pcall('SET', 'k', 'v')", false),
    ] {
        match under(full.clone(), source) {
            outcome if is_refused => assert_eq!(says(outcome), oom, "{source}"),
            outcome => assert_eq!(outcome.unwrap(), Reply::OK, "{source}"),
        }
    }
}

#[test]
fn the_callers_acl_applies_to_scripts_including_read_only_ones() {
    let mut keyspace = keyspace();
    let mut ann = User::new(b"ann");
    ann.set(&[b"~a", b"+@all", b"-set"]).unwrap();
    let terms = ScriptContext { user: Some(Arc::new(ann)), ..ScriptContext::default() };
    let terms = String::from_utf8(terms.encode()).unwrap();
    let mut run = |name: &str, inner: &str| {
        let source = format!("return redis.pcall({inner})");
        call(&mut keyspace, &["raft.script", &terms, name, &source, "0"])
    };
    let no_key = "ERR ACL failure in script: No permissions to access a key";
    let no_command = "ERR ACL failure in script: User ann has no permissions to run the 'set' command";
    for name in ["EVAL", "EVAL_RO"] {
        assert_eq!(run(name, "'GET', 'a'").unwrap(), Reply::Null);
        assert_eq!(says(run(name, "'GET', 'b'")), no_key);
        assert_eq!(says(run(name, "'SET', 'a', 1")), no_command);
    }
    assert_eq!(run("EVAL", "'APPEND', 'a', 'x'").unwrap(), Reply::Integer(1));
}

#[test]
fn a_script_at_an_earlier_cluster_version_keeps_its_results() {
    let mut keyspace = keyspace();
    call(&mut keyspace, &["ZADD", "z", "1", "first", "2", "second", "3", "third"]).unwrap();
    call(&mut keyspace, &["HSET", "h", "f", "v"]).unwrap();
    let mut run = |version: &str, source: &str| {
        let terms = format!("16 1000000 10000000{version}");
        call(&mut keyspace, &["raft.script", &terms, "EVAL", source, "0"])
    };
    let scan = "return redis.call('ZSCAN', 'z', 0)[2][1]";
    assert_eq!(run(" 4 0 0", scan).unwrap(), Reply::bulk(b"first"));
    assert_eq!(run("", scan).unwrap(), Reply::bulk(b"second"));
    for line in ["'HEXPIRE', 'h', 9, 'FIELDS', 1, 'f'", "'HSCAN', 'h', 0, 'NOVALUES'"] {
        let source = format!("return #redis.call({line})");
        assert!(says(run("", &source)).starts_with("ERR Unknown Redis command called from script"), "{line}");
        assert!(run(" 4 0 0", &source).is_ok(), "{line}");
    }
}

#[test]
fn the_reads_of_an_abandoned_attempt_do_not_count_from_version_6() {
    let source = "local read = redis.call('GET', 'k') return #string.rep(read, 4000)";
    for (version, fits) in [(5, false), (6, true)] {
        let mut keyspace = keyspace();
        call(&mut keyspace, &["SET", "k", &"x".repeat(1000)]).unwrap();
        let terms = ScriptContext { version, ..ScriptContext::default() }.encode();
        let args: [&[u8]; 5] = [b"raft.script", &terms, b"EVAL", source.as_bytes(), b"0"];
        let reply =
            run_in_entry(&mut keyspace, Some(0), &args, 5, &mut ReadBudget { replies: 1900, metered: None });
        assert_eq!(matches!(reply, Ok(Reply::Integer(4_000_000))), fits, "{version}: {reply:?}");
    }
}
