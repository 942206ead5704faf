//! Runs scripts and functions.

use std::collections::HashMap;

use adapter_api::bytes_hash::BytesHash;
use bytes::Bytes;
use mlua::{Function as Chunk, Table, Value};

use crate::convert::{error_reply, raised_reply, to_reply};
use crate::host::HOST;
use crate::run::{Registered, Registrations, Termination};
use crate::sandbox::{Sandbox, compile};
use crate::{
    Aborted, Api, CostModel, Function, Host, Library, Limit, Limits, LogLevel, Reply, Script, bytecode,
    legacy, meters, random,
};

/// Limits of the compiled code cache: entries and source bytes. [`Limits::warm_heap`] bounds it too.
const MAX_CHUNKS: usize = 512;
const MAX_SOURCES: usize = 8 << 20;
/// The bytes of garbage that are worth a collection. With more, it would have left the CPU's caches when it is reused.
const MIN_GARBAGE: usize = 64 << 10;

/// The work that compiling a source may take, in instructions. It is no part of a run, because the code may be cached.
const MAX_COMPILE_WORK: u64 = 150_000_000;

/// Why a run has no result.
#[derive(Debug, thiserror::Error)]
pub enum Failed {
    /// The script raised an error, which becomes the reply. Its earlier writes are kept, as in Redis.
    #[error("{0:?}")]
    Reply(Reply),
    /// The script exceeded a limit, which it cannot catch. The caller must roll it back and reply with this error.
    #[error("{0}")]
    OverLimit(#[from] Limit),
    /// The host aborted the run.
    #[error("the run was given up")]
    Aborted,
    /// The script does not fit the warm state. The caller must roll it back and retry with [`StateKind::Fresh`].
    #[error("the script needs more memory than the warm state gives")]
    NeedsRoom,
    /// Lua itself failed. The caller must roll the script back.
    #[error("ERR the interpreter failed: {0}")]
    Broken(#[from] mlua::Error),
}

impl Failed {
    /// Whether the process itself ran out of memory. Unlike a script limit, that is local to this node.
    pub fn is_out_of_memory(&self) -> bool {
        matches!(self, Self::Broken(mlua::Error::MemoryError(_)))
    }
}

/// Which Lua state a script runs in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateKind {
    /// The state that is reused across scripts: fast, but with a small memory allowance.
    Warm,
    /// A state made for this run alone, with all the memory of [`Limits`].
    Fresh,
}

/// Runs scripts one at a time. It is not `Send`, so each worker thread has its own.
pub struct Interpreter {
    instructions_used: u64,
    limits: Limits,
    /// A warm state for each of the [`CostModel`], once it is needed.
    warm: [Option<Warm>; 4],
}

struct Warm {
    sandbox: Sandbox,
    chunks: HashMap<[u8; 40], CachedCode, BytesHash>,
    /// Bytes of the sources of the chunks.
    sources: usize,
    uses: u64,
    live: usize,
}

/// A compiled chunk.
struct CachedCode {
    code: Code,
    source: usize,
    /// The value of `Warm::uses` at the last use, for LRU eviction.
    used: u64,
}

/// Compiled code.
#[derive(Clone)]
enum Code {
    /// A script, or a library that is run again for each call.
    Chunk(Chunk),
    /// The functions of a library without state, by name.
    Functions(Table),
}

/// The script or function to run.
enum Called<'a> {
    Script(&'a Script),
    Function(&'a Library, &'a [u8]),
}

impl Interpreter {
    /// An interpreter with an empty cache.
    pub fn new(limits: Limits) -> Result<Self, Failed> {
        let mut interpreter = Self { instructions_used: 0, limits, warm: Default::default() };
        interpreter.warm()?;
        Ok(interpreter)
    }

    fn warm(&mut self) -> Result<&mut Warm, Failed> {
        Ok(match &mut self.warm[self.limits.prices as usize] {
            Some(warm) => warm,
            none => none.insert(Warm::new(self.limits.prices)?),
        })
    }

