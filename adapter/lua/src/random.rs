//! Redis's `math.random`: the 48-bit linear congruential generator of `drand48`. Redis keeps its state across scripts;
//! here each run seeds it from its log entry.

use mlua::{MultiValue, Value};

use crate::args::{Args, one};

/// The low bits that `srand48` sets.
const LOW: u64 = 0x330e;
const MULTIPLIER: u64 = 0x5_deec_e66d;
const ADDEND: u64 = 0xb;
const MASK: u64 = (1 << 48) - 1;
const RANGE: u64 = 0x7fff_ffff;

/// The initial state. The seed is mixed, because consecutive runs may have similar seeds.
pub(crate) fn begin(seed: u64) -> u64 {
    seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16
}

/// The next of 2^31 - 1 values, as a fraction of 1.
fn next(args: &Args<'_>) -> f64 {
    let state = args.run.random.get().wrapping_mul(MULTIPLIER).wrapping_add(ADDEND) & MASK;
    args.run.random.set(state);
    ((state >> 17) % RANGE) as f64 / RANGE as f64
}

pub(crate) fn random(args: &Args<'_>) -> mlua::Result<MultiValue> {
    let fraction = next(args);
    let value = match args.count() {
        0 => fraction,
        1 => {
            let upper = int(args, 1)?;
            if upper < 1 {
                return Err(args.refuse(1, "interval is empty"));
            }
            (fraction * f64::from(upper)).floor() + 1.0
        }
        2 => {
            let (lower, upper) = (int(args, 1)?, int(args, 2)?);
            if lower > upper {
                return Err(args.refuse(2, "interval is empty"));
            }
            let width = upper.wrapping_sub(lower).wrapping_add(1);
            (fraction * f64::from(width)).floor() + f64::from(lower)
        }
        _ => return Err(args.fail("wrong number of arguments")),
    };
    Ok(one(Value::Number(value)))
}

pub(crate) fn seed(args: &Args<'_>) -> mlua::Result<MultiValue> {
    let seed = int(args, 1)? as u32;
    args.run.random.set((u64::from(seed) << 16) | LOW);
    Ok(MultiValue::new())
}

/// A C `int`.
fn int(args: &Args<'_>, at: usize) -> mlua::Result<i32> {
    Ok(args.integer(at)? as i32)
}
