//! `string.format`: C's `printf` for the conversions that Lua 5.1 knows.

use mlua::MultiValue;

use crate::args::Args;
use crate::{fault_injection, number};

/// Flags, width and precision of one conversion.
#[derive(Default)]
struct Spec {
    left: bool,
    plus: bool,
    space: bool,
    alternate: bool,
    zero: bool,
    width: usize,
    precision: Option<usize>,
}

/// The fixed cost of a conversion, in instructions.
const CONVERSION: u64 = 20;
/// The cost of each digit of a float.
const DIGIT: u64 = 10;

pub(crate) fn format(args: &Args<'_>) -> mlua::Result<MultiValue> {
    let text = args.text(1)?;
    let mut rest = &text[..];
    let (mut result, mut at) = (Vec::new(), 1);
    while let Some((byte, after)) = rest.split_first() {
        rest = after;
        if *byte != b'%' {
            result.push(*byte);
            continue;
        }
        if let Some(after) = rest.strip_prefix(b"%") {
            result.push(b'%');
            rest = after;
            continue;
        }
        at += 1;
        if at > args.count() {
            return Err(args.refuse(at, "no value"));
        }
        let (spec, after) = read_spec(args, rest)?;
        let conversion = after.first().copied().unwrap_or(0);
        rest = after.get(1..).unwrap_or_default();
        convert(args, at, conversion, &spec, &mut result)?;
        args.run.check_fits(result.len())?;
    }
    args.run.check_size(result.len())?;
    args.one_string(result)
}

fn read_spec<'t>(args: &Args<'_>, text: &'t [u8]) -> mlua::Result<(Spec, &'t [u8])> {
    let mut spec = Spec::default();
    let flags = text.iter().take_while(|b| b"-+ #0".contains(b)).count();
    if flags > 5 {
        return Err(args.fail("invalid format (repeated flags)"));
    }
    for flag in &text[..flags] {
        match flag {
            b'-' => spec.left = true,
            b'+' => spec.plus = true,
            b' ' => spec.space = true,
            b'#' => spec.alternate = true,
            _ => spec.zero = true,
        }
    }
    let mut rest = &text[flags..];
    spec.width = two_digits(&mut rest);
    if let Some(after) = rest.strip_prefix(b".") {
        rest = after;
        spec.precision = Some(two_digits(&mut rest));
    }
    if rest.first().is_some_and(u8::is_ascii_digit) {
        return Err(args.fail("invalid format (width or precision too long)"));
    }
    Ok((spec, rest))
}

fn two_digits(text: &mut &[u8]) -> usize {
    let count = text.iter().take(2).take_while(|b| b.is_ascii_digit()).count();
    let (digits, rest) = text.split_at(count);
    *text = rest;
    digits.iter().fold(0, |n, b| n * 10 + usize::from(b - b'0'))
}

fn convert(args: &Args<'_>, at: usize, conversion: u8, spec: &Spec, into: &mut Vec<u8>) -> mlua::Result<()> {
    args.run.charge(CONVERSION)?;
    match conversion {
        b'c' => {
            // The output is truncated at a NUL byte, as in C.
            let mut text = Vec::new();
            pad(spec, b"", &[args.number(at)? as i64 as u8], false, &mut text);
            into.extend(text.into_iter().take_while(|byte| *byte != 0));
        }
        b'd' | b'i' => {
            let n = number::truncate(args.number(at)?);
            integer(spec, sign(spec, n < 0), &n.unsigned_abs().to_string(), into);
        }
        b'o' | b'u' | b'x' | b'X' => unsigned(spec, conversion, args.number(at)?, into),
        b'e' | b'E' | b'f' | b'g' | b'G' => {
            let n = args.number(at)?;
            // About three powers of two make one decimal digit before the point.
            let exponent = (n.to_bits() >> 52 & 0x7ff).saturating_sub(1023) as usize;
            let digits = spec.precision.unwrap_or(6) + exponent / 3;
            args.run.charge(digits as u64 * DIGIT)?;
            float(spec, conversion, n, into);
        }
        b'q' => {
            let text = args.text(at)?;
            args.run.check_fits(into.len() + text.len())?;
            quote(&text, into);
        }
        b's' => {
            let text = args.text(at)?;
            if spec.precision.is_none() && text.len() >= 100 {
                into.extend_from_slice(&text);
            } else {
                let text = &text[..text.len().min(spec.precision.unwrap_or(usize::MAX))];
                pad(spec, b"", &text[..memchr::memchr(0, text).unwrap_or(text.len())], false, into);
            }
        }
        other => {
            let option: &[u8] = if other == 0 { b"" } else { &[other] };
            let text = [b"invalid option '%", option, b"' to 'format'"].concat();
            return Err(args.fail(text));
        }
    }
    Ok(())
}

