//! Scripts that Redis finishes in under a second finish within the default limits.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

use std::time::Instant;

use script::{Failed, Interpreter, Limits, Script, StateKind};

use crate::support::{Server, StubHost, cpu_time};

/// With `--nocapture` this prints the time that each script takes in Redis and here.
#[test]
#[ignore = "make test-all: slow"]
fn heavy_scripts_have_the_replies_that_redis_gives() {
    let item = |id: u32| {
        format!(r#"{{"id":{id},"name":"customer with number {}","price":{}}}"#, id * 7919 % 20_011, id % 997)
    };
    let json = format!("[{}]", (0..20_000).map(item).collect::<Vec<_>>().join(","));
    assert!(json.len() > 1_100_000, "{}", json.len());
    let server = Server::start();
    let (mut redis, mut ours) = (server.connect(), Interpreter::new(Limits::default()).unwrap());
    let mut failures = Vec::new();
    for source in include_str!("../heavy.lua").lines().skip(1) {
        let began = Instant::now();
        let expected = redis.call(&[b"EVAL", source.as_bytes(), b"0", json.as_bytes()]);
        let (in_redis, began) = (began.elapsed(), cpu_time());
        let script = Script::parse(source.as_bytes().into()).unwrap();
        let mut run = |room| ours.eval(&script, &[], &[json.as_bytes()], room, &mut StubHost::default());
        let reply = match run(StateKind::Warm) {
            Err(Failed::NeedsRoom) => run(StateKind::Fresh),
            reply => reply,
        };
        println!("{in_redis:>8.0?} {:>8.0?} {source}", cpu_time() - began);
        if reply.as_ref().ok() != Some(&expected) {
            failures.push(format!("{source}\n  {reply:?} instead of {expected:?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
