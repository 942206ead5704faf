//! Lua 5.1 patterns, reimplemented so that each step is metered and recursion is bounded.

use crate::run::Run;

/// Captures in one pattern.
const MAX_CAPTURES: usize = 32;
/// The maximum backtracking depth. Each level uses native stack.
pub(crate) const MAX_DEPTH: usize = 400;
/// Steps between two charges.
pub(crate) const BATCH: u32 = 1024;

/// Why a pattern cannot be matched.
#[derive(Debug)]
pub(crate) enum Problem {
    /// The pattern is invalid; the message is Lua's.
    Pattern(&'static str),
    /// The run was terminated.
    Run(mlua::Error),
}

type Step<T> = Result<T, Problem>;

#[derive(Clone, Copy)]
enum Length {
    Bytes(usize),
    Position,
    Open,
}

/// What a capture holds.
pub(crate) enum Captured<'s> {
    Text(&'s [u8]),
    /// `()`: a position, from 1.
    Position(usize),
}

/// One pattern against one subject.
pub(crate) struct Matcher<'a> {
    subject: &'a [u8],
    pattern: &'a [u8],
    captures: Vec<(usize, Length)>,
    run: &'a Run,
    steps: u32,
    depth: usize,
}

impl<'a> Matcher<'a> {
    /// A pattern ends at a zero byte, as in C.
    pub(crate) fn new(run: &'a Run, subject: &'a [u8], pattern: &'a [u8]) -> Self {
        let pattern = &pattern[..memchr::memchr(0, pattern).unwrap_or(pattern.len())];
        let steps = (pattern.len() / run.prices.pattern_bytes) as u32;
        Self { subject, pattern, captures: Vec::new(), run, steps, depth: 0 }
    }

    /// Tries to match at `start` only, ignoring the first `skip` bytes of the pattern. Returns the end of the match.
    pub(crate) fn match_at(&mut self, start: usize, skip: usize) -> Step<Option<usize>> {
        self.captures.clear();
        self.depth = 0;
        self.step()?;
        self.rest(start, skip)
    }

    /// Charges what is left of the last batch.
    pub(crate) fn finish(&mut self) -> mlua::Result<()> {
        let steps = std::mem::take(&mut self.steps);
        self.run.charge(u64::from(steps) * self.run.prices.pattern_step)
    }

    pub(crate) fn capture_count(&self, whole: bool) -> usize {
        if self.captures.is_empty() && whole { 1 } else { self.captures.len() }
    }

