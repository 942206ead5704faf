//! Argument parsing and paging shared by SCAN, HSCAN, SSCAN and ZSCAN.
//!
//! A cursor is the [`Point`] in hash order where the next page starts; 0 both starts and ends a scan. Cursors are
//! stateless and stay valid on every replica and after any change: every element that is present throughout the scan is
//! returned. Elements that share a point are always on the same page.
//!
//! Lua prints numbers with 14 significant digits, and a point can have 15. Such a cursor therefore ends in 0, and is also
//! accepted in Lua's notation, as in `1.2345678901234e+14`.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Flow, Keyspace, Kind, Order, Point};

use crate::command::arg::{self, is, meta_of};
use crate::command::{Call, glob, legacy, meter, text};

/// The default `COUNT`.
const DEFAULT_COUNT: usize = 10;

/// The least number that Lua prints with an exponent.
const FIRST_LONG_CURSOR: u64 = 10_u64.pow(14);

const INVALID_CURSOR: Stop = Stop::text("ERR invalid cursor");

/// The arguments of a scan, from the cursor on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ScanArgs<'a> {
    /// Where the page starts; none if the cursor is past the last point, so that there is nothing to visit.
    pub from: Option<Point>,
    /// `MATCH`: the glob that names must match.
    pub pattern: Option<&'a [u8]>,
    /// `COUNT`: how many elements to examine, at least 1.
    pub count: usize,
    /// `TYPE`: the name of the type that keys must have. Any text: an unknown name matches nothing.
    pub kind_filter: Option<&'a [u8]>,
    /// `NOVALUES`, `NOSCORES`: fields without their values, or members without their scores.
    pub names_only: bool,
}

/// Parses a scan's arguments; `args` starts at the cursor. `kind` is the type of the scanned key, or `None` for `SCAN`,
/// which alone accepts `TYPE`. Only hashes accept `NOVALUES`.
pub(super) fn parse<'a>(args: &[&'a [u8]], kind: Option<Kind>) -> Outcome<ScanArgs<'a>> {
    let (cursor, options) = args.split_first().ok_or(text::SYNTAX)?;
    parse_options(parse_cursor(cursor)?, options, kind, (kind == Some(Kind::Hash)).then_some("novalues"))
}

/// Parses the arguments of `SCAN`.
pub(super) fn parse_for_keys<'a>(keyspace: &dyn Keyspace, call: &Call<'a>) -> Outcome<ScanArgs<'a>> {
    parse_options(parse_any_cursor(keyspace, call.arg(1))?, call.from(2), None, None)
}

/// `names_only` is the option that asks for names alone, if the command has one.
fn parse_options<'a>(
    from: Option<Point>,
    mut options: &[&'a [u8]],
    kind: Option<Kind>,
    names_only: Option<&str>,
) -> Outcome<ScanArgs<'a>> {
    let mut parsed =
        ScanArgs { from, pattern: None, count: DEFAULT_COUNT, kind_filter: None, names_only: false };
    while let [option, behind @ ..] = options {
        if names_only.is_some_and(|name| is(option, name)) {
            parsed.names_only = true;
            options = behind;
            continue;
        }
        let [value, rest @ ..] = behind else { return Err(text::SYNTAX) };
        if is(option, "count") {
            let count = arg::int(value)?;
            parsed.count = usize::try_from(count).ok().filter(|count| *count > 0).ok_or(text::SYNTAX)?;
        } else if is(option, "match") {
            parsed.pattern = Some(value);
        } else if kind.is_none() && is(option, "type") {
            parsed.kind_filter = Some(value);
        } else {
            return Err(text::SYNTAX);
        }
        options = rest;
    }
    Ok(parsed)
}

