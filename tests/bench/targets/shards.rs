//! The cost of shards, and of a move. The slot of the tag `b` stays with the first shard, and that of `a` moves.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use tests::ask::{wait_for, wait_within};
use tests::cli::{run, succeeded};
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;
use tests::ports;
use tests::raw::Client;
use tests::stock::{Flavor, Stock};
use tests::stop_guard::StopGuard;

use super::Plan;
use super::paired::in_both_places;
use super::probe::settle;
use super::rates::{ELEMENTS, Request, Row, Setup, pipelined, sample, unpipelined};
use super::table::{Bound, Measured, Table, figure};
use super::template::FIRST;
use super::wire::Connection;
use crate::systems::{self, System};

const KEYS: Setup = Setup::Fill("<<SET {#b}{e} {100 bytes};>>", ELEMENTS);
const SET: Request = Request::Text("SET {#b}{r} {100 bytes}");
const ROWS: [Row; 3] = [
    pipelined("pipelined SET", 0.0, KEYS, SET),
    pipelined("pipelined GET", 0.0, KEYS, Request::Text("GET {#b}{r}")),
    unpipelined("unpipelined SET", 0.0, KEYS, SET),
];
/// All slots but that of `b`.
const MOVING: &str = "0 3299 3301 16383";
const MOVE_TIMEOUT: Duration = Duration::from_secs(3600);

/// Clusters of three nodes, each with its leader.
struct Shards(Vec<(Cluster, System)>);

impl Shards {
    /// The first has all slots. A count of 0 gives one cluster without sharding.
    fn start(plan: &Plan, count: usize) -> Self {
        let shards = Self((0..count.max(1)).map(|_| systems::nodes(3, &plan.settings())).collect());
        (0..count).for_each(|at| match at {
            0 => shards.ctl("enable"),
            _ => shards.ctl(&format!("add 127.0.0.1:{}", shards.port(at))),
        });
        shards
    }

    fn ctl(&self, line: &str) {
        let line = format!("ctl --addr 127.0.0.1:{} shard {line}", self.port(0));
        succeeded(run(&Vec::from_iter(line.split(' '))));
    }

    fn port(&self, at: usize) -> u16 {
        self.0[at].1.port()
    }

    fn settle(&self) {
        settle(&Vec::from_iter(self.0.iter().flat_map(|(_, system)| system.pids.clone())));
    }
}

pub(super) fn measure(plan: &Plan, table: &mut Table) {
    table.start("Shards: CPU time of a leader", &["CPU µs", "with fewer", "rate, % lost", "CPU, % more"]);
    for (count, fewer, what) in
        [(1, 0, "1 shard against none"), (2, 1, "2 shards against 1"), (4, 1, "4 shards against 1")]
    {
        for row in &ROWS {
            let name = format!("{}, {what}", row.name);
            let start = |place| {
                [0, 1].map(|at| spread(plan, if at == place { count } else { fewer })).into_iter().unzip()
            };
            if plan.includes(&name) {
                let measured = in_both_places(plan, row, start, |(_, leaders): &(Vec<_>, Vec<_>)| leaders);
                table.row(&name, Bound::AtMost(if fewer == 0 { 15.0 } else { 5.0 }), measured);
            }
        }
    }

    let most = (plan.options.data_gb.unwrap_or(plan.by_form(1.0, 0.1)) * 1e6) as u64;
    table.start(
        "Shards: a move of keys with 1,000 bytes",
        &["move, s", "Valkey 9, s", "restore, s", "move / restore"],
    );
    for keys in [most / 10, most] {
        let name = format!("move of {keys} keys");
        if plan.includes(&name) {
            table.row(&name, Bound::AtMost(1.0), beside_restore(plan, keys));
        }
    }

    let fields = plan.options.arguments.unwrap_or(plan.by_form(1_000_000, 200_000));
    let name = format!("longest wait of a hash of {fields} fields, ms");
    table.start("Shards: clients during a move", &["move, s", "figure"]);
    if plan.includes(&name) {
        table.row(&name, Bound::AtMost(200.0), pause(plan, fields));
    }
    let name = "rate of another slot, % lost";
    if plan.includes(name) {
        table.row(name, Bound::AtMost(33.0), bystanders(plan, most / 4));
    }
}

/// Shards with equal ranges of slots, and the leader of the first.
fn spread(plan: &Plan, count: usize) -> (Shards, System) {
    let shards = Shards::start(plan, count);
    for at in 1..count {
        let (first, last) = (at * 16384 / count, (at + 1) * 16384 / count - 1);
        shards.ctl(&format!("move --slots {first}-{last} --to 127.0.0.1:{}", shards.port(at)));
    }
    let leader = System::at(shards.port(0), shards.0[0].1.pids[..1].to_vec());
    (shards, leader)
}

fn fill(port: u16, keys: u64) -> Result<(), String> {
    Connection::open(port).fill("<<SET key:{e} {1000 bytes};>>", FIRST..FIRST + keys)
}

/// Returns the seconds until the target serves the slots.
fn move_slots(source: u16, target: u16) -> f64 {
    let (mut target, began) = (Client::connect(target), Instant::now());
    let name = target.call(&[b"CLUSTER", b"MYID"]);
    let name = String::from_utf8_lossy(name.bytes().unwrap());
    Client::connect(source)
        .check(&[(&format!("CLUSTER MIGRATESLOTS SLOTSRANGE {MOVING} NODE {name}"), "+OK")]);
    wait_within(MOVE_TIMEOUT, "the move", || target.ask("EXISTS a").starts_with(':'));
    began.elapsed().as_secs_f64()
}

