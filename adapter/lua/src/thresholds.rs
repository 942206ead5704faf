//! Tests the interpreter's limits one below, at and one above their values.

use crate::{
    Aborted, CostModel, Failed, Host, Interpreter, Limits, LogLevel, Reply, Script, StateKind, convert, json,
    msgpack, pack, pattern, run, sandbox, script,
};

/// Replies to each command with as many elements as its name has bytes.
struct ListHost;

impl Host for ListHost {
    fn call(&mut self, args: &[&[u8]]) -> Result<Reply, Aborted> {
        Ok(Reply::Array(vec![Reply::Integer(1); args[0].len()]))
    }

    fn may_call(&mut self, _: &[&[u8]]) -> Option<bool> {
        None
    }

    fn seed(&self) -> u64 {
        0
    }

    fn log(&mut self, _: LogLevel, _: &[u8]) {}
}

fn around(value: usize) -> [usize; 3] {
    [value - 1, value, value + 1]
}

/// Runs `source` with a local `n`. Returns the result as text, which must not depend on the kind of Lua state.
fn eval(limits: Limits, n: usize, source: &str) -> String {
    let nested = "local function nested(n) local t = 1 for _ = 1, n do t = {t} end return t end";
    let script = Script::parse(format!("local n = {n} {nested} {source}").into()).unwrap();
    let mut interpreter = Interpreter::new(limits).unwrap();
    let [warm, fresh] = [StateKind::Warm, StateKind::Fresh]
        .map(|state| format!("{:?}", interpreter.eval(&script, &[], &[], state, &mut ListHost)));
    assert!(warm == fresh || warm == "Err(NeedsRoom)", "{n} in {source}: {warm} and {fresh}");
    fresh
}

#[test]
fn each_limit_accepts_its_value_and_rejects_the_next() {
    let (json_depth, nesting) = (json::MAX_DEPTH as usize, run::MAX_NESTING as usize);
    for (limit, source, error) in [
        (convert::MAX_DEPTH, "return nested(n)", "stack limit"),
        (json_depth, "cjson.encode_max_depth(2 * n) cjson.encode(nested(n))", "excessive nesting"),
        (
            json_depth,
            "cjson.decode_max_depth(2 * n) cjson.decode(('['):rep(n) .. (']'):rep(n))",
            "too many nested",
        ),
        (10, "cjson.encode({[n] = 1})", "excessively sparse"),
        (14, "cjson.encode_number_precision(n)", "expected integer"),
        (msgpack::MAX_NESTING, "assert(cmsgpack.pack(nested(n)):byte(-1) == 1)", "assertion failed"),
        (msgpack::MAX_DEPTH, r"cmsgpack.unpack(('\145'):rep(n) .. '\1')", "stack overflow"),
        // These two check the count before they add a value, so one more fits.
        (msgpack::MAX_RESULTS + 1, r"assert(#{cmsgpack.unpack(('\161a'):rep(n))} == n)", "stack overflow"),
        (pack::MAX_RESULTS + 1, "struct.unpack(('c'):rep(n), ('a'):rep(n))", "stack overflow"),
        (pattern::MAX_DEPTH, "assert(('a'):rep(n):find(('a?'):rep(n)))", "too complex"),
        (5, "string.format('%' .. ('-'):rep(n) .. 'd', 1)", "repeated flags"),
        (99, "string.format('%' .. n .. 'd', 1)", "too long"),
        (99, r"assert(string.format('%s', ('\0'):rep(n)) == '')", "assertion failed"),
        (
            nesting / sandbox::GUARDED as usize,
            "local function f() if n > 0 then n = n - 1 string.gsub('x', 'x', f) end end f()",
            "C stack overflow",
        ),
        (
            nesting,
            "local function f() if n > 0 then n = n - 1 coroutine.wrap(f)() end end f()",
            "C stack overflow",
        ),
    ] {
        for prices in [CostModel::Legacy, CostModel::Current] {
            for n in around(limit) {
                let result = eval(Limits { prices, ..Limits::default() }, n, source);
                let is_right = if n > limit { result.contains(error) } else { !result.contains("Err") };
                assert!(is_right, "{n} in {source}, {prices:?}: {result:.300}");
            }
        }
    }
}

#[test]
fn results_are_correct_around_each_change_of_code_path() {
    let cases: [(&[usize], &str); 7] = [
        (&[json::PART], "return #cjson.encode(('/'):rep(n)) / 2 - 1"),
        (&[pattern::BATCH as usize], "return #('a'):rep(n):match('a*')"),
        (&[crate::prices::Prices::CURRENT.reserved_elements], "return #redis.call(('x'):rep(n))"),
        (&[31, 0xff, 0xffff], "return #copy(('x'):rep(n))"),
        (&[15, 0xffff], "local t = {} for i = 1, n do t[i] = 1 end return #copy(t)"),
        (&[15, 0xffff], "local t = {} for i = 1, n do t[i - 1] = 1 end return #copy(t) + 1"),
        (&[32, 127, 128, 0xff, 1 << 15, 0xffff, 1 << 31, 0xffff_ffff], "return copy(-n) == -n and copy(n)"),
    ];
    let copy = "local function copy(value) return cmsgpack.unpack(cmsgpack.pack(value)) end";
    for (sizes, source) in cases {
        for n in sizes.iter().copied().flat_map(around) {
            assert_eq!(
                eval(Limits::default(), n, &format!("{copy} {source}")),
                format!("Ok(Integer({n}))"),
                "{source}"
            );
        }
    }
}