/// Parses the arguments of a collection scan (`HSCAN key cursor …`), checking in Redis's order: cursor, existence of
/// the key, type, options. Returns `None` for a missing key; the caller then replies with [`empty`].
pub(crate) fn parse_for_key<'a>(
    keyspace: &(impl Keyspace + ?Sized),
    call: &Call<'a>,
    kind: Kind,
) -> Outcome<Option<ScanArgs<'a>>> {
    let from = parse_any_cursor(keyspace, call.arg(2))?;
    let names_only = match meta_of(keyspace, call.key(), kind)? {
        Some(_) if kind == Kind::SortedSet && !legacy::predates_redis_8(keyspace) => Some("noscores"),
        Some(_) => (kind == Kind::Hash).then_some("novalues"),
        None => return Ok(None),
    };
    parse_options(from, call.from(3), Some(kind), names_only).map(Some)
}

/// Whether an `HSCAN` call has `NOVALUES`. `args` includes the command name.
pub(super) fn has_no_values(args: &[&[u8]]) -> bool {
    let parsed = args.get(2..).map(|args| parse(args, Some(Kind::Hash)));
    parsed.is_some_and(|parsed| parsed.is_ok_and(|parsed| parsed.names_only))
}

/// Reads a cursor as C's `strtoul` does, which Redis uses. None if it is past the last point.
fn parse_cursor(bytes: &[u8]) -> Outcome<Option<Point>> {
    if bytes.is_empty() {
        return Ok(Some(Point(0)));
    }
    let point = Point(arg::parse_c_u64(bytes).ok_or(INVALID_CURSOR)?);
    Ok((point <= Point::MAX).then_some(point))
}

/// Like [`parse_cursor`], and accepts Lua's notation.
fn parse_any_cursor(keyspace: &(impl Keyspace + ?Sized), bytes: &[u8]) -> Outcome<Option<Point>> {
    let (first, fraction) = match bytes
        .strip_suffix(b"e+14")
        .filter(|_| !legacy::has_exact_cursors(keyspace.cluster_version()))
    {
        Some([first @ b'1'..=b'9']) => (first, &[][..]),
        Some([first @ b'1'..=b'9', b'.', fraction @ ..]) if fraction.len() < 14 => (first, fraction),
        _ => return parse_cursor(bytes),
    };
    let mut digits = [b'0'; 15];
    digits[0] = *first;
    digits[1..=fraction.len()].copy_from_slice(fraction);
    parse_cursor(&digits)
}

/// The first cursor after a point.
fn cursor_after(Point(last): Point, version: u16) -> u64 {
    if last < FIRST_LONG_CURSOR || legacy::has_exact_cursors(version) {
        last + 1
    } else {
        (last + 1).next_multiple_of(10)
    }
}

/// The reply of a scan that found nothing and is at its end.
pub(super) fn empty() -> Reply {
    page(0, Vec::new())
}

fn page(cursor: u64, items: Vec<Reply>) -> Reply {
    let cursor = Reply::Bulk(super::number::format_u64(cursor));
    Reply::Array(vec![cursor, Reply::Array(items)])
}

/// Whether the scan returns the whole hash or set in its native order regardless of `COUNT`, as Redis does for small
/// ones. The caller then offers all elements at one point, which keeps them on one page.
pub(super) fn is_whole(keyspace: &dyn Keyspace, key: &[u8], from: Point) -> Outcome<bool> {
    Ok(from == Point(0) && keyspace.order(key)? != Order::Hash)
}

/// Collects one page.
///
/// ```text
/// let Some(from) = args.from else { return Ok(scan::empty()) };
/// let mut pager = Pager::new(&args);
/// keyspace.set_visit(key, from, &mut |point, member| {
///     pager.offer(keyspace, point, member, |items| items.push(Reply::bulk(member)))
/// })?;
/// Ok(pager.reply())
/// ```
#[derive(Debug)]
pub(super) struct Pager<'a> {
    pattern: Option<&'a [u8]>,
    count: usize,
    looked_at: usize,
    last: Option<Point>,
    cursor: u64,
    items: Vec<Reply>,
}

