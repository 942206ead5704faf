//! Random calls. A rule is a [`grammar`] rule that yields a [`template`], and `<n>` in it is a number from 1 to n.

use adapter::command::{self, Flags};
use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use tests::differential::{Call, grammar, template};

/// Calls to which Redis has exactly one reply. Their sizes move keys back and forth between the engine's layouts.
pub(super) const PREDICTABLE: &[&str] = &[
    "( SET | APPEND | GETSET ) s<2> ( <20>^v<99> | <20000>^v<99> )",
    "SETRANGE s<2> <30000> <9000>^r<99>",
    "( GETRANGE s<2> <9000> <20000> | BITCOUNT s<2> | SETBIT s<2> <200000> 1 | BITOP XOR s<2> s1 s2 )",
    "HSET h<2> ( <150>*f#,v<99> | <700>*f#,12^v<99> | f<150> <200>^v<99> )",
    "( HDEL h<2> <700>*f# | HGETALL h<2> | HMGET h<2> f<150> f<700> | HINCRBY h<2> n <9> )",
    "( HPEXPIREAT h<2> 400000000000<9> | HPERSIST h<2> | HPEXPIRETIME h<2> ) FIELDS 2 f<20> f<150>",
    "( SADD | SREM ) t<2> ( <150>*m# | <600>*# | m<150> )",
    "( SMEMBERS t<2> | SMOVE t1 t2 m<150> | ( SUNIONSTORE | SINTERSTORE | SDIFFSTORE ) t<2> t1 t2 )",
    "ZADD z<2> ( <150>*<9>#,m# | <700>*#,m# | <99> m<150> )",
    "( ZREM z<2> <700>*m# | ZPOPMIN z<2> <90> | ZREMRANGEBYRANK z<2> <90> -<40> | ZUNIONSTORE z<2> 2 z1 z2 AGGREGATE MAX )",
    "( ZRANK z<2> m<150> | ZCOUNT z<2> <99> <999> | ZRANGE z<2> <99> +inf BYSCORE LIMIT <40> 9 WITHSCORES )",
    "( LPUSH | RPUSH ) l<2> ( <20>*12^e# | <2500>*e# )",
    "( ( LPOP | RPOP ) l<2> <300> | LTRIM l<2> <700> -<700> | LMOVE l1 l2 LEFT RIGHT | LRANGE l<2> <99> <200> )",
    "( LREM l<2> 0 e<99> | LINSERT l<2> BEFORE e<99> i<99> | LSET l<2> <99> <99>^s )",
    "XGROUP CREATE x<2> g 0 MKSTREAM ; <60>@XADD x<2> 1-* f v%",
    "( XREADGROUP GROUP g c<2> COUNT <40> [ NOACK ] STREAMS x<2> > | XACK x<2> g <99>*1-# | XPENDING x<2> g )",
    "( XTRIM x<2> MAXLEN <200> | XRANGE x<2> 1-<99> + COUNT 20 )",
    "( PFADD p<2> <900>*<99># | PFCOUNT p1 p2 | GEOADD g <90> <80> m<200> | GEOHASH g m<200> )",
    "COPY ( s1 s2 | h1 h2 | t1 t2 | z1 z2 | l1 l2 | x1 x2 ) REPLACE",
    "RENAME ( s2 s1 | h2 h1 | t2 t1 | z2 z1 | l2 l1 | x2 x1 )",
    "( DEL | PERSIST | TYPE ) ( s<2> | h<2> | t<2> | z<2> | l<2> | x<2> )",
    "MULTI ; INCR n ; LPOP l<2> ; HLEN h<2> ; ZINCRBY z<2> <9> m<150> ; EXEC",
    "EVAL return(redis.call('RPUSH',KEYS[1],redis.call('SCARD',KEYS[2]))) 2 l<2> t<2>",
];

/// Calls that depend on time or randomness, or that the reference server lacks.
const UNPREDICTABLE: &[&str] = &[
    "PEXPIRE ( s<2> | h<2> | t<2> | z<2> | l<2> | x<2> | j<2> ) <200>",
    "HPEXPIRE h<2> <200> FIELDS 30 30*f#",
    "( SPOP t<2> <90> | XAUTOCLAIM x<2> g c<2> <50> 0 | SORT t<2> BY nosort STORE l<2> )",
    "JSON.SET j<2> . {\"n\":<99>,\"a\":[]}",
    "( JSON.ARRAPPEND j<2> .a <4000>*# | JSON.NUMINCRBY j<2> .n <9> | JSON.ARRTRIM j<2> .a <99> <999> | COPY j1 j2 REPLACE )",
];

