//! The older [cost models](CostModel). [`CostModel::Legacy`] is that of scripts before cluster version 5, and of
//! [loading](Limits::LOAD) a library before version 8.

use std::cell::{Cell, RefCell};
use std::ops::Range;

use mlua::{Lua, MultiValue, Table, Value};

use crate::args::{Args, one};
use crate::pattern::Matcher;
use crate::prices::Prices;
use crate::run::Run;
use crate::text::{captures, nothing, search};
use crate::{CostModel, Limits};

/// The error for iterating over a table with objects as keys, before cluster version 8.
pub(crate) const UNORDERED: &str = "a table with tables, functions or coroutines as keys has no order that is the \
                                    same on every node";
/// The cost of inspecting a metatable before a collection.
const METATABLE: u64 = 100;
/// Bytes of Lua memory that cost one instruction when they survive a collection.
const BYTES_COLLECTED: u64 = 4;

/// The bytes of the longest string that raise the cost of every instruction by one.
const BYTES_BESIDE_INSTRUCTION: usize = 2048;
/// The cost of copying a list element, expressed in string bytes.
const BYTES_PER_VALUE: usize = 12;

/// The prices of a cost model.
pub(crate) fn prices(model: CostModel) -> Prices {
    if model != CostModel::Legacy {
        return Prices::CURRENT;
    }
    // The surcharge covers the bytes that are only read.
    let (pattern_bytes, scanned_bytes) = (usize::MAX, u64::MAX);
    Prices {
        call: 60,
        pattern_step: 1,
        pattern_bytes,
        allocated_bytes: 8,
        scanned_bytes,
        reserved_elements: 0,
    }
}

/// `string.gmatch` copies its subject.
pub(crate) fn copies_subject(model: CostModel) -> bool {
    model == CostModel::Legacy
}

/// Scripts are instrumented to call [`Meters`](crate::meters::Meters).
pub(crate) fn is_instrumented(model: CostModel) -> bool {
    matches!(model, CostModel::WithoutArrayMetatable | CostModel::WithoutObjectKeys)
}

/// Lua itself counts only instructions, and some work of library functions is free.
pub(crate) fn undercharges(model: CostModel) -> bool {
    model != CostModel::Current
}

/// Library functions run under the allocator's limit, and garbage is collected only at a tick.
pub(crate) fn checks_memory_in_allocator(model: CostModel) -> bool {
    model == CostModel::Legacy
}

/// The cost of a collection that leaves `live` bytes, where at most `structure` are not the contents of strings.
pub(crate) fn collection_cost(model: CostModel, live: usize, structure: usize) -> u64 {
    let walked = match model {
        CostModel::Legacy => live,
        CostModel::WithoutArrayMetatable | CostModel::WithoutObjectKeys => live.min(structure),
        CostModel::Current => 0,
    };
    walked as u64 / BYTES_COLLECTED
}

/// A plain search is charged up to the end of its subject, even if it finds a match.
pub(crate) fn charges_whole_subject(model: CostModel) -> bool {
    model == CostModel::Legacy
}

/// `table.insert` and `table.remove` move one element at a time.
pub(crate) fn shifts_singly(model: CostModel) -> bool {
    model == CostModel::Legacy
}

/// `cjson` has no array metatable.
pub(crate) fn lacks_array_metatable(model: CostModel) -> bool {
    matches!(model, CostModel::Legacy | CostModel::WithoutArrayMetatable)
}

/// Objects as keys have no order, and a collection can change a table.
pub(crate) fn hashes_addresses(model: CostModel) -> bool {
    model != CostModel::Current
}

/// The heap does not count for the command, may be mostly garbage, and does not limit a result before it is built.
pub(crate) fn has_small_heap(model: CostModel) -> bool {
    model != CostModel::Current
}

/// What takes the place of `keys.lua`.
pub(crate) fn keys(model: CostModel) -> Option<&'static str> {
    hashes_addresses(model).then_some(include_str!("legacy_keys.lua"))
}

/// Gives each of these places of a list the element of the next.
pub(crate) fn shift_down(run: &Run, list: &Table, mut places: Range<i64>) -> mlua::Result<()> {
    places.try_for_each(|to| {
        run.charge(20)?;
        list.raw_set(to, list.raw_get::<Value>(to + 1)?)
    })
}

/// The bytes that an instruction copies or compares are not counted. Instead, every instruction costs more as the
/// longest string or list grows. It does nothing under other cost models.
#[derive(Default)]
pub(crate) struct Surcharge {
    applies: bool,
    longest: Cell<usize>,
}

impl Surcharge {
    pub(crate) fn new(model: CostModel) -> Self {
        Self { applies: model == CostModel::Legacy, longest: Cell::new(0) }
    }

