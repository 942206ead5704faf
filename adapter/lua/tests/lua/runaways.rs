//! Scripts that would run forever or exhaust memory. Each is stopped after bounded work, regardless of `pcall`, and the
//! interpreter stays usable.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

use std::time::Duration;

use script::{CostModel, Interpreter, Limits, Reply, StateKind};

use crate::support::{StubHost, cpu_time, eval};

/// The CPU time allowed for five million instructions. They take about a fifth of it, and less in a release build.
const MAX_CPU_TIME: Duration = Duration::from_millis(1500);
/// The legacy model undercharges some work, which takes up to a second. Old log entries keep it from being corrected.
const MAX_LEGACY_CPU_TIME: Duration = Duration::from_secs(5);

fn ends(script: &str, expected: &str) {
    for prices in [CostModel::Legacy, CostModel::Current] {
        ends_under(prices, script, expected);
    }
}

fn ends_under(prices: CostModel, script: &str, expected: &str) {
    let mut ours = Interpreter::new(Limits { instructions: 5_000_000, prices, ..Limits::default() }).unwrap();
    let limit = if matches!(prices, CostModel::Legacy) { MAX_LEGACY_CPU_TIME } else { MAX_CPU_TIME };
    for room in [StateKind::Warm, StateKind::Fresh] {
        let start = cpu_time();
        let reply = format!("{:?}", eval(&mut ours, script, room, &mut StubHost::default()));
        let took = cpu_time() - start;
        assert!(reply.contains(expected), "{script} {prices:?} {room:?}: {reply}");
        println!("{took:?} {script} {prices:?} {room:?}");
        assert!(took < limit, "{script} {prices:?} {room:?} took {took:?}");
    }
    let next = eval(&mut ours, "return 1 + 1", StateKind::Warm, &mut StubHost::default());
    assert_eq!(next, Reply::Integer(2), "{script} {prices:?}");
}

#[test]
#[ignore = "make test-all: timing"]
fn an_endless_loop_is_stopped_whatever_catches_it() {
    for script in [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "while true do xpcall(function() while true do end end, function() return 1 end) end",
        "xpcall(function() error('x') end, function() while true do end end) return 1",
        "coroutine.wrap(function() while true do end end)()",
        "while true do coroutine.resume(coroutine.create(function() while true do end end)) end",
        "local e = setmetatable({}, {__tostring = function() while true do end end}) error(tostring(e))",
        "setmetatable({}, {__index = function() while true do end end}).x = nil local t = \
         setmetatable({}, {__index = function() while true do end end}) return t.x",
        "return (('x'):rep(10)):gsub('x', function() while true do end end)",
        "table.sort({3,2,1}, function() while true do end end)",
        "load(function() while true do end end)",
    ] {
        ends(script, "Instructions");
    }
    for script in [
        "while true do coroutine.wrap(function() end)() end",
        "while true do pcall(error, {}) end",
        "while true do pcall(string.rep) end",
        "while true do load(function() error('x') end) end",
    ] {
        ends(script, "OverLimit");
    }
}

#[test]
#[ignore = "make test-all: timing"]
fn memory_use_is_bounded() {
    for script in [
        "local t = {} while true do t[#t + 1] = {} end",
        "local t = {} for i = 1, 1000 do t[i] = ('x'):rep(100000) end return table.concat(t)",
        "return (('x'):rep(100000)):gsub('x', ('y'):rep(100000))",
        "local t = {} local s = ('x'):rep(100000) for i = 1, 10000 do t[i] = s end return \
         cjson.encode(t)",
        "local t = {} local s = ('x'):rep(100000) for i = 1, 10000 do t[i] = s end return \
         cmsgpack.pack(t)",
        "local f while true do local g = f f = function() return g end end",
    ] {
        ends(script, "OverLimit");
    }
    for script in [
        "local s = 'x' while true do s = s .. s end",
        "local s = 'x' while true do pcall(function() s = s .. s end) end",
        "return string.rep('x', 2^30)",
        "while true do pcall(string.rep, 'x', 2^30) end",
        "return struct.pack('i32', 1):rep(2^26)",
    ] {
        ends(script, "Memory");
    }
    ends("return string.format(('%99s'):rep(100000), 1)", "no value");
}

