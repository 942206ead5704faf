//! The same scripts in interpreters of different ages, in the warm state and in fresh ones: same replies, same
//! commands, same counts.

#![allow(clippy::unwrap_used)]

use std::sync::atomic::{AtomicBool, Ordering};

use script::{Aborted, Api, CostModel, Host, Interpreter, Limits, LogLevel, Reply, StateKind};

use crate::support::{ScriptGenerator, eval};

/// Records a script's calls. Its replies depend only on the arguments.
#[derive(Default)]
struct Recorder(Vec<Vec<Vec<u8>>>);

impl Host for Recorder {
    fn call(&mut self, args: &[&[u8]]) -> Result<Reply, Aborted> {
        self.0.push(args.iter().map(|arg| arg.to_vec()).collect());
        let size = args.iter().map(|arg| arg.len()).sum::<usize>();
        Ok(match size % 6 {
            0 => Reply::OK,
            1 => Reply::Integer(size as i64),
            2 => Reply::bulk(args[args.len() - 1]),
            3 => Reply::Array(vec![Reply::Null, Reply::Double(0.1), Reply::Boolean(true)]),
            4 => Reply::error("ERR no"),
            _ => Reply::Map(vec![(Reply::bulk(b"a"), Reply::Integer(1)), (Reply::bulk(b"b"), Reply::Null)]),
        })
    }

    fn may_call(&mut self, _: &[&[u8]]) -> Option<bool> {
        Some(true)
    }

    fn seed(&self) -> u64 {
        7
    }

    fn log(&mut self, _: LogLevel, text: &[u8]) {
        self.0.push(vec![text.to_vec()]);
    }
}

/// Expressions that could expose addresses, timing or earlier scripts.
const PLACES: &[&str] = &[
    "(function() local t, r = @V, {} if type(t) ~= 'table' then t = {a = t, b = 1} end \
     for k, v in pairs(t) do r[#r + 1] = tostring(k) .. type(v) end return r end)()",
    "(function() local t = {} for i = 1, 60 do t['k' .. i * @N % 997] = i end for i = 1, 40 do t['k' .. i] = nil end \
     local r = {} for k in pairs(t) do r[#r + 1] = k end return table.concat(r, ' ') end)()",
    "(function() local t = {} for i = 1, 40 do t[i * i % 37] = i end return #t end)()",
    "(function() local t = {} for i = 1, 30 do t[i] = i * @N % 31 end \
     pcall(table.sort, t, function(a, b) return a * b % 3 == 1 end) return t end)()",
    "tostring({}) .. tostring(print) .. tostring(function() end) .. tostring(string.rep) .. tostring(@V)",
    "(function() local t = {} local m = {__index = function(_, k) return k end} \
     for i = 1, 50 do t[i] = setmetatable({}, m)[@N] end return t end)()",
    "{collectgarbage('count'), gcinfo(), math.random(), math.random(100), #string.dump(function() return @N end)}",
    "{pcall(error, @V)}",
    "{pcall(string.rep, @V)}",
    "{pcall(function() local x = @V .. {} end)}",
    "{pcall(function() redis.call('x', @V) end)}",
    "{redis.pcall('y', @V), redis.setresp(3), redis.pcall('map', 'z')}",
    "coroutine.wrap(function(...) local a = coroutine.yield(@V) return tostring(a) end)()",
    "(function() cjson.encode_number_precision(3) return cjson.encode({@V, @N / 3}) end)()",
    "(function() local s = '' for i = 1, 300 do s = s .. i end return redis.sha1hex(s) end)()",
    "(function() local t = {} for i = 1, 3000 do t[i] = {i} end return #t end)()",
    "(function() local t = setmetatable({}, {__mode = 'k'}) t[{}] = 1 return collectgarbage() end)()",
    "(function() KEYS[1] = @V ARGV = {} return #KEYS end)()",
    "{string.byte(('x'):rep(2000), 1, -1)}",
];

fn script(maker: &mut ScriptGenerator) -> String {
    let place = maker.pick(PLACES).replace("@V", &maker.value(2)).replace("@N", &maker.number());
    let other = maker.expression(1);
    // `os.clock` exposes any difference in the instruction count.
    format!(
        "local a, b = {{pcall(function() return {place} end)}}, {{pcall(function() return {other} end)}} \
         redis.log(1, tostring(os.clock())) return {{a, b}}"
    )
}

