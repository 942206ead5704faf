//! The same scripts in interpreters of different ages, in the warm state and in fresh ones: same replies, same
//! commands, same counts.

#![allow(clippy::unwrap_used)]

use std::sync::atomic::{AtomicBool, Ordering};

use script::{Aborted, Host, Interpreter, Limits, LogLevel, Reply, StateKind};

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