fn sign(spec: &Spec, negative: bool) -> &'static str {
    match (negative, spec.plus, spec.space) {
        (true, _, _) => "-",
        (false, true, _) => "+",
        (false, false, true) => " ",
        _ => "",
    }
}

fn unsigned(spec: &Spec, conversion: u8, n: f64, into: &mut Vec<u8>) {
    let n = number::to_unsigned(n);
    let (prefix, digits) = match conversion {
        b'o' => ("", format!("{n:o}")),
        b'x' => ("0x", format!("{n:x}")),
        b'X' => ("0X", format!("{n:X}")),
        _ => ("", n.to_string()),
    };
    let octal = spec.alternate && conversion == b'o' && n != 0;
    let digits =
        if octal && spec.precision.unwrap_or(0) <= digits.len() { format!("0{digits}") } else { digits };
    integer(spec, if spec.alternate && n != 0 { prefix } else { "" }, &digits, into);
}

/// Formats an integer. A precision sets the minimum number of digits and disables zero padding.
fn integer(spec: &Spec, prefix: &str, digits: &str, into: &mut Vec<u8>) {
    let digits = match spec.precision {
        Some(0) if digits == "0" => String::new(),
        Some(least) => format!("{}{digits}", "0".repeat(least.saturating_sub(digits.len()))),
        None => digits.to_owned(),
    };
    pad(spec, prefix.as_bytes(), digits.as_bytes(), spec.zero && spec.precision.is_none(), into);
}

fn float(spec: &Spec, conversion: u8, n: f64, into: &mut Vec<u8>) {
    let precision = spec.precision.unwrap_or(6);
    let size = n.abs();
    let text = match conversion.to_ascii_lowercase() {
        b'e' => number::exponential(size, precision, spec.alternate),
        b'f' => number::fixed(size, precision, spec.alternate),
        _ => number::general(size, precision, spec.alternate),
    };
    let text = if conversion.is_ascii_uppercase() { text.to_uppercase() } else { text };
    let mut text = text.into_bytes();
    fault_injection::differ(&mut text);
    let prefix = sign(spec, n.is_sign_negative());
    pad(spec, prefix.as_bytes(), &text, spec.zero && n.is_finite(), into);
}

fn pad(spec: &Spec, prefix: &[u8], text: &[u8], zero: bool, into: &mut Vec<u8>) {
    let missing = spec.width.saturating_sub(prefix.len() + text.len());
    let fill = |into: &mut Vec<u8>, byte| into.resize(into.len() + missing, byte);
    if !spec.left && !zero {
        fill(into, b' ');
    }
    into.extend_from_slice(prefix);
    if !spec.left && zero {
        fill(into, b'0');
    }
    into.extend_from_slice(text);
    if spec.left {
        fill(into, b' ');
    }
}

/// `%q`: writes a Lua string literal.
fn quote(text: &[u8], into: &mut Vec<u8>) {
    into.push(b'"');
    for byte in text {
        match byte {
            b'"' | b'\\' | b'\n' => into.extend_from_slice(&[b'\\', *byte]),
            b'\r' => into.extend_from_slice(b"\\r"),
            0 => into.extend_from_slice(b"\\000"),
            other => into.push(*other),
        }
    }
    into.push(b'"');
}
