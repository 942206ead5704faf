//! Instruction and memory accounting, and other state that is reset for each run of a script.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::HashSet;

use mlua::{Function, Lua, Table, Value};

use crate::host::HOST;
use crate::json::Config;
use crate::meters::Meters;
use crate::prices::Prices;
use crate::{CostModel, Limit, Limits, legacy};

/// VM instructions between checks of the limits.
pub(crate) const TICK: u64 = 1000;
/// What raising an error from a library function costs: mlua makes a traceback.
const RAISE: u64 = 4000;
/// Bytes of a string that cost one instruction when they are copied or compared.
const BYTES_PER_INSTRUCTION: u64 = 16;
const BYTES_CONCATENATED: u64 = 32;

/// Comparisons are metered once a run has a string of this length.
pub(crate) const LONG_STRING: usize = 1024;

/// Bytes of Lua memory that cost one instruction when they survive a collection.
const BYTES_COLLECTED: u64 = 4;

/// The memory that a script has to itself. The rest is [reported](crate::Host::hold), in multiples of [`HELD_STEP`].
pub(crate) const OWN_MEMORY: usize = 64 << 20;
pub(crate) const HELD_STEP: usize = 1 << 20;

/// The limit on bytes passed to commands and `redis.log`, as a multiple of the memory limit.
pub(crate) const MAX_SENT_FACTOR: usize = 4;

/// The limit on nested calls from native code into Lua. Lua's own limit neither spans coroutines nor accounts for the
/// size of Rust's frames.
pub(crate) const MAX_NESTING: u32 = 120;

/// Why a run was terminated. Scripts cannot catch this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Termination {
    Over(Limit),
    NeedsRoom,
    Aborted,
}

/// Propagates a Lua error or a termination through mlua. The error value is stored in [`Run::thrown`].
#[derive(Debug, thiserror::Error)]
#[error("raised by a script")]
pub(crate) struct Thrown;

/// A function that a library has registered.
pub(crate) struct Registered {
    pub(crate) name: Vec<u8>,
    pub(crate) description: Option<Vec<u8>>,
    pub(crate) flags: crate::Flags,
    pub(crate) callback: Function,
}

/// The state of one run, shared by the callbacks of one Lua state.
#[derive(Default)]
pub(crate) struct Run {
    pub(crate) model: CostModel,
    pub(crate) prices: Prices,
    /// Not set under legacy prices.
    pub(crate) meters: OnceCell<Meters>,
    has_long_string: Cell<bool>,
    /// String bytes charged since the last memory check. Their allocation is not charged again.
    paid: Cell<usize>,
    /// All other allocated bytes. Collection time depends on these, and hardly at all on string contents.
    structure: Cell<usize>,
    used: Cell<u64>,
    limit: Cell<u64>,
    dead: Cell<Option<Termination>>,
    pub(crate) thrown: RefCell<Option<Value>>,
    /// Whether replies are seen with RESP3's types.
    pub(crate) resp3: Cell<bool>,
    pub(crate) random: Cell<u64>,
    pub(crate) json: RefCell<Config>,
    /// Maps objects to deterministic substitutes for their addresses. The table keeps them alive, so no address is
    /// reused.
    addresses: RefCell<Option<Table>>,
    addressed: Cell<usize>,
    /// Filled while a library is loaded; `None` otherwise.
    pub(crate) loading: RefCell<Option<Vec<Registered>>>,
    /// Addresses of the read-only tables that scripts see.
    pub(crate) proxies: RefCell<HashSet<usize>>,
    fresh: Cell<bool>,
    base: Cell<usize>,
    memory: Cell<usize>,
    collect_at: Cell<usize>,
    seen: Cell<usize>,
    allocated: Cell<usize>,
    free_bytes: Cell<usize>,
    uncharged: Cell<usize>,
    /// The growth of the heap, at the last check.
    heap: Cell<usize>,
    /// The bytes that the host knows to be held.
    held: Cell<usize>,
    surcharge: legacy::Surcharge,
    nesting: Cell<u32>,
    metatables: legacy::Metatables,
    sent: Cell<usize>,
    most_sent: Cell<usize>,
}

