//! Properties beyond Redis compatibility: determinism, isolation between scripts, and function libraries.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout)]

use bytes::Bytes;
use script::{
    Aborted, Api, CostModel, Failed, Host, Interpreter, Limits, LogLevel, Reply, Script, StateKind,
};

use crate::support::{StubHost, eval};

fn new() -> Interpreter {
    Interpreter::new(Limits::default()).unwrap()
}

fn run(ours: &mut Interpreter, script: &str) -> Reply {
    eval(ours, script, StateKind::Warm, &mut StubHost::default())
}

fn text(reply: &Reply) -> String {
    format!("{reply:?}")
}

#[test]
fn results_do_not_depend_on_earlier_scripts() {
    let (mut young, mut old) = (new(), new());
    for n in 0..300 {
        run(
            &mut old,
            &format!("local t = {{}} for i = 1, 100 do t[i] = 'x{n}' .. i end tostring(t) return {n}"),
        );
    }
    let scripts = [
        "return tostring({}) .. tostring(print or {}) .. tostring(function() end) .. tostring(coroutine.create(function() end))",
        "return {tostring(redis), tostring(redis.call), tostring(redis)}",
        "return {math.random(1000), math.random(1000), tostring(math.random())}",
        "return {collectgarbage('count'), gcinfo(), tostring(os.clock())}",
        "local t = {} for i = 1, 100 do t['k' .. i * 7] = i end local r = {} for k in pairs(t) do r[#r + 1] = k end return r",
        "return tostring(select(2, pcall(error, {})))",
        "for i = 1, 1e5 do local x = {} end return tostring(os.clock())",
        "return cjson.encode({a = 1, b = 2, c = {1, 2}, d = 'x'})",
        "return cmsgpack.pack({a = 1, b = 2, c = {1, 2}, d = 'x'})",
        "error(setmetatable({}, {}))",
        "error(function() end)",
    ];
    for script in scripts {
        let first = text(&run(&mut young, script));
        let fresh = eval(&mut young, script, StateKind::Fresh, &mut StubHost::default());
        assert_eq!(first, text(&run(&mut old, script)), "{script}");
        assert_eq!(first, text(&fresh), "{script}");
    }
}

#[test]
fn math_random_depends_only_on_the_seed() {
    let draw = |seed, room| {
        let mut host = StubHost { seed, ..StubHost::default() };
        text(&eval(&mut new(), "return {math.random(1e9), math.random(1e9)}", room, &mut host))
    };
    let drawn: std::collections::HashSet<_> = (0..100).map(|seed| draw(seed, StateKind::Warm)).collect();
    assert_eq!(drawn.len(), 100);
    assert_eq!(draw(5, StateKind::Warm), draw(5, StateKind::Fresh));
}

#[test]
fn no_state_leaks_between_scripts() {
    let mut ours = new();
    for script in [
        "cjson.encode_max_depth(1) cjson.encode_number_precision(1) return 1",
        "math.randomseed(77) math.random() return 1",
        "redis.setresp(3) return 1",
        "pcall(function() getmetatable('').__index = nil end) return 1",
        "pcall(rawset, string, 'x', 1) pcall(rawset, getmetatable(''), '__index', nil) return 1",
        "pcall(function() local _, t = pairs(redis) t.call = 1 end) return 1",
        "pcall(table.insert, redis, 1) pcall(table.sort, _G) return 1",
        "KEYS.x = 1 ARGV = nil return 1",
        "KEYS[5] = 1 return 1",
    ] {
        run(&mut ours, script);
    }
    assert_eq!(
        run(&mut ours, "return cjson.encode({{1/3}})"),
        run(&mut new(), "return cjson.encode({{1/3}})")
    );
    assert_eq!(run(&mut ours, "return math.random(1e6)"), run(&mut new(), "return math.random(1e6)"));
    assert_eq!(run(&mut ours, "return true"), Reply::Integer(1));
    assert_eq!(run(&mut ours, "return ('x'):rep(2)"), Reply::bulk(b"xx"));
    assert_eq!(run(&mut ours, "return redis.call('x')"), Reply::OK);
    assert_eq!(run(&mut ours, "return #KEYS + #ARGV"), Reply::Integer(3));
}

