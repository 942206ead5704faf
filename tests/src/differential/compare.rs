//! The rules for comparing replies with those of Redis.
//!
//! Most replies must be identical. Where a reply depends on set order, timing or randomness, only what Redis guarantees
//! is compared. Deliberate differences from Redis 7.0 are listed in `docs/compatibility.md` and exempted here by name.

use super::Call;
use super::resp::Frame;

/// How replies of a call are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// The same frame.
    Exact,
    /// The same items in any order.
    Unordered,
    /// The same pairs in any order.
    UnorderedPairs,
    /// The same cursor, followed by the same items in any order.
    Scan,
    /// The same cursor, followed by the same pairs in any order.
    ScanPairs,
    /// The same integer, give or take this much: it depends on the clock.
    About(i64),
    /// The same frame types. The values are implementation-specific.
    Shape,
    /// Values of one key's random members.
    Random,
    /// The same type of frame, or the same error.
    Type,
    /// Behavior that was added after Redis 7.0. Not compared.
    Newer,
    /// `DUMP` payloads, each of which the other side must be able to restore.
    Payload,
    /// Stream metadata, ignoring times.
    Timeless,
}

/// The rule for a call.
pub fn rule(call: &Call) -> Rule {
    let text = |index: usize| call.get(index).map(|arg| arg.to_ascii_lowercase()).unwrap_or_default();
    match (&text(0)[..], &text(1)[..]) {
        (b"smembers" | b"hkeys" | b"hvals" | b"sinter" | b"sunion" | b"sdiff" | b"keys", _) => {
            Rule::Unordered
        }
        (b"hgetall", _) => Rule::UnorderedPairs,
        // A cursor that the server did not issue has no defined result.
        (b"scan", cursor) if cursor != b"0" => Rule::Type,
        (b"sscan" | b"hscan" | b"zscan", _) if text(2) != b"0" => Rule::Type,
        (b"scan" | b"sscan", _) => Rule::Scan,
        (b"hscan" | b"zscan", _) => Rule::ScanPairs,
        (b"ttl" | b"expiretime", _) => Rule::About(2),
        (b"pttl" | b"pexpiretime", _) => Rule::About(2000),
        (b"object", b"encoding" | b"refcount") | (b"memory", b"usage") | (b"randomkey", _) => Rule::Shape,
        (b"spop" | b"srandmember" | b"hrandfield" | b"zrandmember", _) => Rule::Random,
        (b"dump", _) => Rule::Payload,
        (b"zrank" | b"zrevrank", _) if call.len() > 3 => Rule::Newer,
        (b"lpos", _) if call.iter().any(|arg| arg == b"-9223372036854775808") => Rule::Newer,
        // Compared with Redis 8 in `tests/interop/commands`.
        (b"bitcount", _) if call.len() == 3 || is_bad_bit_range(call, 2) => Rule::Newer,
        (b"bitpos", _) if is_bad_bit_range(call, 3) => Rule::Newer,
        (b"xread" | b"xreadgroup", _) if call.iter().any(|arg| arg == b"+") => Rule::Newer,
        (b"sort" | b"sort_ro", _) => sort_rule(call),
        (b"xinfo" | b"xpending" | b"xread" | b"xreadgroup", _) => Rule::Timeless,
        _ => Rule::Exact,
    }
}

/// Whether `[start [end [unit]]]` is malformed. Redis 7.0 says so only if the key holds a string.
fn is_bad_bit_range(call: &Call, start: usize) -> bool {
    call.iter().skip(start).enumerate().any(|(place, arg)| match place {
        0 | 1 => adapter::command::arg::parse_i64(arg).is_none(),
        2 => !arg.eq_ignore_ascii_case(b"bit") && !arg.eq_ignore_ascii_case(b"byte"),
        _ => true,
    })
}

