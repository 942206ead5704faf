//! Numbers as text, the way C and Redis write and read them.

/// The text of a number.
pub(crate) type Digits = smallvec::SmallVec<u8, 24>;

/// Lua's truncation to an integer; what does not fit becomes the smallest integer, as on x86.
pub(crate) fn truncate(n: f64) -> i64 {
    const LIMIT: f64 = 9_223_372_036_854_775_808.0;
    if (-LIMIT..LIMIT).contains(&n) { n as i64 } else { i64::MIN }
}

/// C's conversion to an unsigned integer on x86: what is too large becomes 0.
pub(crate) fn to_unsigned(n: f64) -> u64 {
    const LIMIT: f64 = 18_446_744_073_709_551_616.0;
    if n < 0.0 {
        truncate(n) as u64
    } else if n < LIMIT {
        n as u64
    } else {
        0
    }
}

/// `%.14g`, which is how Lua writes a number.
pub(crate) fn lua_text(n: f64) -> Digits {
    if n == n.trunc() && n.abs() < 1e14 && !(n == 0.0 && n.is_sign_negative()) {
        return itoa::Buffer::new().format(n as i64).as_bytes().into();
    }
    general(n, 14, false).into_bytes().into()
}

/// Formats a command argument as Redis does: as an integer if possible, otherwise as the shortest text that
/// round-trips.
pub(crate) fn command_text(n: f64) -> Digits {
    const HALF: f64 = 4_611_686_018_427_387_904.0;
    if (-HALF..=HALF).contains(&n) && n == n.trunc() {
        return itoa::Buffer::new().format(n as i64).as_bytes().into();
    }
    shortest(n).into_bytes().into()
}

/// The shortest text that round-trips, formatted as in Redis 7.2.
pub(crate) fn shortest(n: f64) -> String {
    if !n.is_finite() {
        return special(n);
    }
    if n == 0.0 {
        return if n.is_sign_negative() { "-0".into() } else { "0".into() };
    }
    let sign = if n < 0.0 { "-" } else { "" };
    let (digits, exponent) = digits_of(&format!("{:e}", n.abs()));
    let count = digits.len() as i32;
    // The exponent of the last digit.
    let last = exponent - (count - 1);
    if last >= 0 && exponent < count + 7 {
        return format!("{sign}{digits}{}", "0".repeat(last as usize));
    }
    if last < 0 && (last > -7 || exponent.abs() < 4) {
        let whole = count + last;
        return if whole <= 0 {
            format!("{sign}0.{}{digits}", "0".repeat(-whole as usize))
        } else {
            let (whole, fraction) = digits.split_at(whole as usize);
            format!("{sign}{whole}.{fraction}")
        };
    }
    let (first, rest) = digits.split_at(1);
    let dot = if rest.is_empty() { "" } else { "." };
    let direction = if exponent < 0 { '-' } else { '+' };
    format!("{sign}{first}{dot}{rest}e{direction}{}", exponent.abs())
}

/// The digits without dot and the exponent of a number in Rust's `{:e}`.
fn digits_of(text: &str) -> (String, i32) {
    let (mantissa, exponent) = text.split_once('e').unwrap_or((text, "0"));
    (mantissa.replace('.', ""), exponent.parse().unwrap_or(0))
}

fn special(n: f64) -> String {
    let sign = if n.is_sign_negative() { "-" } else { "" };
    format!("{sign}{}", if n.is_nan() { "nan" } else { "inf" })
}

/// `%.*e`
pub(crate) fn exponential(n: f64, precision: usize, keep_dot: bool) -> String {
    if !n.is_finite() {
        return special(n);
    }
    let text = format!("{n:.precision$e}");
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let dot = if keep_dot && precision == 0 { "." } else { "" };
    let direction = if exponent < 0 { '-' } else { '+' };
    format!("{mantissa}{dot}e{direction}{:02}", exponent.abs())
}

