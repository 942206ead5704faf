//! Data that moves in or out arrives whole, or the move fails and leaves the source intact.
//!
//! A case moves generated data along one [route](routes), and kills one process at one step. It then repeats the move if
//! that has failed, and compares the result with the generator's own [`model`].
//!
//! `MOVES` is `all`, or parts of the names of the cases to run, such as `adopt,Valkey/fenced`. Without it, the seed
//! chooses a few that have every route, server and victim between them. `MOVES_AT_ONCE` is their concurrency.

mod clients;
mod gate;
mod generator;
mod model;
mod reader;
mod routes;
mod scene;
mod server;

use std::collections::HashSet;
use std::fmt::{self, Display};
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use rand::RngExt;
use rand::seq::SliceRandom;
use tests::engine::{self, Engine};
use tests::{env, seed};

use self::Victim::{Cluster, Leader, Tool};
use self::gate::Point::{self, Bytes, Failpoint, Texts};
use self::generator::{Generator, LAST, MIDDLE};
use self::scene::Scene;
use self::server::Product::{self, Kiwi, Kvrocks, RaftProxy, Redis6, Redis8, Valkey};
use self::server::Server;

/// What is killed. The server and the cluster are the source and the target, or the reverse.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Victim {
    Server,
    Tool,
    Leader,
    Cluster,
}

struct Route {
    name: &'static str,
    run: fn(&mut Scene),
    products: &'static [Product],
    victims: &'static [Victim],
    steps: &'static [(&'static str, Point)],
}

const ALL: &[Victim] = &[Victim::Server, Tool, Leader, Cluster];
const WITHOUT_TOOL: &[Victim] = &[Victim::Server, Leader, Cluster];
const WITHOUT_SERVER: &[Victim] = &[Tool, Leader, Cluster];
const STOCK: &[Product] = &[Redis6, Redis8, Valkey];

/// The value of `min-replicas-to-write` that fences a source.
const FENCE: &str = "\n2147483647\r";
/// What fences a `raft-proxy`.
const CLOSE: &str = "READONLY\r\n$2\r\nON";
const CHECK: (&str, Point) = ("check", Texts(&["PSYNC"]));
const COPY: (&str, Point) = ("snapshot", Texts(&["FULLRESYNC", MIDDLE]));
const COMPARE: (&str, Point) = ("compare", Texts(&["FULLRESYNC", "\nSCAN\r"]));
const HANDSHAKE: (&str, Point) = ("handshake", Texts(&["PSYNC"]));
const SNAPSHOT: (&str, Point) = ("snapshot", Texts(&[MIDDLE]));
const STREAM: (&str, Point) = ("stream", Texts(&["\nbrief:"]));
const IMPORT: &[(&str, Point)] = &[
    ("begin", Texts(&["\nBEGIN\r"])),
    ("middle", Texts(&[MIDDLE])),
    ("last", Texts(&[LAST])),
    ("finish", Texts(&["\nFINISH\r"])),
    ("finished", Texts(&["\nFINISH\r", "+OK"])),
];

const ROUTES: &[Route] = &[
    Route {
        name: "migrate",
        run: routes::migrate,
        products: &[Redis8, Valkey],
        victims: ALL,
        steps: &[
            CHECK,
            COPY,
            COMPARE,
            ("paused", Texts(&["PAUSE\r\n$5\r\n23456\r", "\nINFO\r"])),
            ("fence", Texts(&[FENCE])),
            ("fenced", Texts(&[FENCE, "\nINFO\r"])),
            ("switched", Texts(&[FENCE, "UNPAUSE"])),
        ],
    },
    Route {
        name: "migrate",
        run: routes::migrate,
        products: &[RaftProxy],
        victims: ALL,
        steps: &[CHECK, COPY, COMPARE, ("fence", Texts(&[CLOSE])), ("fenced", Texts(&[CLOSE, "\nINFO\r"]))],
    },
    Route {
        name: "scan",
        run: routes::scan,
        products: &[Redis6, Redis8, Valkey, Kvrocks],
        victims: ALL,
        steps: &[
            ("check", Texts(&["INFO"])),
            ("copy", Texts(&[MIDDLE])),
            ("compare", Texts(&[MIDDLE, MIDDLE])),
        ],
    },
    Route {
        name: "follow",
        run: routes::follow,
        products: &[Redis6, Redis8, Valkey, RaftProxy],
        victims: WITHOUT_TOOL,
        steps: &[HANDSHAKE, SNAPSHOT, STREAM, ("resync", SNAPSHOT.1)],
    },
    Route {
        name: "import-rdb",
        run: routes::import_rdb,
        products: STOCK,
        victims: WITHOUT_SERVER,
        steps: IMPORT,
    },
    Route {
        name: "import-aof",
        run: routes::import_aof,
        products: STOCK,
        victims: WITHOUT_SERVER,
        steps: IMPORT,
    },
    Route {
        name: "adopt",
        run: routes::adopt,
        products: &[Kiwi],
        victims: ALL,
        steps: &[
            ("adoption-begun", Failpoint),
            ("adoption-paging", Failpoint),
            ("adoption-copying", Failpoint),
            ("adoption-verified", Failpoint),
            ("adoption-held", Failpoint),
            ("adoption-copied", Failpoint),
            ("adoption-ended", Failpoint),
            ("adoption-placed", Failpoint),
            ("adoption-marked", Failpoint),
            ("adoption-handed-over", Failpoint),
        ],
    },
    Route {
        name: "export",
        run: routes::export,
        products: STOCK,
        victims: WITHOUT_SERVER,
        steps: &[("request", Texts(&["RAFT.SNAPSHOT"])), ("transfer", Bytes(200_000))],
    },
    Route {
        name: "replica",
        run: routes::replica,
        products: STOCK,
        victims: WITHOUT_TOOL,
        steps: &[HANDSHAKE, SNAPSHOT, STREAM],
    },
    Route {
        name: "transfer",
        run: routes::transfer,
        products: &[Redis8, Valkey, RaftProxy],
        victims: WITHOUT_TOOL,
        steps: &[("restore", Texts(&[MIDDLE])), ("restored", Texts(&[LAST, "+OK"]))],
    },
    Route {
        name: "detach",
        run: routes::detach,
        products: &[Kiwi],
        victims: ALL,
        steps: &[
            ("detach-verifying", Failpoint),
            ("detach-verified", Failpoint),
            ("detach-expiring", Failpoint),
        ],
    },
];