    /// Sets the limits for subsequent runs.
    pub fn limit(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// Whether a script compiles. The error is the reply for the client.
    pub fn compile(&mut self, script: &Script) -> Result<(), Failed> {
        let (called, limits) = (Called::Script(script), self.limits);
        if called.source().len() > limits.source {
            return Warm::new(limits.prices)?.code(&called, &limits).map(|_| ());
        }
        self.warm()?.code(&called, &limits).map(|_| ())
    }

    /// Runs a script.
    pub fn eval(
        &mut self,
        script: &Script,
        keys: &[&[u8]],
        args: &[&[u8]],
        room: StateKind,
        host: &mut dyn Host,
    ) -> Result<Reply, Failed> {
        self.run(&Called::Script(script), keys, args, room, host)
    }

    /// Runs a library function. Unless the library is provably stateless, its top-level code runs again before each
    /// call, so that no node keeps state between calls that another node lacks.
    pub fn call_function(
        &mut self,
        library: &Library,
        function: &[u8],
        keys: &[&[u8]],
        args: &[&[u8]],
        room: StateKind,
        host: &mut dyn Host,
    ) -> Result<Reply, Failed> {
        self.run(&Called::Function(library, function), keys, args, room, host)
    }

    /// Reads and runs a library's code, which registers its functions. Runs in a fresh state, within [`Limits::LOAD`].
    ///
    /// The API is no newer than `newest`. The legacy API is tried first, so that a stored library
    /// registers the same functions as when it was stored.
    pub fn load(&mut self, source: Bytes, newest: Api, prices: CostModel) -> Result<Library, Failed> {
        self.instructions_used = 0;
        match self.load_once(source.clone(), Api::Legacy, prices) {
            Err(Failed::Reply(_)) if newest != Api::Legacy => self.load_once(source, newest, prices),
            loaded => loaded,
        }
    }

    fn load_once(&mut self, source: Bytes, api: Api, prices: CostModel) -> Result<Library, Failed> {
        let mut library = Library::parse(source).map_err(Failed::Reply)?;
        let limits = Limits { prices, ..Limits::LOAD };
        let mut fresh = Warm::with_api(prices, api)?;
        let (chunk, compile_work) = fresh.compile(&Called::Function(&library, b""), &limits)?;
        let registered = fresh.limited(&limits, true, |sandbox| register(sandbox, &chunk));
        self.instructions_used += compile_work + fresh.sandbox.run.take_used();
        let registered = registered?;
        if registered.is_empty() {
            return Err(Failed::Reply(Reply::error("ERR No functions registered")));
        }
        library.functions = registered.into_iter().map(function).collect();
        Ok(library)
    }

    /// The instructions of the last run of a script or function, or of the last load.
    pub fn instructions_used(&self) -> u64 {
        self.instructions_used
    }

    /// Forgets the warm state and everything compiled (SCRIPT FLUSH, FUNCTION FLUSH).
    pub fn reset(&mut self) -> Result<(), Failed> {
        self.warm = Default::default();
        self.warm().map(|_| ())
    }

    fn run(
        &mut self,
        called: &Called<'_>,
        keys: &[&[u8]],
        args: &[&[u8]],
        room: StateKind,
        host: &mut dyn Host,
    ) -> Result<Reply, Failed> {
        let given: usize = keys.iter().chain(args).map(|text| text.len()).sum();
        let limits = self.limits;
        match room {
            // These depend on the request alone, so that they are the same on every node.
            StateKind::Warm if called.source().len() > limits.source || given > limits.room / 4 => {
                Err(Failed::NeedsRoom)
            }
            StateKind::Warm | StateKind::Fresh => {
                let mut fresh =
                    matches!(room, StateKind::Fresh).then(|| Warm::new(limits.prices)).transpose()?;
                let is_fresh = fresh.is_some();
                let state = fresh.as_mut().map_or_else(|| self.warm(), Ok)?;
                state.sandbox.run.take_used();
                let result = state.run(called, keys, args, &limits, is_fresh, host);
                self.instructions_used = state.sandbox.run.take_used();
                result
            }
        }
    }
}

fn function(registered: Registered) -> Function {
    Function {
        name: registered.name.into(),
        flags: registered.flags,
        description: registered.description.map(Into::into),
    }
}

impl Called<'_> {
    fn source(&self) -> &Bytes {
        match self {
            Self::Script(script) => script.body(),
            Self::Function(library, _) => library.source(),
        }
    }