#[test]
fn only_old_log_entries_cannot_iterate_over_objects_as_keys() {
    let mut old =
        Interpreter::new(Limits { prices: CostModel::WithoutObjectKeys, ..Limits::default() }).unwrap();
    let mut ours = new();
    for script in [
        "for k in pairs({[{}] = 1}) do end",
        "return next({[function() end] = 1})",
        "return cmsgpack.pack({[{}] = 1})",
        "local raw, t = pairs({}), {[{}] = 1} return raw(t)",
        "local t = {a = 1, [{}] = 1} return next(t, 'a')",
        "table.foreach({[{}] = 1}, function() end)",
        "return {map = {[{}] = 1}}",
        "return {set = {[{}] = 1}}",
    ] {
        assert!(text(&run(&mut old, script)).contains("no order"), "{script}");
        assert!(!run(&mut ours, script).is_error(), "{script}");
    }
    let pair = (Reply::Array(vec![Reply::Integer(1)]), Reply::Integer(2));
    assert_eq!(run(&mut ours, "return {map = {[{1}] = 2}}"), Reply::Map(vec![pair]));
    assert_eq!(run(&mut ours, "return cmsgpack.pack({[{1}] = 2})"), Reply::bulk(b"\x81\x91\x01\x02"));
}

#[test]
fn a_script_that_needs_more_room_gets_the_same_reply_in_a_fresh_state() {
    let mut ours = new();
    let big = "local t = {} for i = 1, 100000 do t[i] = 'value' .. i end return #t";
    let script = Script::parse(Bytes::from_static(big.as_bytes())).unwrap();
    let mut host = StubHost::default();
    assert!(matches!(ours.eval(&script, &[], &[], StateKind::Warm, &mut host), Err(Failed::NeedsRoom)));
    assert_eq!(ours.eval(&script, &[], &[], StateKind::Fresh, &mut host).unwrap(), Reply::Integer(100_000));
    assert_eq!(run(&mut ours, "return 1"), Reply::Integer(1));
    // Garbage is collected during the run.
    let garbage = "for i = 1, 2e6 do local x = {i} end return 1";
    assert_eq!(eval(&mut ours, garbage, StateKind::Fresh, &mut host), Reply::Integer(1));
}

#[test]
fn large_tables_go_through_every_library() {
    let mut ours = new();
    let fill = "local t, m = {}, {} for i = 1, 20000 do t[i] = 'v' .. i m['k' .. i] = {i} end ";
    for (script, expected) in [
        ("return #cjson.encode(t)", Reply::Integer(168_895)),
        ("return #cjson.decode(cjson.encode(t))", Reply::Integer(20_000)),
        ("return cjson.decode(cjson.encode(m)).k20000[1]", Reply::Integer(20_000)),
        ("return #cmsgpack.unpack(cmsgpack.pack(t))", Reply::Integer(20_000)),
        ("return cmsgpack.unpack(cmsgpack.pack(m)).k20000[1]", Reply::Integer(20_000)),
        ("return #table.concat(t)", Reply::Integer(108_894)),
        ("local n = 0 for k in pairs(m) do n = n + 1 end return n", Reply::Integer(20_000)),
        ("table.sort(t) return t[1]", Reply::bulk(b"v1")),
        ("for i = 1, 20000 do tostring({}) end return 1", Reply::Integer(1)),
        (
            "redis.setresp(3) return {map = {a = #t}}",
            Reply::Map(vec![(Reply::bulk(b"a"), Reply::Integer(20_000))]),
        ),
    ] {
        assert_eq!(run(&mut ours, &format!("{fill}{script}")), expected, "{script}");
    }
    let Reply::Array(items) = run(&mut ours, &format!("{fill}return t")) else { panic!("no array") };
    assert_eq!(items.len(), 20_000);
}

