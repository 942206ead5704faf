//! Log entries from before cluster version 5 stop exactly where release 962ff66 stops them.
//!
//! The counts were taken from that release. They include the size of Lua's heap at each collection, so any change
//! to what the old sandbox allocates shows here.

#![allow(clippy::unwrap_used, clippy::panic)]

use script::{Api, CostModel, Failed, Interpreter, Limit, Limits, Script, StateKind};

use crate::support::StubHost;

/// A script, and the smallest instruction limit within which it finishes.
const COUNTS: &[(&str, u64)] = &[
    ("for i = 1, 300 do redis.call('SET', KEYS[1] .. i, i / 4) end return {1, {ok = 'x'}, ARGV}", 201_740),
    ("local s = ('x'):rep(1e5) local n = 0 for i = 1, 5000 do n = n + i end return n", 502_580),
    ("local t = {} for i = 1, 3000 do t[i] = i end for i = 1, 9 do select('#', unpack(t)) end", 33_020),
    (
        "local t = {} for i = 1, 4e4 do t[i % 500 + 1] = {i, 'v' .. i, redis.call('GET', i)} end return t",
        29_868_028,
    ),
    ("local s = '' for i = 1, 3000 do s = s .. i end return s:find('2999', 1, true)", 1_539_098),
    (
        "local t = {} for i = 1, 2000 do table.insert(t, {id = i * 7919 % 2003, name = 'n' .. i}) end \
         table.sort(t, function(a, b) return a.id < b.id end) table.remove(t, 1) table.insert(t, 5, {}) \
         for i = 1, 8 do for _ = 1, 999 do end t = cmsgpack.unpack(cmsgpack.pack(cjson.decode(cjson.encode(t)))) end return #t",
        15_094_546,
    ),
    (
        "local t = {} for word in ('some words '):rep(1500):gmatch('%a+') do t[#t + 1] = word:upper() end \
         table.sort(t) for i = 1, 200 do pcall(error, 'e' .. i) pcall(string.rep) end \
         return table.concat(t, ','):gsub('%u+', string.lower)",
        7_424_801,
    ),
];

/// A function, and the same count.
const LIBRARY: (&str, u64) = (
    "#!lua name=old\nlocal function fill(n) local t = {} for i = 1, n do t[i % 99] = {'v' .. i} end end\n\
     redis.register_function('f', function(keys) fill(1e5) return keys end)",
    2_387_977,
);

fn finishes(instructions: u64, run: impl Fn(&mut Interpreter, StateKind) -> Result<(), Failed>) -> bool {
    let limits = Limits { instructions, memory: 32 << 20, prices: CostModel::Legacy, ..Limits::default() };
    let mut interpreter = Interpreter::new(limits).unwrap();
    let result = match run(&mut interpreter, StateKind::Warm) {
        Err(Failed::NeedsRoom) => run(&mut interpreter, StateKind::Fresh),
        result => result,
    };
    match result {
        Ok(()) => true,
        Err(Failed::OverLimit(Limit::Instructions)) => false,
        Err(other) => panic!("{other:?}"),
    }
}

fn costs(count: u64, name: &str, run: impl Fn(&mut Interpreter, StateKind) -> Result<(), Failed>) {
    assert_eq!([count - 1, count].map(|limit| finishes(limit, &run)), [false, true], "{name}");
}

#[test]
fn old_entries_stop_at_the_same_instruction() {
    for (source, count) in COUNTS {
        let script = Script::parse(source.as_bytes().into()).unwrap();
        costs(*count, source, |interpreter, room| {
            interpreter.eval(&script, &[b"k"], &[b"a", b"b", b"c"], room, &mut StubHost::default()).map(drop)
        });
    }
    let (source, count) = LIBRARY;
    let library = Interpreter::new(Limits::default())
        .unwrap()
        .load(source.into(), Api::Current, CostModel::Legacy)
        .unwrap();
    costs(count, source, |interpreter, room| {
        interpreter.call_function(&library, b"f", &[b"k"], &[], room, &mut StubHost::default()).map(drop)
    });
}

/// The counts were taken from the sandbox of cluster version 7.
#[test]
fn entries_of_version_7_cost_the_same_instructions() {
    let metatables = "local t = {} for i = 1, 4e4 do local o = setmetatable({a = i, b = ('x'):rep(500)}, t) \
                      for k in pairs(o) do t[next(o)] = k end end";
    let sources = COUNTS.iter().map(|(source, _)| *source).chain([metatables]);
    let counts = [222_740, 22_550, 33_020, 32_611_697, 862_909, 12_246_860, 2_677_094, 16_523_305];
    let limits = Limits { memory: 8 << 20, prices: CostModel::WithoutObjectKeys, ..Limits::default() };
    for (source, count) in sources.zip(counts) {
        let (script, mut interpreter) =
            (Script::parse(source.into()).unwrap(), Interpreter::new(limits).unwrap());
        let args: [&[u8]; 3] = [b"a", b"b", b"c"];
        interpreter.eval(&script, &[b"k"], &args, StateKind::Fresh, &mut StubHost::default()).unwrap();
        assert_eq!(interpreter.instructions_used(), count, "{source}");
    }
}

/// The limit depends on how many Lua values the sandbox itself holds.
#[test]
fn a_call_takes_as_many_strings_as_in_that_release() {
    let body = |count: usize| {
        format!("local t = {{}} for i = 1, {count} do t[i] = 'v' .. i end redis.call('x', unpack(t))")
    };
    let interpreter = |prices| Interpreter::new(Limits { prices, ..Limits::LOAD }).unwrap();
    let script = |prices, count| {
        let script = Script::parse(body(count).into()).unwrap();
        interpreter(prices).eval(&script, &[], &[], StateKind::Fresh, &mut StubHost::default())
    };
    let function = |prices, count| {
        let code = format!("#!lua name=l\nredis.register_function('f', function() {} end)", body(count));
        let mut interpreter = interpreter(prices);
        let library = interpreter.load(code.into(), Api::Current, CostModel::Legacy).unwrap();
        interpreter.call_function(&library, b"f", &[], &[], StateKind::Fresh, &mut StubHost::default())
    };
    assert!(script(CostModel::Legacy, 7976).is_ok());
    assert!(matches!(script(CostModel::Legacy, 7977), Err(Failed::OverLimit(Limit::Memory))));
    let most = (7960..8000).rfind(|count| function(CostModel::Legacy, *count).is_ok()).unwrap();
    assert_eq!(
        [script(CostModel::Current, 7976).is_ok(), function(CostModel::Current, most).is_ok()],
        [true; 2]
    );
}
