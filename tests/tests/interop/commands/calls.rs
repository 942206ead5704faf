//! Random calls of the newer commands and options, and which replies to them are equal.

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use tests::differential::resp::Frame;
use tests::differential::{Call, compare, content, grammar};
use tests::stock::Flavor;

use super::words;

/// Parts that several rules share. The digests are those of `a` and `w`.
const PARTS: [(&str, &str); 8] = [
    ("<comparison>", "( ifeq <value> | ifne <value> | ifdeq <digest> | ifdne <digest> )"),
    ("<digest>", "( e6c632b61e964e1f | E6C632B61E964E1F | aceee8f5de193e29 | abc )"),
    ("<value>", "( a | a | w | 1 | $v )"),
    ("<expiry>", "ex $sec | px $ms | exat $unix | pxat $unixms"),
    ("<policy>", "[ ( keepref | delref | delref | acked | acked ) ]"),
    ("<ids>", "ids ( 1 <id> | 2 <id> <id> | 3 <id> <id> <id> )"),
    ("<id>", "( 1-1 | 2-1 | 2-2 | 3-1 | 5-0 | 1-1 | 2-1 | 3-1 | $id )"),
    ("<vertex>", "( 0.5 | 2 | 3.25 | 6 | -4 ) ( 40 | 41.5 | 43 | 47.75 | 38 )"),
];

/// Rules as in [`grammar`], by family. The stream `p` has ids in the far future, so `*` does not depend on the clock.
const REDIS: &[&[&str]] = &[
    &[
        "set $s <value>",
        "set $s <value> <comparison> [ ( xx | nx | get | get ) ] [ ( <expiry> | keepttl ) ]",
        "delex $s [ <comparison> ]",
        "digest $s",
        "msetex ( 1 $s <value> | 2 $s <value> $s <value> ) [ ( nx | xx ) ] [ ( <expiry> | keepttl ) ]",
    ],
    &[
        "set $s ( 5 | 1.5 | $v )",
        "increx $s [ byint $n ] [ saturate ] [ lbound $n ] [ ubound $n ]",
        "increx $s byfloat $d [ saturate ] [ lbound $d ] [ ubound $d ]",
        "increx $s [ ubound 7 ] ( <expiry> | persist ) [ enx ]",
    ],
    &[
        "set $s $v",
        "bitop ( diff | diff1 | andor | one | and | not ) $s { $s } [ $s ]",
        "bitcount $s [ $i $i [ ( bit | byte | x ) ] ]",
        "bitpos $s ( 0 | 1 ) [ $i [ $i [ ( bit | byte | x ) ] ] ]",
        "zadd $z { ( 1 | 2.5 | inf ) $m }",
        "( zunion | zinter ) 2 $z $z [ weights $d $d ] aggregate count [ withscores ]",
        "( zunionstore | zinterstore ) $z 3 $z $z $k [ weights 1 2 0.5 ] aggregate ( count | sum )",
    ],
    &[
        "xadd $stream <policy> [ ( maxlen ( 2 | 4 | $len ) | minid <id> ) ] $next f $v",
        "xtrim $stream ( maxlen ( 2 | 4 | $len ) | minid <id> ) <policy>",
        "xdelex $stream <policy> <ids>",
        "xackdel $stream $group <policy> <ids>",
        "xack $stream $group { <id> }",
        "xreadgroup group $group $q [ count $c ] [ noack ] streams $stream ( > | > | 0 | + )",
        "xread [ count $c ] streams ( $stream + | $stream $stream + <id> )",
    ],
    &[
        "xnack $stream $group ( silent | fail | fatal ) <ids> [ retrycount $c ] [ force ]",
        "xnack $stream g1 ( silent | fail ) <ids>",
        "xreadgroup group $group $q [ count $c ] claim 1000000 [ noack ] streams $stream ( > | > | > | 0 )",
        "xclaim $stream $group $q ( 0 | 1000000 ) <id> [ idle $ms ] [ justid ]",
        "xautoclaim $stream $group $q 1000000 0 [ count $c ]",
        "xpending $stream $group [ [ idle 1000000 ] - + 10 [ $q ] ]",
        "xgroup ( delconsumer $stream $group $q | setid $stream $group 0 )",
        "( xdelex $stream | xackdel $stream $group ) <policy> <ids>",
    ],
    &[
        "xadd p idmp $q $m [ maxlen 3 ] * f $v",
        "xadd p idmp c1 $m * f v",
        "xadd p idmpauto $q * { ( a | b ) ( 1 | 2 ) }",
        "xcfgset ( p | $k ) [ idmp-duration ( 100 | 500 | 0 ) ] [ idmp-maxsize ( 2 | 3 | 10001 ) ]",
        "xidmprecord ( p | p | $s ) $q $m ( 99999999999999-0 | 99999999999999-1 | 99999999999999-2 | x )",
    ],
    &[
        "hset $h $m $v",
        "hpexpireat $h 4000000000000 fields 1 $m ( nx | xx | gt | lt )",
        "hpexpiretime $h fields 1 $m",
    ],
];