struct Refuses;

impl Host for Refuses {
    fn call(&mut self, _: &[&[u8]]) -> Result<Reply, Aborted> {
        Err(Aborted)
    }

    fn may_call(&mut self, _: &[&[u8]]) -> Option<bool> {
        None
    }

    fn seed(&self) -> u64 {
        7
    }

    fn log(&mut self, _: LogLevel, _: &[u8]) {}
}

#[test]
fn an_abort_by_the_host_cannot_be_caught() {
    let mut ours = new();
    for script in [
        "return redis.call('get', 'x')",
        "pcall(redis.call, 'get', 'x') return 1",
        "redis.pcall('get', 'x') return 1",
        "while true do pcall(redis.pcall, 'x') end",
        "coroutine.resume(coroutine.create(function() redis.call('x') end)) return 1",
        "coroutine.wrap(function() pcall(redis.call, 'x') end)() return 1",
    ] {
        let script = Script::parse(Bytes::from_static(script.as_bytes())).unwrap();
        let result = ours.eval(&script, &[], &[], StateKind::Warm, &mut Refuses);
        assert!(matches!(result, Err(Failed::Aborted)), "{result:?}");
    }
    assert_eq!(run(&mut ours, "return 1"), Reply::Integer(1));
}

fn load(code: &str) -> Result<script::Library, String> {
    new().load(Bytes::copy_from_slice(code.as_bytes()), Api::Current, CostModel::Current).map_err(|failed| {
        match failed {
            Failed::Reply(Reply::Error(text)) => text.into_owned(),
            other => format!("{other:?}"),
        }
    })
}

#[test]
fn invalid_libraries_are_rejected_with_redis_errors() {
    for (code, expected) in [
        ("x", "ERR Missing library metadata"),
        ("#!lua", "ERR Invalid library metadata"),
        ("#!lua\nx", "ERR Library name was not given"),
        ("#!lux name=a\nx", "ERR Engine 'lux' not found"),
        ("#!lua name=a foo=1\nx", "ERR Invalid metadata value given: foo=1"),
        ("#!lua name=a\nlocal x = 1", "ERR No functions registered"),
        ("#!lua name=a\nif", "ERR Error compiling function: user_function:2: unexpected symbol near '<eof>'"),
        (
            "#!lua name=a\nredis.call('get', 'x')",
            "ERR Error registering functions: ERR user_function:2: Script attempted to access nonexistent global variable 'call'",
        ),
        (
            "#!lua name=a\nlocal x = string.format('a')",
            "ERR Error registering functions: ERR user_function:2: Script attempted to access nonexistent global variable 'string'",
        ),
        (
            "#!lua name=a\nx=1",
            "ERR Error registering functions: ERR user_function:2: Attempt to modify a readonly table",
        ),
        (
            "#!lua name=a\nredis.register_function(1,2,3)",
            "ERR Error registering functions: ERR wrong number of arguments to redis.register_function",
        ),
        (
            "#!lua name=a\nredis.register_function{function_name='x', callback=function() end, flags={'bad'}}",
            "ERR Error registering functions: ERR unknown flag given",
        ),
        (
            "#!lua name=a\nredis.register_function('x', function() end) redis.register_function('x', function() end)",
            "ERR Error registering functions: ERR Function already exists in the library",
        ),
        ("#!lua name=a\nwhile true do end", "OverLimit(Instructions)"),
    ] {
        assert_eq!(load(code).map(|_| ()).unwrap_err(), expected, "{code}");
    }
}

