//! Runs scripts in Redis and in this interpreter, and compares the replies.

use crate::support::{Pair, ScriptGenerator};

/// Scripts, one per line.
const CASES: &str = include_str!("../cases.lua");

/// Prefixes of scripts whose replies are expected to differ, with the reasons.
const EXPECTED_DIFFERENCES: &[(&str, &str)] = &[
    ("[7.2]", "Redis 7.0 does otherwise than 7.2, which is followed"),
    ("[tail]", "the call is a tail call of a function that is Lua here and C there, so its line is lost"),
    ("[quirk]", "an accident of Redis's error handler, or of a function called without its arguments"),
];

#[test]
fn each_script_has_the_reply_that_redis_gives() {
    let mut pair = Pair::start();
    pair.hello();
    compare_cases(&mut pair);
}

#[test]
fn each_script_has_the_reply_that_redis_gives_in_resp2() {
    compare_cases(&mut Pair::start());
}

fn compare_cases(pair: &mut Pair) {
    let mut differences = Vec::new();
    let mut count = 0;
    for script in CASES.lines().filter(|line| !line.is_empty() && !line.starts_with("-- ")) {
        count += 1;
        let meant = EXPECTED_DIFFERENCES.iter().any(|(beginning, _)| script.starts_with(beginning));
        let code = EXPECTED_DIFFERENCES.iter().fold(script, |code, (mark, _)| code.trim_start_matches(mark));
        match pair.compare(&code.replace("\\n\\\\", "\n")) {
            Some(difference) if !meant => differences.push(difference),
            None if meant => differences.push(format!("no difference any more: {script}")),
            _ => {}
        }
    }
    assert!(differences.is_empty(), "{} of {count}:\n{}", differences.len(), differences.join("\n"));
}

/// Whether a difference is expected: Redis 7.0 formats numeric command arguments with 17 digits.
fn is_meant(script: &str) -> bool {
    script.contains("redis.call('set'") || script.contains("redis.pcall")
}

#[test]
fn random_scripts_have_the_replies_that_redis_gives() {
    let mut pair = Pair::start();
    pair.hello();
    let mut differences = Vec::new();
    let mut maker = ScriptGenerator(20_240_705);
    for _ in 0..6000 {
        let script = format!("return {}", maker.expression(2));
        if let Some(difference) = pair.compare(&script).filter(|_| !is_meant(&script)) {
            differences.push(difference);
        }
    }
    let shown = differences.iter().take(40).cloned().collect::<Vec<_>>().join("\n");
    assert!(differences.is_empty(), "{}:\n{shown}", differences.len());
}