fn run(ours: &mut Interpreter, script: &str, room: StateKind) -> (String, Vec<Vec<Vec<u8>>>) {
    let mut host = Recorder::default();
    let reply = format!("{:?}", eval(ours, script, room, &mut host));
    (reply, host.0)
}

/// Rust can hold only a limited number of Lua values. Exceeding it must not panic, which would abort the process.
#[test]
#[ignore = "make test-all: slow"]
fn calls_near_the_lua_stack_limit_do_not_panic() {
    static PANICKED: AtomicBool = AtomicBool::new(false);
    std::panic::set_hook(Box::new(|_| PANICKED.store(true, Ordering::Relaxed)));
    let mut old = Interpreter::new(Limits::default()).unwrap();
    for n in 0..600 {
        run(&mut old, &format!("return {n}"), StateKind::Warm);
    }
    let calls = [
        "redis.call('x', unpack(t))",
        "redis.pcall(unpack(t))",
        "struct.pack(('s'):rep(8000), unpack(t))",
        "cmsgpack.pack(unpack(t))",
        "select('#', cmsgpack.unpack(cmsgpack.pack(unpack(t))))",
        "setmetatable({}, {}, unpack(t))",
        "rawset({}, 1, 2, unpack(t))",
        "string.format(('%s'):rep(8000), unpack(t))",
        "table.insert({}, 1, unpack(t))",
        "(('x'):gsub('x', function() return redis.call('x', unpack(t)) end))",
    ];
    for (at, call) in calls.iter().enumerate() {
        for count in [7000, 7400, 7900, 7960, 7980, 7990 + at] {
            let fill = format!("local t = {{}} for i = 1, {count} do t[i] = 'v' .. i end");
            let script = format!("{fill} return {{pcall(function() return {call} end)}}");
            let expected = run(&mut old, &script, StateKind::Warm);
            assert!(!PANICKED.load(Ordering::Relaxed), "{count}: {call}");
            assert_eq!(run(&mut old, &script, StateKind::Fresh), expected, "{count}: {call}");
        }
    }
}

/// Scripts whose results would depend on addresses, or on what the state has run before.
const EXPOSING: &[&str] = &[
    "local t, objects, order = {}, {}, {} for i = 1, 8 do objects[i] = {} t[objects[i]] = i end \
     for i = 1, 8 do t['k' .. i] = i end for i = 1, 8 do t[objects[i]] = nil end \
     for k in pairs(t) do order[#order + 1] = k end return {order, cjson.encode(t), cmsgpack.pack(t), {map = t}}",
    "local t, order = {[cjson.null] = 0, [string] = 1, [string.len] = 2, [pcall] = 3, [redis.call] = 4}, {} \
     for i = 5, 40 do pcall(string.rep) setmetatable({}, {}) t[{}], t[function() end] = i, -i \
     t[coroutine.create(function() end)] = 100 * i end \
     for k, v in next, t do order[#order + 1] = tostring(k) .. v end return {order, cmsgpack.pack(t)}",
    "local lengths = {} for n = 1, 60 do local t = {} \
     for i = 1, n do local key = {} t[key] = 1 t[i * 7 % 13 + 1] = i t[key], t[i % 5 + 1] = nil end \
     lengths[n] = {#t, select('#', unpack(t))} end return lengths",
    "for _ = 1, 200 do end return next(string, 'len') and 1",
    "local depth local function f(n) depth = n f(n + 1) end pcall(f, 1) return depth",
];

#[test]
fn neither_addresses_nor_earlier_runs_change_a_result_or_a_count() {
    // Each interpreter stays alive, so that the next one has other addresses.
    let mut all: Vec<_> = (0..4).map(|_| Interpreter::new(Limits::default()).unwrap()).collect();
    // With this much cached code, one of them collects rarely.
    for n in 0..50 {
        run(&mut all[3], &format!("return #'{n}{}'", "x".repeat(60_000)), StateKind::Warm);
    }
    for source in EXPOSING {
        let script =
            format!("local result = (function() {source} end)() for _ = 1, 700 do end return result");
        let mut outcomes = Vec::new();
        for (age, ours) in all.iter_mut().enumerate() {
            for room in [StateKind::Fresh].into_iter().chain(vec![StateKind::Warm; 1 + age]) {
                outcomes.push((run(ours, &script, room).0, ours.instructions_used()));
            }
        }
        assert!(!outcomes[0].0.starts_with("Error"), "{source}: {outcomes:?}");
        outcomes.dedup();
        assert_eq!(outcomes.len(), 1, "{source}: {outcomes:?}");
    }
}