impl Run {
    pub(crate) fn new(model: CostModel) -> Self {
        Self {
            model,
            prices: legacy::prices(model),
            surcharge: legacy::Surcharge::new(model),
            ..Self::default()
        }
    }

    /// Starts a run. `base`: bytes that Lua uses now.
    pub(crate) fn start(&self, limits: &Limits, fresh: bool, base: usize) -> mlua::Result<()> {
        self.clear();
        self.paid.set(0);
        self.structure.set(base);
        self.used.set(0);
        self.limit.set(limits.instructions);
        self.dead.set(None);
        self.resp3.set(false);
        self.random.set(0);
        *self.json.borrow_mut() = Config::default();
        self.fresh.set(fresh);
        self.base.set(base);
        self.memory.set(if fresh { limits.memory } else { limits.room });
        // A run that fits the warm state must not pay for a collection in a fresh one.
        self.collect_at.set(base + legacy::first_collection(limits).unwrap_or(limits.uncharged()));
        self.uncharged.set(limits.uncharged());
        self.heap.set(0);
        self.held.set(0);
        self.seen.set(base);
        self.allocated.set(0);
        self.free_bytes.set(2 * limits.room);
        self.surcharge.reset();
        self.nesting.set(0);
        self.sent.set(0);
        self.most_sent.set(MAX_SENT_FACTOR * limits.memory);
        self.set_has_long_string(false)
    }

    fn set_has_long_string(&self, has: bool) -> mlua::Result<()> {
        match self.meters.get() {
            Some(meters) if self.has_long_string.replace(has) != has => meters.meter_comparisons(has),
            _ => Ok(()),
        }
    }

    /// Notes a string that the script can access. A long one turns on metering of comparisons.
    pub(crate) fn note_string(&self, bytes: usize) -> mlua::Result<()> {
        if bytes < LONG_STRING { Ok(()) } else { self.set_has_long_string(true) }
    }

    /// Releases the run's Lua values.
    pub(crate) fn clear(&self) {
        self.thrown.borrow_mut().take();
        self.addresses.borrow_mut().take();
        self.metatables.clear();
        self.addressed.set(0);
        self.loading.borrow_mut().take();
    }

    /// Bytes that Lua may use in this run.
    pub(crate) fn ceiling(&self) -> usize {
        self.base.get() + self.memory.get()
    }

    pub(crate) fn dead(&self) -> Option<Termination> {
        self.dead.get()
    }

    /// Returns and resets the count of instructions, between runs.
    pub(crate) fn take_used(&self) -> u64 {
        self.used.take()
    }

    /// Instructions used so far.
    pub(crate) fn used(&self) -> u64 {
        self.used.get()
    }

    /// Terminates the run. The first reason is kept.
    pub(crate) fn kill(&self, death: Termination) -> mlua::Error {
        if self.dead.get().is_none() {
            self.dead.set(Some(death));
        }
        mlua::Error::external(Thrown)
    }

    /// Terminates the run for lack of memory. In the warm state, this requests a retry in a fresh one.
    pub(crate) fn out_of_memory(&self) -> mlua::Error {
        self.kill(if self.fresh.get() { Termination::Over(Limit::Memory) } else { Termination::NeedsRoom })
    }

    /// Charges instructions, and terminates the run if that exceeds its limit.
    pub(crate) fn charge(&self, instructions: u64) -> mlua::Result<()> {
        if self.dead.get().is_some() {
            return Err(mlua::Error::external(Thrown));
        }
        let used = self.used.get().saturating_add(instructions);
        self.used.set(used);
        if used > self.limit.get() {
            return Err(self.kill(Termination::Over(Limit::Instructions)));
        }
        Ok(())
    }

    pub(crate) fn charge_call(&self) -> mlua::Result<()> {
        self.charge(self.prices.call)
    }

