//! Scripts that do much work in few instructions. Each ends, so that these tests need no clock.

#![allow(clippy::unwrap_used)]

use std::collections::HashMap;

use script::{Api, CostModel, Failed, Interpreter, Limit, Limits, Reply, Script, StateKind};

use crate::support::{StubHost, eval};

const LIMIT: u64 = 1_000_000;
const STOPPED: &str = "FAILED OverLimit(Instructions)";

fn interpreter(prices: CostModel, instructions: u64) -> Interpreter {
    Interpreter::new(Limits { instructions, prices, ..Limits::default() }).unwrap()
}

fn run(ours: &mut Interpreter, script: &str, state: StateKind) -> Reply {
    eval(ours, script, state, &mut StubHost::default())
}

/// The script fits the limit at the prices of cluster version 7. Now every state stops it, at the same count.
fn is_charged(script: &str) {
    let old = run(&mut interpreter(CostModel::WithoutObjectKeys, LIMIT), script, StateKind::Warm);
    assert!(!old.is_error(), "{script:.300}: {old:?}");
    let mut ours = interpreter(CostModel::Current, LIMIT);
    let counts = [StateKind::Warm, StateKind::Warm, StateKind::Fresh].map(|state| {
        assert_eq!(run(&mut ours, script, state), Reply::error(STOPPED), "{script:.300}");
        ours.instructions_used()
    });
    assert_eq!(counts, [counts[0]; 3], "{script:.300}");
    assert_eq!(run(&mut ours, "return #{1, 2}", StateKind::Warm), Reply::Integer(2));
}

#[test]
fn rehashing_a_full_table_is_charged() {
    is_charged(
        "local t = {} for i = 1, 4096 do t[-i] = 1 end for i = 1, 500 do t[-i] = nil t[-4096 - i] = 1 end",
    );
    is_charged(
        "local t = {} for i = 1, 16384 do t[i] = 1 end for i = 1, 1000 do t[-i] = 1 t[1 - i] = nil end",
    );
}

#[test]
fn scanning_a_table_is_charged() {
    let emptied = "local t = {} for i = 1, 16384 do t[i] = 1 end for i = 1, 16384 do t[i] = nil end";
    for scan in ["next(t)", "pairs(t)", "table.maxn(t)", "cjson.encode(t)", "cmsgpack.pack(t)"] {
        is_charged(&format!("{emptied} for _ = 1, 400 do {scan} end"));
    }
    is_charged(&format!("{emptied} local all = {{}} for i = 1, 400 do all[i] = {{map = t}} end return all"));
    // These keys turn the search for the length into a linear one.
    is_charged(
        "local t = {} for i = 1, 16384 do t[i] = 1 end for i = 17, 0, -1 do t[16385 * 2 ^ i] = 1 end \
         for _ = 1, 400 do local n = #t end",
    );
}

