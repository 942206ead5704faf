//! Gives a relayed reply the RESP3 types that the cluster's reply will have. Kiwi has only those of RESP2.

use adapter::Reply;
use adapter::command::arg;

/// `args` are those of the command that `reply` answers.
pub(super) fn restore(args: &[&[u8]], reply: Reply) -> Reply {
    let Some(name) = args.first().map(|name| name.to_ascii_lowercase()) else { return reply };
    // The bounds of a range, and the query of `VSIM`, come first.
    let has_scores = args.iter().skip(4).any(|option| arg::is(option, "withscores"));
    match (&name[..], reply) {
        (b"hgetall" | b"vinfo", Reply::Array(items)) => Reply::Map(pairs(items, |value| value)),
        (b"smembers" | b"sinter" | b"sunion" | b"sdiff" | b"spop", Reply::Array(items)) => Reply::Set(items),
        (b"zscore" | b"zincrby", score) => double(score),
        (b"zmscore" | b"vemb", Reply::Array(items)) => Reply::Array(items.into_iter().map(double).collect()),
        (b"zrange" | b"zrevrange" | b"zrangebyscore" | b"zrevrangebyscore", Reply::Array(items))
            if has_scores =>
        {
            Reply::Pairs(pairs(items, double))
        }
        (b"vsim", Reply::Array(items)) if has_scores && !items.is_empty() => Reply::Map(pairs(items, double)),
        (b"vadd" | b"vrem" | b"vismember", Reply::Integer(count)) => Reply::Boolean(count != 0),
        (b"lpop" | b"rpop", Reply::Null) if args.len() > 2 => Reply::NullArray,
        (_, reply) => reply,
    }
}

fn double(reply: Reply) -> Reply {
    match &reply {
        Reply::Bulk(text) => arg::float(text).map_or(reply, Reply::Double),
        _ => reply,
    }
}

fn pairs(items: Vec<Reply>, value: fn(Reply) -> Reply) -> Vec<(Reply, Reply)> {
    let mut items = items.into_iter();
    std::iter::from_fn(|| Some((items.next()?, value(items.next()?)))).collect()
}
