//! Internal thresholds, which must be invisible to clients.

use super::Case;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

pub(super) const CONNECTION: &[Case] = &[
    // Arguments of a round, without the command's name: in one command, and in many.
    (&[64, 65_535], "EXISTS {n}*k; PING"),
    (&[512], "{n}@EXISTS 127*k; PING"),
    // Commands of a round, a batch and a run; reads among writes; pushed keys; messages in flight.
    (
        &[16, 64, 256, 1024],
        "{n}@INCR n; {n}@GET n; INCR n | {n}@LPUSH l% e; {n}@LPOP l% | {n}@PUBLISH c m; PING",
    ),
    (&[16, 2048, 4096], "MULTI; {n}@INCR n; EXEC; PING"),
    // Input and output buffers, replies among writes, and slices of one write to the socket.
    (
        &[16 * KIB, 64 * KIB, 256 * KIB, MIB],
        "ECHO {n}^abc; SET k{n} {n}^abc | INCR n; GET k{n}; INCR n; MGET k{n}",
    ),
    (&[32, 64], "{n}@ECHO 16384^abc"),
    // Compiled scripts, and the arguments of a script in the warm interpreter.
    (&[512], "{n}@EVAL return(%) 0; EVAL return(1) 0"),
    (&[KIB, 512 * KIB], "EVAL return(#ARGV[1]) 0 {n}^abc"),
];

pub(super) const ENGINE: &[Case] = &[
    // Inline strings, chunks, pieces of ranges and of digests, and long reads.
    (
        &[8 * KIB, 16 * KIB, 64 * KIB, 256 * KIB, MIB],
        "SET a{n} {n}^abc; SETRANGE b{n} {n} x | COPY a{n} c{n}; APPEND a{n} y; BITOP XOR b{n} a{n} b{n} \
         | BITCOUNT c{n}; GETRANGE a{n} -3 -1; SETRANGE c{n} 1 {n}^de",
    ),
    // Lengths of keys, names and values: in place, in order, in a tree's page, packed, and cached.
    (
        &[15, 24, 38, 64, KIB, 1536, 2 * KIB, 4 * KIB - 8, 8 * KIB - 8, 16 * KIB, 80 * KIB],
        "SET {n}^k v; SADD t{n} {n}^m; HSET h{n} f {n}^v; ZADD z{n} 5*#,{n}^#; RPUSH l{n} 5*{n}^# \
         | SADD t{n} 9000^x; HSET h{n} {n}^f 9000^v; ZADD z{n} 9 9000^x; LPOP l{n} 4 \
         | SREM t{n} 9000^x; HDEL h{n} {n}^f; ZPOPMAX z{n} 2; ZRANK z{n} {n}^3",
    ),
    // Elements: packing, orders, removal by range, pages, bulk copies, merged effects and short reads.
    (
        &[64, 128, 512, 1024, 2048, 4096],
        "HSET h{n} {n}*f#,# | COPY h{n} c{n}; HGETALL h{n}; HSET h{n} 70*x#,v | HDEL h{n} 70*x#; HGETALL h{n}; DEL h{n}",
    ),
    (
        &[64, 128, 512, 1024, 2048],
        "SADD a{n} {n}*#; SADD b{n} {n}*m# | COPY a{n} c{n}; SINTERSTORE a{n} a{n} c{n}; SUNIONSTORE d{n} b{n}; \
         SADD b{n} 70*x# | SREM b{n} 70*x#; SDIFF b{n} d{n}; SRANDMEMBER b{n} {n}; SPOP d{n} {n}",
    ),
    (
        &[16, 64, 128, 512, 1024, 2048],
        "ZADD z{n} {n}*#,m# | COPY z{n} c{n}; ZADD z{n} {n}*-#,x# | ZRANK z{n} m1; ZRANGE z{n} {n} {n}; \
         ZRANGE z{n} -inf +inf BYSCORE LIMIT {n} 2; ZPOPMIN z{n} {n} | ZINTERSTORE z{n} 2 z{n} c{n}",
    ),
    (
        &[4, 256, 512, 1024, 2048],
        "RPUSH l{n} {n}*a# | COPY l{n} c{n}; RPUSH l{n} {n}*b# {n}*c# | LINSERT l{n} BEFORE b1 x; LREM l{n} 1 x \
         | LTRIM l{n} {n} -1; LPUSH l{n} y; COPY l{n} d{n} | LPOP l{n} {n}; DEL l{n}",
    ),
    (
        &[100, 128, 256, 512, 1024, 2048],
        "{n}@XADD x{n} %-1 f v; XGROUP CREATE x{n} g 0; XREADGROUP GROUP g a STREAMS x{n} > | COPY x{n} c{n}; \
         XAUTOCLAIM x{n} g b 0 0 COUNT {n} JUSTID; XPENDING x{n} g - + {n} | XGROUP DELCONSUMER x{n} g b; \
         XTRIM x{n} MAXLEN 0; XADD x{n} 9999-1 f v; XRANGE x{n} - +",
    ),
    (
        &[128, 512, 1024],
        "HSET h{n} {n}*f#,v; HPEXPIREAT h{n} 4000000000000 FIELDS {n} {n}*f# | COPY h{n} c{n}; \
         HPEXPIREAT h{n} 1 FIELDS {n} {n}*f#",
    ),
    // Keys of a flushed database: removed at once, or swept in steps.
    (&[512, 1024], "SET k v; SELECT 1; MSET {n}*k#,v; FLUSHDB; SET k1 new; KEYS *; DEL k1; SELECT 0"),
    // Sketches, random picks and keys of a short read.
    (&[64, 1024], "SADD t a | SRANDMEMBER t -{n}; MGET {n}*k#"),
    (&[4], "{n}@PFADD p% 900*%#; PFCOUNT {n}*p#; DEL {n}*p#"),
];