/// `%.*f`
pub(crate) fn fixed(n: f64, precision: usize, keep_dot: bool) -> String {
    if !n.is_finite() {
        return special(n);
    }
    let dot = if keep_dot && precision == 0 { "." } else { "" };
    format!("{n:.precision$}{dot}")
}

/// `%.*g`; `alternate` keeps the zeros at the end.
pub(crate) fn general(n: f64, precision: usize, alternate: bool) -> String {
    if !n.is_finite() {
        return special(n);
    }
    let precision = precision.max(1);
    let scientific = exponential(n, precision - 1, alternate);
    let exponent: i32 = scientific.rsplit_once('e').and_then(|(_, e)| e.parse().ok()).unwrap_or(0);
    if exponent < -4 || exponent >= precision as i32 {
        if alternate {
            return scientific;
        }
        let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "+00"));
        return format!("{}e{exponent}", without_zeros(mantissa));
    }
    let text = fixed(n, (precision as i32 - 1 - exponent).max(0) as usize, alternate);
    if alternate { text } else { without_zeros(&text).to_owned() }
}

fn without_zeros(text: &str) -> &str {
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }
}

/// What `strtod` reads at the start of `text`, and how many bytes that took; `None` if there is no number.
pub(crate) fn read_prefix(text: &[u8]) -> Option<(f64, usize)> {
    let digits = |from: usize| text[from..].iter().take_while(|b| b.is_ascii_digit()).count();
    let sign = usize::from(matches!(text.first(), Some(b'+' | b'-')));
    let negative = text.first() == Some(&b'-');
    let signed = |n: f64| if negative { -n } else { n };
    let rest = &text[sign..];
    let starts = |word: &[u8]| rest.len() >= word.len() && rest[..word.len()].eq_ignore_ascii_case(word);
    if starts(b"infinity") {
        return Some((signed(f64::INFINITY), sign + 8));
    }
    if starts(b"inf") {
        return Some((signed(f64::INFINITY), sign + 3));
    }
    if starts(b"nan") {
        return Some((signed(f64::NAN), sign + 3));
    }
    if starts(b"0x") {
        let hex = rest[2..].iter().take_while(|b| b.is_ascii_hexdigit()).count();
        if hex > 0 {
            let value = rest[2..2 + hex].iter().fold(0.0, |n, b| n * 16.0 + f64::from(hex_digit(*b)));
            return Some((signed(value), sign + 2 + hex));
        }
    }
    let whole = digits(sign);
    let mut end = sign + whole;
    let mut fraction = 0;
    if text.get(end) == Some(&b'.') {
        fraction = digits(end + 1);
        if whole + fraction > 0 {
            end += 1 + fraction;
        }
    }
    if whole + fraction == 0 {
        return None;
    }
    if matches!(text.get(end), Some(b'e' | b'E')) {
        let direction = usize::from(matches!(text.get(end + 1), Some(b'+' | b'-')));
        let exponent = text.get(end + 1 + direction..).map_or(0, |_| digits(end + 1 + direction));
        if exponent > 0 {
            end += 1 + direction + exponent;
        }
    }
    let number = std::str::from_utf8(&text[..end]).ok()?.trim_start_matches('+');
    number.parse().ok().map(|n| (n, end))
}

fn hex_digit(byte: u8) -> u8 {
    match byte {
        b'0'..=b'9' => byte - b'0',
        b'a'..=b'f' => byte - b'a' + 10,
        _ => byte.wrapping_sub(b'A').wrapping_add(10),
    }
}

/// Parses a number, allowing surrounding white space.
pub(crate) fn parse(text: &[u8]) -> Option<f64> {
    let blank = |b: &u8| b.is_ascii_whitespace() || *b == 0x0b;
    let start = text.iter().take_while(|b| blank(b)).count();
    let (number, length) = read_prefix(&text[start..])?;
    text[start + length..].iter().all(blank).then_some(number)
}
