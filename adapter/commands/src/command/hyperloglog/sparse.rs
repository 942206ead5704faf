//! The sparse encoding: runs of equal registers, each stored as a one- or two-byte opcode.
//!
//! | opcode | run |
//! |---|---|
//! | `00llllll` | up to 64 registers of 0 |
//! | `01llllll llllllll` | up to 16,384 registers of 0 |
//! | `1vvvvvll` | up to 4 registers of a value up to 32 |
//!
//! Lengths and values are stored minus 1. The encoding is not canonical, so runs are split and merged exactly as in
//! Redis, and the same elements produce the same bytes.

use std::fmt;

/// The largest register value that the sparse encoding can hold.
const MAX_VALUE: u8 = 32;
/// The longest run of a value.
const MAX_VALUE_RUN: usize = 4;
/// The longest run of zeros in one byte.
const MAX_SHORT_ZERO_RUN: usize = 64;
/// The number of opcodes scanned for mergeable runs after a change.
const MERGE_WINDOW: usize = 5;

/// Neighbouring registers with the same value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Run {
    /// The number of registers.
    pub(super) len: usize,
    /// The value of each register.
    pub(super) value: u8,
    /// Bytes of the opcode.
    size: usize,
}

/// The format of PFDEBUG DECODE.
impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.value, self.size) {
            (0, 1) => write!(f, "z:{}", self.len),
            (0, _) => write!(f, "Z:{}", self.len),
            (value, _) => write!(f, "v:{value},{}", self.len),
        }
    }
}

/// Decodes the first run. Returns `None` if the body is empty or the opcode is truncated.
fn read(body: &[u8]) -> Option<Run> {
    Some(match *body {
        [opcode @ 0x80..=0xff, ..] => {
            Run { len: usize::from(opcode & 3) + 1, value: (opcode >> 2 & 31) + 1, size: 1 }
        }
        [high @ 0x40..=0x7f, low, ..] => {
            Run { len: usize::from(u16::from_be_bytes([high & 0x3f, low])) + 1, value: 0, size: 2 }
        }
        [opcode @ 0..=0x3f, ..] => Run { len: usize::from(opcode) + 1, value: 0, size: 1 },
        _ => return None,
    })
}

/// The registers of the first eight runs, if each has an opcode of one byte.
fn eight_runs(body: &[u8]) -> Option<usize> {
    const BYTES: u64 = 0x0101_0101_0101_0101;
    const PAIRS: u64 = 0x0001_0001_0001_0001;
    let opcodes = u64::from_le_bytes(*body.first_chunk()?);
    let are_values = opcodes >> 7 & BYTES;
    let are_long = opcodes >> 6 & BYTES & !are_values;
    let lengths = opcodes & ((BYTES * 0x3f) ^ (are_values * 0x3c));
    let pairs = (lengths + (lengths >> 8)) & (PAIRS * 0xff);
    (are_long == 0).then_some(8 + (pairs.wrapping_mul(PAIRS) >> 48) as usize)
}

/// Appends a run, which must fit in one opcode.
fn write(len: usize, value: u8, out: &mut Vec<u8>) {
    let stored = (len - 1) as u16;
    match value {
        0 if len <= MAX_SHORT_ZERO_RUN => out.push(stored as u8),
        0 => out.extend((stored | 0x4000).to_be_bytes()),
        _ => out.push(0x80 | (value - 1) << 2 | stored as u8),
    }
}

/// Iterates over all runs. A truncated final opcode yields `None`.
pub(super) fn runs(mut body: &[u8]) -> impl Iterator<Item = Option<Run>> + '_ {
    std::iter::from_fn(move || {
        if body.is_empty() {
            return None;
        }
        let run = read(body);
        body = run.map_or(&[], |run| &body[run.size..]);
        Some(run)
    })
}

/// Encodes `len` zero registers.
pub(super) fn zeros(len: usize) -> Vec<u8> {
    let mut body = Vec::new();
    write(len, 0, &mut body);
    body
}

