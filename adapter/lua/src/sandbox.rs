//! Builds the environment of scripts: the globals that Redis exposes, wrapped in read-only proxy tables.

use std::rc::Rc;

use mlua::chunk::ChunkMode;
use mlua::{
    Function, HookTriggers, IntoLuaMulti, Lua, LuaOptions, LuaString, MultiValue, RegistryKey, StdLib, Table,
    Value, VmState,
};

use crate::args::{Args, one, type_name};
use crate::bytecode::Chunk;
use crate::meters::{self, Meters};
use crate::run::{PRELUDE, Run, TICK, without_prelude};
use crate::vm_meter::VmMeter;
use crate::{Api, CostModel, api, bits, json, legacy, msgpack, pack, random, tables, text};

/// A library function.
pub(crate) type Native = fn(&Args<'_>) -> mlua::Result<MultiValue>;

/// A fully initialized Lua state.
pub(crate) struct Sandbox {
    pub(crate) lua: Lua,
    pub(crate) run: Rc<Run>,
    /// Lua's own `xpcall`.
    xpcall: Function,
    /// Converts a raised value into an error table with a source position, as Redis's handler does.
    pub(crate) handler: Function,
    /// The table that backs `_G` in EVAL. KEYS and ARGV are set here.
    pub(crate) globals: Table,
    /// The environment of scripts.
    pub(crate) eval_env: Table,
    /// The environment of libraries. It exposes `load_globals` during loading and `function_globals` during calls.
    pub(crate) library_env: Table,
    pub(crate) load_globals: Table,
    pub(crate) function_globals: Table,
    /// Makes a function of no arguments that calls another with two.
    pub(crate) entry: Function,
}

/// Functions of Lua itself that stay as they are.
const STOCK: &[&str] = &["assert", "error", "ipairs", "rawequal", "select", "type", "_VERSION"];
const STOCK_STRING: &[&str] = &["char", "len"];
const STOCK_COROUTINE: &[&str] = &["running", "status", "yield"];

impl Sandbox {
    pub(crate) fn new(prices: CostModel, api: Api) -> mlua::Result<Self> {
        let libraries = StdLib::STRING | StdLib::TABLE | StdLib::MATH;
        let lua = Lua::new_with(libraries, LuaOptions::new().catch_rust_panics(true))?;
        lua.gc_stop();
        let run = Rc::new(Run::new(prices));
        lua.set_app_data(run.clone());
        let builder = Builder { run, stock: lua.globals(), lua, api };
        builder.build()
    }

    /// Calls Lua's `xpcall` under the memory limit, and returns its first two results. The limit is set only here, because
    /// it forces mlua onto a slow path. Allocations before and after are bounded by the arguments and the result.
    pub(crate) fn call(&self, function: &Function, handler: &Function) -> mlua::Result<(bool, Value)> {
        self.lua.set_memory_limit(self.run.ceiling())?;
        let results = self.xpcall.call((function, handler));
        self.lua.set_memory_limit(0)?;
        results
    }

    /// Selects the globals that libraries see.
    pub(crate) fn show_to_library(&self, globals: &Table) -> mlua::Result<()> {
        match self.library_env.metatable() {
            Some(metatable) => metatable.raw_set("__index", globals),
            None => Ok(()),
        }
    }

    /// Installs the hook that counts instructions. That also restarts the serial numbers of objects, and
    /// Lua's own meter with this limit.
    pub(crate) fn set_hook(&self, limit: u64) -> mlua::Result<()> {
        if let Some(meter) = self.run.vm_meter.get() {
            meter.limit(limit)?;
        }
        let run = self.run.clone();
        self.lua.set_global_hook(HookTriggers::new().every_nth_instruction(TICK as u32), move |lua, _| {
            run.tick(lua)?;
            Ok(VmState::Continue)
        })
    }
}

/// The native stack weight of a library function that calls back into the script. A coroutine weighs 1.
pub(crate) const GUARDED: u32 = 4;
/// Lua's message for excessive nesting.
const C_STACK_OVERFLOW: &str = "C stack overflow";

struct Builder {
    lua: Lua,
    run: Rc<Run>,
    stock: Table,
    api: Api,
}

impl Builder {
    fn build(self) -> mlua::Result<Sandbox> {
        let native = self.natives()?;
        let prelude = self.prelude(&native)?;
        let protect: Function = prelude.get("protect")?;
        let shared = self.shared_globals(&prelude, &protect)?;
        let strings: Table = shared.get("string")?;
        self.set_string_metatable(&protect, &strings)?;
        let globals = self.globals(&shared, &prelude, true)?;
        // Reserve the slots now. Otherwise only the first run would be charged for allocating them.
        globals.raw_set("KEYS", false)?;
        globals.raw_set("ARGV", false)?;
        let function_globals = self.globals(&shared, &prelude, false)?;
        let load_globals = self.load_globals(&prelude)?;
        let mut eval_env = self.environment(&globals, &prelude, &protect)?;
        self.missing(&load_globals, &prelude)?;
        let mut library_env = self.environment(&function_globals, &prelude, &protect)?;
        if !legacy::copies_subject(self.run.model) {
            let (vararg, matches) = self.helpers()?;
            self.run.matches.get_or_init(|| matches);
            if legacy::is_instrumented(self.run.model) {
                let meters = Meters::new(&self.lua, &self.run, [&eval_env, &library_env], &vararg)?;
                [eval_env, library_env] = self.run.meters.get_or_init(|| meters).environments.clone();
            }
        }
        let entry = prelude.get("entry")?;
        let xpcall = self.stock.get("xpcall")?;
        let handler = self.handler()?;
        if !legacy::undercharges(self.run.model) {
            let meter = VmMeter::install(&self.lua, &self.stock)?;
            self.run.vm_meter.get_or_init(|| meter);
        }
        self.lua.gc_collect()?;
        self.lua.gc_stop();
        let Self { lua, run, .. } = self;
        Ok(Sandbox {
            lua,
            run,
            xpcall,
            handler,
            globals,
            eval_env,
            library_env,
            load_globals,
            function_globals,
            entry,
        })
    }

    /// The functions of `meters.lua`.
    fn helpers(&self) -> mlua::Result<(Function, RegistryKey)> {
        let run = self.run.clone();
        let charge = self.lua.create_function(move |_, count: u64| run.charge(count))?;
        let given = (self.stock.get::<Function>("select")?, charge, self.native(text::next_match)?);
        self.lua.load(include_str!("meters.lua")).set_name(PRELUDE).call(given)
    }

    fn native<R>(&self, function: fn(&Args<'_>) -> mlua::Result<R>) -> mlua::Result<Function>
    where
        R: IntoLuaMulti + 'static,
    {
        let run = self.run.clone();
        self.lua.create_function(move |lua, values: MultiValue| {
            let values = values.into_vec();
            Args::new(lua, &run, &values).call(function)
        })
    }

    fn define(&self, table: &Table, functions: &[(&str, Native)]) -> mlua::Result<()> {
        functions.iter().try_for_each(|(name, function)| table.raw_set(*name, self.native(*function)?))
    }

    /// The native functions that the prelude calls.
    fn natives(&self) -> mlua::Result<Table> {
        let native = self.lua.create_table()?;
        let run = self.run.clone();
        let caught = self.lua.create_function(move |lua, value: Value| run.caught(lua, value))?;
        native.raw_set("caught", caught)?;
        let run = self.run.clone();
        let enter = self.lua.create_function(move |lua, ()| {
            if run.enter(1) { Ok(()) } else { Err(run.raise_text(lua, C_STACK_OVERFLOW)) }
        })?;
        native.raw_set("enter", enter)?;
        let run = self.run.clone();
        let leave = self.lua.create_function(move |_, ()| {
            run.leave(1);
            Ok(())
        })?;
        native.raw_set("leave", leave)?;
        let run = self.run.clone();
        native.raw_set("charge", self.lua.create_function(move |_, n: u64| run.charge(n))?)?;
        let run = self.run.clone();
        native
            .raw_set("widen", self.lua.create_function(move |_, values: f64| run.widen(values as usize))?)?;
        let run = self.run.clone();
        let set_proxy = self.lua.create_function(move |_, (proxy, metatable): (Table, Table)| {
            run.proxies.borrow_mut().insert(proxy.to_pointer() as usize);
            proxy.set_metatable(Some(metatable))
        })?;
        native.raw_set("set_proxy", set_proxy)?;
        let functions: &[(&str, Native)] = &[
            ("describe", tables::describe),
            ("lua_function", is_lua_function),
            ("find_next", text::find_next),
            ("load", load_string),
            ("fail_sort", |args| Err(args.run.raise_text(args.lua, text::SORT_ERROR))),
            ("fail_gsub", |args| Err(args.run.raise_text(args.lua, text::bad_replacement(args)))),
            ("concat", tables::FUNCTIONS[0].1),
        ];
        self.define(&native, functions)?;
        Ok(native)
    }

    fn prelude(&self, native: &Table) -> mlua::Result<Table> {
        let keys = legacy::keys(self.run.model).unwrap_or(include_str!("keys.lua"));
        let source = include_str!("prelude.lua").replacen("--[[keys.lua]]", keys, 1);
        let prelude = self.lua.load(source).set_name(PRELUDE).into_function()?;
        prelude.call((native, &self.stock, tables::READ_ONLY, legacy::UNORDERED))
    }

    /// The globals that scripts and functions share.
    fn shared_globals(&self, prelude: &Table, protect: &Function) -> mlua::Result<Table> {
        let globals = self.lua.create_table()?;
        for name in STOCK {
            globals.raw_set(*name, self.stock.raw_get::<Value>(*name)?)?;
        }
        for name in
            ["pcall", "xpcall", "tostring", "getmetatable", "pairs", "next", "load", "unpack", "tonumber"]
        {
            globals.raw_set(name, prelude.get::<Value>(name)?)?;
        }
        let functions: &[(&str, Native)] = &[
            ("rawget", tables::raw_get),
            ("rawset", tables::raw_set),
            ("setmetatable", tables::set_metatable),
            ("loadstring", load_string),
            ("collectgarbage", collect_garbage),
            ("gcinfo", |_| Ok(one(Value::Integer(0)))),
        ];
        self.define(&globals, functions)?;
        for (name, table) in self.libraries(prelude)? {
            globals.raw_set(name, protect.call::<Table>(table)?)?;
        }
        Ok(globals)
    }

    fn libraries(&self, prelude: &Table) -> mlua::Result<Vec<(&'static str, Table)>> {
        let coroutine = self.part("coroutine", STOCK_COROUTINE)?;
        for name in ["create", "resume", "wrap"] {
            coroutine.raw_set(name, prelude.get::<Value>(name)?)?;
        }
        let string = self.part("string", STOCK_STRING)?;
        self.define(&string, text::FUNCTIONS)?;
        string.raw_set("gfind", string.raw_get::<Value>("gmatch")?)?;
        let guarded: Table = prelude.get("guarded")?;
        string.raw_set("gsub", self.guarded(text::gsub, guarded.get("gsub")?)?)?;
        let table = self.lua.create_table()?;
        self.define(&table, tables::FUNCTIONS)?;
        for (name, check) in [
            ("sort", text::check_sort as Native),
            ("foreach", text::check_each),
            ("foreachi", text::check_each),
        ] {
            table.raw_set(name, self.guarded(check, guarded.get(name)?)?)?;
        }
        let math: Table = self.stock.get("math")?;
        self.define(&math, &[("random", random::random), ("randomseed", random::seed)])?;
        let os = self.lua.create_table()?;
        self.define(&os, &[("clock", clock)])?;
        let bit = self.lua.create_table()?;
        self.define(&bit, bits::FUNCTIONS)?;
        let cmsgpack = self.lua.create_table()?;
        self.define(&cmsgpack, msgpack::FUNCTIONS)?;
        msgpack::describe(&cmsgpack)?;
        let structs = self.lua.create_table()?;
        self.define(&structs, pack::FUNCTIONS)?;
        let cjson = self.lua.create_table()?;
        self.define(&cjson, json::FUNCTIONS)?;
        if !legacy::lacks_array_metatable(self.run.model) {
            self.define(&cjson, &[json::ARRAY_METATABLE_SETTING])?;
        }
        json::describe(&cjson)?;
        let new = {
            let cjson = cjson.clone();
            // Settings belong to the run, so all copies of the module share them.
            self.lua.create_function(move |lua, ()| copy(lua, &cjson))?
        };
        cjson.raw_set("new", new)?;
        Ok(vec![
            ("coroutine", coroutine),
            ("string", string),
            ("table", table),
            ("math", math),
            ("os", os),
            ("bit", bit),
            ("cmsgpack", cmsgpack),
            ("struct", structs),
            ("cjson", cjson),
        ])
    }

    fn part(&self, library: &str, names: &[&str]) -> mlua::Result<Table> {
        let (from, to) = (self.stock.get::<Table>(library)?, self.lua.create_table()?);
        for name in names {
            to.raw_set(*name, from.raw_get::<Value>(*name)?)?;
        }
        Ok(to)
    }

    /// Wraps a native function that may need to call back into the script. If it returns `CALL_BACK`, the prelude
    /// function `inner` finishes the call, and its errors are raised again.
    fn guarded(&self, function: Native, inner: Function) -> mlua::Result<Function> {
        let run = self.run.clone();
        self.lua.create_function(move |lua, values: MultiValue| {
            let values = values.into_vec();
            let args = Args::new(lua, &run, &values);
            let results = args.call(function)?;
            if results.front() != Some(&text::CALL_BACK) {
                return Ok(results);
            }
            let arguments: MultiValue = results.into_iter().skip(1).collect();
            if !run.enter(GUARDED) {
                return Err(args.fail(C_STACK_OVERFLOW));
            }
            let called = inner.call(arguments);
            run.leave(GUARDED);
            let mut results: MultiValue = called?;
            match results.pop_front() {
                Some(Value::Boolean(true)) => Ok(results),
                _ => {
                    let raised = run.caught(lua, results.pop_front().unwrap_or(Value::Nil))?;
                    match &raised {
                        // The library's own errors carry the caller's source position.
                        Value::String(text) if text::is_own_error(text) => Err(args.fail(text.as_bytes())),
                        Value::String(text) if without_prelude(&text.as_bytes()).is_some() => {
                            Err(args.fail(without_prelude(&text.as_bytes()).unwrap_or_default()))
                        }
                        _ => Err(run.raise(raised)),
                    }
                }
            }
        })
    }

    fn set_string_metatable(&self, protect: &Function, strings: &Table) -> mlua::Result<()> {
        let seen = self.lua.create_table()?;
        seen.raw_set("__index", strings)?;
        let metatable = self.lua.create_table()?;
        metatable.raw_set("__index", strings)?;
        metatable.raw_set("__metatable", protect.call::<Table>(seen)?)?;
        self.lua.set_type_metatable::<LuaString>(Some(metatable));
        Ok(())
    }

    fn globals(&self, shared: &Table, prelude: &Table, eval: bool) -> mlua::Result<Table> {
        let globals = copy(&self.lua, shared)?;
        let redis = self.lua.create_table()?;
        redis.raw_set("call", self.native(api::call)?)?;
        redis.raw_set("pcall", self.native(api::protected_call)?)?;
        self.define(&redis, api::FUNCTIONS)?;
        if eval {
            self.define(&redis, api::EVAL_FUNCTIONS)?;
        }
        api::set_constants(&redis, self.api, |_| true)?;
        self.expose(&globals, prelude, redis)?;
        Ok(globals)
    }

    /// The globals while a library loads: only `redis`, with `register_function`, `log` and constants.
    fn load_globals(&self, prelude: &Table) -> mlua::Result<Table> {
        let redis = self.lua.create_table()?;
        self.define(&redis, api::LOAD_FUNCTIONS)?;
        api::set_constants(&redis, self.api, |name| !name.starts_with("REPL"))?;
        self.missing(&redis, prelude)?;
        let globals = self.lua.create_table()?;
        self.expose(&globals, prelude, redis)?;
        Ok(globals)
    }

    /// Makes the table `redis` a read-only global, under each of its names.
    fn expose(&self, globals: &Table, prelude: &Table, redis: Table) -> mlua::Result<()> {
        let protected: Table = prelude.get::<Function>("protect")?.call(redis)?;
        self.api.names().iter().try_for_each(|name| globals.raw_set(*name, &protected))
    }

    /// Makes reading a missing field of `table` raise an error.
    fn missing(&self, table: &Table, prelude: &Table) -> mlua::Result<()> {
        let metatable = self.lua.create_table()?;
        metatable.raw_set("__index", prelude.get::<Function>("nonexistent")?)?;
        table.set_metatable(Some(metatable))
    }

    fn environment(&self, globals: &Table, prelude: &Table, protect: &Function) -> mlua::Result<Table> {
        self.missing(globals, prelude)?;
        let proxy: Table = protect.call(globals)?;
        globals.raw_set("_G", &proxy)?;
        Ok(proxy)
    }

    fn handler(&self) -> mlua::Result<Function> {
        let run = self.run.clone();
        self.lua.create_function(move |lua, raised: Value| {
            let raised = run.caught(lua, raised)?;
            let table = match raised {
                Value::Table(table) if run.is_proxy(&table) => return Ok(Value::Table(table)),
                Value::Table(table) => table,
                other => {
                    let table = lua.create_table()?;
                    table.raw_set(
                        "err",
                        lua.create_string([b"ERR ", &*written(lua, &run, &other)?].concat())?,
                    )?;
                    table
                }
            };
            if let Some((source, line)) = place(lua) {
                table.raw_set("source", source)?;
                table.raw_set("line", line)?;
            }
            Ok(Value::Table(table))
        })
    }
}

fn copy(lua: &Lua, table: &Table) -> mlua::Result<Table> {
    let copy = lua.create_table()?;
    table.for_each(|key: Value, value: Value| copy.raw_set(key, value))?;
    Ok(copy)
}

/// `tostring` of a raised value.
fn written(lua: &Lua, run: &Run, value: &Value) -> mlua::Result<Vec<u8>> {
    Ok(match value {
        Value::Nil => b"nil".to_vec(),
        Value::Boolean(b) => b.to_string().into_bytes(),
        Value::LightUserData(_) => b"userdata: (nil)".to_vec(),
        other => match crate::args::as_text(other) {
            Some(text) => text.to_vec(),
            None => format!("{}: 0x{:08x}", type_name(other), run.address(lua, other)?).into_bytes(),
        },
    })
}

/// Where an error was raised: the function at the top, or its caller if that is a library function. The prelude's
/// functions are library functions too.
fn place(lua: &Lua) -> Option<(String, i64)> {
    let mut level = 1;
    let prelude = |level| lua.inspect_stack(level, |frame| frame.source().source.as_deref() == Some(PRELUDE));
    if lua.inspect_stack(level, |frame| frame.source().what == "C")? {
        level += 1;
    }
    while prelude(level)? {
        level += 1;
    }
    // A tail call has no line number, so use the next frame as the best approximation.
    let is =
        |level, what: &str| lua.inspect_stack(level, |frame| frame.source().what == what).unwrap_or(false);
    if is(level, "tail") && !is(level + 1, "C") {
        level += 1;
    }
    lua.inspect_stack(level, |frame| {
        let source = frame.source().source.map(|s| s.into_owned()).unwrap_or_default();
        (source, frame.current_line().map_or(-1, |line| line as i64))
    })
}

fn is_lua_function(args: &Args<'_>) -> mlua::Result<MultiValue> {
    let is = matches!(args.get(1), Value::Function(f) if f.info().what != "C");
    Ok(one(Value::Boolean(is)))
}

/// `os.clock`, derived from the instruction count.
fn clock(args: &Args<'_>) -> mlua::Result<MultiValue> {
    Ok(one(Value::Number((args.run.used() / 1000) as f64 / 200_000.0)))
}

/// `collectgarbage` returns constants, because scripts must not observe or control collection.
fn collect_garbage(args: &Args<'_>) -> mlua::Result<MultiValue> {
    const OPTIONS: &[&str] = &["stop", "restart", "collect", "count", "step", "setpause", "setstepmul"];
    let option = if args.is_none_or_nil(1) { b"collect".to_vec() } else { args.text(1)?.to_vec() };
    match OPTIONS.iter().find(|known| known.as_bytes() == option) {
        None => {
            let option = String::from_utf8_lossy(&option).into_owned();
            Err(args.refuse(1, &format!("invalid option '{option}'")))
        }
        Some(&"step") => Ok(one(Value::Boolean(true))),
        Some(&"count") => Ok(one(Value::Number(32.0))),
        Some(_) => Ok(one(Value::Integer(0))),
    }
}

/// `loadstring`. As in Redis, bytecode is rejected with a syntax error.
fn load_string(args: &Args<'_>) -> mlua::Result<MultiValue> {
    let code = args.text(1)?;
    let name = if args.is_none_or_nil(2) { code.to_vec() } else { args.text(2)?.to_vec() };
    // Compiling a chain of conditions takes quadratic time.
    args.run.charge(10 * code.len() as u64 + (code.len() as u64 / 9).pow(2))?;
    args.run.charge_scan(name.len())?;
    let compiled = compile(args.lua, &code, &name).and_then(|function| {
        if args.run.meters.get().is_none() {
            return Ok(function);
        }
        meters::instrumented(args.lua, Chunk::read(&function.dump(false))?)
    });
    match compiled {
        Ok(function) => Ok(one(Value::Function(function))),
        Err(mlua::Error::SyntaxError { message, .. }) => {
            Ok(MultiValue::from_iter([Value::Nil, args.string(message)?]))
        }
        Err(other) => Err(other),
    }
}

/// Compiles a chunk of text.
pub(crate) fn compile(lua: &Lua, code: &[u8], name: &[u8]) -> mlua::Result<Function> {
    let name = String::from_utf8_lossy(&name[..memchr::memchr(0, name).unwrap_or(name.len())]).into_owned();
    let load = |code: &[u8]| lua.load(code).set_name(&*name).set_mode(ChunkMode::Text).into_function();
    let loaded = match code.first() {
        // A leading space makes Lua treat bytecode as text, which fails to compile.
        Some(&0x1b) => load(&[b" ", code].concat()),
        _ => load(code),
    };
    loaded.map_err(|error| match error {
        // A function exceeds a compiler limit, such as that on local variables or constants.
        mlua::Error::RuntimeError(text) => {
            let message = text.split("\nstack traceback:").next().unwrap_or_default().to_owned();
            mlua::Error::SyntaxError { message, incomplete_input: false }
        }
        other => other,
    })
}