    /// A capture; the first is the whole match if the pattern has none.
    pub(crate) fn capture(&self, at: usize, start: usize, end: usize) -> Step<Captured<'a>> {
        match self.captures.get(at) {
            None if at == 0 => Ok(Captured::Text(&self.subject[start..end])),
            None => Err(Problem::Pattern("invalid capture index")),
            Some((_, Length::Open)) => Err(Problem::Pattern("unfinished capture")),
            Some((from, Length::Position)) => Ok(Captured::Position(from + 1)),
            Some((from, Length::Bytes(length))) => Ok(Captured::Text(&self.subject[*from..from + length])),
        }
    }

    pub(crate) fn whole(&self, range: (usize, usize)) -> &'a [u8] {
        &self.subject[range.0..range.1]
    }

    fn step(&mut self) -> Step<()> {
        self.steps += 1;
        if self.steps >= BATCH {
            self.finish().map_err(Problem::Run)?;
        }
        Ok(())
    }

    fn at(&self, p: usize) -> u8 {
        self.pattern.get(p).copied().unwrap_or(0)
    }

    /// Matches the rest of the pattern, one level deeper.
    fn deeper(&mut self, s: usize, p: usize) -> Step<Option<usize>> {
        if self.depth >= MAX_DEPTH {
            return Err(Problem::Pattern("pattern too complex"));
        }
        self.depth += 1;
        let end = self.rest(s, p);
        self.depth -= 1;
        end
    }

    fn rest(&mut self, mut s: usize, mut p: usize) -> Step<Option<usize>> {
        loop {
            self.step()?;
            match (self.at(p), self.at(p + 1)) {
                (0, _) => return Ok(Some(s)),
                (b'(', b')') => return self.open(s, p + 2, Length::Position),
                (b'(', _) => return self.open(s, p + 1, Length::Open),
                (b')', _) => return self.close(s, p + 1),
                (b'%', b'b') => match self.balanced(s, p + 2)? {
                    Some(end) => (s, p) = (end, p + 4),
                    None => return Ok(None),
                },
                (b'%', b'f') => match self.frontier(s, p + 2)? {
                    Some(next) => p = next,
                    None => return Ok(None),
                },
                (b'%', digit) if digit.is_ascii_digit() => match self.again(s, digit)? {
                    Some(end) => (s, p) = (end, p + 2),
                    None => return Ok(None),
                },
                (b'$', 0) => return Ok((s == self.subject.len()).then_some(s)),
                _ => {
                    let end = self.class_end(p)?;
                    match self.at(end) {
                        b'?' => {
                            if self.single(s, p, end)?
                                && let Some(found) = self.deeper(s + 1, end + 1)?
                            {
                                return Ok(Some(found));
                            }
                            p = end + 1;
                        }
                        b'*' => return self.most(s, p, end),
                        b'+' if self.single(s, p, end)? => return self.most_after(s + 1, p, end, s + 1),
                        b'+' => return Ok(None),
                        b'-' => return self.least(s, p, end),
                        _ if !self.single(s, p, end)? => return Ok(None),
                        _ => (s, p) = (s + 1, end),
                    }
                }
            }
        }
    }

    fn most(&mut self, s: usize, p: usize, end: usize) -> Step<Option<usize>> {
        self.most_after(s, p, end, s)
    }

    /// Greedy repetition, which backtracks no further than `least`.
    fn most_after(&mut self, s: usize, p: usize, end: usize, least: usize) -> Step<Option<usize>> {
        let mut last = s;
        while self.single(last, p, end)? {
            self.step()?;
            last += 1;
        }
        loop {
            if let Some(found) = self.deeper(last, end + 1)? {
                return Ok(Some(found));
            }
            if last == least {
                return Ok(None);
            }
            last -= 1;
        }
    }

    fn least(&mut self, mut s: usize, p: usize, end: usize) -> Step<Option<usize>> {
        loop {
            if let Some(found) = self.deeper(s, end + 1)? {
                return Ok(Some(found));
            }
            if !self.single(s, p, end)? {
                return Ok(None);
            }
            s += 1;
        }
    }

    fn open(&mut self, s: usize, p: usize, length: Length) -> Step<Option<usize>> {
        if self.captures.len() >= MAX_CAPTURES {
            return Err(Problem::Pattern("too many captures"));
        }
        let level = self.captures.len();
        self.captures.push((s, length));
        let found = self.deeper(s, p)?;
        if found.is_none() {
            self.captures.truncate(level);
        }
        Ok(found)
    }

    fn close(&mut self, s: usize, p: usize) -> Step<Option<usize>> {
        let open = self.captures.iter().rposition(|(_, length)| matches!(length, Length::Open));
        let at = open.ok_or(Problem::Pattern("invalid pattern capture"))?;
        self.captures[at].1 = Length::Bytes(s - self.captures[at].0);
        let found = self.deeper(s, p)?;
        if found.is_none() {
            self.captures[at].1 = Length::Open;
        }
        Ok(found)
    }

    /// `%b()`
    fn balanced(&mut self, s: usize, p: usize) -> Step<Option<usize>> {
        let (open, close) = (self.at(p), self.at(p + 1));
        if open == 0 || close == 0 {
            return Err(Problem::Pattern("unbalanced pattern"));
        }
        if self.subject.get(s) != Some(&open) {
            return Ok(None);
        }
        let mut depth = 1;
        for (at, byte) in self.subject.iter().enumerate().skip(s + 1) {
            self.step()?;
            if *byte == close {
                depth -= 1;
                if depth == 0 {
                    return Ok(Some(at + 1));
                }
            } else if *byte == open {
                depth += 1;
            }
        }
        Ok(None)
    }

    /// `%f[set]`: on a match, returns the pattern offset after the set.
    fn frontier(&mut self, s: usize, p: usize) -> Step<Option<usize>> {
        if self.at(p) != b'[' {
            return Err(Problem::Pattern("missing '[' after '%f' in pattern"));
        }
        let end = self.class_end(p)?;
        let before = if s == 0 { 0 } else { self.subject[s - 1] };
        let here = self.subject.get(s).copied().unwrap_or(0);
        Ok((!self.in_set(before, p, end - 1) && self.in_set(here, p, end - 1)).then_some(end))
    }

    /// `%1`: a back-reference.
    fn again(&mut self, s: usize, digit: u8) -> Step<Option<usize>> {
        let captured = usize::from(digit).checked_sub(usize::from(b'1')).and_then(|at| self.captures.get(at));
        let (from, length) = match captured {
            None | Some((_, Length::Open)) => return Err(Problem::Pattern("invalid capture index")),
            // A position capture never matches, because Lua treats its length as huge.
            Some((_, Length::Position)) => return Ok(None),
            Some((from, Length::Bytes(length))) => (*from, *length),
        };
        self.run.charge(length as u64 / 16).map_err(Problem::Run)?;
        let same = self.subject[s..].starts_with(&self.subject[from..from + length]);
        Ok(same.then_some(s + length))
    }

    fn class_end(&mut self, p: usize) -> Step<usize> {
        match self.at(p) {
            b'%' if self.at(p + 1) == 0 => Err(Problem::Pattern("malformed pattern (ends with '%')")),
            b'%' => Ok(p + 2),
            b'[' => {
                let mut p = if self.at(p + 1) == b'^' { p + 2 } else { p + 1 };
                loop {
                    let byte = self.at(p);
                    if byte == 0 {
                        return Err(Problem::Pattern("malformed pattern (missing ']')"));
                    }
                    self.step()?;
                    p += 1;
                    if byte == b'%' && self.at(p) != 0 {
                        p += 1;
                    }
                    if self.at(p) == b']' {
                        return Ok(p + 1);
                    }
                }
            }
            _ => Ok(p + 1),
        }
    }

    fn single(&mut self, s: usize, p: usize, end: usize) -> Step<bool> {
        let Some(byte) = self.subject.get(s).copied() else { return Ok(false) };
        Ok(match self.at(p) {
            b'.' => true,
            b'%' => in_class(byte, self.at(p + 1)),
            b'[' => {
                self.steps += (end - p) as u32 / 2;
                self.in_set(byte, p, end - 1)
            }
            other => other == byte,
        })
    }

    fn in_set(&self, byte: u8, p: usize, end: usize) -> bool {
        let wanted = self.at(p + 1) != b'^';
        let mut p = if wanted { p + 1 } else { p + 2 };
        while p < end {
            if self.at(p) == b'%' {
                p += 1;
                if in_class(byte, self.at(p)) {
                    return wanted;
                }
            } else if self.at(p + 1) == b'-' && p + 2 < end {
                if (self.at(p)..=self.at(p + 2)).contains(&byte) {
                    return wanted;
                }
                p += 2;
            } else if self.at(p) == byte {
                return wanted;
            }
            p += 1;
        }
        !wanted
    }
}

/// `%a` and the others; an uppercase letter is the opposite.
fn in_class(byte: u8, class: u8) -> bool {
    let is = match class.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | 0x09..=0x0d),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return class == byte,
    };
    is != class.is_ascii_uppercase()
}