    pub(crate) fn reset(&self) {
        self.longest.set(0);
    }

    /// Notes a string. Returns whether the surcharge applies.
    pub(crate) fn covers_string(&self, bytes: usize) -> bool {
        if self.applies {
            self.longest.set(self.longest.get().max(bytes));
        }
        self.applies
    }

    pub(crate) fn note_list(&self, values: usize) {
        self.covers_string(values.saturating_mul(BYTES_PER_VALUE));
    }

    pub(crate) fn per_instruction(&self) -> u64 {
        (self.longest.get() / BYTES_BESIDE_INSTRUCTION) as u64
    }

    /// The length of the string that the virtual machine is assumed to have made when its memory has grown by this much.
    /// It is 0 if the increase is close to that of a table doubling: a power of two of elements, at 16 bytes each in the
    /// array part and 40 in the hash part.
    pub(crate) fn string_in(&self, grown: usize) -> usize {
        let sizes = |unit: usize| std::iter::once(0).chain((10..26).map(move |power| unit << power));
        let is_close = |sum: usize| sum <= grown && grown - sum <= sum / 8;
        let is_string = self.applies && !sizes(16).any(|array| sizes(40).any(|hash| is_close(array + hash)));
        if is_string { grown } else { 0 }
    }
}

/// The growth of the heap at which a run first collects garbage, under an older cost model.
pub(crate) fn first_collection(limits: &Limits) -> Option<usize> {
    match limits.prices {
        CostModel::Current => None,
        CostModel::Legacy => Some(limits.memory / 4),
        _ => Some((limits.memory / 4).max(limits.uncharged())),
    }
}

/// A script's metatables, so that weak references can be disabled during collections before cluster version 8.
///
/// They are the keys of a table. During a collection, the value holds the metatable's `__mode`.
#[derive(Default)]
pub(crate) struct Metatables(RefCell<Option<Table>>);

impl Metatables {
    pub(crate) fn clear(&self) {
        self.0.take();
    }

    pub(crate) fn add(&self, lua: &Lua, metatable: &Table) -> mlua::Result<()> {
        let mut metatables = self.0.borrow_mut();
        let known = match &mut *metatables {
            Some(known) => known,
            none => none.insert(lua.create_table()?),
        };
        known.raw_set(metatable, true)
    }

    /// The key `__mode` stays, which preserves iteration order.
    pub(crate) fn disable_modes(&self, run: &Run) -> mlua::Result<()> {
        let Some(known) = &*self.0.borrow() else { return Ok(()) };
        known.for_each(|metatable: Table, _: Value| {
            run.charge(METATABLE)?;
            let mode: Value = metatable.raw_get("__mode")?;
            if !matches!(mode, Value::String(_)) {
                return Ok(());
            }
            metatable.raw_set("__mode", false)?;
            known.raw_set(metatable, mode)
        })
    }

    pub(crate) fn restore_modes(&self) -> mlua::Result<()> {
        let Some(known) = &*self.0.borrow() else { return Ok(()) };
        known.for_each(|metatable: Table, mode: Value| {
            if !matches!(mode, Value::String(_)) {
                return Ok(());
            }
            metatable.raw_set("__mode", mode)?;
            known.raw_set(metatable, true)
        })
    }
}

/// `string.gmatch`, which copies its subject.
pub(crate) fn gmatch(args: &Args<'_>) -> mlua::Result<MultiValue> {
    let (subject, pattern) = (args.text(1)?.to_vec(), args.text(2)?.to_vec());
    args.run.charge_bytes(subject.len())?;
    let strings = (args.lua.create_string(&subject)?, args.lua.create_string(&pattern)?);
    let at = Cell::new(0);
    let next = args.lua.create_function(move |lua, ()| {
        let Some(run) = lua.app_data_ref::<std::rc::Rc<Run>>() else { return Ok(nothing()) };
        run.charge_call()?;
        let args = Args::new(lua, &run, &[]);
        let (subject, pattern) = (strings.0.as_bytes(), strings.1.as_bytes());
        if at.get() > subject.len() {
            return Ok(nothing());
        }
        let mut matcher = Matcher::new(&run, &subject, &pattern);
        let Some((start, end)) = search(&args, &mut matcher, at.get(), subject.len(), false)? else {
            at.set(subject.len() + 1);
            return Ok(nothing());
        };
        at.set(if end == start { end + 1 } else { end });
        let mut results = MultiValue::new();
        captures(&args, &matcher, (start, end), true, &mut results)?;
        Ok(results)
    })?;
    Ok(one(Value::Function(next)))
}
