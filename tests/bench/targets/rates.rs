//! The throughput and CPU time of three nodes beside Redis with `appendfsync always`, measured in turn: alone, with two
//! replicas, and with these and `WAITAOF`.

use std::cell::Cell;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use tests::process::cpu_seconds;

use crate::data::{Data, Keys};
use crate::operation::Operation;
use crate::others::{ExternalLoad, Watch};
use crate::report::median;
use crate::resp;
use crate::systems::{System, Systems};

use super::Plan;
use super::probe::settle;
use super::table::{Bound, Measured, Table, figure};
use super::template::{self, FIRST};
use super::wire::{Connection, Replies};

const CLIENTS: usize = 50;
const PIPELINE: usize = 16;
/// The number of keys, and of members of the sorted set.
const ELEMENTS: u64 = 100_000;
/// The share of a sample's duration that runs before it, unmeasured.
const WARM_UP: f64 = 0.2;

pub(super) const STRINGS: Data = Data { keys: ELEMENTS, value: 100 };
const HASHES: Setup = Setup::Fill("<<HSET hash:{e} name user{e} visits 1 seen {e};>>");
const SORTED_SET: Setup = Setup::Fill("ZADD zset <<{e} member:{e}>>");

/// The data that a row starts with.
#[derive(Clone, Copy)]
pub(super) enum Setup {
    Empty,
    /// The keys of [`STRINGS`].
    Strings,
    /// A template for [`ELEMENTS`] elements.
    Fill(&'static str),
    /// A template for this many elements, one of which each operation removes. Each sample starts with all of them, and
    /// ends early when they run out.
    Supply(&'static str, u64),
}

#[derive(Clone, Copy)]
enum Request {
    /// An operation of the comparison with other systems.
    Operation(Operation, Data),
    /// A template. `{r}` is one of the elements, `{any}` a random number, `{index}` and `{index+9}` are random ranks.
    Text(&'static str),
}

#[derive(Clone, Copy)]
pub(super) struct Row {
    pub(super) name: &'static str,
    /// The minimum rate, relative to the replicated Redis.
    target: f64,
    /// Each pipeline ends with a `WAITAOF` for one replica.
    waits: bool,
    pub(super) clients: usize,
    pub(super) pipeline: usize,
    pub(super) setup: Setup,
    request: Request,
}

impl Row {
    /// An unpipelined row for [`sample`], on data that the caller provides.
    pub(super) const fn of_text(name: &'static str, text: &'static str) -> Self {
        Self { name, pipeline: 1, request: Request::Text(text), ..NEW_KEYS }
    }

    const fn one_client(self) -> Self {
        Self { clients: 1, ..self }
    }

    pub(super) fn needs_setup(&self, round: usize) -> bool {
        round == 0 || matches!(self.setup, Setup::Supply(..))
    }
}

const fn pipelined(name: &'static str, target: f64, setup: Setup, request: Request) -> Row {
    Row { name, target, waits: false, clients: CLIENTS, pipeline: PIPELINE, setup, request }
}

const fn unpipelined(name: &'static str, target: f64, setup: Setup, request: Request) -> Row {
    Row { name, target, waits: false, clients: CLIENTS, pipeline: 1, setup, request }
}

pub(super) const ROWS: &[Row] = &[
    pipelined("SET of 100 bytes", 1.1, Setup::Strings, Request::Operation(Operation::Set, STRINGS)),
    pipelined("SET EX", 0.5, Setup::Empty, Request::Text("SET session:{r} {any}-{any}-{any} EX 3600")),
    pipelined(
        "HSET of three fields",
        0.9,
        HASHES,
        Request::Text("HSET hash:{r} name user{r} visits {index} seen {any}"),
    ),
    pipelined("LPUSH", 0.9, Setup::Empty, Request::Text("LPUSH list job:{any}")),
    pipelined("RPOP", 0.6, Setup::Supply("LPUSH list <<job:{e}>>", 500_000), Request::Text("RPOP list")),
    pipelined("XADD", 0.45, Setup::Empty, Request::Operation(Operation::XAdd, STRINGS)),
    pipelined("SADD", 0.6, Setup::Fill("SADD set <<member:{e}>>"), Request::Text("SADD set member:{any}")),
    pipelined("ZADD", 0.9, SORTED_SET, Request::Text("ZADD zset {any} member:{r}")),
    pipelined("limiter script", 0.6, Setup::Empty, Request::Operation(Operation::EvalSha, STRINGS)),
    pipelined("GET of 100 bytes", 0.85, Setup::Strings, Request::Operation(Operation::Get, STRINGS)),
    pipelined("HGETALL of three fields", 0.7, HASHES, Request::Text("HGETALL hash:{r}")),
    pipelined("ZRANGE of the first ten", 0.6, SORTED_SET, Request::Text("ZRANGE zset 0 9")),
    pipelined(
        "ZRANGE of ten at a random rank",
        0.6,
        SORTED_SET,
        Request::Text("ZRANGE zset {index} {index+9}"),
    ),
    unpipelined(
        "ZPOPMIN",
        0.6,
        Setup::Supply("ZADD zset <<{e} member:{e}>>", ELEMENTS),
        Request::Text("ZPOPMIN zset"),
    ),
    unpipelined("ZRANK among 100,000", 0.4, SORTED_SET, Request::Text("ZRANK zset member:{r}")),
    unpipelined(
        "SET of 10 KB",
        0.7,
        Setup::Empty,
        Request::Operation(Operation::Set, Data { keys: 10_000, value: 10_000 }),
    ),
    unpipelined("SET, one client", 0.8, Setup::Strings, Request::Operation(Operation::Set, STRINGS))
        .one_client(),
    unpipelined("GET, one client", 0.5, Setup::Strings, Request::Operation(Operation::Get, STRINGS))
        .one_client(),
    pipelined("SET and GET in turn", 0.55, Setup::Strings, Request::Operation(Operation::SetGet, STRINGS)),
];

/// Values of about 100 bytes under keys that never repeat.
pub(super) const NEW_KEYS: Row = pipelined(
    "SET of new keys",
    0.0,
    Setup::Empty,
    Request::Text("SET new:{any} {any}-{any}-{any}-{any}-{any}"),
);

/// One sample of one system.
pub(super) struct Sample {
    pub(super) per_second: f64,
    /// CPU microseconds per operation and process.
    pub(super) cpu: f64,
    /// The same for each process, the leader first.
    cpu_by_process: Vec<f64>,
}

pub(super) fn measure(plan: &Plan, table: &mut Table, others: &mut ExternalLoad) {
    table.start(
        &format!("Rates: three nodes beside Redis with appendfsync always, {CLIENTS} clients"),
        &[
            "pipeline",
            "ops/s",
            "leader's CPU µs",
            "follower's",
            "primary's",
            "/ single",
            "/ WAITAOF",
            "/ replicated",
        ],
    );
    for row in ROWS.iter().filter(|row| plan.includes(row.name)) {
        // New servers for each row, so that none pays for the compactions or snapshots that another caused.
        let systems = Systems::beside_redis(&plan.settings());
        table.row(row.name, Bound::AtLeast(row.target), compare(plan, row, systems.all(), others));
    }
}

fn compare(
    plan: &Plan,
    row: &Row,
    systems: &[System],
    others: &mut ExternalLoad,
) -> Result<Measured, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let pids: Vec<u32> = systems.iter().flat_map(|system| system.pids.clone()).collect();
    let waiting = &Row { waits: true, ..*row };
    let runs = [(&systems[0], row), (&systems[1], row), (&systems[2], row), (&systems[2], waiting)];
    let mut samples = runs.map(|_| Vec::new());
    for round in 0..plan.rounds(5, 3) {
        for ((system, row), samples) in runs.into_iter().zip(&mut samples) {
            if row.needs_setup(round) {
                prepare(system.port(), row.setup)?;
            }
            settle(&pids);
            let watch = Watch::begin(systems);
            samples.push(runtime.block_on(sample(
                system,
                row,
                plan.sample_time(3.0, 0.6),
                2 * round + usize::from(row.waits),
            ))?);
            others.add(watch.end(systems));
        }
    }
    let [ours, single, replicated, waited] = &samples;
    let cpu = |samples: &[Sample], process: usize| {
        median(samples.iter().map(|it| it.cpu_by_process[process]).collect())
    };
    let ratio = |redis: &[Sample]| {
        median(ours.iter().zip(redis).map(|(ours, redis)| ours.per_second / redis.per_second).collect())
    };
    let rate = median(ours.iter().map(|sample| sample.per_second).collect());
    let cells = [rate, cpu(ours, 0), cpu(ours, 1), cpu(replicated, 0), ratio(single), ratio(waited)];
    let details = std::iter::once(row.pipeline.to_string()).chain(cells.map(figure)).collect();
    Ok(Measured { details, value: ratio(replicated) })
}

pub(super) fn prepare(port: u16, setup: Setup) -> Result<(), String> {
    let mut connection = Connection::open(port);
    resp::load_script(port);
    match setup {
        Setup::Empty => {}
        Setup::Strings => resp::preload(port, STRINGS),
        Setup::Fill(add) => connection.fill(add, FIRST..FIRST + ELEMENTS)?,
        Setup::Supply(add, count) => {
            connection.run("FLUSHALL")?;
            connection.fill(add, FIRST..FIRST + count)?;
        }
    }
    Ok(())
}

pub(super) async fn sample(
    system: &System,
    row: &Row,
    time: Duration,
    round: usize,
) -> Result<Sample, String> {
    let mut clients = Vec::new();
    for number in 0..row.clients {
        clients.push(Client::connect(system.port(), row, round * row.clients + number).await);
    }
    let supply = if let Setup::Supply(_, count) = row.setup { count } else { u64::MAX };
    let warm_up = drive(&mut clients, time.mul_f64(WARM_UP), (supply as f64 * WARM_UP) as u64).await?;
    let used = || system.pids.iter().map(|pid| cpu_seconds(*pid));
    let (began, before) = (Instant::now(), Vec::from_iter(used()));
    let operations = drive(&mut clients, time, supply - warm_up).await? as f64;
    let cpu_by_process =
        Vec::from_iter(used().zip(before).map(|(after, before)| (after - before) * 1e6 / operations));
    let cpu = cpu_by_process.iter().sum::<f64>() / cpu_by_process.len() as f64;
    Ok(Sample { per_second: operations / began.elapsed().as_secs_f64(), cpu, cpu_by_process })
}

/// Keeps all clients busy for `time`, or for `limit` operations. Returns how many operations they completed.
async fn drive(clients: &mut [Client<'_>], time: Duration, limit: u64) -> Result<u64, String> {
    let (end, sent) = (Instant::now() + time, &Cell::new(0));
    let runs = clients.iter_mut().map(|client| async move {
        let pipeline = client.row.pipeline as u64;
        while Instant::now() < end && sent.get() + pipeline <= limit {
            sent.set(sent.get() + pipeline);
            client.round_trip().await?;
        }
        Ok::<(), String>(())
    });
    try_join_all(runs).await?;
    Ok(sent.get())
}

struct Client<'a> {
    row: &'a Row,
    stream: TcpStream,
    keys: Keys,
    replies: Replies,
    text: String,
    request: Vec<u8>,
    buffer: Vec<u8>,
}

impl<'a> Client<'a> {
    async fn connect(port: u16, row: &'a Row, seed: usize) -> Self {
        let stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let data = match row.request {
            Request::Operation(_, data) => data,
            Request::Text(_) => Data { keys: u64::MAX, value: 0 },
        };
        let (keys, replies) = (Keys::new(seed, data), Replies::default());
        Self {
            row,
            stream,
            keys,
            replies,
            text: String::new(),
            request: Vec::new(),
            buffer: vec![0; 64 * 1024],
        }
    }

    async fn round_trip(&mut self) -> Result<(), String> {
        self.request.clear();
        (0..self.row.pipeline).for_each(|_| self.write_request());
        if self.row.waits {
            template::encode("WAITAOF 1 1 0", &mut self.request);
        }
        self.stream.write_all(&self.request).await.map_err(|error| error.to_string())?;
        let is_pair = matches!(self.row.request, Request::Operation(Operation::SetGet, _));
        let mut missing = self.row.pipeline * (1 + usize::from(is_pair)) + usize::from(self.row.waits);
        while missing > 0 {
            let read = self.stream.read(&mut self.buffer).await.map_err(|error| error.to_string())?;
            missing -= self.replies.feed(&self.buffer[..read])?;
        }
        Ok(())
    }

    fn write_request(&mut self) {
        let text = match self.row.request {
            Request::Operation(operation, _) => return operation.request(&mut self.request, &mut self.keys),
            Request::Text(text) => text,
        };
        let (index, any) = (self.keys.next() % (ELEMENTS - 9), self.keys.next());
        self.text.clear();
        template::substitute(text, &mut self.text, |name| match name {
            "r" => FIRST + index,
            "other" => FIRST + self.keys.next() % ELEMENTS,
            "any" => any,
            "index" => index,
            "index+9" => index + 9,
            _ => panic!("unknown variable {name}"),
        });
        template::encode(&self.text, &mut self.request);
    }
}