fn beside_restore(plan: &Plan, keys: u64) -> Result<Measured, String> {
    let (shards, copy) =
        (Shards::start(plan, 2), Cluster::prepare_beside_others(&[Embedded; 3], &plan.settings()));
    let file = copy.dir().join("backup");
    fill(shards.port(0), keys)?;
    shards.0[0].0.backup(0, &file);
    shards.settle();
    let moved = move_slots(shards.port(0), shards.port(1));
    drop(shards);

    let began = Instant::now();
    scope(|scope| {
        for mut command in (0..3).map(|at| copy.offline_command(at, "restore")) {
            command.arg(&file);
            scope.spawn(move || succeeded(command.output().unwrap()));
        }
    });
    let copy = copy.formed();
    let restored = began.elapsed().as_secs_f64();
    drop(copy);
    Ok(Measured { details: [moved, on_valkey(keys)?, restored].map(figure).into(), value: moved / restored })
}

/// Two primaries with two replicas each, which all sync every write.
fn on_valkey(keys: u64) -> Result<f64, String> {
    let buses = [(); 6].map(|()| ports::free());
    let servers = buses.map(|bus| {
        let options =
            format!("--cluster-enabled yes --cluster-port {bus} --appendonly yes --appendfsync always");
        Stock::start(Flavor::Valkey9, &Vec::from_iter(options.split(' ')))
    });
    let (meet, mut clients) = (
        format!("CLUSTER MEET 127.0.0.1 {} {}", servers[0].port, buses[0]),
        servers.each_ref().map(Stock::client),
    );
    clients[0].check(&[("CLUSTER ADDSLOTSRANGE 0 16383", "+OK")]);
    clients[1..].iter_mut().for_each(|client| client.check(&[(&meet, "+OK")]));
    for at in 2..6 {
        let primary = clients[at % 2].call(&[b"CLUSTER", b"MYID"]);
        let replicate = format!("CLUSTER REPLICATE {}", String::from_utf8_lossy(primary.bytes().unwrap()));
        wait_for("the primary to be known", || clients[at].ask(&replicate) == "+OK");
        clients[at].await_info("replication", "master_link_status:up");
    }
    clients
        .iter_mut()
        .for_each(|client| wait_for("the cluster", || client.ask("CLUSTER INFO").contains("state:ok")));
    fill(servers[0].port, keys)?;
    settle(&servers.each_ref().map(Stock::pid));
    Ok(move_slots(servers[0].port, servers[1].port))
}

/// One client writes to a large hash without pause, and follows it to the target.
fn pause(plan: &Plan, fields: u64) -> Result<Measured, String> {
    let (shards, stop) = (Shards::start(plan, 2), AtomicBool::new(false));
    Connection::open(shards.port(0)).fill("HSET a <<field:{e} {e}>>", FIRST..FIRST + fields)?;
    shards.settle();
    let [mut source, mut target] = [0, 1].map(|at| Client::connect(shards.port(at)));
    let mut has_moved = false;
    let write = |number: u64| {
        let (line, began) =
            (format!("HSET a field:{} {number}", FIRST + number * 7919 % fields), Instant::now());
        if !has_moved {
            let reply = source.ask(&line);
            has_moved = reply.starts_with("-MOVED");
            assert!(has_moved || reply == ":0", "{reply}");
        }
        if has_moved {
            target.check(&[(&line, ":0")]);
        }
        began.elapsed()
    };
    scope(|scope| {
        let writer = scope.spawn(|| (0..).take_while(|_| !stop.load(Relaxed)).map(write).max());
        let guard = StopGuard(&stop);
        let moved = move_slots(shards.port(0), shards.port(1));
        sleep(Duration::from_secs(1));
        drop(guard);
        let longest = writer.join().unwrap().ok_or("nothing was written")?;
        Ok(Measured { details: vec![figure(moved)], value: longest.as_secs_f64() * 1e3 })
    })
}

/// The rate of unpipelined writes to the slot that stays, during a move with its deletion, and before it.
fn bystanders(plan: &Plan, keys: u64) -> Result<Measured, String> {
    let (shards, row) = (Shards::start(plan, 2), &ROWS[2]);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let rate = |seconds, round| {
        runtime
            .block_on(sample(&shards.0[0].1, row, Duration::from_secs_f64(seconds), round))
            .map(|it| it.per_second)
    };
    fill(shards.port(0), keys)?;
    shards.settle();
    let (before, ports) = (rate(3.0, 0)?, [0, 1].map(|at| shards.port(at)));
    scope(|scope| {
        let moving = scope.spawn(|| {
            let (seconds, mut source) = (move_slots(ports[0], ports[1]), Client::connect(ports[0]));
            while !source.ask("RAFT.SHARD STATUS").contains("idle") {
                sleep(Duration::from_millis(100));
            }
            seconds
        });
        let rates = (1..).map_while(|round| {
            let sampled = rate(0.25, round);
            (!moving.is_finished()).then_some(sampled)
        });
        let rates = rates.collect::<Result<Vec<_>, _>>()?;
        if rates.is_empty() {
            return Err("the move is too short".to_owned());
        }
        let during = rates.iter().sum::<f64>() / rates.len() as f64;
        Ok(Measured { details: vec![figure(moving.join().unwrap())], value: (1.0 - during / before) * 100.0 })
    })
}
