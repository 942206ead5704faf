//! The `redis` table that scripts use.

use mlua::{Lua, MultiValue, Table, Value};
use smallvec::SmallVec;

use crate::args::{Args, BYTES_PARSED, Text, as_number, as_text, one};
use crate::convert::{command_error, error_table, to_lua};
use crate::host::HOST;
use crate::library::{BAD_NAME, is_name};
use crate::run::{Registered, Termination};
use crate::script::sha1_hex;
use crate::{CostModel, Flags, LogLevel, Reply, legacy, number};

type Results = mlua::Result<MultiValue>;
/// The name and the arguments of a command.
type Texts = SmallVec<Text, 12>;

/// The globals that a script sees. A log entry must be replayed with those under which it was proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Api {
    /// The API of Redis 7.2.
    Legacy,
    /// The API of Redis 7.4, plus Valkey's alias `server` for `redis`.
    Current,
}

impl Api {
    /// `REDIS_VERSION` and `REDIS_VERSION_NUM`.
    fn version(self) -> (&'static str, u32) {
        match self {
            Self::Legacy => ("7.2.0", 0x0007_0200),
            Self::Current => ("7.4.0", 0x0007_0400),
        }
    }

    /// The global names of the `redis` table.
    pub(crate) fn names(self) -> &'static [&'static str] {
        match self {
            Self::Legacy => &["redis"],
            Self::Current => &["redis", "server"],
        }
    }
}

/// The same cluster version selects both the cost model and the API.
impl From<CostModel> for Api {
    fn from(prices: CostModel) -> Self {
        match prices {
            CostModel::Legacy => Self::Legacy,
            CostModel::Current | CostModel::WithoutObjectKeys | CostModel::WithoutArrayMetatable => {
                Self::Current
            }
        }
    }
}

/// The fixed cost of a command call, in instructions.
const COMMAND: u64 = 600;
/// That of writing a line to the log.
const LOG: u64 = 600;
/// That of reading a named argument or a flag of `register_function`.
const FLAG: u64 = 20;