#[test]
fn a_loaded_library_hashes_its_functions_like_a_new_one() {
    let code = "#!lua name=l\nlocal function a() end local function b() end local function c() end \
                redis.register_function('f', function() \
                return cmsgpack.pack({[a] = 1, [b] = 2, [c] = 3, [{}] = 4, [{}] = 5, x = 6}) end)";
    let mut ours = Interpreter::new(Limits::default()).unwrap();
    let library = ours.load(code.into(), Api::Current, CostModel::Current).unwrap();
    run(&mut ours, EXPOSING[0], StateKind::Warm);
    let replies = [StateKind::Fresh, StateKind::Warm, StateKind::Warm]
        .map(|room| ours.call_function(&library, b"f", &[], &[], room, &mut Recorder::default()).unwrap());
    assert!(replies.iter().all(|reply| *reply == replies[0]), "{replies:?}");
}

#[test]
fn a_collection_changes_no_table() {
    let script = |garbage: usize| {
        format!(
            "local t, weak, order = {{}}, setmetatable({{{{}}, [{{}}] = 1}}, {{__mode = 'kv'}}), {{}} \
             for i = 1, 60 do t['k' .. i] = i end for i = 1, 50 do t['k' .. i] = nil end \
             for i = 1, {garbage} do local s = ('x'):rep(1e6 + i) end \
             for i = 50, 1, -1 do order[#order + 1] = pcall(next, t, 'k' .. i) t['k' .. i] = i end \
             for _, v in pairs(t) do order[#order + 1] = v end return {{order, cmsgpack.pack(weak)}}"
        )
    };
    let mut ours = Interpreter::new(Limits { memory: 8 << 20, ..Limits::default() }).unwrap();
    let [without, with] = [0, 12].map(|garbage| run(&mut ours, &script(garbage), StateKind::Fresh).0);
    assert!(with.starts_with("Array"), "{with}");
    assert_eq!(with, without);
}

/// Cached constants and uncollected garbage are strings that a run in the warm state need not allocate.
#[test]
fn interned_strings_do_not_change_the_count_of_instructions() {
    let limits = Limits { memory: 8 << 20, ..Limits::default() };
    let mut old = Interpreter::new(limits).unwrap();
    let tail = "x".repeat(60_000);
    for n in 1..=100 {
        run(&mut old, &format!("return #'{n}{tail}'"), StateKind::Warm);
    }
    let script = "local tail = ('x'):rep(60000) for n = 1, 100 do local s = n .. tail end \
                  for _ = 1, 9000 do local t = {} end";
    let counts = [&mut old, &mut Interpreter::new(limits).unwrap()].map(|ours| {
        assert_eq!(run(ours, script, StateKind::Warm).0, "Null");
        ours.instructions_used()
    });
    assert_eq!(counts[0], counts[1]);
}

#[test]
fn random_scripts_behave_the_same_in_old_new_and_fresh_states() {
    let limits = Limits::default();
    let mut old = Interpreter::new(limits).unwrap();
    let mut young = Interpreter::new(limits).unwrap();
    let mut maker = ScriptGenerator(20_261_218);
    for count in 0..1000 {
        let script = script(&mut maker);
        // Some scripts hit the instruction limit at a random point.
        let instructions =
            if count % 3 == 0 { 500 + maker.below(20_000) as u64 } else { limits.instructions };
        if count % 40 == 0 {
            young = Interpreter::new(limits).unwrap();
        }
        old.limit(Limits { instructions, ..limits });
        young.limit(Limits { instructions, ..limits });
        let expected = run(&mut old, &script, StateKind::Warm);
        assert_eq!(run(&mut young, &script, StateKind::Warm), expected, "{script}");
        if count % 5 == 0 {
            assert_eq!(run(&mut young, &script, StateKind::Fresh), expected, "fresh: {script}");
        }
    }
}
