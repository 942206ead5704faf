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

fn ends(name: &str, script: &str, expected: &str) {
    for prices in [CostModel::Legacy, CostModel::Current] {
        ends_under(prices, &format!("{name} {prices:?}"), script, expected);
    }
}

fn ends_under(prices: CostModel, name: &str, script: &str, expected: &str) {
    let mut ours = Interpreter::new(Limits { instructions: 5_000_000, prices, ..Limits::default() }).unwrap();
    let limit = if matches!(prices, CostModel::Legacy) { MAX_LEGACY_CPU_TIME } else { MAX_CPU_TIME };
    for room in [StateKind::Warm, StateKind::Fresh] {
        let start = cpu_time();
        let reply = format!("{:?}", eval(&mut ours, script, room, &mut StubHost::default()));
        let took = cpu_time() - start;
        assert!(reply.contains(expected), "{name} {room:?}: {reply}");
        println!("{took:?} {name} {room:?}");
        assert!(took < limit, "{name} {room:?} took {took:?}");
    }
    let next = eval(&mut ours, "return 1 + 1", StateKind::Warm, &mut StubHost::default());
    assert_eq!(next, Reply::Integer(2), "{name}");
}

#[test]
#[ignore = "make test-all: timing"]
fn an_endless_loop_is_stopped_whatever_catches_it() {
    ends("plain", "while true do end", "Instructions");
    ends("pcall", "while true do pcall(function() while true do end end) end", "Instructions");
    ends(
        "xpcall",
        "while true do xpcall(function() while true do end end, function() return 1 end) end",
        "Instructions",
    );
    ends(
        "handler",
        "xpcall(function() error('x') end, function() while true do end end) return 1",
        "Instructions",
    );
    ends("coroutine", "coroutine.wrap(function() while true do end end)()", "Instructions");
    let many = "while true do coroutine.resume(coroutine.create(function() while true do end end)) end";
    ends("coroutines", many, "Instructions");
    ends("short coroutines", "while true do coroutine.wrap(function() end)() end", "OverLimit");
    let raised =
        "local e = setmetatable({}, {__tostring = function() while true do end end}) error(tostring(e))";
    ends("__tostring", raised, "Instructions");
    ends(
        "metamethod",
        "setmetatable({}, {__index = function() while true do end end}).x = nil local t = setmetatable({}, {__index = function() while true do end end}) return t.x",
        "Instructions",
    );
    ends("errors", "while true do pcall(error, {}) end", "OverLimit");
    ends("library errors", "while true do pcall(string.rep) end", "OverLimit");
    ends(
        "gsub callback",
        "return (('x'):rep(10)):gsub('x', function() while true do end end)",
        "Instructions",
    );
    ends("sort callback", "table.sort({3,2,1}, function() while true do end end)", "Instructions");
    ends("load", "load(function() while true do end end)", "Instructions");
    ends("caught load", "while true do load(function() error('x') end) end", "OverLimit");
}

#[test]
#[ignore = "make test-all: timing"]
fn memory_use_is_bounded() {
    ends("table", "local t = {} while true do t[#t + 1] = {} end", "OverLimit");
    ends("string", "local s = 'x' while true do s = s .. s end", "Memory");
    ends("caught string", "local s = 'x' while true do pcall(function() s = s .. s end) end", "Memory");
    ends("rep", "return string.rep('x', 2^30)", "Memory");
    ends("caught rep", "while true do pcall(string.rep, 'x', 2^30) end", "Memory");
    ends(
        "concat",
        "local t = {} for i = 1, 1000 do t[i] = ('x'):rep(100000) end return table.concat(t)",
        "OverLimit",
    );
    ends("gsub bomb", "return (('x'):rep(100000)):gsub('x', ('y'):rep(100000))", "OverLimit");
    ends(
        "json bomb",
        "local t = {} local s = ('x'):rep(100000) for i = 1, 10000 do t[i] = s end return cjson.encode(t)",
        "OverLimit",
    );
    ends(
        "msgpack bomb",
        "local t = {} local s = ('x'):rep(100000) for i = 1, 10000 do t[i] = s end return cmsgpack.pack(t)",
        "OverLimit",
    );
    ends("format", "return string.format(('%99s'):rep(100000), 1)", "no value");
    ends("struct", "return struct.pack('i32', 1):rep(2^26)", "Memory");
    ends("closures", "local f while true do local g = f f = function() return g end end", "OverLimit");
}

#[test]
#[ignore = "make test-all: timing"]
fn library_functions_count_their_work() {
    ends("pattern", "return (('a'):rep(5000)):find(('a*'):rep(30) .. 'b')", "Instructions");
    ends("find", "local s = ('a'):rep(200000) while true do s:find('b', 1, true) end", "Instructions");
    ends("insert", "local t = {} while true do table.insert(t, 1, 1) end", "Instructions");
    ends(
        "remove",
        "local t = {} for i = 1, 20000 do t[i] = i end while true do table.insert(t, table.remove(t, 1)) end",
        "Instructions",
    );
    ends("sub", "local s = ('a'):rep(200000) while true do local x = s:sub(2) end", "OverLimit");
    ends("upper", "local s = ('a'):rep(200000) while true do local x = s:upper() end", "OverLimit");
    ends(
        "encode",
        "local t = {} for i = 1, 1000 do t[i] = i end while true do cjson.encode(t) end",
        "OverLimit",
    );
    ends(
        "decode",
        "local s = '[' .. ('1,'):rep(1000) .. '1]' while true do cjson.decode(s) end",
        "OverLimit",
    );
    ends("sha1", "local s = ('a'):rep(100000) while true do redis.sha1hex(s) end", "Instructions");
    ends(
        "maxn",
        "local t = {} for i = 1, 20000 do t[i] = i end while true do table.maxn(t) end",
        "Instructions",
    );
    ends_under(
        CostModel::Current,
        "equal long strings",
        "local a, b = ('x'):rep(4000000), ('y'):rep(4000000) while true do local c = a .. b end",
        "OverLimit",
    );
    ends("compiling", "local s = ('x=1 '):rep(10000) while true do loadstring(s) end", "OverLimit");
}