/// The sorted set key of a lexicographic range command. Such ranges are defined only among equal scores.
pub fn key_of_lexical_range(call: &Call) -> Option<&[u8]> {
    let name = call[0].to_ascii_lowercase();
    let is_lexical = name.ends_with(b"bylex")
        || name == b"zlexcount"
        || name.starts_with(b"zrange") && call.iter().any(|arg| arg.eq_ignore_ascii_case(b"bylex"));
    let place = if name == b"zrangestore" { 2 } else { 1 };
    call.get(place).filter(|_| is_lexical).map(|key| &key[..])
}

/// With sorting disabled, a set's members come in implementation-specific order unless they are stored. Any `BY`
/// pattern without `*` disables sorting, not just `nosort`.
fn sort_rule(call: &Call) -> Rule {
    let options = call.get(2..).unwrap_or_default();
    let find = |option: &str| options.iter().position(|arg| arg.eq_ignore_ascii_case(option.as_bytes()));
    let pattern = find("by").and_then(|by| options.get(by + 1));
    let sorted = pattern.is_none_or(|pattern| pattern.contains(&b'*'));
    match (sorted || find("store").is_some(), find("limit").is_some()) {
        (true, _) => Rule::Exact,
        (false, true) => Rule::Type,
        (false, false) => Rule::Unordered,
    }
}

/// Whether the reply to a call may have scores of a sorted set.
pub fn has_scores(call: &Call) -> bool {
    let name = call[0].to_ascii_lowercase();
    [&b"z"[..], b"bz", b"geo"].iter().any(|beginning| name.starts_with(beginning))
}

/// Whether two replies to a call are equivalent. For [`Rule::Random`] and [`Rule::Payload`], only the frame types are
/// compared.
pub fn equal(call: &Call, ours: &Frame, theirs: &Frame) -> bool {
    let (rule, scores) = (rule(call), has_scores(call));
    let written = |frame: &Frame| if scores { canonical(frame) } else { without_count(frame) };
    let (ours, theirs) = (written(ours), written(theirs));
    if ours == theirs || rule == Rule::Newer {
        return true;
    }
    match rule {
        Rule::Exact | Rule::Newer => false,
        Rule::Type => same_type(&ours, &theirs) && !matches!(ours, Frame::Error(_)),
        Rule::Unordered => same_items(&ours, &theirs, 1),
        Rule::UnorderedPairs => same_items(&ours, &theirs, 2),
        Rule::Scan => same_scan(&ours, &theirs, 1),
        Rule::ScanPairs => same_scan(&ours, &theirs, 2),
        Rule::About(most) => match (ours, theirs) {
            (Frame::Integer(ours), Frame::Integer(theirs)) => {
                ours > 0 && theirs > 0 && ours.abs_diff(theirs) <= most as u64
            }
            _ => false,
        },
        Rule::Timeless => timeless(&ours) == timeless(&theirs),
        Rule::Shape | Rule::Random | Rule::Payload => shape(&ours) == shape(&theirs),
    }
}

/// Normalizes every score in a frame. Redis 7.0 prints 17 digits, whereas Redis 7.2 and this project print the shortest
/// text that round-trips. Redis also keeps the sign of zero.
pub fn canonical(frame: &Frame) -> Frame {
    let list = |items: &[Frame]| items.iter().map(canonical).collect::<Vec<_>>();
    match frame {
        Frame::Double(text) => Frame::Double(format!("{:?}", text.parse::<f64>().unwrap_or(f64::NAN) + 0.0)),
        Frame::Bulk(bytes) => Frame::Bulk(shortest(bytes).map_or_else(|| bytes.clone(), String::into_bytes)),
        Frame::Array(items) => Frame::Array(list(items)),
        Frame::Set(items) => Frame::Set(list(items)),
        Frame::Push(items) => Frame::Push(list(items)),
        Frame::Attributed(items) => Frame::Attributed(list(items)),
        Frame::Map(entries) => {
            Frame::Map(entries.iter().map(|(key, value)| (canonical(key), canonical(value))).collect())
        }
        _ => frame.clone(),
    }
}