    /// Charges and runs a library function that does not call back into the script.
    ///
    /// While Lua has a memory limit, mlua makes each of its operations a protected call that allocates two closures.
    /// So the limit is checked afterwards instead. A function whose allocations are not bounded by
    /// [`check_fits`](Self::check_fits) calls [`check_memory`](Self::check_memory) as it goes.
    pub(crate) fn native<T>(&self, lua: &Lua, function: impl FnOnce() -> mlua::Result<T>) -> mlua::Result<T> {
        self.charge_call()?;
        if legacy::checks_memory_in_allocator(self.model) {
            return function();
        }
        self.collect_if_due(lua)?;
        let limit = lua.set_memory_limit(0)?;
        let result = function();
        lua.set_memory_limit(limit)?;
        self.check_memory(lua)?;
        result
    }

    /// Ends the run if Lua uses more memory than it may.
    pub(crate) fn check_memory(&self, lua: &Lua) -> mlua::Result<()> {
        let used = lua.used_memory();
        if used > self.ceiling() && !legacy::checks_memory_in_allocator(self.model) {
            return Err(self.out_of_memory());
        }
        self.report_heap(used)
    }

    fn report_heap(&self, used: usize) -> mlua::Result<()> {
        self.heap.set(used.saturating_sub(self.base.get()));
        self.report(0)
    }

    /// Tells the host how much is held beyond [`OWN_MEMORY`], if that has changed. A result exists twice: it is built
    /// outside the heap, and then copied.
    fn report(&self, result: usize) -> mlua::Result<()> {
        let bytes = self.heap.get().saturating_sub(OWN_MEMORY) + 2 * result.saturating_sub(OWN_MEMORY);
        let bytes = bytes - bytes % HELD_STEP;
        if self.held.replace(bytes) == bytes || legacy::has_small_heap(self.model) {
            return Ok(());
        }
        HOST.with(|host| host.hold(bytes)).map_err(|_| self.kill(Termination::Aborted))
    }

    /// Counts bytes that are read and not kept.
    pub(crate) fn charge_scan(&self, bytes: usize) -> mlua::Result<()> {
        self.charge(bytes as u64 / self.prices.scanned_bytes)
    }

    /// An empty table for a list of this length, in the layout that appending the elements would give it.
    pub(crate) fn list(&self, lua: &Lua, length: usize) -> mlua::Result<Table> {
        let capacity = length.min(self.prices.reserved_elements);
        lua.create_table_with_capacity(if capacity == 0 { 0 } else { capacity.next_power_of_two() }, 0)
    }

    /// Counts work on the bytes of a string. A very long one sends the run to a fresh state.
    pub(crate) fn charge_bytes(&self, bytes: usize) -> mlua::Result<()> {
        if bytes > self.free_bytes.get() / 8 && !self.fresh.get() {
            return Err(self.out_of_memory());
        }
        if !self.surcharge.covers_string(bytes) {
            self.paid.set(self.paid.get().saturating_add(bytes));
            self.note_string(bytes)?;
        }
        self.charge(bytes as u64 / BYTES_PER_INSTRUCTION)
    }

    /// Counts the result of `..`, which Lua has built in a buffer and then copied.
    pub(crate) fn charge_concat(&self, bytes: usize) -> mlua::Result<()> {
        self.paid.set(self.paid.get().saturating_add(2 * bytes));
        self.note_string(bytes)?;
        self.charge(bytes as u64 / BYTES_CONCATENATED)
    }

    /// Counts a list of values that a script gets at once, and can pass on in one instruction.
    pub(crate) fn widen(&self, values: usize) -> mlua::Result<()> {
        self.surcharge.note_list(values);
        self.charge(values as u64)
    }

    /// Counts bytes passed to the host. They have their own limit, because the host buffers writes and a script can
    /// pass one string many times.
    pub(crate) fn send(&self, bytes: usize) -> mlua::Result<()> {
        self.charge_bytes(bytes)?;
        let sent = self.sent.get().saturating_add(bytes);
        self.sent.set(sent);
        if sent > self.most_sent.get() { Err(self.kill(Termination::Over(Limit::Memory))) } else { Ok(()) }
    }

