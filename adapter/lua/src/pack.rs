//! The module `struct`: values as bytes, by a format like C's structures.

use mlua::{MultiValue, Value};

use crate::args::{Args, BYTES_PARSED, one};
use crate::number;

type Results = mlua::Result<MultiValue>;

pub(crate) const FUNCTIONS: &[(&str, crate::sandbox::Native)] =
    &[("pack", pack), ("unpack", unpack), ("size", size)];

/// Bytes of the widest integer.
const MAX_INTEGER: usize = 32;
/// The limit on return values of one call, set by the size of Lua's stack.
pub(crate) const MAX_RESULTS: usize = 7900;

/// A format that is being read, and what its control characters have set.
struct Format<'a> {
    args: &'a Args<'a>,
    text: &'a [u8],
    at: usize,
    big: bool,
    align: usize,
}

impl<'a> Format<'a> {
    fn new(args: &'a Args<'a>, text: &'a [u8]) -> Self {
        let text = &text[..memchr::memchr(0, text).unwrap_or(text.len())];
        Self { args, text, at: 0, big: false, align: 1 }
    }

    /// The next option and its size.
    fn next(&mut self) -> mlua::Result<Option<(u8, usize)>> {
        let Some(option) = self.text.get(self.at).copied() else { return Ok(None) };
        self.at += 1;
        self.args.run.charge(4)?;
        let size = match option {
            b'B' | b'b' | b'x' => 1,
            b'H' | b'h' => 2,
            b'L' | b'l' | b'T' | b'd' => 8,
            b'f' => 4,
            b'c' => self.number(1)?,
            b'i' | b'I' => {
                let size = self.number(4)?;
                if size > MAX_INTEGER {
                    let text = format!("integral size {size} is larger than limit of {MAX_INTEGER}");
                    return Err(self.args.fail(text));
                }
                size
            }
            _ => 0,
        };
        Ok(Some((option, size)))
    }

    fn number(&mut self, default: usize) -> mlua::Result<usize> {
        let digits = self.text[self.at..].iter().take_while(|b| b.is_ascii_digit()).count();
        if digits == 0 {
            return Ok(default);
        }
        self.args.run.charge_current(digits as u64 / BYTES_PARSED)?;
        let mut value: i32 = 0;
        for digit in &self.text[self.at..self.at + digits] {
            let next = value.checked_mul(10).and_then(|n| n.checked_add(i32::from(digit - b'0')));
            value = next.ok_or_else(|| self.args.fail("integral size overflow"))?;
        }
        self.at += digits;
        Ok(value as usize)
    }

    /// Bytes to skip before an element of this size.
    fn padding(&self, position: usize, option: u8, size: usize) -> usize {
        if size == 0 || option == b'c' {
            return 0;
        }
        let size = size.min(self.align);
        (size - (position & (size - 1))) & (size - 1)
    }

    fn control(&mut self, option: u8) -> mlua::Result<()> {
        match option {
            b' ' => {}
            b'>' => self.big = true,
            b'<' => self.big = false,
            b'!' => {
                let align = self.number(8)?;
                if !align.is_power_of_two() {
                    return Err(self.args.fail(format!("alignment {align} is not a power of 2")));
                }
                self.align = align;
            }
            other => {
                return Err(self.args.refuse(1, &format!("invalid format option '{}'", char::from(other))));
            }
        }
        Ok(())
    }

    fn ordered(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        if self.big {
            bytes.reverse();
        }
        bytes
    }
}

fn is_integer(option: u8) -> bool {
    b"bBhHlLTiI".contains(&option)
}

fn pack(args: &Args<'_>) -> Results {
    let text = args.text(1)?;
    // Append a nil, so that errors report a missing argument as nil, as in Redis.
    let values: Vec<Value> = args.all().iter().cloned().chain([Value::Nil]).collect();
    let args = &Args::new(args.lua, args.run, &values);
    let mut format = Format::new(args, &text);
    let (mut result, mut arg) = (Vec::new(), 2);
    while let Some((option, size)) = format.next()? {
        args.run.check_fits(result.len())?;
        let padding = format.padding(result.len(), option, size);
        result.resize(result.len() + padding, 0);
        match option {
            b'x' => result.push(0),
            b'f' => result.extend(format.ordered((args.number(arg)? as f32).to_le_bytes().to_vec())),
            b'd' => result.extend(format.ordered(args.number(arg)?.to_le_bytes().to_vec())),
            b'c' | b's' => {
                let bytes = args.text(arg)?;
                let size = if size == 0 { bytes.len() } else { size };
                if bytes.len() < size {
                    return Err(args.refuse(arg + 1, "string too short"));
                }
                result.extend_from_slice(&bytes[..size]);
                if option == b's' {
                    result.push(0);
                }
            }
            _ if is_integer(option) => result.extend(format.ordered(integer_bytes(args.number(arg)?, size))),
            _ => format.control(option)?,
        }
        if is_integer(option) || b"fdcs".contains(&option) {
            arg += 1;
        }
    }
    args.one_string(result)
}