pub(super) const LONG: &[Case] = &[
    // Speculation by arguments, without the name and the key; by elements; and by bytes.
    (&[65_534], "SADD k {n}*#; PING; SISMEMBER k {n}; DEL k"),
    (&[65_536], "RPUSH l{n} {n}*# | COPY l{n} c{n} | DEL l{n}; LLEN c{n}; LTRIM c{n} -9 -1"),
    (&[16 * MIB], "SET s{n} {n}^abc | COPY s{n} c{n} | BITCOUNT c{n}; GETRANGE c{n} -9 -1; DEL s{n} c{n}"),
    // Speculative commands of one upload.
    (&[16], "SETRANGE s 17000000 x | {n}@COPY s c{n}:% | {n}@GETRANGE c{n}:% -2 -1; DEL {n}*c{n}:# | DEL s"),
    // A staged argument.
    (&[MIB], "MSET a{n} {n}^abc b 1500000^de"),
];

pub(super) const ON_KIWI: &[Case] = &[
    // Value sizes: kept in the local index, fitting one request, and fitting one reply.
    (
        &[8, 48 * KIB, 256 * KIB, 512 * KIB, 1536 * KIB],
        "SET s{n} {n}^abc; HSET h{n} f {n}^abc; RPUSH l{n} {n}^abc | APPEND s{n} x; RENAME h{n} r{n}; LMOVE l{n} m{n} LEFT LEFT",
    ),
    // Values of a read-ahead window, a round, a request, an eviction and a restore.
    (
        &[16, 64, 100, 128, 256, 1000, 1024, 2000],
        "HSET h{n} {n}*f#,12^v#; RPUSH l{n} {n}*12^e#; SADD t{n} {n}*m# | HGETALL h{n}; RENAME h{n} r{n}; LPOP l{n} {n}",
    ),
    // The largest read-ahead window, and the largest reply whose buffer a connection keeps.
    (&[16 * KIB], "RPUSH l{n} {n}*12^e# | LRANGE l{n} 0 -1; EXISTS {n}*k#; DEL l{n}"),
    (&[16 * KIB - 14, 16 * KIB - 10], "SET s{n} {n}^abc | GET s{n}"),
    (&[64, 100, 128, 4096], "MSET {n}*k{n}:#,12^v# | MGET {n}*k{n}:#; DEL {n}*k{n}:#"),
];