/// Clears the cached cardinality in a HyperLogLog string. Other frames are unchanged.
pub fn without_count(frame: &Frame) -> Frame {
    let mut frame = frame.clone();
    if let Frame::Bulk(bytes) = &mut frame
        && bytes.starts_with(b"HYLL")
        && let Some(count) = bytes.get_mut(8..16)
    {
        count.fill(0);
    }
    frame
}

/// Normalizes a number that has a fraction, an exponent or more digits than a double holds, or that is negative zero.
fn shortest(bytes: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(bytes).ok()?;
    let number = text.parse::<f64>().ok()? + 0.0;
    let decimal = text == "-0" || text.len() > 15 || bytes.iter().any(|byte| matches!(byte, b'.' | b'e'));
    decimal.then(|| number.to_string())
}

/// Stream fields that are not compared: clock-dependent times, fields that Redis 7.0 lacks, radix tree statistics, and
/// a group's `entries-read` and `lag`. Redis 7.0 gets the last two wrong after it is given an inconsistent counter, or
/// when an entry is deleted before the group reads it.
const HIDDEN: &[&[u8]] = &[
    b"idle",
    b"lag",
    b"entries-read",
    b"inactive",
    b"seen-time",
    b"active-time",
    b"radix-tree-keys",
    b"radix-tree-nodes",
];

/// Removes times and other incomparable fields from a stream reply.
pub fn timeless(frame: &Frame) -> Frame {
    let is_hidden = |name: &Frame| name.bytes().is_some_and(|name| HIDDEN.contains(&name));
    match frame {
        Frame::Array(items) => {
            let (mut kept, mut rest) = (Vec::new(), items.iter());
            while let Some(item) = rest.next() {
                if is_hidden(item) {
                    rest.next();
                } else {
                    kept.push(timeless(item));
                }
            }
            // A pending entry: id, consumer, time and delivery count.
            if let [Frame::Bulk(_), .., time @ Frame::Integer(_), Frame::Integer(_)] = &mut kept[..] {
                *time = Frame::Null;
            }
            Frame::Array(kept)
        }
        Frame::Map(entries) => {
            let kept = entries.iter().filter(|(name, _)| !is_hidden(name));
            Frame::Map(kept.map(|(name, value)| (name.clone(), timeless(value))).collect())
        }
        // Redis 7.2 names the actual command in this error, whereas 7.0 always says XREAD.
        Frame::Error(text) => Frame::Error(
            text.replace("'xreadgroup'", "XREAD").replace("'xread'", "XREAD").replace("'>' must", "'$' must"),
        ),
        other => other.clone(),
    }
}

/// The extra calls that make Redis 7.0 match 7.2, which creates a consumer even if there is nothing to read or claim.
pub fn new_consumers(call: &Call) -> Vec<Call> {
    let args: Vec<&[u8]> = call.iter().map(Vec::as_slice).collect();
    let Some(spec) = adapter::command::lookup(args[0]) else { return Vec::new() };
    let group = match spec.name {
        "xclaim" | "xautoclaim" => Some(1),
        "xreadgroup" => args.iter().position(|arg| arg.eq_ignore_ascii_case(b"group")),
        _ => None,
    };
    let Some([group, consumer]) = group.and_then(|at| args.get(at + 1..at + 3)) else { return Vec::new() };
    let create = |key: usize| super::call(&[b"XGROUP", b"CREATECONSUMER", args[key], group, consumer]);
    spec.key_indices(&args).into_iter().map(create).collect()
}

fn same_type(ours: &Frame, theirs: &Frame) -> bool {
    std::mem::discriminant(ours) == std::mem::discriminant(theirs)
}