fn integer_bytes(n: f64, size: usize) -> Vec<u8> {
    let value = number::to_unsigned(n);
    let mut bytes = value.to_le_bytes().to_vec();
    bytes.resize(size, 0);
    bytes
}

fn unpack(args: &Args<'_>) -> Results {
    let (text, data) = (args.text(1)?, args.text(2)?);
    let mut at = match args.integer_or(3, 1)? {
        0 => return Err(args.refuse(3, "offset must be 1 or greater")),
        at => (at as u64 - 1) as usize,
    };
    let mut format = Format::new(args, &text);
    let mut results: Vec<Value> = Vec::new();
    while let Some((option, mut size)) = format.next()? {
        at = at.wrapping_add(format.padding(at, option, size));
        check_length(args, &data, at, size)?;
        if results.len() > MAX_RESULTS {
            return Err(args.fail("stack overflow (too many results)"));
        }
        args.run.charge(4)?;
        let bytes = |size| format.ordered(data[at..at + size].to_vec());
        match option {
            b'x' => {}
            b'f' => results.push(Value::Number(f64::from(f32::from_le_bytes(four(&bytes(4)))))),
            b'd' => results.push(Value::Number(f64::from_le_bytes(eight(&bytes(8))))),
            b'c' => {
                if size == 0 {
                    size = previous_size(args, &mut results)?;
                    check_length(args, &data, at, size)?;
                }
                results.push(args.string(&data[at..at + size])?);
            }
            b's' => {
                let end = memchr::memchr(0, &data[at..]);
                let end = end.ok_or_else(|| args.fail("unfinished string in data"))?;
                results.push(args.string(&data[at..at + end])?);
                size = end + 1;
            }
            _ if is_integer(option) => results.push(Value::Number(integer(&bytes(size), option))),
            _ => format.control(option)?,
        }
        at += size;
    }
    results.push(Value::Integer(at as i64 + 1));
    Ok(MultiValue::from_iter(results))
}

fn check_length(args: &Args<'_>, data: &[u8], at: usize, size: usize) -> mlua::Result<()> {
    if size <= data.len() && at <= data.len() - size {
        return Ok(());
    }
    Err(args.refuse(2, "data string too short"))
}

/// The size for `c0` is the number before it.
fn previous_size(args: &Args<'_>, results: &mut Vec<Value>) -> mlua::Result<usize> {
    match args.to_number(&results.pop().unwrap_or(Value::Nil))? {
        Some(n) if n < 0.0 => Ok(usize::MAX),
        Some(n) => Ok(n as usize),
        None => Err(args.fail("format 'c0' needs a previous size")),
    }
}

fn four(bytes: &[u8]) -> [u8; 4] {
    bytes.try_into().unwrap_or_default()
}

fn eight(bytes: &[u8]) -> [u8; 8] {
    bytes.try_into().unwrap_or_default()
}

/// Decodes a little-endian integer, ignoring bytes after the eighth.
fn integer(bytes: &[u8], option: u8) -> f64 {
    let value = bytes.iter().rev().fold(0u64, |n, b| (n << 8) | u64::from(*b));
    if !option.is_ascii_lowercase() {
        return value as f64;
    }
    let mask = u64::MAX.wrapping_shl((bytes.len() as u32 * 8).wrapping_sub(1));
    let value = if value & mask == 0 { value } else { value | mask };
    value as i64 as f64
}

fn size(args: &Args<'_>) -> Results {
    let text = args.text(1)?;
    let mut format = Format::new(args, &text);
    let mut at: usize = 0;
    while let Some((option, size)) = format.next()? {
        at += format.padding(at, option, size);
        match option {
            b's' => return Err(args.refuse(1, "option 's' has no fixed size")),
            b'c' if size == 0 => return Err(args.refuse(1, "option 'c0' has no fixed size")),
            _ => {}
        }
        if !option.is_ascii_alphanumeric() {
            format.control(option)?;
        }
        at += size;
    }
    Ok(one(Value::Integer(at as i64)))
}