impl<'a> Pager<'a> {
    /// An empty page for these arguments.
    pub(super) fn new(args: &ScanArgs<'a>) -> Self {
        let pattern = args.pattern.filter(|pattern| *pattern != b"*");
        Self { pattern, count: args.count, looked_at: 0, last: None, cursor: 0, items: Vec::new() }
    }

    /// Offers the next element. If its name matches the pattern, `add` appends its replies to the page, or skips it
    /// (for the `TYPE` filter). Breaks if the page was already full.
    pub(super) fn offer(
        &mut self,
        keyspace: &dyn Keyspace,
        point: Point,
        name: &[u8],
        add: impl FnOnce(&mut Vec<Reply>),
    ) -> Flow {
        let last = self.last.filter(|_| self.looked_at >= self.count);
        let cursor = last.map(|last| cursor_after(last, keyspace.cluster_version()));
        let before = self.items.len();
        let flow = if let Some(cursor) = cursor.filter(|cursor| *cursor <= point.0) {
            self.cursor = cursor;
            Flow::Break(())
        } else {
            self.last = Some(point);
            self.looked_at += 1;
            if self.pattern.is_none_or(|pattern| glob::matches_metered(keyspace, pattern, name)) {
                add(&mut self.items);
            }
            Flow::Continue(())
        };
        if self.items.len() == before {
            meter::release(keyspace, name.len());
        }
        flow
    }

    /// The reply: the next cursor and the page.
    pub(super) fn reply(self) -> Reply {
        page(self.cursor, self.items)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcript::words as args;
    use adapter_api::version::WITH_LUA_CURSORS;
    use adapter_memory::MemoryKeyspace;

    fn scan_args(from: u64, pattern: Option<&[u8]>, count: usize) -> ScanArgs<'_> {
        ScanArgs { from: Some(Point(from)), pattern, count, kind_filter: None, names_only: false }
    }