    fn sha(&self) -> &[u8; 40] {
        match self {
            Self::Script(script) => script.sha(),
            Self::Function(library, _) => &library.sha,
        }
    }

    /// The name in errors.
    fn name(&self) -> &[u8] {
        match self {
            Self::Script(script) => script.sha(),
            Self::Function(_, function) => function,
        }
    }
}

impl Code {
    /// A function of a library, with the library's environment in place.
    fn function(&self, sandbox: &Sandbox, name: &[u8]) -> Result<Option<Chunk>, Failed> {
        match self {
            Self::Chunk(chunk) => {
                // Lines that the library logged when it was loaded are not written again.
                let registered = HOST.set(&mut Silent, || register(sandbox, chunk))?;
                Ok(registered.into_iter().find(|f| f.name == name).map(|f| f.callback))
            }
            Self::Functions(functions) => {
                sandbox.lua.set_globals(sandbox.library_env.clone())?;
                Ok(functions.raw_get(sandbox.lua.create_string(name)?)?)
            }
        }
    }
}

impl Warm {
    fn new(prices: CostModel) -> Result<Self, Failed> {
        Self::with_api(prices, prices.into())
    }

    fn with_api(prices: CostModel, api: Api) -> Result<Self, Failed> {
        let sandbox = Sandbox::new(prices, api)?;
        let live = sandbox.lua.used_memory();
        Ok(Self { sandbox, chunks: HashMap::default(), sources: 0, uses: 0, live })
    }

    /// Returns the cached code, compiling it on a miss.
    fn code(&mut self, called: &Called<'_>, limits: &Limits) -> Result<Code, Failed> {
        self.uses += 1;
        if let Some(kept) = self.chunks.get_mut(called.sha()) {
            kept.used = self.uses;
            return Ok(kept.code.clone());
        }
        let (chunk, _) = self.compile(called, limits)?;
        let code = match limits.prices {
            CostModel::Legacy => Code::Chunk(chunk),
            _ => self.prepare(called, chunk)?,
        };
        let source = called.source().len();
        self.make_space(source);
        self.sources += source;
        self.chunks.insert(*called.sha(), CachedCode { code: code.clone(), source, used: self.uses });
        Ok(code)
    }

    /// Instruments a chunk if the cost model needs that, and loads it if it is a library without state.
    fn prepare(&mut self, called: &Called<'_>, mut chunk: Chunk) -> Result<Code, Failed> {
        let dump = chunk.dump(false);
        let bytecode = bytecode::Chunk::read(&dump)?;
        let stays_loaded = matches!(called, Called::Function(..)) && bytecode.is_stateless();
        if legacy::is_instrumented(self.sandbox.run.model) {
            chunk = meters::instrumented(&self.sandbox.lua, bytecode)?;
        }
        if !stays_loaded {
            return Ok(Code::Chunk(chunk));
        }
        // The call is not charged for loading, because another node may already have the library loaded.
        self.limited(&Limits::LOAD, true, |sandbox| {
            let functions = sandbox.lua.create_table()?;
            for function in register(sandbox, &chunk)? {
                functions.raw_set(sandbox.lua.create_string(&function.name)?, function.callback)?;
            }
            Ok(Code::Functions(functions))
        })
    }

    /// Returns the code, and the instructions that Lua has counted for it.
    fn compile(&self, called: &Called<'_>, limits: &Limits) -> Result<(Chunk, u64), Failed> {
        let (code, name, env, what) = match called {
            Called::Script(script) => {
                (script.code(), "@user_script", &self.sandbox.eval_env, "script (new function)")
            }
            Called::Function(library, _) => {
                (library.code(), "@user_function", &self.sandbox.library_env, "function")
            }
        };
        let lua = &self.sandbox.lua;
        lua.set_globals(env.clone())?;
        // Small sources need no limit. A large one is compiled in a fresh state, where the limit is deterministic.
        let source = called.source().len();
        let meter = self.sandbox.run.vm_meter.get();
        if meter.is_some() {
            self.sandbox.set_hook(MAX_COMPILE_WORK)?;
        }
        lua.set_memory_limit(if source > limits.source { lua.used_memory() + limits.memory } else { 0 })?;
        let compiled = compile(lua, code, name.as_bytes());
        let work = meter.map_or(0, |meter| meter.read().instructions);
        lua.remove_hook();
        lua.set_memory_limit(0)?;
        compiled.map(|chunk| (chunk, work)).map_err(|error| match error {
            mlua::Error::MemoryError(_) => Failed::OverLimit(Limit::Memory),
            mlua::Error::SyntaxError { message, .. } => {
                Failed::Reply(error_reply(format!("ERR Error compiling {what}: {message}").as_bytes()))
            }
            other => other.into(),
        })
    }