#[test]
fn functions_see_keys_and_arguments_and_keep_no_state() {
    let code = "#!lua name=lib\nlocal count = 0\n\
        local function helper(x) return x .. '!' end\n\
        redis.register_function('f', function(keys, args) count = count + 1 return {keys[1], helper(args[1]), count} end)\n\
        redis.register_function{function_name='g', callback=function() return redis.call('x') end, flags={'no-writes'}, description='d'}\n\
        redis.register_function('bad', function() return KEYS end)\n\
        redis.register_function('again', function() redis.register_function('q', function() end) end)";
    let library = load(code).unwrap();
    assert_eq!(library.name(), "lib");
    let names: Vec<_> = library.functions().iter().map(|f| (f.name.clone(), f.flags.no_writes)).collect();
    assert_eq!(names[..2], [("f".into(), false), ("g".into(), true)]);
    let mut ours = new();
    for room in [StateKind::Warm, StateKind::Warm, StateKind::Fresh] {
        let mut host = StubHost::default();
        let mut call =
            |function: &[u8]| ours.call_function(&library, function, &[b"k"], &[b"a"], room, &mut host);
        let reply = call(b"f").unwrap();
        assert_eq!(reply, Reply::Array(vec![Reply::bulk(b"k"), Reply::bulk(b"a!"), Reply::Integer(1)]));
        assert_eq!(call(b"g").unwrap(), Reply::OK);
        let bad = format!("{:?}", call(b"bad"));
        assert!(bad.contains("ERR user_function:6: Script attempted to access nonexistent global variable 'KEYS' script: bad, on @user_function:6."), "{bad}");
        let again = format!("{:?}", call(b"again"));
        assert!(again.contains("attempt to call field 'register_function' (a nil value)"), "{again}");
        assert!(format!("{:?}", call(b"nope")).contains("ERR Function not found"));
    }
}

#[test]
fn a_library_without_state_is_not_run_again_for_each_call() {
    let others: String = (0..300)
        .map(|n| format!("redis.register_function('f{n}', function() return helper(LIMIT) end)\n"))
        .collect();
    let library = load(&format!(
        "#!lua name=lib\nlocal LIMIT = 5 * 60\n\
         local function helper(n) local sum = 0 table.foreach({{n, 1}}, function(_, v) sum = sum + v end) return sum end\n\
         redis.register_function{{function_name='g', callback=function() return 1 end, flags={{'no-writes'}}}}\n{others}"
    ))
    .unwrap();
    // Registering the functions alone takes ten times as many.
    let mut ours = Interpreter::new(Limits { instructions: 1000, ..Limits::default() }).unwrap();
    for room in [StateKind::Warm, StateKind::Warm, StateKind::Fresh] {
        let reply = ours.call_function(&library, b"f299", &[], &[], room, &mut StubHost::default());
        assert_eq!(reply.unwrap(), Reply::Integer(301));
    }
}

#[test]
fn no_kind_of_state_lasts_from_call_to_call() {
    for code in [
        "local n = 0 redis.register_function('f', function() n = n + 1 return n end)",
        "local n = 0 redis.register_function('f', function() (function() n = n + 1 end)() return n end)",
        "local t = {n = 0} redis.register_function('f', function() t.n = t.n + 1 return t.n end)",
        "local t redis.register_function('f', function() t.n = t.n + 1 return t.n end) t = {n = 0}",
        "local t = {} local u = t local function add() u[#u + 1] = 1 return #u end \
         redis.register_function('f', function() return add() end)",
        "local function make() local n = 0 return function() n = n + 1 return n end end \
         redis.register_function('f', make())",
        "do local t = {} redis.register_function('f', function() t[#t + 1] = 1 return #t end) end local x = 1",
    ] {
        let (library, mut ours) = (load(&format!("#!lua name=lib\n{code}")).unwrap(), new());
        for _ in 0..3 {
            let reply =
                ours.call_function(&library, b"f", &[], &[], StateKind::Warm, &mut StubHost::default());
            assert_eq!(reply.unwrap(), Reply::Integer(1), "{code}");
        }
    }
}

