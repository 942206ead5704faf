//! Instruction and memory accounting, and other state that is reset for each run of a script.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::HashSet;

use mlua::{Function, Lua, RegistryKey, Table, Value};

use crate::host::HOST;
use crate::json::Config;
use crate::meters::{LONG_STRING, Meters};
use crate::prices::Prices;
use crate::vm_meter::VmMeter;
use crate::{CostModel, Limit, Limits, legacy};

/// VM instructions between checks of the limits.
pub(crate) const TICK: u64 = 1000;
/// Bytes of a string that cost one instruction when they are copied or compared.
const BYTES_PER_INSTRUCTION: u64 = 16;
/// Charges between two readings of Lua's own meter. No hook runs while a library function works on tables.
const CHARGES_PER_READING: u32 = 16;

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

/// The functions of a library in their order, and their names.
#[derive(Default)]
pub(crate) struct Registrations {
    pub(crate) functions: Vec<Registered>,
    pub(crate) names: HashSet<Vec<u8>>,
}

/// The state of one run, shared by the callbacks of one Lua state.
#[derive(Default)]
pub(crate) struct Run {
    pub(crate) model: CostModel,
    pub(crate) prices: Prices,
    /// Set under the current cost model.
    pub(crate) vm_meter: OnceCell<VmMeter>,
    charges: Cell<u32>,
    /// Set if scripts are instrumented.
    pub(crate) meters: OnceCell<Meters>,
    /// Makes the iterator of `string.gmatch` from a subject and a pattern.
    pub(crate) matches: OnceCell<RegistryKey>,
    /// The size of the result that the running library function has built so far.
    built: Cell<usize>,
    /// String bytes charged since the last memory check. Their allocation is not charged again.
    paid: Cell<usize>,
    /// All other allocated bytes, by which older cost models charge for a collection.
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
    pub(crate) loading: RefCell<Option<Registrations>>,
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
        self.charges.set(0);
        self.meters.get().map_or(Ok(()), |meters| meters.meter_comparisons(false))
    }

    /// Notes a string that the script can access. A long one turns on metering of comparisons.
    pub(crate) fn note_string(&self, bytes: usize) -> mlua::Result<()> {
        self.meters
            .get()
            .filter(|_| bytes >= LONG_STRING)
            .map_or(Ok(()), |meters| meters.meter_comparisons(true))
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
        self.charges.set((self.charges.get() + 1) % CHARGES_PER_READING);
        if self.charges.get() == 0 {
            self.charge_vm()?;
        }
        self.add(instructions)
    }

    /// Charges for work that is free under older cost models.
    pub(crate) fn charge_current(&self, instructions: u64) -> mlua::Result<()> {
        if legacy::undercharges(self.model) { Ok(()) } else { self.charge(instructions) }
    }

    /// Charges what Lua itself has counted since the last call.
    pub(crate) fn charge_vm(&self) -> mlua::Result<()> {
        let Some(reading) = self.vm_meter.get().map(VmMeter::read) else { return Ok(()) };
        if reading.is_out_of_memory {
            // Whatever has happened since in the warm state would not happen in a fresh one.
            self.dead.set(self.dead.get().filter(|_| self.fresh.get()));
            return Err(self.out_of_memory());
        }
        self.note_concatenated(reading.concatenated);
        self.add(reading.instructions)?;
        if reading.is_stopped { Err(self.kill(Termination::Over(Limit::Instructions))) } else { Ok(()) }
    }

    fn add(&self, instructions: u64) -> mlua::Result<()> {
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
        self.built.set(0);
        let result = function();
        lua.set_memory_limit(limit)?;
        self.check_memory(lua)?;
        // A result is charged for when it is complete.
        result.or_else(|error| {
            self.charge_current(self.built.get() as u64 / BYTES_PER_INSTRUCTION).and(Err(error))
        })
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
        if self.held.replace(bytes) == bytes || legacy::has_small_heap(self.model) || !HOST.is_set() {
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

    /// Notes that the results of `..`, which Lua has built in a buffer and then copied, are paid for.
    pub(crate) fn note_concatenated(&self, bytes: usize) {
        self.paid.set(self.paid.get().saturating_add(2 * bytes));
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
        self.built.set(self.built.get().max(bytes));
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
        // An error in the hook ends the run: see `vm_meter.h`. Lua can only have run out of stack.
        self.account_for_memory(lua)
            .map_err(|error| if legacy::undercharges(self.model) { error } else { self.out_of_memory() })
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
        self.charge_vm()?;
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
        self.charge(legacy::collection_cost(self.model, live, self.structure.get()))?;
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