/// The numeric constants of the `redis` table.
fn numbers(api: Api) -> [(&'static str, u32); 10] {
    [
        ("LOG_DEBUG", 0),
        ("LOG_VERBOSE", 1),
        ("LOG_NOTICE", 2),
        ("LOG_WARNING", 3),
        ("REDIS_VERSION_NUM", api.version().1),
        ("REPL_NONE", 0),
        ("REPL_AOF", 1),
        ("REPL_SLAVE", 2),
        ("REPL_REPLICA", 2),
        ("REPL_ALL", 3),
    ]
}

/// Functions of the table besides [`call`] and [`protected_call`], for EVAL and functions.
pub(crate) const FUNCTIONS: &[(&str, crate::sandbox::Native)] = &[
    ("error_reply", error_reply),
    ("status_reply", status_reply),
    ("sha1hex", sha1hex),
    ("log", log),
    ("setresp", set_resp),
    ("set_repl", set_repl),
    ("acl_check_cmd", may_call),
];

/// Functions available to EVAL scripts but not to libraries.
pub(crate) const EVAL_FUNCTIONS: &[(&str, crate::sandbox::Native)] =
    &[("breakpoint", breakpoint), ("debug", nothing), ("replicate_commands", replicate_commands)];

/// Functions available while a library is loading.
pub(crate) const LOAD_FUNCTIONS: &[(&str, crate::sandbox::Native)] =
    &[("register_function", register), ("log", log)];

pub(crate) fn set_constants(table: &Table, api: Api, only: impl Fn(&str) -> bool) -> mlua::Result<()> {
    for (name, value) in numbers(api).iter().filter(|(name, _)| only(name)) {
        table.raw_set(*name, *value)?;
    }
    table.raw_set("REDIS_VERSION", api.version().0)
}

/// An error that is raised as a table, without the position in its text.
fn fail(args: &Args<'_>, text: &str) -> mlua::Error {
    match error_table(args.lua, text.as_bytes()) {
        Ok(table) => args.run.raise(Value::Table(table)),
        Err(error) => error,
    }
}

/// An error table that is returned instead of raised.
fn refusal(lua: &Lua, text: &str) -> Results {
    Ok(one(Value::Table(error_table(lua, text.as_bytes())?)))
}

/// `redis.call`
pub(crate) fn call(args: &Args<'_>) -> mlua::Result<Value> {
    run_command(args)?.map_err(|table| args.run.raise(Value::Table(table)))
}

/// `redis.pcall`
pub(crate) fn protected_call(args: &Args<'_>) -> mlua::Result<Value> {
    Ok(run_command(args)?.unwrap_or_else(Value::Table))
}

/// Runs a command. The inner `Err` is the error table of a failed or invalid call.
fn run_command(args: &Args<'_>) -> mlua::Result<Result<Value, Table>> {
    let mut texts = Texts::new();
    if let Err(text) = command(args, &mut texts) {
        return Ok(Err(error_table(args.lua, text.as_bytes())?));
    }
    let slices: SmallVec<&[u8], 12> = texts.iter().map(|text| &**text).collect();
    args.run.charge(COMMAND)?;
    args.run.send(slices.iter().map(|s| s.len()).sum())?;
    let (reply, work) = HOST.with(|host| (host.call(&slices), host.take_legacy_cost()));
    args.run.charge(work)?;
    match reply {
        Err(crate::Aborted) => Err(args.run.kill(Termination::Aborted)),
        Ok(Reply::Error(text)) => Ok(Err(command_error(args.lua, text.as_bytes())?)),
        Ok(reply) => Ok(Ok(to_lua(args.lua, args.run, reply)?)),
    }
}

fn command(args: &Args<'_>, texts: &mut Texts) -> Result<(), &'static str> {
    if args.count() == 0 {
        return Err("Please specify at least one argument for this redis lib call");
    }
    let text = |value: &Value| match as_number(value) {
        Some(n) => Some(Text::Made(number::command_text(n))),
        None => as_text(value),
    };
    for value in args.all() {
        texts.push(text(value).ok_or("Lua redis lib command arguments must be strings or integers")?);
    }
    Ok(())
}

fn may_call(args: &Args<'_>) -> Results {
    let mut texts = Texts::new();
    command(args, &mut texts).map_err(|text| fail(args, text))?;
    args.run.charge_scan(texts.iter().map(|text| text.len()).sum())?;
    let slices: Vec<&[u8]> = texts.iter().map(|text| &**text).collect();
    match HOST.with(|host| host.may_call(&slices)) {
        Some(may) => Ok(one(Value::Boolean(may))),
        None => Err(fail(args, "Invalid command passed to redis.acl_check_cmd()")),
    }
}

fn error_reply(args: &Args<'_>) -> Results {
    let Value::String(text) = args.get(1) else { return wrong_arguments(args) };
    if args.count() != 1 {
        return wrong_arguments(args);
    }
    let text = text.as_bytes();
    args.run.charge_scan(text.len())?;
    let coded = if text.starts_with(b"-") { text.to_vec() } else { [b"-", &*text].concat() };
    Ok(one(Value::Table(error_table(args.lua, &coded)?)))
}

fn status_reply(args: &Args<'_>) -> Results {
    let Value::String(text) = args.get(1) else { return wrong_arguments(args) };
    if args.count() != 1 {
        return wrong_arguments(args);
    }
    let table = args.lua.create_table()?;
    table.raw_set("ok", text)?;
    Ok(one(Value::Table(table)))
}

fn wrong_arguments(args: &Args<'_>) -> Results {
    refusal(args.lua, "wrong number or type of arguments")
}

fn sha1hex(args: &Args<'_>) -> Results {
    if args.count() != 1 {
        return Err(fail(args, "wrong number of arguments"));
    }
    let text = as_text(args.get(1)).unwrap_or(Text::Made(SmallVec::new()));
    args.run.charge(text.len() as u64 / 2)?;
    args.one_string(sha1_hex(&text))
}

fn log(args: &Args<'_>) -> Results {
    if args.count() < 2 {
        return Err(fail(args, "redis.log() requires two arguments or more."));
    }
    let Some(level) = args.to_number(args.get(1))? else {
        return Err(fail(args, "First argument must be a number (log level)."));
    };
    let level = match number::truncate(level) {
        0 => LogLevel::Debug,
        1 => LogLevel::Verbose,
        2 => LogLevel::Notice,
        3 => LogLevel::Warning,
        _ => return Err(fail(args, "Invalid log level.")),
    };
    let texts: Vec<_> = args.all()[1..].iter().filter_map(as_text).collect();
    let slices: Vec<&[u8]> = texts.iter().map(|text| &**text).collect();
    args.run.send(slices.iter().map(|s| s.len()).sum())?;
    args.run.charge_current(LOG)?;
    let line = slices.join(&b' ');
    // There is no host while a library is loaded.
    if HOST.is_set() {
        HOST.with(|host| host.log(level, &line));
    }
    Ok(MultiValue::new())
}

fn set_resp(args: &Args<'_>) -> Results {
    if args.count() != 1 {
        return Err(fail(args, "redis.setresp() requires one argument."));
    }
    match args.to_number(args.get(1))?.map(number::truncate) {
        Some(2) => args.run.resp3.set(false),
        Some(3) => args.run.resp3.set(true),
        _ => return Err(fail(args, "RESP version must be 2 or 3.")),
    }
    Ok(MultiValue::new())
}

/// Validates its argument but has no effect: the log replicates scripts, not their commands.
fn set_repl(args: &Args<'_>) -> Results {
    if args.count() != 1 {
        return Err(fail(args, "redis.set_repl() requires one argument."));
    }
    let flags = args.to_number(args.get(1))?.map_or(0, number::truncate) as i32;
    if flags & !3 != 0 {
        let text = "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.";
        return Err(fail(args, text));
    }
    Ok(MultiValue::new())
}

fn breakpoint(_: &Args<'_>) -> Results {
    Ok(one(Value::Boolean(false)))
}

fn replicate_commands(_: &Args<'_>) -> Results {
    Ok(one(Value::Boolean(true)))
}

fn nothing(_: &Args<'_>) -> Results {
    Ok(MultiValue::new())
}

fn register(args: &Args<'_>) -> Results {
    if args.run.loading.borrow().is_none() {
        return Err(fail(args, "redis.register_function can only be called on FUNCTION LOAD command"));
    }
    let function = match args.count() {
        1 => named(args),
        2 => positional(args),
        _ => Err("wrong number of arguments to redis.register_function"),
    };
    let function = function.map_err(|text| fail(args, text))?;
    if !legacy::undercharges(args.run.model) {
        args.run.send(function.name.len() + function.description.as_ref().map_or(0, Vec::len))?;
        args.run.charge(function.name.len() as u64 / BYTES_PARSED)?;
    }
    if !is_name(&function.name) {
        return Err(fail(args, BAD_NAME.trim_start_matches("ERR ")));
    }
    let mut loading = args.run.loading.borrow_mut();
    let registered = loading.get_or_insert_default();
    if !registered.names.insert(function.name.clone()) {
        drop(loading);
        return Err(fail(args, "Function already exists in the library"));
    }
    registered.functions.push(function);
    Ok(MultiValue::new())
}

fn positional(args: &Args<'_>) -> Result<Registered, &'static str> {
    let Value::String(name) = args.get(1) else {
        return Err("first argument to redis.register_function must be a string");
    };
    let Value::Function(callback) = args.get(2) else {
        return Err("second argument to redis.register_function must be a function");
    };
    let name = name.as_bytes().to_vec();
    Ok(Registered { name, description: None, flags: Flags::default(), callback: callback.clone() })
}

fn named(args: &Args<'_>) -> Result<Registered, &'static str> {
    let Value::Table(table) = args.get(1) else {
        return Err(
            "calling redis.register_function with a single argument is only applicable to Lua table \
                    (representing named arguments).",
        );
    };
    let (mut name, mut description, mut callback, mut flags) = (None, None, None, Flags::default());
    for entry in table.pairs::<Value, Value>() {
        let (key, value) = entry.map_err(|_| "named arguments could not be read")?;
        let key =
            as_text(&key).ok_or("named argument key given to redis.register_function is not a string")?;
        // A name can be spelled in thousands of cases. If a charge ends the run, its error takes the place of this one.
        let bytes = key.len() + value.as_string().map_or(0, |text| text.as_bytes().len());
        args.run.charge_current(FLAG + bytes as u64 / BYTES_PARSED).map_err(|_| "stopped")?;
        match (&*key.to_ascii_lowercase(), value) {
            (b"function_name", Value::String(text)) => name = Some(text.as_bytes().to_vec()),
            (b"function_name", _) => {
                return Err("function_name argument given to redis.register_function must be a string");
            }
            (b"description", Value::String(text)) => description = Some(text.as_bytes().to_vec()),
            (b"description", _) => {
                return Err("description argument given to redis.register_function must be a string");
            }
            (b"callback", Value::Function(function)) => callback = Some(function),
            (b"callback", _) => {
                return Err("callback argument given to redis.register_function must be a function");
            }
            (b"flags", Value::Table(names)) => {
                flags = read_flags(args, &names).ok_or("unknown flag given")?
            }
            (b"flags", _) => {
                return Err(
                    "flags argument to redis.register_function must be a table representing function \
                            flags",
                );
            }
            _ => return Err("unknown argument given to redis.register_function"),
        }
    }
    let name = name.ok_or("redis.register_function must get a function name argument")?;
    let callback = callback.ok_or("redis.register_function must get a callback argument")?;
    Ok(Registered { name, description, flags, callback })
}

fn read_flags(args: &Args<'_>, names: &Table) -> Option<Flags> {
    let mut flags = Flags::default();
    for at in 1.. {
        args.run.charge_current(FLAG).ok()?;
        match names.raw_get(at).ok()? {
            Value::Nil => break,
            name => flags.set(&as_text(&name)?.to_ascii_lowercase()).then_some(())?,
        }
    }
    Some(flags)
}