const VALKEY: &[&[&str]] = &[
    &[
        "set $s <value> [ ifeq <value> ] [ get ] [ ( ex 100000 | keepttl ) ]",
        "delifeq $s <value>",
        "msetex ( 1 $s <value> | 2 $s <value> $s <value> ) [ ( nx | xx ) ] [ ( ex 100000 | keepttl ) ]",
        "bitcount $s [ $i ]",
    ],
    &[
        "hsetex $h [ ( nx | xx ) ] [ ( fnx | fxx ) ] [ ( pxat 4000000000000 | keepttl ) ] fields 1 $m $v",
        "hpexpireat $h ( 4000000000000 | 4000000000001 | 4000000000002 ) [ xx ] [ ( gt | lt ) ] fields 1 $m",
        "hpexpiretime $h fields 1 $m",
        "del $h",
    ],
    &[
        "zscan ( places | none | x1 ) 0 [ match $p ] noscores",
        "geosearch ( places | places | none ) bypolygon ( 3 | 4 <vertex> ) <vertex> <vertex> <vertex> ( asc | desc ) [ count $c ] [ withdist ]",
        "geosearch places [ frommember a ] bypolygon ( 2 | 3 | 4 | x ) <vertex> <vertex> ( <vertex> | 200 0 ) asc",
        "geosearchstore $z places bypolygon 5 <vertex> <vertex> <vertex> <vertex> <vertex>",
    ],
];

/// What each case starts with.
const SETUP: &[&str] = &[
    "flushall",
    "xadd x1 1-1 f v",
    "xadd x1 2-1 f v",
    "xadd x1 2-2 f v",
    "xadd x1 3-1 f v",
    "xadd x1 5-0 f v",
    "xgroup create x1 g1 0",
    "xgroup create x1 g2 2-2",
    "xgroup create x2 g1 0 mkstream",
    "xreadgroup group g1 c1 count 4 streams x1 >",
    "xadd p 99999999999999-0 f v",
    "geoadd places 1.1 41.2 a 2.7 42.3 b 4.4 44.1 c -1.3 40.6 d 2.2 45.9 e 5.1 39.4 f 30 10 g",
];

/// The calls of one case: the setup, then random calls of one family. Valkey words its errors differently from Redis,
/// so it gets no calls that are wrong on purpose.
pub(super) fn case(flavor: Flavor, number: usize, length: usize, rng: &mut SmallRng) -> Vec<Call> {
    let families = if flavor == Flavor::Valkey9 { VALKEY } else { REDIS };
    let family = families[number % families.len()];
    let random = std::iter::repeat_with(|| {
        let rule = (*family.choose(rng).unwrap()).to_owned();
        let rule = PARTS.iter().fold(rule, |rule, (name, part)| rule.replace(name, part));
        if flavor == Flavor::Valkey9 || rule.starts_with("hpexpire") {
            grammar::generate_well_formed(&rule, rng.random())
        } else {
            grammar::generate(&rule, rng.random(), &[])
        }
    });
    SETUP.iter().map(|line| words(line)).chain(random.filter(is_predictable).take(length)).collect()
}