    fn make_space(&mut self, source: usize) {
        while self.chunks.len() >= MAX_CHUNKS || self.sources + source > MAX_SOURCES {
            let oldest = self.chunks.iter().min_by_key(|(_, kept)| kept.used).map(|(sha, _)| *sha);
            let Some(kept) = oldest.and_then(|sha| self.chunks.remove(&sha)) else { return };
            self.sources -= kept.source;
        }
    }

    fn run(
        &mut self,
        called: &Called<'_>,
        keys: &[&[u8]],
        args: &[&[u8]],
        limits: &Limits,
        fresh: bool,
        host: &mut dyn Host,
    ) -> Result<Reply, Failed> {
        let code = self.code(called, limits)?;
        if !fresh && !self.shrink_to(limits.warm_heap())? {
            return Err(Failed::NeedsRoom);
        }
        let random = random::begin(host.seed());
        self.limited(limits, fresh, |sandbox| {
            sandbox.run.random.set(random);
            let (keys, args) = (strings(sandbox, keys)?, strings(sandbox, args)?);
            HOST.set(host, || match (called, &code) {
                (Called::Script(_), Code::Chunk(chunk)) => {
                    sandbox.lua.set_globals(sandbox.eval_env.clone())?;
                    sandbox.globals.raw_set("KEYS", keys)?;
                    sandbox.globals.raw_set("ARGV", args)?;
                    call(sandbox, chunk, None, called)
                }
                _ => {
                    let found = code.function(sandbox, called.name())?;
                    let found = found.ok_or(Failed::Reply(Reply::error("ERR Function not found")))?;
                    sandbox.show_to_library(&sandbox.function_globals)?;
                    call(sandbox, &found, Some((keys, args)), called)
                }
            })
        })
    }

    /// Runs `body` within limits. If the run was terminated, the reason overrides the result.
    fn limited<T>(
        &mut self,
        limits: &Limits,
        fresh: bool,
        body: impl FnOnce(&Sandbox) -> Result<T, Failed>,
    ) -> Result<T, Failed> {
        let sandbox = &self.sandbox;
        sandbox.run.start(limits, fresh, sandbox.lua.used_memory())?;
        sandbox.set_hook(limits.instructions)?;
        let result = body(sandbox);
        // If this fails, the run is dead.
        let _ = sandbox.run.charge_vm();
        sandbox.lua.set_memory_limit(0)?;
        sandbox.lua.remove_hook();
        let dead = sandbox.run.dead();
        sandbox.run.clear();
        let result = match (dead, result) {
            (Some(death), _) => Err(failed(death)),
            // The memory limit was hit outside the script's own code.
            (None, Err(Failed::Broken(mlua::Error::MemoryError(_)))) => {
                sandbox.run.out_of_memory();
                Err(sandbox.run.dead().map_or(Failed::NeedsRoom, failed))
            }
            (None, result) => result,
        };
        self.collect()?;
        result
    }

    /// Collects garbage once the heap has both tripled and grown by [`MIN_GARBAGE`].
    fn collect(&mut self) -> Result<(), Failed> {
        let is_due = self.sandbox.lua.used_memory() > self.live + MIN_GARBAGE.max(2 * self.live);
        if is_due { self.collect_now() } else { Ok(()) }
    }

    fn collect_now(&mut self) -> Result<(), Failed> {
        let lua = &self.sandbox.lua;
        lua.gc_collect()?;
        lua.gc_stop();
        self.live = lua.used_memory();
        Ok(())
    }