    /// Reserves `weight` units of native stack for a callback into Lua. Returns false if too few are left.
    pub(crate) fn enter(&self, weight: u32) -> bool {
        let fits = self.nesting.get() + weight <= MAX_NESTING;
        if fits {
            self.nesting.set(self.nesting.get() + weight);
        }
        fits
    }

    pub(crate) fn leave(&self, weight: u32) {
        self.nesting.set(self.nesting.get().saturating_sub(weight));
    }

    /// Terminates the run if a string of this size would not fit into its heap. The caller charges for the bytes.
    pub(crate) fn check_fits(&self, bytes: usize) -> mlua::Result<()> {
        if bytes.saturating_add(self.heap.get()) > self.memory.get() && !legacy::has_small_heap(self.model) {
            return Err(self.out_of_memory());
        }
        self.check_reply(bytes)
    }

    /// The same for a reply, which stays outside the heap.
    pub(crate) fn check_reply(&self, bytes: usize) -> mlua::Result<()> {
        if bytes > self.memory.get() { Err(self.out_of_memory()) } else { self.report(bytes) }
    }

    /// Checks and charges for a string before it is allocated.
    pub(crate) fn check_size(&self, bytes: usize) -> mlua::Result<()> {
        self.check_fits(bytes)?;
        self.charge_bytes(bytes)
    }

    /// Called each [`TICK`] instructions of the virtual machine.
    pub(crate) fn tick(&self, lua: &Lua) -> mlua::Result<()> {
        self.charge(TICK + TICK * self.surcharge.per_instruction())?;
        self.account_for_memory(lua)
    }

    /// Collects garbage between two ticks: a thousand instructions can leave more of it than there is memory.
    pub(crate) fn collect_if_due(&self, lua: &Lua) -> mlua::Result<()> {
        let is_due = self.fresh.get() && lua.used_memory() > self.collect_at.get();
        if is_due && !legacy::checks_memory_in_allocator(self.model) {
            self.account_for_memory(lua)
        } else {
            Ok(())
        }
    }

    /// Charges for what was allocated since the last call, and collects garbage if that is due.
    fn account_for_memory(&self, lua: &Lua) -> mlua::Result<()> {
        let (now, paid) = (lua.used_memory(), self.paid.take());
        let grown = now.saturating_sub(self.seen.replace(now));
        let allocated = self.allocated.get() + grown;
        self.allocated.set(allocated);
        let string = self.surcharge.string_in(grown);
        let free = self.free_bytes.get();
        if !self.fresh.get() {
            // Leave the warm state well before a fresh one would start charging, or nodes would count differently.
            let costs_more = allocated > free / 2 || string > free / 16;
            return if costs_more { Err(self.out_of_memory()) } else { Ok(()) };
        }
        if string > free / 8 {
            self.surcharge.covers_string(string);
        }
        let unpaid = grown.saturating_sub(paid);
        self.structure.set(self.structure.get().saturating_add(unpaid));
        if allocated > self.uncharged.get() {
            self.charge(unpaid as u64 / self.prices.allocated_bytes)?;
        }
        if now > self.collect_at.get() {
            self.collect(lua)?;
        }
        self.report_heap(self.seen.get())
    }

    fn collect(&self, lua: &Lua) -> mlua::Result<()> {
        self.metatables.disable_modes(self)?;
        lua.gc_collect()?;
        self.metatables.restore_modes()?;
        // A full collection starts the automatic one again.
        lua.gc_stop();
        let live = lua.used_memory();
        let walked = if legacy::walks_strings(self.model) { live } else { live.min(self.structure.get()) };
        self.charge(walked as u64 / BYTES_COLLECTED)?;
        self.seen.set(live);
        // A high limit is no reason to keep much garbage.
        let most = if legacy::has_small_heap(self.model) {
            usize::MAX
        } else {
            live + live.max(self.uncharged.get())
        };
        self.collect_at.set(((live + self.ceiling()) / 2).min(most));
        Ok(())
    }