#[test]
#[ignore = "make test-all: timing"]
fn library_functions_count_their_work() {
    for script in [
        "return (('a'):rep(5000)):find(('a*'):rep(30) .. 'b')",
        "local s = ('a'):rep(200000) while true do s:find('b', 1, true) end",
        "local t = {} while true do table.insert(t, 1, 1) end",
        "local t = {} for i = 1, 20000 do t[i] = i end while true do table.insert(t, table.remove(t, \
         1)) end",
        "local s = ('a'):rep(100000) while true do redis.sha1hex(s) end",
        "local t = {} for i = 1, 20000 do t[i] = i end while true do table.maxn(t) end",
    ] {
        ends(script, "Instructions");
    }
    for script in [
        "local s = ('a'):rep(200000) while true do local x = s:sub(2) end",
        "local s = ('a'):rep(200000) while true do local x = s:upper() end",
        "local t = {} for i = 1, 1000 do t[i] = i end while true do cjson.encode(t) end",
        "local s = '[' .. ('1,'):rep(1000) .. '1]' while true do cjson.decode(s) end",
        "local s = ('x=1 '):rep(10000) while true do loadstring(s) end",
    ] {
        ends(script, "OverLimit");
    }
    ends_under(
        CostModel::Current,
        "local a, b = ('x'):rep(4000000), ('y'):rep(4000000) while true do local c = a .. b end",
        "OverLimit",
    );
}

#[test]
#[ignore = "make test-all: timing"]
fn operations_on_long_strings_are_charged_by_length() {
    for length in ["1e4", "1e5", "4e5"] {
        let concat = format!("local s = ('x'):rep({length}) while true do local t = s .. 'a' end");
        ends(&concat, "Instructions");
    }
    let less = "local a, b = ('x'):rep(1e6) .. 'a', ('x'):rep(1e6) .. 'b' while true do local c = a < b end";
    ends(less, "Instructions");
    ends("local s = ('1'):rep(1e5) while true do tonumber(s) end", "Instructions");
    ends("local s = (' '):rep(1e6) .. 'x' while true do tonumber(s, 16) end", "OverLimit");
}

/// Counted instead of timed: the time of such copies depends on the machine's memory bandwidth.
#[test]
#[ignore = "make test-all: timing"]
fn a_loop_over_a_very_long_string_copies_a_bounded_number_of_bytes() {
    for (prices, most) in [(CostModel::Legacy, 2_000_000_000), (CostModel::Current, 200_000_000)] {
        let limits = Limits { instructions: 5_000_000, prices, ..Limits::default() };
        let mut ours = Interpreter::new(limits).unwrap();
        for length in [1_000_000, 4_000_000, 8_000_000, 15_000_000] {
            let script =
                format!("local s = ('x'):rep({length}) while true do local t = s .. 'a' redis.call('x') end");
            for room in [StateKind::Warm, StateKind::Fresh] {
                let mut host = StubHost::default();
                let reply = format!("{:?}", eval(&mut ours, &script, room, &mut host));
                let case = format!("{prices:?} {room:?}: {} copies of {length} bytes, {reply}", host.calls);
                assert!(reply.contains("Instructions") && host.calls * length <= most, "{case}");
            }
        }
    }
}

#[test]
#[ignore = "make test-all: timing"]
fn a_long_string_is_paid_for_wherever_it_is_used() {
    let ends = |script: &str, expected: &str| ends_under(CostModel::Current, script, expected);
    let long = "local a, b = ('x'):rep(1e6) .. 'a', ('x'):rep(1e6) .. 'b' ";
    for each in [
        "local c = a >= b",
        "table.sort({b, a})",
        "pcall(error, a)",
        "pcall(assert, false, a)",
        "redis.error_reply(a)",
        "redis.acl_check_cmd('get', a)",
        "table.concat({}, a)",
        "string.match('y', a)",
        "loadstring('', a)",
    ] {
        ends(&format!("{long} while true do {each} end"), "Instructions");
    }
    let loaded = "loadstring('local a, b = ... while true do local c = a < b end')(a, b)";
    ends(&format!("{long} {loaded}"), "Instructions");
    let threaded = "coroutine.wrap(function() while true do local c = a .. b end end)()";
    ends(&format!("{long} {threaded}"), "Instructions");
}