#[derive(Clone, Copy)]
struct Case {
    route: &'static Route,
    product: Product,
    step: &'static str,
    point: Point,
    victim: Victim,
    engine: Engine,
    nodes: usize,
    seed: u64,
}

impl Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { route, product, step, victim, engine, nodes, .. } = self;
        write!(f, "{}/{product:?}/{step}/{victim:?}/{engine}/{nodes}", route.name)
    }
}

/// The cases to run, in random order. A case is the same whichever others are selected.
fn cases() -> Vec<Case> {
    let (mut random, mut cases) = (seed::rng(), Vec::new());
    for route in ROUTES {
        for &product in route.products {
            // A real Kiwi, if there is one.
            let engines = if product == Kiwi { Vec::from_iter(engine::kiwis().pop()) } else { engine::all() };
            for &(step, point) in route.steps {
                for &victim in route.victims {
                    let seed: u64 = random.random();
                    let engine = engines[seed as usize % engines.len()];
                    let nodes = if victim == Leader || random.random_ratio(1, 3) { 3 } else { 1 };
                    cases.push(Case { route, product, step, point, victim, engine, nodes, seed });
                }
            }
        }
    }
    cases.shuffle(&mut random);
    let (wanted, mut covered) = (std::env::var("MOVES"), HashSet::new());
    cases.retain(|case| match &wanted {
        Ok(parts) => parts == "all" || parts.split(',').any(|part| case.to_string().contains(part)),
        Err(_) => {
            let count = covered.len();
            covered.extend([
                case.route.name.to_owned(),
                format!("{:?}", case.product),
                format!("{:?}", case.victim),
            ]);
            covered.len() > count
        }
    });
    assert!(!cases.is_empty(), "MOVES matches no case");
    cases
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn data_arrives_whole_or_the_move_fails_with_its_source_intact() {
    let (queue, failed) = (Mutex::new(cases()), Mutex::new(Vec::new()));
    let next = || queue.lock().unwrap().pop();
    let work = || {
        while let Some(case) = next() {
            let (began, named) = (Instant::now(), thread::Builder::new().name(case.to_string()));
            let is_ok = named.spawn(move || (case.route.run)(&mut Scene::new(case))).unwrap().join().is_ok();
            println!(
                "{:>5.1} s  {}  {case}",
                began.elapsed().as_secs_f64(),
                if is_ok { "ok" } else { "FAILED" }
            );
            failed.lock().unwrap().extend((!is_ok).then(|| case.to_string()));
        }
    };
    thread::scope(|scope| (0..env::number("MOVES_AT_ONCE", 3)).for_each(|_| drop(scope.spawn(work))));
    assert_eq!(failed.into_inner().unwrap(), [""; 0], "set MOVES to a name to repeat its case");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn the_model_rejects_a_lost_write_and_a_part_of_a_transaction() {
    let (mut server, (mut generator, commands)) =
        (Server::prepare(Redis8), Generator::new(Redis8, true, seed::seed()));
    server.launch();
    clients::load(server.port, commands);
    let mut before = reader::read(server.port, Redis8, true);
    while generator.model.writes.iter().filter(|(changes, _)| changes.len() == 2).count() < 3 {
        generator.write(|write| {
            clients::load(server.port, write.commands.clone());
            Some(true)
        });
        let (after, model) = (reader::read(server.port, Redis8, true), &mut generator.model);
        let (length, changes) = (model.writes.len(), model.writes.last().unwrap().0.clone());
        assert_eq!((model.check(&after, length..), model.check(&before, length - 1..)), (Ok(()), Ok(())));
        assert_eq!(model.check(&before, length..).is_ok(), changes.is_empty());
        // Without its acknowledgement, a write may be lost, but only as a whole.
        model.writes[length - 1].1 = false;
        assert_eq!((model.check(&after, length..), model.check(&before, length..)), (Ok(()), Ok(())));
        if let [(place, _), _] = &changes[..] {
            before.remove(place);
            before.extend(after.get(place).map(|entry| (place.clone(), entry.clone())));
            assert!(model.check(&before, length - 1..).is_err());
        }
        model.writes[length - 1].1 = true;
        before = after;
    }
}
