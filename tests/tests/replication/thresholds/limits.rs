//! The limits that a client does notice: the last value that is accepted, and the first that is refused.

use std::io::Write;

use tests::differential::mirror::pipeline;
use tests::differential::resp::Frame;
use tests::differential::template::expand;
use tests::raw::Client;
use tests::solo::Solo;

/// The largest accepted size, and a template whose last call is refused above it.
const LIMITS: &[(u64, &str)] = &[
    (15, "SELECT {n}"),
    (1 << 20, "SADD t a; SRANDMEMBER t -{n}"),
    ((512 << 20) - 1, "SETRANGE s {n} x"),
    ((1 << 32) - 1, "SETBIT s {n} 1"),
    (5 * 1024 - 1, "INCRBYFLOAT f {n}^0"),
    (127, "XRANGE x {n}^0 +"),
    ((1 << 46) - 1, "HSET h f v; HPEXPIREAT h {n} FIELDS 1 f"),
    (30 * 24 * 60 * 60, "RAFT.SESSION OPEN {n}"),
    (4096, "ACL GENPASS {n}"),
    (1 << 20, "EVAL {n}^- 0"),
    (7900, "EVAL return(string.byte(ARGV[1],1,-1)) 0 {n}^a"),
    (32, "EVAL return(string.find('',string.rep('()',{n}))) 0"),
    (32, "EVAL return(struct.size('i{n}')) 0"),
    (127, "EVAL return(redis.call('JSON.SET','j','$',ARGV[1]..ARGV[2])) 0 {n}^[ {n}^]"),
    (1_000_000, "VADD v VALUES 1 1 e; VSIM v ELE e EF {n}"),
    (1_000_000, "VADD v VALUES 1 1 e EF {n}"),
    (4096, "VADD v{n} VALUES 1 1 e M {n}"),
    (16 * 1024, "JSON.SET j $ {}; JSON.DEL j {n}^a"),
];

fn assert_limit(limit: u64, what: &str, mut reply: impl FnMut(u64) -> Frame) {
    for size in limit - 1..=limit + 1 {
        let reply = reply(size);
        let text = if let Frame::Error(text) = &reply { Some(text) } else { None };
        assert_eq!(text.is_some(), size > limit, "{size} in {what}: {text:?}");
    }
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn each_limit_of_a_command_accepts_its_value_and_refuses_the_next() {
    let node = Solo::start(&[]);
    let ask = |template: &str| pipeline(&mut Client::connect(node.port), &expand(template)).pop().unwrap();
    ask("9998@RAFT.SESSION OPEN");
    assert_limit(10_000, "sessions", |_| ask("RAFT.SESSION OPEN"));
    let node = Solo::start(&[]);
    let mut client = Client::connect(node.port);
    for (limit, template) in LIMITS {
        let calls = |size: u64| expand(&template.replace("{n}", &size.to_string()));
        assert_limit(*limit, template, |size| pipeline(&mut client, &calls(size)).pop().unwrap());
    }
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn each_limit_of_the_protocol_accepts_its_value_and_refuses_the_next() {
    let settings = [("limits.max_args", "100"), ("limits.max_bulk_bytes", "1MiB")];
    let node = Solo::start(&settings);
    Client::connect(node.port).check(&[("CONFIG SET requirepass secret", "+OK")]);
    // A request over a limit is cut after its header, so that the node has read everything when it closes.
    let count = |size: u64, is_over: bool| {
        format!("*{size}\r\n{}", "$6\r\nEXISTS\r\n".repeat(if is_over { 0 } else { size as usize }))
    };
    let bulk = |size: u64, is_over: bool| {
        let body = if is_over { String::new() } else { "k".repeat(size as usize) + "\r\n" };
        format!("*2\r\n$6\r\nEXISTS\r\n${size}\r\n{body}")
    };
    let inline = |size: u64, is_over: bool| {
        format!("EXISTS {}{}", "k".repeat(size as usize - 7), if is_over { "" } else { "\n" })
    };
    let check = |limit: u64, authenticates: bool, request: &dyn Fn(u64, bool) -> String| {
        assert_limit(limit, "a request", |size| {
            let mut client = Client::connect(node.port);
            if authenticates {
                client.check(&[("AUTH secret", "+OK")]);
            }
            client.stream.write_all(request(size, size > limit).as_bytes()).unwrap();
            match client.receive() {
                Frame::Error(text) if text.starts_with("NOAUTH") => Frame::Null,
                reply => reply,
            }
        });
    };
    check(10, false, &count);
    check(100, true, &count);
    check(16 << 10, false, &bulk);
    check(1 << 20, true, &bulk);
    check(64 << 10, true, &inline);
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn the_number_of_functions_is_limited_across_libraries() {
    let node = Solo::start(&[]);
    let mut client = Client::connect(node.port);
    let mut load = |name: u64, count: u64| {
        let source = format!(
            "#!lua name=l{name}\nfor i=1,{count} do redis.register_function('f{name}_'..i, function() end) end"
        );
        client.call(&[b"FUNCTION", b"LOAD", source.as_bytes()])
    };
    // 16,382 functions.
    for name in 0..32 {
        assert_eq!(load(name, if name == 0 { 510 } else { 512 }), Frame::Bulk(format!("l{name}").into()));
    }
    assert_limit(16_384, "functions", |total| load(total, 1));
}