fn same_items(ours: &Frame, theirs: &Frame, group: usize) -> bool {
    let sorted = |frame: &Frame| {
        let items: Vec<Frame> = frame.items().into_iter().cloned().collect();
        let mut groups: Vec<Vec<Frame>> = items.chunks(group).map(<[Frame]>::to_vec).collect();
        groups.sort();
        groups
    };
    same_type(ours, theirs)
        && !matches!(ours, Frame::Error(_))
        && sorted(ours) == sorted(theirs)
        && !ours.items().is_empty()
}

fn same_scan(ours: &Frame, theirs: &Frame, group: usize) -> bool {
    match (&ours.items()[..], &theirs.items()[..]) {
        ([our_cursor, ours], [their_cursor, theirs]) => {
            our_cursor == their_cursor && (ours == theirs || same_items(ours, theirs, group))
        }
        _ => false,
    }
}

/// The types of a frame and of its nested frames.
fn shape(frame: &Frame) -> String {
    let inside = || frame.items().into_iter().map(shape).collect::<Vec<_>>().join(" ");
    match frame {
        Frame::Status(_) => "status".to_owned(),
        // Error messages must still match.
        Frame::Error(text) => text.clone(),
        Frame::Integer(_) => "integer".to_owned(),
        Frame::Double(_) => "double".to_owned(),
        Frame::BigNumber(_) => "big number".to_owned(),
        Frame::Boolean(_) => "boolean".to_owned(),
        Frame::Bulk(_) => "bulk".to_owned(),
        Frame::Verbatim(_) => "verbatim".to_owned(),
        Frame::Null => "null".to_owned(),
        Frame::NullArray => "null array".to_owned(),
        Frame::Array(_) => format!("array({})", inside()),
        Frame::Map(_) => format!("map({})", inside()),
        Frame::Set(_) => format!("set({})", inside()),
        Frame::Push(_) => format!("push({})", inside()),
        Frame::Attributed(_) => format!("attributed({})", inside()),
    }
}

/// Checks a random-member reply against the key's contents: every member exists, has its own value if values were
/// requested, and appears only once unless the count is negative.
pub fn check_random(call: &Call, reply: &Frame, held: &[(Vec<u8>, Vec<u8>)]) -> Result<(), String> {
    let picks: Vec<Vec<u8>> = match reply {
        Frame::Bulk(bytes) => vec![bytes.clone()],
        other => other.items().into_iter().flat_map(leaves).collect(),
    };
    let with_values = call.len() == 4;
    let picks: Vec<(Vec<u8>, Option<Vec<u8>>)> = if with_values {
        picks.chunks(2).map(|pair| (pair[0].clone(), pair.get(1).cloned())).collect()
    } else {
        picks.into_iter().map(|pick| (pick, None)).collect()
    };
    let may_repeat = call.get(2).is_some_and(|count| count.starts_with(b"-"));
    for (index, (member, value)) in picks.iter().enumerate() {
        let Some((_, own)) = held.iter().find(|(held, _)| held == member) else {
            return Err(format!("'{}' was not in the key", member.escape_ascii()));
        };
        if value.as_ref().is_some_and(|value| !same_value(value, own)) {
            return Err(format!("'{}' came with another's value", member.escape_ascii()));
        }
        if !may_repeat && picks[..index].iter().any(|(earlier, _)| earlier == member) {
            return Err(format!("'{}' came twice", member.escape_ascii()));
        }
    }
    Ok(())
}

fn same_value(left: &[u8], right: &[u8]) -> bool {
    let number = |bytes: &[u8]| std::str::from_utf8(bytes).ok().and_then(|text| text.parse::<f64>().ok());
    left == right || matches!((number(left), number(right)), (Some(left), Some(right)) if left == right)
}

fn leaves(frame: &Frame) -> Vec<Vec<u8>> {
    match frame.bytes() {
        Some(bytes) => vec![bytes.to_vec()],
        None => frame.items().into_iter().flat_map(leaves).collect(),
    }
}