#[test]
fn colliding_keys_are_charged() {
    // A number's hash is the sum of its halves.
    let numbers = "local function same(i) return 2 ^ 52 + i * (2 ^ 32 - 1) end";
    let strings = format!(
        "local all = '{}' local function same(i) return all:sub(30 * i - 29, 30 * i) end",
        colliding(1800).concat()
    );
    for same in [numbers, &strings] {
        is_charged(&format!("{same} local t = {{}} for i = 1, 1800 do t[same(i)] = 1 end"));
        is_charged(&format!(
            "{same} local t, absent = {{}}, same(301) for i = 1, 300 do t[same(i)] = 1 end \
             for _ = 1, 2e4 do local value = t[absent] end"
        ));
    }
    let keys = colliding(2500).iter().map(|key| format!(r#""{key}":1"#)).collect::<Vec<_>>().join(",");
    is_charged(&format!("cjson.decode('{{{keys}}}')"));
    is_charged(
        "local t = {} for _ = 1, 98 do t = setmetatable({}, {__index = t}) end \
         for _ = 1, 5e4 do local value = t.absent end",
    );
}

/// Strings of 30 bytes with the same hash. Each pair of bytes is one of two that lead Lua's hash to the same state.
fn colliding(count: usize) -> Vec<String> {
    let step = |hash: u32, byte: u8| hash ^ (hash << 5).wrapping_add(hash >> 2).wrapping_add(byte.into());
    let letters = || (b'0'..=b'z').filter(u8::is_ascii_alphanumeric);
    let (mut hash, mut choices) = (30, Vec::new());
    while choices.len() < 15 {
        let mut seen = HashMap::new();
        let collision = letters().flat_map(|a| letters().map(move |b| [a, b])).find_map(|pair| {
            let next = step(step(hash, pair[1]), pair[0]);
            seen.insert(next, pair).map(|other| (next, [pair, other]))
        });
        let (next, pairs) = collision.unwrap();
        hash = next;
        // Lua hashes a string from its end.
        choices.insert(0, pairs);
    }
    let string = |i: usize| {
        choices.iter().enumerate().flat_map(|(bit, pairs)| pairs[i >> bit & 1]).map(char::from).collect()
    };
    (0..count).map(string).collect()
}

#[test]
fn one_operation_ends_soon_after_the_limit() {
    for script in [
        // The keys collide only once the table has 65,536 nodes.
        "local t = {} for i = 1, 32769 do t[2 ^ 52 + i * 65535] = 1 end",
        "local s, t = ('0'):rep(1e5), {} for i = 1, 7000 do t[i] = s end math.max(unpack(t))",
    ] {
        let mut ours = interpreter(CostModel::Current, 2 * LIMIT);
        assert_eq!(run(&mut ours, script, StateKind::Fresh), Reply::error(STOPPED), "{script}");
        assert!(ours.instructions_used() < 5 * LIMIT, "{script}: {}", ours.instructions_used());
    }
}

/// Lua's own hash skips every other byte of these. In one bucket, they would take 45 billion comparisons.
#[test]
fn strings_with_the_same_hash_are_interned_apart() {
    let script = "local t, tail = {}, ('x'):rep(30) for i = 0, 299999 do \
                  t[i + 1] = string.char(i % 256, 0, math.floor(i / 256) % 256, 0, math.floor(i / 65536), 0) .. tail end \
                  return t[258] == '\\1\\0\\1\\0\\0\\0' .. tail and #t";
    let mut ours = Interpreter::new(Limits::default()).unwrap();
    assert_eq!(run(&mut ours, script, StateKind::Fresh), Reply::Integer(300_000));
}

#[test]
fn converting_numbers_is_charged() {
    for convert in [
        "local n = s + 1",
        "for _ = 1, s do end",
        "math.abs(s)",
        "bit.tobit(s)",
        "string.sub('', s)",
        "struct.size(format)",
        "pcall(redis.setresp, s)",
    ] {
        is_charged(&format!(
            "local s = ('0'):rep(5e4) local format = 'i' .. s for _ = 1, 85 do {convert} end"
        ));
    }
    is_charged("for _ = 1, 1e3 do math.fmod(1e308, 3e-308) end");
    is_charged("for i = 1, 2e4 do tostring(i + 0.1) end");
    is_charged(
        "local t = {} for i = 1, 1000 do t[i] = i + 0.1 end for _ = 1, 50 do redis.call(unpack(t)) end",
    );
}

#[test]
fn long_strings_are_charged_in_every_function() {
    let long = "x".repeat(20_000);
    is_charged(&format!("local a, b = '{long}a', '{long}b' for _ = 1, 5e3 do local less = a < b end"));
    is_charged("local a = ('\\0'):rep(1000) for _ = 1, 1e3 do local less = a < a end");
    let (fill, each) = ("local s = ('x'):rep(2e4)", "for _ = 1, 3e3 do local t = s .. 'a'");
    // These leave no room for instrumentation.
    is_charged(&format!("{fill} {each} end return select('#'{})", ", 1".repeat(245)));
    is_charged(&format!("{fill} {each} if not s then {} end end", "t = s .. s ".repeat(30_000)));
    // Only the last result of these is a value of the script.
    is_charged(&format!(
        "{fill} local o = setmetatable({{}}, {{__concat = rawequal}}) for _ = 1, 3e3 do local t = o .. s .. s end"
    ));
}

#[test]
fn long_lists_are_charged_wherever_they_are_copied() {
    is_charged("local function f(n) if n > 0 then return 1, f(n - 1) end end f(4000)");
    is_charged("for _ = 1, 500 do unpack({}, 2 ^ 32, 7000) end");
    let locals = (0..190).map(|at| format!("v{at}")).collect::<Vec<_>>();
    is_charged(&format!("for _ = 1, 5e4 do local {} end", locals.join(",")));
    is_charged(&format!(
        "local {} local function all() return {} end local function rest() return {} end \
         for _ = 1, 1000 do local f = function() return {} end end",
        locals.join(","),
        locals[130..].join(","),
        locals[70..130].join(","),
        locals[..60].join(","),
    ));
}

#[test]
fn errors_are_charged_for_their_messages() {
    // The search for a variable's name reads the code before the error.
    let code = "a = 1 ".repeat(8000);
    is_charged(&format!("local function f(a) {code} return (1).x end for _ = 1, 100 do pcall(f) end"));
    is_charged(
        "local function f(n) if n > 0 then f(n - 1) else for _ = 1, 30 do pcall(string.rep) end end end f(1e4)",
    );
    is_charged("local f = loadstring('error(1)', ('x'):rep(1e5)) for _ = 1, 200 do pcall(f) end");
}

#[test]
fn library_functions_are_charged_for_work_that_they_discard() {
    for call in [
        "pcall(string.format, s .. '%d')",
        "pcall(collectgarbage, s)",
        "pcall(table.concat, {s, s, s, s, s, s, s, s, {}})",
        "pcall(struct.unpack, 's', s)",
        "matches()",
    ] {
        is_charged(&format!(
            "local s = ('x'):rep(1e5) local matches = (''):gmatch(s) for _ = 1, 70 do {call} end"
        ));
    }
    is_charged("local e, t = {err = ('\\n'):rep(1e5)}, {} for i = 1, 50 do t[i] = e end return t");
    is_charged("for _ = 1, 5e3 do redis.log(0, '') end");
}

#[test]
fn a_collection_is_charged_for_all_that_survives() {
    // Each concatenation finds its result interned, and its bytes hide the table's.
    let script = |garbage: usize| {
        format!(
            "local s, t = ('x'):rep(150) for _ = 1, 5e4 do local c = s .. s t = {{t}} end \
             local long = ('x'):rep(1e5) for i = 1, {garbage} do local c = long .. i end"
        )
    };
    let mut ours = Interpreter::new(Limits { memory: 6 << 20, ..Limits::default() }).unwrap();
    let [few, many] = [50, 150].map(|garbage| {
        assert_eq!(run(&mut ours, &script(garbage), StateKind::Fresh), Reply::Null);
        ours.instructions_used()
    });
    // 10 MB of garbage, beside 4 MB of tables, need at least four collections.
    assert!(many - few > 4 * 50_000 * 16, "{few} and {many}");
}

#[test]
fn an_error_in_the_hook_does_not_reach_a_handler() {
    // At one of these depths, a collection has no C stack left. The handler would then run without the hook.
    let mut ours =
        Interpreter::new(Limits { instructions: 20 * LIMIT, memory: 4 << 20, ..Limits::default() }).unwrap();
    for depth in 190..200 {
        let script = format!(
            "local t = setmetatable({{}}, {{__index = function(t, n) if n > 0 then return t[n - 1] end \
             local s = ('x'):rep(1e5) for i = 1, 100 do local c = s .. i end end}}) \
             xpcall(function() return t[{depth}] end, function() for _ = 1, 1e8 do end redis.call('x') end)"
        );
        let mut host = StubHost::default();
        eval(&mut ours, &script, StateKind::Fresh, &mut host);
        assert_eq!(host.calls, 0, "{depth}");
    }
}

#[test]
fn the_fields_of_an_error_are_read_within_the_memory_limit() {
    let script = "local s = ('x'):rep(4e6) \
                  error(setmetatable({}, {__index = function() return #(s .. s .. s .. s) end}))";
    let mut ours = Interpreter::new(Limits { memory: 8 << 20, ..Limits::default() }).unwrap();
    assert_eq!(run(&mut ours, script, StateKind::Fresh), Reply::error("FAILED OverLimit(Memory)"));
}

#[test]
fn compiling_is_bounded() {
    let constants = colliding(22_000).iter().map(|text| format!("'{text}',")).collect::<String>();
    let locals = format!("local {} return function() ", ["a"; 199].join(","));
    let names = format!("{}{}{}", locals.repeat(90), "b=b ".repeat(50_000), "end ".repeat(90));
    let compile = |source: String| {
        let script = Script::parse(source.into()).unwrap();
        format!("{:?}", Interpreter::new(Limits::default()).unwrap().compile(&script))
    };
    for source in [format!("return {{{constants}}}"), names] {
        let result = compile(source);
        assert!(result.contains("too complex to compile"), "{result}");
    }
    assert_eq!(compile(format!("return {}a", "a and ".repeat(20_000))), "Ok(())");
}

#[test]
fn loading_a_library_is_metered_like_a_run() {
    let source = "#!lua name=l\nlocal t = {} for i = 1, 16384 do t[i] = 1 end \
                  for i = 1, 5e4 do t[-i] = 1 t[1 - i] = nil end redis.register_function('f', function() end)";
    let loaded = interpreter(CostModel::Current, LIMIT).load(source.into(), Api::Current, CostModel::Current);
    assert!(matches!(loaded, Err(Failed::OverLimit(Limit::Instructions))), "{loaded:?}");
    let described = "#!lua name=l\nlocal s = ('x'):rep(1e7) for i = 1, 30 do \
                     redis.register_function{function_name = 'f' .. i, callback = function() end, description = s} end";
    let loaded =
        interpreter(CostModel::Current, LIMIT).load(described.into(), Api::Current, CostModel::Current);
    assert!(matches!(loaded.map(drop), Err(Failed::OverLimit(_))));
}

#[test]
fn integers_are_converted_as_by_the_c_library() {
    let script = "return table.concat({0 .. '', -tonumber('0') .. '', -7 .. '', (1e14 - 1) .. '', (1 - 1e14) .. '', \
                  1e14 .. '', 0.5 .. '', 1 / 0 .. '', '007' + 0, '999999999999999' % 1000, '9007199254740993' % 1000, '1e1' + 0, '0x10' + 0}, ' ')";
    let expected = Reply::bulk(b"0 -0 -7 99999999999999 -99999999999999 1e+14 0.5 inf 7 999 992 10 16");
    assert_eq!(run(&mut interpreter(CostModel::Current, LIMIT), script, StateKind::Warm), expected);
}
