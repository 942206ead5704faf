//! The throughput and CPU time of three nodes beside Redis with `appendfsync always`, measured in turn: alone, with two
//! replicas, and with these and `WAITAOF`.

use std::cell::{Cell, OnceCell};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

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

pub(super) const CLIENTS: usize = 50;
const PIPELINE: usize = 16;
/// The number of keys, and of members of the sorted set.
pub(super) const ELEMENTS: u64 = 100_000;
/// The share of a sample's duration that runs before it, unmeasured.
const WARM_UP: f64 = 0.2;

pub(super) const STRINGS: Data = Data { keys: ELEMENTS, value: 100 };
const HASHES: Setup = Setup::Fill("<<HSET hash:{e} name user{e} visits 1 seen {e};>>", ELEMENTS);
pub(super) const SORTED_SET: Setup = Setup::Fill("ZADD zset <<{e} member:{e}>>", ELEMENTS);

/// The data that a row starts with.
#[derive(Clone, Copy)]
pub(super) enum Setup {
    Empty,
    /// The keys of [`STRINGS`].
    Strings,
    /// A Lua script, and no keys.
    Script(&'static str),
    /// A template for this many elements.
    Fill(&'static str, u64),
    /// A template for this many elements, one of which each operation removes. Each sample starts with all of them, and
    /// ends early when they run out.
    Supply(&'static str, u64),
}

#[derive(Clone, Copy)]
pub(super) enum Request {
    /// An operation of the comparison with other systems.
    Operation(Operation, Data),
    /// A template. At a `|`, a client without a pipeline waits for the replies before it sends more.
    ///
    /// | variable | value |
    /// |---|---|
    /// | `r`, `few` | one of the elements, and one of the first thousand |
    /// | `other` | another element at each use |
    /// | `index`, `index+9` | random ranks |
    /// | `any` | a random number |
    /// | `client` | an element that only this client uses |
    /// | `id` | a number that never repeats, and rises for each client |
    /// | `now`, `now-1s` | Unix times in milliseconds |
    Text(&'static str),
}

#[derive(Clone, Copy)]
pub(super) struct Row {
    pub(super) name: &'static str,
    /// The minimum rate, relative to the peer.
    pub(super) target: f64,
    /// Each pipeline ends with a `WAITAOF` for one replica.
    pub(super) waits: bool,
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

    pub(super) const fn one_client(self) -> Self {
        Self { clients: 1, ..self }
    }

    pub(super) fn needs_setup(&self, round: usize) -> bool {
        round == 0 || matches!(self.setup, Setup::Supply(..))
    }
}

pub(super) const fn pipelined(name: &'static str, target: f64, setup: Setup, request: Request) -> Row {
    Row { name, target, waits: false, clients: CLIENTS, pipeline: PIPELINE, setup, request }
}

pub(super) const fn unpipelined(name: &'static str, target: f64, setup: Setup, request: Request) -> Row {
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
    pipelined(
        "SADD",
        0.6,
        Setup::Fill("SADD set <<member:{e}>>", ELEMENTS),
        Request::Text("SADD set member:{any}"),
    ),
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
    let waiting = &Row { waits: true, ..*row };
    let runs = [(&systems[0], row), (&systems[1], row), (&systems[2], row), (&systems[2], waiting)];
    let [ours, single, replicated, waited] = &take_turns(plan, systems, runs, others)?;
    let cells = [
        rate(ours),
        cpu(ours, 0),
        cpu(ours, 1),
        cpu(replicated, 0),
        ratio(ours, single),
        ratio(ours, waited),
    ];
    let details = std::iter::once(row.pipeline.to_string()).chain(cells.map(figure)).collect();
    Ok(Measured { details, value: ratio(ours, replicated) })
}

/// The columns of [`compare_with_peer`].
pub(super) const PEER_COLUMNS: &[&str] = &[
    "per second",
    "leader's CPU µs",
    "follower's",
    "peer per second",
    "its leader's CPU µs",
    "follower's",
    "ratio",
];

/// Compares the first of two replicated systems with the second. Only the second gets the row's `WAITAOF`.
pub(super) fn compare_with_peer(
    plan: &Plan,
    row: &Row,
    systems: &[System],
    others: &mut ExternalLoad,
) -> Result<Measured, String> {
    let runs = [(&systems[0], &Row { waits: false, ..*row }), (&systems[1], row)];
    let samples = take_turns(plan, systems, runs, others)?;
    let cells = samples.iter().flat_map(|samples| [rate(samples), cpu(samples, 0), cpu(samples, 1)]);
    Ok(Measured { details: cells.map(figure).collect(), value: ratio(&samples[0], &samples[1]) })
}

/// Takes one sample of each run in every round.
fn take_turns<const N: usize>(
    plan: &Plan,
    systems: &[System],
    runs: [(&System, &Row); N],
    others: &mut ExternalLoad,
) -> Result<[Vec<Sample>; N], String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let pids: Vec<u32> = systems.iter().flat_map(|system| system.pids.clone()).collect();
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
    Ok(samples)
}

fn rate(samples: &[Sample]) -> f64 {
    median(samples.iter().map(|sample| sample.per_second).collect())
}

fn cpu(samples: &[Sample], process: usize) -> f64 {
    median(samples.iter().map(|sample| sample.cpu_by_process[process]).collect())
}

fn ratio(ours: &[Sample], theirs: &[Sample]) -> f64 {
    median(ours.iter().zip(theirs).map(|(ours, theirs)| ours.per_second / theirs.per_second).collect())
}

pub(super) fn prepare(port: u16, setup: Setup) -> Result<(), String> {
    let mut connection = Connection::open(port);
    resp::load_script(port);
    match setup {
        Setup::Empty => {}
        Setup::Strings => resp::preload(port, STRINGS),
        Setup::Script(script) => {
            connection.exchange(&tests::raw::encode(&["SCRIPT", "LOAD", script].map(str::as_bytes)), 1)?;
        }
        Setup::Fill(add, count) => connection.fill(add, FIRST..FIRST + count)?,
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
    let (warm_up, _) = drive(&mut clients, time.mul_f64(WARM_UP), (supply as f64 * WARM_UP) as u64).await?;
    let used = || system.pids.iter().map(|pid| cpu_seconds(*pid));
    let before = Vec::from_iter(used());
    let (operations, per_second) = drive(&mut clients, time, supply - warm_up).await?;
    let cpu_by_process =
        Vec::from_iter(used().zip(before).map(|(after, before)| (after - before) * 1e6 / operations as f64));
    let cpu = cpu_by_process.iter().sum::<f64>() / cpu_by_process.len() as f64;
    Ok(Sample { per_second, cpu, cpu_by_process })
}

/// Keeps all clients busy for `time`, or for `limit` operations. Returns how many operations they completed, and the
/// rate until the first client stopped. The last `WAITAOF` can take a second, because no later one makes the replicas
/// report their sync.
async fn drive(clients: &mut [Client<'_>], time: Duration, limit: u64) -> Result<(u64, f64), String> {
    let (began, sent, completed, rate) = (Instant::now(), &Cell::new(0), &Cell::new(0), &OnceCell::new());
    let runs = clients.iter_mut().map(|client| async move {
        let pipeline = client.row.pipeline as u64;
        while began.elapsed() < time && sent.get() + pipeline <= limit {
            sent.update(|sent| sent + pipeline);
            client.run_pipeline().await?;
            completed.update(|completed| completed + pipeline);
        }
        Ok::<f64, String>(*rate.get_or_init(|| completed.get() as f64 / began.elapsed().as_secs_f64()))
    });
    let rates = try_join_all(runs).await?;
    Ok((completed.get(), rates[0]))
}

struct Client<'a> {
    row: &'a Row,
    stream: TcpStream,
    keys: Keys,
    /// The variables `client` and `id`.
    element: u64,
    id: u64,
    replies: Replies,
    text: String,
    /// The unsent commands, and their number.
    request: Vec<u8>,
    commands: usize,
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
            element: FIRST + (seed % row.clients) as u64,
            id: (seed as u64) << 32,
            replies,
            text: String::new(),
            request: Vec::new(),
            commands: 0,
            buffer: vec![0; 64 * 1024],
        }
    }

    async fn run_pipeline(&mut self) -> Result<(), String> {
        for _ in 0..self.row.pipeline {
            match self.row.request {
                Request::Operation(operation, _) => {
                    operation.request(&mut self.request, &mut self.keys);
                    self.commands += 1 + usize::from(operation == Operation::SetGet);
                }
                Request::Text(text) => self.run_template(text).await?,
            }
        }
        if self.row.waits {
            self.commands += template::encode("WAITAOF 1 1 0", &mut self.request);
        }
        self.round_trip().await
    }

    /// Leaves the last part of the template unsent.
    async fn run_template(&mut self, text: &str) -> Result<(), String> {
        let (index, any) = (self.keys.next() % (ELEMENTS - 9), self.keys.next());
        let now = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
        self.id += 1;
        for (step, part) in text.split('|').enumerate() {
            if step > 0 && self.row.pipeline == 1 {
                self.round_trip().await?;
            }
            self.text.clear();
            template::substitute(part, &mut self.text, |name| match name {
                "r" => FIRST + index,
                "few" => FIRST + index % 1000,
                "other" => FIRST + self.keys.next() % ELEMENTS,
                "index" => index,
                "index+9" => index + 9,
                "any" => any,
                "client" => self.element,
                "id" => self.id,
                "now" => now(),
                "now-1s" => now() - 1000,
                _ => panic!("unknown variable {name}"),
            });
            self.commands += template::encode(&self.text, &mut self.request);
        }
        Ok(())
    }

    async fn round_trip(&mut self) -> Result<(), String> {
        self.stream.write_all(&self.request).await.map_err(|error| error.to_string())?;
        self.request.clear();
        while self.commands > 0 {
            let read = self.stream.read(&mut self.buffer).await.map_err(|error| error.to_string())?;
            self.commands -= self.replies.feed(&self.buffer[..read])?;
        }
        Ok(())
    }
}