#[test]
#[ignore = "make test-all: timing"]
fn decoders_stop_at_the_memory_limit() {
    let mut ours = Interpreter::new(Limits { memory: 8 << 20, ..Limits::default() }).unwrap();
    // Each is malformed at its end, which must not be reached.
    for script in [
        "return pcall(cjson.decode, '[' .. ('[],'):rep(4e5))",
        "return pcall(cmsgpack.unpack, '\\221\\1\\0\\0\\0' .. ('\\144'):rep(4e5))",
    ] {
        let reply = format!("{:?}", eval(&mut ours, script, StateKind::Warm, &mut StubHost::default()));
        assert!(reply.contains("Memory"), "{script}: {reply}");
    }
}

#[test]
#[ignore = "make test-all: timing"]
fn operations_on_long_lists_are_charged_by_length() {
    let list = "local t = {} for i = 1, 7000 do t[i] = 65 end ";
    ends(&format!("{list} while true do select('#', unpack(t)) end"), "Instructions");
    let passed = "local function f(...) while true do select('#', ...) end end f(unpack(t))";
    ends(&format!("{list} {passed}"), "Instructions");
    ends(&format!("{list} while true do string.char(unpack(t)) end"), "Instructions");
    ends("local s = ('x'):rep(7000) while true do s:byte(1, 7000) end", "Instructions");
}

#[test]
#[ignore = "make test-all: timing"]
fn a_string_passed_many_times_is_counted_each_time() {
    let many = "local s, t = ('x'):rep(1e6), {} for i = 1, 7000 do t[i] = s end ";
    ends(&format!("{many} return t"), "OverLimit");
    ends(&format!("{many} redis.call('rpush', 'k', unpack(t))"), "OverLimit");
    ends(&format!("{many} redis.log(1, unpack(t))"), "OverLimit");
    ends("local s = ('x'):rep(1e6) while true do redis.call('set', 'k', s) end", "OverLimit");
    ends("local t = {1} for i = 1, 25 do t = {t, t} end return t", "OverLimit");
    ends("return cjson.encode(('\\1'):rep(5e7))", "OverLimit");
}

#[test]
#[ignore = "make test-all: timing"]
fn library_functions_count_each_of_their_steps() {
    ends(
        "local s, set = ('x'):rep(1e3), '[' .. ('a'):rep(1000) .. ']' while true do s:find(set) end",
        "Instructions",
    );
    ends("local s = (' '):rep(1e5) while true do struct.pack(s) end", "Instructions");
    for script in [
        "while true do string.format('%99.99f', 1e300) end",
        "local s = ('\\1'):rep(1e5) while true do cjson.encode(s) end",
        "local f = loadstring(('x=1 '):rep(5000)) while true do string.dump(f) end",
        "local s = 'return ' .. ('a and '):rep(3e3) .. 'a' while true do loadstring(s) end",
        "local i = 0 while true do i = i + 1 local s = 'a' .. i end",
        "local t = {} for i = 1, 2e5 do t[i] = 'x' .. i end while true do local x = {} end",
    ] {
        ends(script, "OverLimit");
    }
}

#[test]
#[ignore = "make test-all: timing"]
fn recursion_ends_in_an_error() {
    ends("local function f() return 1 + f() end return f()", "stack overflow");
    ends(
        "local t = setmetatable({}, {}) getmetatable(t).__tostring = function() return tostring(t) .. \
         '' end return tostring(t)",
        "stack overflow",
    );
    ends("local function f() return (pcall(f)) end return f()", "");
    ends("return (('x'):rep(2000)):find(('(x'):rep(30) .. ('x?'):rep(100000))", "");
    for script in [
        "local function f() return (('x'):gsub('x', f)) end return f()",
        "local function f() table.sort({1,2}, f) end return f()",
        "local function f() return coroutine.wrap(f)() end return f()",
        "local t = {} setmetatable(t, {__index = function(_, k) return t[k .. ''] end}) return t.x",
        "return cmsgpack.unpack(('\\145'):rep(100000))",
    ] {
        ends(script, "overflow");
    }
    ends("local t = {} for i = 1, 100000 do t = {t} end return t", "stack limit");
    ends("local t = {} for i = 1, 100000 do t = {t} end return cjson.encode(t)", "excessive nesting");
    ends("return loadstring(('('):rep(10000))", "Null");
}