    /// Notes that the script uses a table as a metatable.
    pub(crate) fn remember(&self, lua: &Lua, metatable: &Table) -> mlua::Result<()> {
        // Only a fresh state collects while a script runs.
        if self.fresh.get() && legacy::hashes_addresses(self.model) {
            self.metatables.add(lua, metatable)
        } else {
            Ok(())
        }
    }

    /// An error with this Lua value.
    pub(crate) fn raise(&self, value: Value) -> mlua::Error {
        if let Err(dead) = self.charge(RAISE) {
            return dead;
        }
        *self.thrown.borrow_mut() = Some(value);
        mlua::Error::external(Thrown)
    }

    /// An error with this text as it is.
    pub(crate) fn raise_text(&self, lua: &Lua, text: impl AsRef<[u8]>) -> mlua::Error {
        match lua.create_string(text) {
            Ok(text) => self.raise(Value::String(text)),
            Err(error) => error,
        }
    }

    /// Converts a caught error into the value that the script sees. Raises it again if the run was terminated.
    pub(crate) fn caught(&self, lua: &Lua, value: Value) -> mlua::Result<Value> {
        if self.dead.get().is_some() {
            return Err(mlua::Error::external(Thrown));
        }
        if let Value::String(text) = &value {
            // `error` and `assert` have copied it.
            let bytes = text.as_bytes().len();
            self.charge_scan(bytes).and_then(|()| self.note_string(bytes))?;
        }
        match value {
            Value::Error(error) => self.caught_error(lua, &error),
            Value::String(text) if text.as_bytes() == b"not enough memory" => Err(self.out_of_memory()),
            Value::String(text) => match without_prelude(&text.as_bytes()) {
                Some(rest) => Ok(Value::String(lua.create_string(rest)?)),
                None => Ok(Value::String(text)),
            },
            value => Ok(value),
        }
    }

    fn caught_error(&self, lua: &Lua, error: &mlua::Error) -> mlua::Result<Value> {
        if error.downcast_ref::<Thrown>().is_some() {
            return Ok(self.thrown.borrow_mut().take().unwrap_or(Value::Nil));
        }
        let mut error = error;
        while let mlua::Error::CallbackError { cause, .. } = error {
            error = cause;
        }
        // The number of free value handles depends on the script cache, so running out is treated as lack of memory.
        if let mlua::Error::MemoryError(_) | mlua::Error::StackError = error {
            return Err(self.out_of_memory());
        }
        let text = match error {
            mlua::Error::RuntimeError(text) => text.clone(),
            other => other.to_string(),
        };
        Ok(Value::String(lua.create_string(text)?))
    }

    /// A number for an object that stays the same in this run, in place of its address.
    pub(crate) fn address(&self, lua: &Lua, object: &Value) -> mlua::Result<usize> {
        let mut addresses = self.addresses.borrow_mut();
        let table = match &mut *addresses {
            Some(table) => table,
            none => none.insert(lua.create_table()?),
        };
        if let Some(known) = table.raw_get(object)? {
            return Ok(known);
        }
        let next = self.addressed.get() + 1;
        self.addressed.set(next);
        table.raw_set(object, next)?;
        Ok(next)
    }

    pub(crate) fn is_proxy(&self, table: &Table) -> bool {
        self.proxies.borrow().contains(&(table.to_pointer() as usize))
    }
}

/// The chunk name of the prelude, which no script has a reason to use.
pub(crate) const PRELUDE: &str = "=?prelude";

/// Strips a prelude source position from an error message. Prelude functions must look like C library functions, which
/// have no line numbers.
pub(crate) fn without_prelude(text: &[u8]) -> Option<&[u8]> {
    let rest = text.strip_prefix(&PRELUDE.as_bytes()[1..])?.strip_prefix(b":")?;
    let digits = rest.iter().take_while(|b| b.is_ascii_digit()).count();
    rest[digits..].strip_prefix(b": ")
}