/// Runs a call, and folds its reply into a key. So the digests also cover what each node would have replied.
const RECORD_REPLY: &str = "local reply = cmsgpack.pack(redis.pcall(unpack(ARGV))) redis.call('SELECT', 15) \
    return redis.call('SET', 'replies', redis.sha1hex((redis.call('GET', 'replies') or '') .. reply))";

/// A key `big` that is large enough for speculative execution.
pub(super) struct Large {
    /// The template that creates it.
    pub(super) create: &'static str,
    /// The rule of a small write to it.
    pub(super) write: &'static str,
    /// The rule of a long command that derives the key `to` from it.
    pub(super) derive: &'static str,
    /// The template that reads what those writes have left in `to`.
    pub(super) read: &'static str,
}

pub(super) const LARGE: [Large; 6] = [
    Large {
        create: "70000@XADD big %-1 f v; XGROUP CREATE big g 0; XREADGROUP GROUP g c COUNT 9 STREAMS big >",
        write: "( XREADGROUP GROUP g c COUNT 1 NOACK STREAMS big > | XCLAIM big g c 0 <9>-1 )",
        derive: "COPY big to REPLACE",
        read: "XINFO GROUPS to; XPENDING to g - + 9",
    },
    Large {
        create: "ZADD big 66000*#,m#",
        write: "ZINCRBY big <9> m<9>",
        derive: "( COPY big to REPLACE | ZUNIONSTORE to 1 big )",
        read: "ZMSCORE to 9*m#; ZRANK to m1",
    },
    Large {
        create: "RPUSH big 70000*e#",
        write: "( LSET big <9> <99> | LMOVE big big LEFT RIGHT )",
        derive: "COPY big to REPLACE",
        read: "LRANGE to 0 9",
    },
    Large {
        create: "HSET big 66000*f#,#",
        write: "( HINCRBY big f<9> 1 | HPEXPIREAT big 400000000000<9> FIELDS 1 f<9> )",
        derive: "COPY big to REPLACE",
        read: "HMGET to 9*f#; HPEXPIRETIME to FIELDS 9 9*f#",
    },
    Large {
        create: "SADD big 66000*m#",
        write: "( SADD | SREM ) big m<9>",
        derive: "( COPY big to REPLACE | SUNIONSTORE to big | SDIFFSTORE to big none )",
        read: "SMISMEMBER to 9*m#",
    },
    Large {
        create: "SET big 17000000^large",
        write: "SETRANGE big <9> <99>",
        derive: "( COPY big to REPLACE | BITOP NOT to big )",
        read: "GETRANGE to 0 20; STRLEN to",
    },
];

/// Generates a random template from a rule.
pub(super) fn draw(rule: &str, rng: &mut SmallRng) -> String {
    let text = String::from_utf8(grammar::generate_well_formed(rule, rng.random()).join(&b' ')).unwrap();
    let mut parts = text.split('<');
    let mut drawn = parts.next().unwrap().to_owned();
    for part in parts {
        let (max, rest) = part.split_once('>').unwrap();
        drawn += &rng.random_range(1..=max.parse::<u32>().unwrap()).to_string();
        drawn += rest;
    }
    drawn
}

/// Any calls that stay in their database and do not block.
pub(super) fn any(rng: &mut SmallRng) -> Vec<Call> {
    if rng.random_ratio(1, 3) {
        let rules = if rng.random() { PREDICTABLE } else { UNPREDICTABLE };
        return template::expand(&draw(rules.choose(rng).unwrap(), rng));
    }
    let rule = grammar::RULES.choose(rng).unwrap();
    let spec = command::lookup(grammar::name(rule).as_bytes()).unwrap();
    // `LCS` takes quadratic time.
    if ["flushall", "swapdb", "move", "copy", "lcs"].contains(&spec.name) {
        return any(rng);
    }
    let call = grammar::generate_well_formed(rule, rng.random());
    let is_direct = spec.handler.may_write() && !spec.flags.has(Flags::BLOCKING) && rng.random();
    vec![if is_direct { call } else { recorded(call) }]
}

/// The call inside a script that records its reply.
pub(super) fn recorded(call: Call) -> Call {
    ["EVAL", RECORD_REPLY, "0"].map(Vec::from).into_iter().chain(call).collect()
}
