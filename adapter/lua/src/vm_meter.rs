//! Reads the work that `vm_meter.h` counts inside Lua.

use mlua::{Lua, Table};

/// What Lua has counted since the last reading.
pub(crate) struct Reading {
    pub(crate) instructions: u64,
    /// The bytes of the results of `..`.
    pub(crate) concatenated: usize,
    /// Lua has passed the limit, and may have left work unfinished.
    pub(crate) is_stopped: bool,
    pub(crate) is_out_of_memory: bool,
}

/// The gauge: a table whose length is the next reading. Setting the hook starts the count.
pub(crate) struct VmMeter(Table);

impl VmMeter {
    /// Marks the state as current for all C headers: collections then change no table, and strings are hashed whole.
    pub(crate) fn install(lua: &Lua, stock: &Table) -> mlua::Result<Self> {
        let gauge = lua.create_table_from([("limit", 0)])?;
        lua.set_named_registry_value("gauge", &gauge)?;
        stock.get::<mlua::Function>("collectgarbage")?.call::<()>(("setstepmul", 0))?;
        Ok(Self(gauge))
    }

    /// Sets the instructions after which Lua cuts its work short, from the next start.
    pub(crate) fn limit(&self, instructions: u64) -> mlua::Result<()> {
        self.0.raw_set("limit", instructions as f64)
    }

    pub(crate) fn read(&self) -> Reading {
        // Each half has a count, and a flag in its highest bit.
        let bits = self.0.raw_len() as u64;
        let [(instructions, is_stopped), (concatenated, is_out_of_memory)] =
            [bits, bits >> 32].map(|half| (half & 0x7fff_ffff, half & 0x8000_0000 != 0));
        Reading { instructions, concatenated: concatenated as usize, is_stopped, is_out_of_memory }
    }
}
