//! The functions of `table` and the raw ones that touch read-only tables.

use mlua::{MultiValue, Table, Value};

use crate::args::{Args, as_text, one, type_name};
use crate::legacy;

type Results = mlua::Result<MultiValue>;

/// Redis's error message. Redis patches Lua with a read-only flag; this sandbox uses empty proxy tables instead.
pub(crate) const READ_ONLY: &str = "Attempt to modify a readonly table";

/// What it costs to move an element of a list by one place.
const SHIFT: u64 = 3;

/// The functions of `table`; `sort`, `foreach` and `foreachi` call scripts and are in the prelude.
pub(crate) const FUNCTIONS: &[(&str, crate::sandbox::Native)] = &[
    ("concat", concat),
    ("insert", insert),
    ("remove", remove),
    ("maxn", maxn),
    ("getn", getn),
    ("setn", setn),
];

fn writable<'a>(args: &'a Args<'_>, at: usize) -> mlua::Result<&'a Table> {
    let table = args.table(at)?;
    if args.run.is_proxy(table) {
        return Err(args.run.raise_text(args.lua, READ_ONLY));
    }
    Ok(table)
}

fn concat(args: &Args<'_>) -> Results {
    let table = args.table(1)?;
    let separator = if args.is_none_or_nil(2) { Vec::new() } else { args.text(2)?.to_vec() };
    args.run.charge_scan(separator.len())?;
    let first = args.integer_or(3, 1)? as i32;
    let last = args.integer_or(4, table.raw_len() as i64)? as i32;
    let mut joined = Vec::new();
    for at in first..=last {
        let item: Value = table.raw_get(at)?;
        args.run.charge(20)?;
        let Some(text) = as_text(&item) else {
            let kind = type_name(&item);
            return Err(args.fail(format!("invalid value ({kind}) at index {at} in table for 'concat'")));
        };
        let separator = if at == last { &[] } else { &separator[..] };
        args.run.check_fits(joined.len() + text.len() + separator.len())?;
        joined.extend_from_slice(&text);
        joined.extend_from_slice(separator);
    }
    args.run.check_size(joined.len())?;
    args.one_string(joined)
}

fn insert(args: &Args<'_>) -> Results {
    let table = writable(args, 1)?;
    let end = table.raw_len() as i64 + 1;
    match args.count() {
        2 => table.raw_set(end, args.get(2))?,
        3 => {
            let at = i64::from(args.integer(2)? as i32);
            if (1..=end).contains(&at) && !legacy::shifts_singly(args.run.model) {
                args.run.charge(SHIFT * at.abs_diff(end))?;
                return table.raw_insert(at, args.get(3)).map(|()| MultiValue::new());
            }
            for to in ((at + 1)..=end.max(at)).rev() {
                args.run.charge(20)?;
                table.raw_set(to, table.raw_get::<Value>(to - 1)?)?;
            }
            table.raw_set(at, args.get(3))?;
        }
        _ => return Err(args.fail("wrong number of arguments to 'insert'")),
    }
    Ok(MultiValue::new())
}

fn remove(args: &Args<'_>) -> Results {
    let table = args.table(1)?;
    let end = table.raw_len() as i64;
    let at = i64::from(args.integer_or(2, end)? as i32);
    if at < 1 || at > end {
        return Ok(MultiValue::new());
    }
    let table = writable(args, 1)?;
    let removed: Value = table.raw_get(at)?;
    if legacy::shifts_singly(args.run.model) {
        legacy::shift_down(args.run, table, at..end)?;
    } else if at < end {
        args.run.charge(SHIFT * at.abs_diff(end))?;
        return table.raw_remove(at).map(|()| one(removed));
    }
    table.raw_set(end, Value::Nil)?;
    Ok(one(removed))
}

fn maxn(args: &Args<'_>) -> Results {
    let mut most = 0.0;
    for entry in args.table(1)?.pairs::<Value, Value>() {
        args.run.charge(10)?;
        if let Some(n) = crate::args::as_number(&entry?.0) {
            most = f64::max(most, n);
        }
    }
    Ok(one(Value::Number(most)))
}

fn getn(args: &Args<'_>) -> Results {
    Ok(one(Value::Integer(args.table(1)?.raw_len() as i64)))
}

fn setn(args: &Args<'_>) -> Results {
    args.table(1)?;
    Err(args.fail("'setn' is obsolete"))
}

pub(crate) fn raw_get(args: &Args<'_>) -> Results {
    let table = args.table(1)?;
    need(args, 2)?;
    if args.run.is_proxy(table)
        && let Some(metatable) = table.metatable()
    {
        return Ok(one(metatable.raw_get::<Table>("__index")?.raw_get(args.get(2))?));
    }
    Ok(one(table.raw_get(args.get(2))?))
}

pub(crate) fn raw_set(args: &Args<'_>) -> Results {
    args.table(1)?;
    need(args, 3)?;
    let table = writable(args, 1)?;
    match args.get(2) {
        Value::Nil => return Err(args.run.raise_text(args.lua, "table index is nil")),
        Value::Number(n) if n.is_nan() => return Err(args.run.raise_text(args.lua, "table index is NaN")),
        key => table.raw_set(key, args.get(3))?,
    }
    Ok(one(args.get(1).clone()))
}

fn need(args: &Args<'_>, count: usize) -> mlua::Result<()> {
    match (2..=count).find(|at| *at > args.count()) {
        Some(at) => Err(args.refuse(at, "value expected")),
        None => Ok(()),
    }
}

pub(crate) fn set_metatable(args: &Args<'_>) -> Results {
    let table = args.table(1)?;
    let metatable = match args.get(2) {
        Value::Table(metatable) => Some(metatable.clone()),
        Value::Nil if args.count() > 1 => None,
        _ => return Err(args.refuse(2, "nil or table expected")),
    };
    if args.run.is_proxy(table) {
        return Err(args.run.raise_text(args.lua, READ_ONLY));
    }
    if let Some(old) = table.metatable()
        && !matches!(old.raw_get("__metatable")?, Value::Nil)
    {
        return Err(args.fail("cannot change a protected metatable"));
    }
    if let Some(new) = &metatable {
        args.run.remember(args.lua, new)?;
    }
    table.set_metatable(metatable)?;
    Ok(one(args.get(1).clone()))
}

/// Returns the `__tostring` metamethod or, without one, nil and the object's default text.
pub(crate) fn describe(args: &Args<'_>) -> Results {
    let value = args.get(1);
    if let Value::Table(table) = value
        && !args.run.is_proxy(table)
        && let Some(metatable) = table.metatable()
        && let method @ (Value::Function(_) | Value::Table(_)) = metatable.raw_get("__tostring")?
    {
        return Ok(one(method));
    }
    let text = match value {
        Value::LightUserData(_) => "userdata: (nil)".to_owned(),
        other => format!("{}: 0x{:08x}", type_name(other), args.run.address(args.lua, other)?),
    };
    Ok(MultiValue::from_iter([Value::Nil, args.string(text)?]))
}
