//! The module `bit`: operations on 32 bits, with results as signed numbers.

use mlua::{MultiValue, Value};

use crate::args::{Args, one};

type Results = mlua::Result<MultiValue>;

pub(crate) const FUNCTIONS: &[(&str, crate::sandbox::Native)] = &[
    ("tobit", |args| signed(bits(args, 1)?)),
    ("bnot", |args| signed(!bits(args, 1)?)),
    ("band", |args| fold(args, |a, b| a & b)),
    ("bor", |args| fold(args, |a, b| a | b)),
    ("bxor", |args| fold(args, |a, b| a ^ b)),
    ("lshift", |args| shift(args, |a, n| a << n)),
    ("rshift", |args| shift(args, |a, n| a >> n)),
    ("arshift", |args| shift(args, |a, n| ((a as i32) >> n) as u32)),
    ("rol", |args| shift(args, u32::rotate_left)),
    ("ror", |args| shift(args, u32::rotate_right)),
    ("bswap", |args| signed(bits(args, 1)?.swap_bytes())),
    ("tohex", to_hex),
];

/// A number modulo 2^32, rounded to even: adding this constant moves its low bits to the end of the mantissa.
fn bits(args: &Args<'_>, at: usize) -> mlua::Result<u32> {
    Ok((args.number(at)? + 6_755_399_441_055_744.0).to_bits() as u32)
}

fn signed(bits: u32) -> Results {
    Ok(one(Value::Integer(i64::from(bits as i32))))
}

fn fold(args: &Args<'_>, with: fn(u32, u32) -> u32) -> Results {
    let mut result = bits(args, 1)?;
    for at in 2..=args.count() {
        result = with(result, bits(args, at)?);
    }
    signed(result)
}

fn shift(args: &Args<'_>, by: fn(u32, u32) -> u32) -> Results {
    signed(by(bits(args, 1)?, bits(args, 2)? & 31))
}

fn to_hex(args: &Args<'_>) -> Results {
    let value = bits(args, 1)?;
    let digits = if args.count() < 2 { 8 } else { bits(args, 2)? as i32 };
    let text = if digits < 0 { format!("{value:08X}") } else { format!("{value:08x}") };
    args.one_string(&text[8 - digits.unsigned_abs().min(8) as usize..])
}