#[test]
#[ignore = "make test-all: timing"]
fn operations_on_long_strings_are_charged_by_length() {
    for length in ["1e4", "1e5", "4e5"] {
        let concat = format!("local s = ('x'):rep({length}) while true do local t = s .. 'a' end");
        ends(&format!("concat {length}"), &concat, "Instructions");
    }
    let less = "local a, b = ('x'):rep(1e6) .. 'a', ('x'):rep(1e6) .. 'b' while true do local c = a < b end";
    ends("compare", less, "Instructions");
    ends("tonumber", "local s = ('1'):rep(1e5) while true do tonumber(s) end", "Instructions");
    ends(
        "tonumber of blanks",
        "local s = (' '):rep(1e6) .. 'x' while true do tonumber(s, 16) end",
        "OverLimit",
    );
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
    let ends =
        |name: &str, script: &str, expected: &str| ends_under(CostModel::Current, name, script, expected);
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
        ends(each, &format!("{long} while true do {each} end"), "Instructions");
    }
    let loaded = "loadstring('local a, b = ... while true do local c = a < b end')(a, b)";
    ends("loaded", &format!("{long} {loaded}"), "Instructions");
    let threaded = "coroutine.wrap(function() while true do local c = a .. b end end)()";
    ends("in a coroutine", &format!("{long} {threaded}"), "Instructions");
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
    ends("unpack", &format!("{list} while true do select('#', unpack(t)) end"), "Instructions");
    let passed = "local function f(...) while true do select('#', ...) end end f(unpack(t))";
    ends("passed on", &format!("{list} {passed}"), "Instructions");
    ends("char", &format!("{list} while true do string.char(unpack(t)) end"), "Instructions");
    ends("byte", "local s = ('x'):rep(7000) while true do s:byte(1, 7000) end", "Instructions");
}

#[test]
#[ignore = "make test-all: timing"]
fn a_string_passed_many_times_is_counted_each_time() {
    let many = "local s, t = ('x'):rep(1e6), {} for i = 1, 7000 do t[i] = s end ";
    ends("returned", &format!("{many} return t"), "OverLimit");
    ends("to a command", &format!("{many} redis.call('rpush', 'k', unpack(t))"), "OverLimit");
    ends("to the log", &format!("{many} redis.log(1, unpack(t))"), "OverLimit");
    ends("to commands", "local s = ('x'):rep(1e6) while true do redis.call('set', 'k', s) end", "OverLimit");
    ends("shared tables", "local t = {1} for i = 1, 25 do t = {t, t} end return t", "OverLimit");
    ends("escaped", "return cjson.encode(('\\1'):rep(5e7))", "OverLimit");
}

#[test]
#[ignore = "make test-all: timing"]
fn library_functions_count_each_of_their_steps() {
    let set = "local s, set = ('x'):rep(1e3), '[' .. ('a'):rep(1000) .. ']' while true do s:find(set) end";
    ends("set", set, "Instructions");
    ends("float", "while true do string.format('%99.99f', 1e300) end", "OverLimit");
    ends("control", "local s = ('\\1'):rep(1e5) while true do cjson.encode(s) end", "OverLimit");
    ends("blanks", "local s = (' '):rep(1e5) while true do struct.pack(s) end", "Instructions");
    ends("dump", "local f = loadstring(('x=1 '):rep(5000)) while true do string.dump(f) end", "OverLimit");
    let chain = "local s = 'return ' .. ('a and '):rep(3e3) .. 'a' while true do loadstring(s) end";
    ends("conditions", chain, "OverLimit");
    ends("numbers", "local i = 0 while true do i = i + 1 local s = 'a' .. i end", "OverLimit");
    let live = "local t = {} for i = 1, 2e5 do t[i] = 'x' .. i end while true do local x = {} end";
    ends("collecting", live, "OverLimit");
}

#[test]
#[ignore = "make test-all: timing"]
fn recursion_ends_in_an_error() {
    ends("function", "local function f() return 1 + f() end return f()", "stack overflow");
    ends("pcall", "local function f() return (pcall(f)) end return f()", "");
    ends(
        "tostring",
        "local t = setmetatable({}, {}) getmetatable(t).__tostring = function() return tostring(t) .. '' end return tostring(t)",
        "stack overflow",
    );
    ends("gsub", "local function f() return (('x'):gsub('x', f)) end return f()", "overflow");
    ends("sort", "local function f() table.sort({1,2}, f) end return f()", "overflow");
    ends("coroutine", "local function f() return coroutine.wrap(f)() end return f()", "overflow");
    ends(
        "index",
        "local t = {} setmetatable(t, {__index = function(_, k) return t[k .. ''] end}) return t.x",
        "overflow",
    );
    ends("pattern", "return (('x'):rep(2000)):find(('(x'):rep(30) .. ('x?'):rep(100000))", "");
    ends("returned", "local t = {} for i = 1, 100000 do t = {t} end return t", "stack limit");
    ends("json", "local t = {} for i = 1, 100000 do t = {t} end return cjson.encode(t)", "excessive nesting");
    ends("msgpack", "return cmsgpack.unpack(('\\145'):rep(100000))", "overflow");
    ends("parser", "return loadstring(('('):rep(10000))", "Null");
}