#[test]
fn metering_changes_no_result_and_no_error_message() {
    let wide = |count| format!("return select('#', 'a' .. ARGV[1]{})", ", 1".repeat(count));
    let mut scripts = vec![
        // More registers, elements and distance between jumps than an instruction has bits for.
        wide(243),
        wide(246),
        format!("local a = ARGV[1] local t = {{{} a .. a}} return {{#t, t[#t]}}", "21,".repeat(26_000)),
        format!("local a, b = 'a' for i = 1, 2 do {} end return b", "b = a .. a ".repeat(30_000)),
    ];
    scripts.extend(
        [
            "local a = 'x' .. ARGV[1]\nlocal b\nreturn a .. b",
            "local a = ARGV[1] .. 'x' local t = {} if a < ARGV[2] or a >= a then return t.x.y end",
            "local function f(...) local a = 1 < #{...} return a, ... end return {f(1, 2, 3)}, nothing",
            "local t = setmetatable({}, {__concat = function() return 7 end, __lt = function() return true end}) \
             return {t .. 'x', t < t, t <= t}",
            "local long, n = ('x'):rep(2000), 0 for i = 1, 9 do if i <= n + 1 and long > 'a' .. i then n = i end end return n",
            "for word in ('a'):gmatch('(') do end",
            "return {pcall(function() return _G['(concat)'] end)}",
            "_G['(compare)'] = false",
        ]
        .map(str::to_owned),
    );
    let [mut legacy, mut instrumented] = [CostModel::Legacy, CostModel::WithoutObjectKeys]
        .map(|prices| Interpreter::new(Limits { prices, ..Limits::default() }).unwrap());
    for script in scripts {
        let expected = run(&mut legacy, &script);
        assert_eq!(run(&mut new(), &script), expected, "{script:.200}");
        assert_eq!(run(&mut instrumented, &script), expected, "{script:.200}");
    }
}

#[test]
fn old_log_entries_see_no_array_metatable() {
    let script = "return type(cjson.decode_array_with_array_mt) .. cjson.encode(setmetatable({}, {__is_cjson_array = true}))";
    for (prices, expected) in [
        (CostModel::Legacy, "nil{}"),
        (CostModel::WithoutArrayMetatable, "nil{}"),
        (CostModel::WithoutObjectKeys, "function[]"),
        (CostModel::Current, "function[]"),
    ] {
        let mut interpreter = Interpreter::new(Limits { prices, ..Limits::default() }).unwrap();
        assert_eq!(run(&mut interpreter, script), Reply::bulk(expected.as_bytes()));
    }
}

#[test]
fn sources_that_would_take_long_to_compile_are_refused() {
    let mut ours = new();
    let chain = format!("return {}a", "a and ".repeat(30_000));
    assert_eq!(run(&mut ours, &chain), Reply::error("ERR the script has too many conditions"));
    let long = format!("return '{}'", "a".repeat(1 << 20));
    assert_eq!(run(&mut ours, &long), Reply::error("ERR the script is longer than 1 MB"));
    let locals = text(&run(&mut ours, &"do local a end ".repeat(40_000)));
    assert!(
        locals.contains("ERR Error compiling script (new function): too many local variables"),
        "{locals}"
    );
    assert_eq!(run(&mut ours, "return 1"), Reply::Integer(1));
}

/// A benchmark: prints the time per call.
#[test]
#[ignore = "manual: a measurement"]
fn time_of_a_small_script() {
    let limiter = "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('expire', KEYS[1], ARGV[1]) end \
        if tonumber(ARGV[2]) < 5 then return 0 end return 1";
    let script = Script::parse(Bytes::from_static(limiter.as_bytes())).unwrap();
    let mut ours = new();
    let mut host = StubHost::default();
    for room in [StateKind::Warm, StateKind::Fresh] {
        let count = if room == StateKind::Warm { 100_000 } else { 500 };
        let start = std::time::Instant::now();
        for _ in 0..count {
            ours.eval(&script, &[b"key"], &[b"10", b"7"], room, &mut host).unwrap();
        }
        println!("{room:?}: {:?}", start.elapsed() / count);
    }
}
