//! Charges for long strings and long lists where they are used, in entries of cluster versions 5 to 7.
//!
//! Scripts are [instrumented](crate::bytecode) to call these functions. They find them in their environment: a table
//! that behaves like `_G`, but that no script can refer to.

use std::cell::Cell;
use std::rc::Rc;

use mlua::chunk::ChunkMode;
use mlua::{Function, Lua, RegistryKey, Table, Value};

use crate::bytecode::{COMPARE, CONCAT, Chunk, VARARG};
use crate::run::{PRELUDE, Run};

/// Comparisons are metered once a run has a string of this length.
pub(crate) const LONG_STRING: usize = 1024;
/// Bytes of a concatenation that cost one instruction.
const BYTES_CONCATENATED: u64 = 32;
/// The fixed cost of a concatenation, which often has to format a number.
const PER_CONCAT: u64 = 100;
/// The fixed cost of a metered comparison.
const PER_COMPARE: u64 = 10;

/// The Lua values used for metering during a run.
///
/// Unlike a registry key, a handle takes one of the 8,000 stack slots that also hold the arguments of `redis.call`.
pub(crate) struct Meters {
    /// The environment of scripts and that of libraries.
    pub(crate) environments: [Table; 2],
    compare: Function,
    has_long_string: Cell<bool>,
    /// The default order of `table.sort`.
    pub(crate) less: RegistryKey,
}

impl Meters {
    /// `proxies` are the `_G` of scripts and of libraries.
    pub(crate) fn new(
        lua: &Lua,
        run: &Rc<Run>,
        proxies: [&Table; 2],
        vararg: &Function,
    ) -> mlua::Result<Self> {
        let [for_concat, for_compare] = [(); 2].map(|()| run.clone());
        let concat = lua.create_function(move |lua, result: Value| concat(lua, &for_concat, &result))?;
        let compare = lua.create_function(move |_, operands| compare(&for_compare, &operands))?;
        let environment = |proxy: &Table| {
            let environment = lua.create_table_from([(CONCAT, &concat), (VARARG, vararg)])?;
            environment.raw_set(COMPARE, false)?;
            environment.set_metatable(proxy.metatable()).map(|()| environment)
        };
        let environments = [environment(proxies[0])?, environment(proxies[1])?];
        let less = lua.load("return function(a, b) return a < b end").set_name(PRELUDE).into_function()?;
        let less = instrumented(lua, Chunk::read(&less.dump(false))?)?;
        less.set_environment(environments[0].clone())?;
        Ok(Self { environments, compare, has_long_string: Cell::new(false), less: less.call(())? })
    }

    /// Comparisons are metered only once a run has a long string. Until then they are as fast as without a meter.
    pub(crate) fn meter_comparisons(&self, on: bool) -> mlua::Result<()> {
        if self.has_long_string.replace(on) == on {
            return Ok(());
        }
        let meter = if on { Value::Function(self.compare.clone()) } else { Value::Boolean(false) };
        self.environments.iter().try_for_each(|environment| environment.raw_set(COMPARE, &meter))
    }
}

/// Loads a chunk with calls to the meters in it.
pub(crate) fn instrumented(lua: &Lua, mut chunk: Chunk<'_>) -> mlua::Result<Function> {
    chunk.instrument();
    lua.load(chunk.write()).set_mode(ChunkMode::Binary).into_function()
}

fn concat(lua: &Lua, run: &Run, result: &Value) -> mlua::Result<()> {
    run.charge(PER_CONCAT)?;
    if let Value::String(text) = result {
        let bytes = text.as_bytes().len();
        run.note_concatenated(bytes);
        run.note_string(bytes)?;
        run.charge(bytes as u64 / BYTES_CONCATENATED)?;
    }
    run.collect_if_due(lua)
}

fn compare(run: &Run, operands: &(Value, Value)) -> mlua::Result<()> {
    run.charge(PER_COMPARE)?;
    match operands {
        (Value::String(a), Value::String(b)) => run.charge_scan(a.as_bytes().len().min(b.as_bytes().len())),
        _ => Ok(()),
    }
}