    fn error(text: &str, kind: Option<Kind>) -> String {
        match parse(&args(text), kind) {
            Err(Stop::Error(text)) => text.into_owned(),
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn options_come_in_any_order_and_case_and_the_last_of_a_kind_wins() {
        let words = args("7 COUNT 5 match a* Type hash count 9");
        let parsed = parse(&words, None).unwrap();
        let expected =
            ScanArgs { kind_filter: Some(b"hash"), names_only: false, ..scan_args(7, Some(b"a*"), 9) };
        assert_eq!(parsed, expected);
        let words = args("7 NOVALUES COUNT 5 novalues match a*");
        let expected = ScanArgs { names_only: true, ..scan_args(7, Some(b"a*"), 5) };
        assert_eq!(parse(&words, Some(Kind::Hash)).unwrap(), expected);
    }

    #[test]
    fn bad_arguments_return_the_same_errors_as_redis() {
        for (words, expected) in [
            ("x", "ERR invalid cursor"),
            ("\t1", "ERR invalid cursor"),
            ("-", "ERR invalid cursor"),
            ("18446744073709551616", "ERR invalid cursor"),
            ("0 COUNT 0", "ERR syntax error"),
            ("0 COUNT -1", "ERR syntax error"),
            ("0 COUNT x", "ERR value is not an integer or out of range"),
            ("0 COUNT", "ERR syntax error"),
            ("0 FOO 1", "ERR syntax error"),
            ("0 TYPE hash", "ERR syntax error"),
            ("0 NOVALUES", "ERR syntax error"),
        ] {
            assert_eq!(error(words, Some(Kind::Set)), expected, "{words}");
        }
        assert_eq!(error("0 NOVALUES x", Some(Kind::Hash)), "ERR syntax error");
    }

    #[test]
    fn a_cursor_past_the_last_point_visits_nothing() {
        assert_eq!(parse(&[b"281474976710656"], None).unwrap().from, None);
        assert_eq!(parse(&[b"-1"], None).unwrap().from, None);
        assert_eq!(parse(&[b"281474976710655"], None).unwrap().from, Some(Point::MAX));
    }

    /// Pages through elements that are (point, name), as a client does.
    fn pages(elements: &[(u64, &str)], count: usize) -> Vec<Vec<String>> {
        let (keyspace, mut cursor, mut all) = (MemoryKeyspace::new(0), 0, Vec::new());
        loop {
            let parsed = scan_args(cursor, None, count);
            let mut pager = Pager::new(&parsed);
            for (point, name) in elements.iter().filter(|(point, _)| *point >= cursor) {
                let step = pager.offer(&keyspace, Point(*point), name.as_bytes(), |items| {
                    items.push(Reply::bulk(name.as_bytes()))
                });
                if step.is_break() {
                    break;
                }
            }
            cursor = pager.cursor;
            all.push(pager.items.iter().map(|item| format!("{item:?}")).collect());
            if cursor == 0 {
                return all;
            }
        }
    }

    #[test]
    fn pages_end_between_points_and_every_element_is_on_exactly_one() {
        let elements =
            [(0, "a"), (1, "b"), (1, "c"), (1, "d"), (5, "e"), (Point::MAX.0, "f"), (Point::MAX.0, "g")];
        for count in 1..9 {
            let pages = pages(&elements, count);
            assert_eq!(pages.iter().flatten().count(), elements.len(), "COUNT {count}");
            assert!(pages.iter().all(|page| !page.is_empty()));
        }
        assert_eq!(pages(&elements, 1).iter().map(Vec::len).collect::<Vec<_>>(), [1, 3, 1, 2]);
    }

    #[test]
    fn unmatched_elements_count_towards_the_page_size() {
        let parsed = parse(&[b"0", b"match", b"x*", b"count", b"2"], None).unwrap();
        let (keyspace, mut pager) = (MemoryKeyspace::new(0), Pager::new(&parsed));
        assert!(pager.offer(&keyspace, Point(1), b"a", |_| panic!("does not match")).is_continue());
        assert!(pager.offer(&keyspace, Point(2), b"xb", |items| items.push(Reply::Null)).is_continue());
        assert!(pager.offer(&keyspace, Point(3), b"xc", |_| panic!("page is full")).is_break());
        let expected = Reply::Array(vec![Reply::bulk(b"3"), Reply::Array(vec![Reply::Null])]);
        assert_eq!(pager.reply(), expected);
    }

    #[test]
    fn a_page_without_count_ends_after_the_default_count() {
        for len in DEFAULT_COUNT - 1..=DEFAULT_COUNT + 1 {
            let elements: Vec<_> = (0..len as u64).map(|point| (point, "e")).collect();
            let pages = pages(&elements, parse(&[b"0"], None).unwrap().count);
            assert_eq!((pages.len(), pages.concat().len()), (len.div_ceil(DEFAULT_COUNT), len));
        }
    }

    #[test]
    fn long_cursors_are_rounded_and_read_in_the_notation_of_lua_from_their_version() {
        use adapter_api::keyspace::KeyspaceMut;
        let after = |version| {
            [0, 1, 10, 11]
                .map(|step| cursor_after(Point(FIRST_LONG_CURSOR - 1 + step), version) - FIRST_LONG_CURSOR)
        };
        assert_eq!([after(WITH_LUA_CURSORS - 1), after(WITH_LUA_CURSORS)], [[0, 1, 10, 11], [0, 10, 10, 20]]);
        let mut keyspace = adapter_memory::MemoryKeyspace::new(1);
        for (text, point) in [
            ("1e+14", Some(FIRST_LONG_CURSOR)),
            ("2.5e+14", Some(250_000_000_000_000)),
            ("1.2345678901234e+14", Some(123_456_789_012_340)),
            ("1.23456789012345e+14", None),
            ("1.xe+14", None),
            ("1e+13", None),
        ] {
            assert_eq!(
                parse_any_cursor(&keyspace, text.as_bytes()).ok().flatten(),
                point.map(Point),
                "{text}"
            );
        }
        keyspace.set_cluster_version(WITH_LUA_CURSORS - 1);
        assert!(parse_any_cursor(&keyspace, b"1e+14").is_err());
    }
}