#[test]
fn old_entries_meter_comparisons_from_the_length_of_a_long_string() {
    let limits = Limits { instructions: 30_000, prices: CostModel::WithoutObjectKeys, ..Limits::default() };
    let source = "local s = ('x'):rep(n) for _ = 1, 1000 do local less = s < s end";
    let over = "Err(OverLimit(Instructions))";
    assert_eq!(around(crate::meters::LONG_STRING).map(|n| eval(limits, n, source)), ["Ok(Null)", over, over]);
}

#[test]
fn bytes_passed_to_the_host_are_limited() {
    let limits = Limits { memory: 4 << 20, ..Limits::default() };
    let source = "local s = ('x'):rep(1e5) while n > 0 do redis.call('', s:sub(1, n)) n = n - #s end";
    let results = around(run::MAX_SENT_FACTOR * limits.memory).map(|n| eval(limits, n, source));
    assert_eq!(results, ["Ok(Null)", "Ok(Null)", "Err(OverLimit(Memory))"]);
}

/// Accepts this much held memory.
struct Tight(usize);

impl Host for Tight {
    fn call(&mut self, _: &[&[u8]]) -> Result<Reply, Aborted> {
        Ok(Reply::OK)
    }

    fn hold(&mut self, bytes: usize) -> Result<(), Aborted> {
        if bytes <= self.0 { Ok(()) } else { Err(Aborted) }
    }

    fn may_call(&mut self, _: &[&[u8]]) -> Option<bool> {
        None
    }

    fn seed(&self) -> u64 {
        0
    }

    fn log(&mut self, _: LogLevel, _: &[u8]) {}
}

#[test]
fn the_host_decides_on_a_heap_beyond_the_memory_that_a_script_owns() {
    let fits = |prices, steps: usize, accepted: usize| {
        // Half of a step is left for everything else.
        let (count, half) = (2 * (run::OWN_MEMORY / run::HELD_STEP + steps) + 1, run::HELD_STEP / 2);
        let source =
            format!("local t, s = {{}}, ('x'):rep({half}) for i = 2, {count} do t[i] = s:sub(i) end");
        let mut interpreter =
            Interpreter::new(Limits { memory: 256 << 20, prices, ..Limits::default() }).unwrap();
        let (script, mut host) = (Script::parse(source.into()).unwrap(), Tight(accepted * run::HELD_STEP));
        match interpreter.eval(&script, &[], &[], StateKind::Fresh, &mut host) {
            Err(Failed::Aborted) => false,
            result => result.map(|_| true).unwrap(),
        }
    };
    let cases = [(0, 0), (1, 0), (1, 1)];
    assert_eq!(cases.map(|(steps, accepted)| fits(CostModel::Current, steps, accepted)), [true, false, true]);
    assert!(fits(CostModel::WithoutObjectKeys, 1, 0));
}

#[test]
fn a_result_that_cannot_fit_beside_the_heap_is_not_built() {
    let run = |megabytes: usize| {
        let source = format!("local a = ('a'):rep(100e6) return #('b'):rep({megabytes}e6)");
        let mut interpreter = Interpreter::new(Limits { memory: 200_000_000, ..Limits::default() }).unwrap();
        // Building it would hold more than this.
        let mut host = Tight(if megabytes < 100 { usize::MAX } else { 70_000_000 });
        let script = Script::parse(source.into()).unwrap();
        format!("{:?}", interpreter.eval(&script, &[], &[], StateKind::Fresh, &mut host))
    };
    assert_eq!([99, 101].map(run), ["Ok(Integer(99000000))", "Err(OverLimit(Memory))"]);
}

#[test]
fn the_number_of_conditions_in_a_source_is_limited() {
    let parses = |n| Script::parse("a = b or c ".repeat(n).into()).is_ok();
    assert_eq!(around(script::MAX_JUMPS).map(parses), [true, true, false]);
}

#[test]
fn a_large_source_or_string_moves_the_run_to_a_fresh_state() {
    let limits = Limits::default();
    let is_moved = |source: String| {
        let (script, mut interpreter) =
            (Script::parse(source.into()).unwrap(), Interpreter::new(limits).unwrap());
        let [warm, fresh] = [StateKind::Warm, StateKind::Fresh]
            .map(|state| interpreter.eval(&script, &[], &[], state, &mut ListHost));
        assert_eq!(fresh.unwrap(), Reply::Null);
        matches!(warm, Err(Failed::NeedsRoom))
    };
    assert_eq!(around(limits.source).map(|n| is_moved(" ".repeat(n))), [false, false, true]);
    assert_eq!(
        around(limits.room / 4).map(|n| is_moved(format!("string.rep('x', {n})"))),
        [false, false, true]
    );
}
