//! The older [cost models](CostModel). [`CostModel::Legacy`] is that of scripts before cluster version 5, and of
//! [loading](Limits::LOAD) a library.

use std::cell::{Cell, RefCell};

use mlua::{Lua, MultiValue, Table, Value};

use crate::args::{Args, one};
use crate::pattern::Matcher;
use crate::run::Run;
use crate::text::{captures, nothing, search};
use crate::{CostModel, Limits};

/// Takes the place of `keys.lua` before cluster version 8.
pub(crate) const KEYS: &str = include_str!("legacy_keys.lua");
/// The error for iterating over a table with objects as keys, before cluster version 8.
pub(crate) const UNORDERED: &str = "a table with tables, functions or coroutines as keys has no order that is the \
                                    same on every node";
/// The cost of inspecting a metatable before a collection.
const METATABLE: u64 = 100;

/// What a call of a library function costs, in instructions.
pub(crate) const CALL: u64 = 60;
/// Allocated bytes per charged instruction.
pub(crate) const BYTES_ALLOCATED: u64 = 8;
/// The bytes of the longest string that raise the cost of every instruction by one.
const BYTES_BESIDE_INSTRUCTION: usize = 2048;
/// The cost of copying a list element, expressed in string bytes.
const BYTES_PER_VALUE: usize = 12;

/// The bytes that an instruction copies or compares are not counted. Instead, every instruction costs more as the
/// longest string or list grows.
#[derive(Default)]
pub(crate) struct Surcharge {
    longest: Cell<usize>,
}

impl Surcharge {
    pub(crate) fn reset(&self) {
        self.longest.set(0);
    }

    pub(crate) fn note_string(&self, bytes: usize) {
        self.longest.set(self.longest.get().max(bytes));
    }

    pub(crate) fn note_list(&self, values: usize) {
        self.note_string(values.saturating_mul(BYTES_PER_VALUE));
    }

    pub(crate) fn per_instruction(&self) -> u64 {
        (self.longest.get() / BYTES_BESIDE_INSTRUCTION) as u64
    }
}

/// The length of the string that the virtual machine is assumed to have made when its memory has grown by this much. It
/// is 0 if the increase is close to that of a table doubling: a power of two of elements, at 16 bytes each in the array
/// part and 40 in the hash part.
pub(crate) fn string_in(grown: usize) -> usize {
    let sizes = |unit: usize| std::iter::once(0).chain((10..26).map(move |power| unit << power));
    let is_table = sizes(16)
        .any(|array| sizes(40).map(|hash| array + hash).any(|sum| sum <= grown && grown - sum <= sum / 8));
    if is_table { 0 } else { grown }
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