/// The argument after an option.
pub(super) fn after<'c>(call: &'c Call, option: &str) -> Option<&'c [u8]> {
    call.windows(2).find(|pair| pair[0] == option.as_bytes()).map(|pair| &pair[1][..])
}

/// Whether Redis's reply to a call is independent of its clock.
fn is_predictable(call: &Call) -> bool {
    let has = |word: &str| call.iter().any(|arg| arg == word.as_bytes());
    let digest = after(call, "ifdeq").or(after(call, "ifdne"));
    match &call[0][..] {
        // Redis 8.8 sends both the old value and the error.
        b"set" => !has("get") || digest.is_none_or(|digest| digest.len() == 16),
        b"xadd" => !has("*") || call[1] == b"p",
        // Entries that were delivered in the same millisecond may be claimed in another order.
        b"xreadgroup" => after(call, "claim") != Some(b"0"),
        b"xclaim" => after(call, "idle") != Some(b"20000000"),
        b"xpending" => after(call, "idle") != Some(b"10"),
        _ => true,
    }
}

/// Whether the server has rejected a call that we accept on purpose.
pub(super) fn is_accepted_only_here(call: &Call, theirs: &Frame) -> bool {
    let Frame::Error(error) = theirs else { return false };
    // The first is Valkey's, and the second is how Redis replicates.
    call[0] == b"bitcount" && call.len() == 3 && error.starts_with("ERR syntax error")
        || error.contains("only with auto-generated IDs")
}

/// A reply without what depends on the clock or on the version that we report.
pub(super) fn comparable(call: &Call, reply: &Frame) -> Frame {
    match (&call[0][..], reply) {
        (b"xread", Frame::Error(error)) => Frame::Error(error.replace(", '+',", "")),
        (b"xpending", Frame::Array(rows)) => Frame::Array(rows.iter().map(without_idle_time).collect()),
        (b"xreadgroup", _) => without_idle_time(reply),
        _ if compare::has_scores(call) => compare::canonical(reply),
        _ => reply.clone(),
    }
}

/// Rows of an id, something, an idle time and a count. The idle time -1 means released, and stays.
fn without_idle_time(frame: &Frame) -> Frame {
    match frame {
        Frame::Array(items) => {
            let mut items: Vec<Frame> = items.iter().map(without_idle_time).collect();
            if let [Frame::Bulk(_), _, Frame::Integer(idle), Frame::Integer(_)] = &mut items[..] {
                *idle = (*idle).min(0);
            }
            Frame::Array(items)
        }
        Frame::Map(pairs) => {
            Frame::Map(pairs.iter().map(|(key, value)| (key.clone(), without_idle_time(value))).collect())
        }
        other => other.clone(),
    }
}

/// `XINFO STREAM` in RESP2, without the fields that we show only where they are used.
fn without_defaults(frame: &Frame) -> Frame {
    let Frame::Array(items) = frame else { return frame.clone() };
    let is_default = |name: &Frame, value: &Frame| match name.bytes().unwrap_or_default() {
        b"idmp-duration" | b"idmp-maxsize" => value.integer() == Some(100),
        b"nacked-count" | b"pids-tracked" | b"iids-tracked" | b"iids-added" | b"iids-duplicates" => {
            value.integer() == Some(0)
        }
        _ => false,
    };
    let kept = items.chunks(2).filter(|pair| !matches!(pair, [name, value] if is_default(name, value)));
    Frame::Array(kept.flatten().map(without_defaults).collect())
}

/// What differs between the contents of two servers that answer in RESP2; empty if nothing does. A slow machine makes
/// relative expiry times drift, so those may differ by a minute.
pub(super) fn differences(ours: &mut content::Ask<'_>, theirs: &mut content::Ask<'_>) -> String {
    let mut ours = content::all(&mut |call| without_defaults(&ours(call)));
    let theirs = content::all(&mut |call| without_defaults(&theirs(call)));
    for (key, value) in &mut ours {
        match theirs.get(key) {
            Some(other) if value.expires_within(60_000, other) => value.deadline = other.deadline,
            _ => {}
        }
    }
    content::differences(&ours, &theirs)
}