    /// Frees garbage, and the cached code if that leaves little space. Returns whether the heap is within `limit`.
    fn shrink_to(&mut self, limit: usize) -> Result<bool, Failed> {
        if self.sandbox.lua.used_memory() <= limit {
            return Ok(true);
        }
        self.collect_now()?;
        if self.live > limit / 4 * 3 {
            self.chunks.clear();
            self.sources = 0;
            self.collect_now()?;
        }
        Ok(self.live <= limit)
    }
}

fn failed(death: Termination) -> Failed {
    match death {
        Termination::Over(limit) => Failed::OverLimit(limit),
        Termination::NeedsRoom => Failed::NeedsRoom,
        Termination::Aborted => Failed::Aborted,
    }
}

fn strings(sandbox: &Sandbox, texts: &[&[u8]]) -> Result<Table, Failed> {
    let table = sandbox.run.list(&sandbox.lua, texts.len())?;
    for (at, text) in texts.iter().enumerate() {
        sandbox.run.note_string(text.len())?;
        table.raw_set(at + 1, sandbox.lua.create_string(text)?)?;
    }
    Ok(table)
}

fn call(
    sandbox: &Sandbox,
    chunk: &Chunk,
    tables: Option<(Table, Table)>,
    called: &Called<'_>,
) -> Result<Reply, Failed> {
    let chunk = match tables {
        None => chunk.clone(),
        Some((keys, args)) => sandbox.entry.call((chunk, keys, args))?,
    };
    let (is_ok, value) = sandbox.call(&chunk, &sandbox.handler)?;
    if is_ok {
        return match to_reply(&sandbox.lua, &sandbox.run, &value) {
            Err(mlua::Error::RuntimeError(text)) => {
                Err(Failed::Reply(error_reply(format!("ERR {text}").as_bytes())))
            }
            other => Ok(other?),
        };
    }
    // An error that bypassed the handler is either an out-of-memory error or a string.
    let value = sandbox.run.caught(&sandbox.lua, value)?;
    if !legacy::undercharges(sandbox.run.model) {
        // Reading the error's fields can call a metamethod.
        sandbox.lua.set_memory_limit(sandbox.run.ceiling())?;
    }
    Err(Failed::Reply(raised_reply(&value, &String::from_utf8_lossy(called.name()))))
}

/// Runs a library's top-level code and returns the functions that it registers.
fn register(sandbox: &Sandbox, chunk: &Chunk) -> Result<Vec<Registered>, Failed> {
    sandbox.lua.set_globals(sandbox.library_env.clone())?;
    sandbox.show_to_library(&sandbox.load_globals)?;
    *sandbox.run.loading.borrow_mut() = Some(Registrations::default());
    let keep = sandbox.lua.create_function(|_, raised: Value| Ok(raised))?;
    let (is_ok, raised) = sandbox.call(chunk, &keep)?;
    let registered = sandbox.run.loading.borrow_mut().take().unwrap_or_default().functions;
    if is_ok {
        return Ok(registered);
    }
    let raised = sandbox.run.caught(&sandbox.lua, raised)?;
    let text = match &raised {
        Value::Table(table) => table.raw_get("err").unwrap_or(Value::Nil),
        other => other.clone(),
    };
    let text = crate::args::as_text(&text).map_or_else(Vec::new, |text| text.to_vec());
    let code: &[u8] = if matches!(raised, Value::Table(_)) { b"" } else { b"ERR " };
    let text = [b"ERR Error registering functions: ", code, &text].concat();
    Err(Failed::Reply(error_reply(&text)))
}

/// A host that discards log messages and aborts on any command.
struct Silent;

impl Host for Silent {
    fn seed(&self) -> u64 {
        0
    }

    fn call(&mut self, _: &[&[u8]]) -> Result<Reply, Aborted> {
        Err(Aborted)
    }

    fn may_call(&mut self, _: &[&[u8]]) -> Option<bool> {
        None
    }

    fn log(&mut self, _: LogLevel, _: &[u8]) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_cache_evicts_above_its_byte_limit() {
        for (total, cached) in [(MAX_SOURCES - 1, 2), (MAX_SOURCES, 2), (MAX_SOURCES + 1, 1)] {
            let mut interpreter = Interpreter::new(Limits::default()).unwrap();
            let sources = ["return 1", "return 2"];
            interpreter.warm().unwrap().sources = total - sources.concat().len();
            for source in sources {
                interpreter.compile(&Script::parse(source.into()).unwrap()).unwrap();
            }
            assert_eq!(interpreter.warm().unwrap().chunks.len(), cached);
        }
    }
}
