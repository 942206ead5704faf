//! Data with every type, and with values that are too large to be buffered.

use tests::raw::Client;

use super::run;

pub(super) fn library(name: &str, result: u32) -> Vec<u8> {
    format!("#!lua name={name}\nredis.register_function('{name}', function() return {result} end)").into()
}

/// Writes data that every supported server stores in the same format.
pub(super) fn write_portable(client: &mut Client) {
    run(
        client,
        &[
            "SET text hello",
            "SET number -12345 EX 100000",
            "RPUSH list a 1 a",
            "PEXPIRE list 100000000",
            "SADD set a b 3",
            "ZADD zset -inf low 0.1 tenth 1e300 high inf top",
            "HSET hash a 1 b 2",
            "PFADD sketch a b c",
            "XADD stream 1-1 a 1",
            "XADD stream 2-1 a 2",
            "XADD stream 3-1 b 3 c 4",
            "XADD stream 4-1 a 5",
            "XADD stream 5-1 a 6",
            "XGROUP CREATE stream workers 0",
            "XGROUP CREATE stream idle $",
            "XGROUP CREATE stream auditors 2-1",
            "XREADGROUP GROUP workers zoe COUNT 2 STREAMS stream >",
            "XGROUP CREATECONSUMER stream workers max",
            "XREADGROUP GROUP workers ann COUNT 2 STREAMS stream >",
            "XCLAIM stream workers zoe 0 4-1",
            "XREADGROUP GROUP auditors bob COUNT 1 STREAMS stream >",
            // These two stay pending.
            "XDEL stream 3-1",
            "XTRIM stream MINID 2",
            "XGROUP CREATE empty group $ MKSTREAM",
            "SELECT 15",
            "SET text other",
            "XADD emptied MAXLEN 0 7-7 a 1",
            "EXPIRE emptied 100000",
            "SELECT 0",
        ],
    );
    client.call_ok(&[b"SET", b"", b""]);
    client.call_ok(&[b"SET", b"\r\n\0\xff", b"\xff\0\r\n"]);
    client.call_ok(&[b"FUNCTION", b"LOAD", &library("first", 1)]);
    client.call_ok(&[b"FUNCTION", b"LOAD", &library("second", 2)]);
    // These fill hidden databases.
    client.call_ok(&[b"EVAL", b"return redis.call('SET', 'scripted', 1)", b"0"]);
    run(client, &["ACL SETUSER somebody on >secret"]);
    let chunk = vec![b'x'; 100_000];
    for number in 1..=24 {
        let name = number.to_string();
        client.call_ok(&[b"APPEND", b"long text", &chunk]);
        client.call_ok(&[b"RPUSH", b"long list", name.as_bytes(), &chunk]);
        client.call_ok(&[b"HSET", b"long-hash", name.as_bytes(), &chunk]);
        client.call_ok(&[b"XADD", b"long stream", b"*", name.as_bytes(), &chunk]);
    }
    let script = b"for i = 1, 250 do redis.call('XADD', 'many entries', '*', 'n', i) end";
    client.call_ok(&[b"EVAL", script, b"0"]);
}

/// Adds four field deadlines, and a stream value that old and new servers pack differently.
pub(super) fn write_version_specific(client: &mut Client) {
    run(
        client,
        &[
            "HSET timed soon 1 late 2 never 3",
            "HEXPIRE timed 100000 FIELDS 1 soon",
            "HEXPIRE timed 900000 FIELDS 1 late",
            "HEXPIRE long-hash 200000 FIELDS 1 3",
            "HEXPIRE long-hash 100000 FIELDS 1 20",
        ],
    );
    client.call_ok(&[b"XADD", b"boundary", b"1-1", b"a", &[b'y'; 16_378], b"b", b"after"]);
}