/// The result of raising a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Raised {
    /// The register already had at least that value.
    No,
    /// The register was updated.
    Yes,
    /// The value or the resulting size requires the dense encoding.
    TooMuch,
}

/// Raises a register to a non-zero `value`, without growing `body` beyond `room` bytes. Returns `None` if no run covers
/// the register.
pub(super) fn raise(body: &mut Vec<u8>, register: usize, value: u8, room: usize) -> Option<Raised> {
    if value > MAX_VALUE {
        return Some(Raised::TooMuch);
    }
    let (mut before, mut at, mut first) = (0, 0, 0);
    let run = loop {
        while let Some(len) = eight_runs(&body[at..]).filter(|len| first + len <= register) {
            (before, at, first) = (at + 7, at + 8, first + len);
        }
        let run = read(&body[at..])?;
        if register < first + run.len {
            break run;
        }
        (before, at, first) = (at, at + run.size, first + run.len);
    };
    if run.value >= value {
        return Some(Raised::No);
    }
    let mut split = Vec::with_capacity(5);
    let left = register - first;
    for (len, value) in [(left, run.value), (1, value), (run.len - left - 1, run.value)] {
        if len > 0 {
            write(len, value, &mut split);
        }
    }
    if split.len() > run.size && body.len() + split.len() - run.size > room {
        return Some(Raised::TooMuch);
    }
    body.splice(at..at + run.size, split);
    join(body, before);
    Some(Raised::Yes)
}

/// Merges adjacent runs of equal value that fit in one opcode, scanning `MERGE_WINDOW` opcodes from `at`.
fn join(body: &mut Vec<u8>, mut at: usize) {
    for _ in 0..MERGE_WINDOW {
        let Some(run) = read(&body[at..]) else { return };
        let next = read(&body[at + run.size..]).filter(|next| next.value == run.value && run.value > 0);
        match next {
            Some(next) if run.len + next.len <= MAX_VALUE_RUN => {
                let mut joined = Vec::with_capacity(1);
                write(run.len + next.len, run.value, &mut joined);
                body.splice(at..at + 2, joined);
            }
            _ => at += run.size,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(body: &[u8]) -> Vec<(usize, u8)> {
        runs(body).flatten().map(|run| (run.len, run.value)).collect()
    }

    #[test]
    fn eight_runs_are_summed_unless_one_has_a_long_opcode() {
        for (filler, opcode, at) in [0, 0x3f, 0xff].into_iter().flat_map(|filler| {
            (0..=u8::MAX).flat_map(move |opcode| (0..8).map(move |at| (filler, opcode, at)))
        }) {
            let mut body = [filler; 8];
            body[at] = opcode;
            let sum = decoded(&body).iter().map(|(len, _)| len).sum();
            assert_eq!(eight_runs(&body), (opcode >> 6 != 1).then_some(sum), "{body:?}");
        }
    }

    #[test]
    fn values_and_runs_around_each_opcode_limit_are_encoded() {
        for value in MAX_VALUE - 1..=MAX_VALUE + 1 {
            let mut body = zeros(1);
            let (raised, stored) =
                if value > MAX_VALUE { (Raised::TooMuch, 0) } else { (Raised::Yes, value) };
            assert_eq!(raise(&mut body, 0, value, usize::MAX), Some(raised));
            assert_eq!(decoded(&body), [(1, stored)]);
        }
        for len in MAX_SHORT_ZERO_RUN - 1..=MAX_SHORT_ZERO_RUN + 1 {
            assert_eq!(zeros(len).len(), 1 + usize::from(len > MAX_SHORT_ZERO_RUN));
            assert_eq!(decoded(&zeros(len)), [(len, 0)]);
        }
        for len in MAX_VALUE_RUN - 1..=MAX_VALUE_RUN + 1 {
            let mut body = zeros(len);
            assert!((0..len).all(|register| raise(&mut body, register, 7, usize::MAX) == Some(Raised::Yes)));
            assert_eq!(
                decoded(&body),
                if len > MAX_VALUE_RUN { vec![(MAX_VALUE_RUN, 7), (1, 7)] } else { vec![(len, 7)] }
            );
        }
    }
}
