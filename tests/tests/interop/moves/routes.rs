//! Each route, as the manual describes it, with the outcomes that it may have.

use std::thread;

use redis::RedisResult;
use tests::ask::retry;
use tests::process;

use super::Victim;
use super::clients::{Client, ask, connect};
use super::generator::{AMBIGUOUS_SIZE, call};
use super::model::{Data, LIBRARIES, Value};
use super::scene::{Scene, assert_matches};
use super::server::Product;

/// Starts a filled server under writes, and an empty cluster. Returns the server's port.
fn inbound(scene: &mut Scene) -> u16 {
    let source = scene.server.port;
    scene.server.launch();
    scene.fill(source);
    scene.form_cluster();
    scene.start_writer(vec![source]);
    scene.start_watcher(scene.cluster.ports());
    source
}

/// Starts a filled cluster under writes. Returns the port of its leader.
fn outbound(scene: &mut Scene) -> u16 {
    scene.form_cluster();
    scene.fill(scene.node());
    scene.start_writer(scene.cluster.ports());
    scene.node()
}

/// Checks a cluster that a move has filled, and that has at least this many of the source's writes.
fn assert_arrived(scene: &mut Scene, writes: usize) {
    scene.assert_open(scene.node());
    scene.assert_since(scene.node(), writes);
    scene.cluster.leader();
    scene.cluster.assert_equal_digests();
}

/// Lets the writer show whether the source still acknowledges writes, and stops it.
fn stop_writer(scene: &mut Scene) {
    scene.writer.take().iter().for_each(Client::await_attempts);
}

fn replicaof(port: u16, arguments: impl redis::ToRedisArgs) {
    retry("REPLICAOF", || ask::<()>(port, "REPLICAOF", &arguments));
}

pub(super) fn migrate(scene: &mut Scene) {
    let source = inbound(scene);
    run_migrate(scene, source, "--method psync");
}

pub(super) fn scan(scene: &mut Scene) {
    let source = inbound(scene);
    stop_writer(scene);
    // A Kvrocks that has restarted cannot tell which command has written a bitmap.
    let bitmaps = if scene.case.product == Product::Kvrocks { " --bitfields=" } else { "" };
    run_migrate(scene, source, &format!("--method scan --writers-stopped{bitmaps}"));
}

fn run_migrate(scene: &mut Scene, source: u16, flags: &str) {
    let (gate, nodes) = (
        scene.open_gate(source),
        Vec::from_iter((0..scene.case.nodes).map(|node| scene.cluster.address(node))),
    );
    scene.run_tool(
        &format!(
            "migrate --from 127.0.0.1:{gate} --to {} {flags} --replace --yes --max-pause 23456ms",
            nodes.join(",")
        ),
        |scene| {
            // A restart lifts the fence, but by now the clients belong to the cluster.
            if (scene.case.step, scene.case.victim) == ("switched", Victim::Server) {
                scene.writer = None;
            }
        },
        |scene| {
            unpause(scene);
            scene.assert_current(source);
            false
        },
    );
    unpause(scene);
    stop_writer(scene);
    assert_arrived(scene, scene.position());
}

/// Ends a pause that an interrupted cut-over has left to time out.
fn unpause(scene: &Scene) {
    if matches!(scene.case.product, Product::Redis8 | Product::Valkey) {
        ask::<()>(scene.server.port, "CLIENT", "UNPAUSE").unwrap();
    }
}

pub(super) fn follow(scene: &mut Scene) {
    let (source, node) = (inbound(scene), scene.node());
    let gate = ("127.0.0.1", scene.open_gate(source));
    let synced = start_replication(scene, source, node, gate);
    if scene.case.step == "resync" {
        // It gets another replication id.
        scene.server.kill();
        scene.server.launch();
    }
    scene.strike(|scene| {
        if scene.case.victim == Victim::Server {
            replicaof(node, ("NO", "ONE"));
            match synced {
                Some(writes) => scene.assert_since(node, writes),
                None => assert_eq!(scene.read(node).len(), 0, "keys of an incomplete snapshot"),
            }
            replicaof(node, gate);
        }
    });
    cut_over(scene, source, node);
    assert_arrived(scene, scene.position());
}

pub(super) fn replica(scene: &mut Scene) {
    let (node, target) = (outbound(scene), scene.server.port);
    let gate = ("127.0.0.1", scene.open_gate(node));
    scene.server.has_aof = false;
    scene.server.launch();
    // A replica's version is unknown, so the entries of these streams follow the snapshot as commands.
    scene.generator().stable.retain(|_, entry| {
        let Value::Stream(stream) = &entry.value else { return true };
        stream.entries.values().flatten().all(|text| text.len() != AMBIGUOUS_SIZE)
    });
    scene.start_watcher(vec![target]);
    start_replication(scene, node, target, gate);
    scene.strike(|_| {});
    replicaof(target, gate);
    cut_over(scene, node, target);
    scene.assert_open(target);
    scene.assert_current(target);
    scene.assert_current(node);
}

/// For the steps after the first snapshot, waits for that and returns the number of writes that have arrived.
fn start_replication(scene: &Scene, source: u16, target: u16, gate: (&str, u16)) -> Option<usize> {
    let synced = matches!(scene.case.step, "stream" | "resync").then(|| {
        replicaof(target, gate);
        scene.drain(source, target)
    });
    scene.arm_gate();
    if synced.is_none() {
        replicaof(target, gate);
    }
    synced
}

fn cut_over(scene: &mut Scene, source: u16, target: u16) {
    scene.writer.take().iter().for_each(Client::await_successes);
    scene.drain(source, target);
    replicaof(target, ("NO", "ONE"));
}

pub(super) fn import_rdb(scene: &mut Scene) {
    import(scene, |scene| {
        ask::<()>(scene.server.port, "SAVE", None::<u8>).unwrap();
        "dump.rdb"
    });
}

pub(super) fn import_aof(scene: &mut Scene) {
    import(scene, |scene| {
        let name = if scene.case.product == Product::Redis6 { "appendonly.aof" } else { "appendonlydir" };
        let [from, to] = [name, "copy"].map(|name| scene.server.file(name).display().to_string());
        process::run("cp", &["-r", &from, &to]).unwrap();
        "copy"
    });
}

fn import(scene: &mut Scene, save: fn(&Scene) -> &'static str) {
    inbound(scene);
    let (writes, file, node) = (scene.position(), save(scene), scene.node());
    stop_writer(scene);
    let gate = scene.open_gate(node);
    let is_served = |_: &mut Scene| ask(node, "DBSIZE", None::<u8>).is_ok_and(|keys: u64| keys > 0);
    scene.run_tool(&format!("import {file} --to 127.0.0.1:{gate}"), |_| {}, is_served);
    assert_arrived(scene, writes);
}

pub(super) fn export(scene: &mut Scene) {
    let (node, writes) = (outbound(scene), scene.position());
    let format = match scene.case.product {
        Product::Redis6 => "redis-6.2",
        Product::Valkey => "valkey-9.1",
        _ => "redis-8",
    };
    let arguments = format!("export dump.rdb --for {format} --from 127.0.0.1:{}", scene.open_gate(node));
    scene.run_tool(&arguments, |_| {}, |scene| scene.server.file("dump.rdb").exists());
    stop_writer(scene);
    scene.server.has_aof = false;
    scene.server.launch();
    scene.assert_since(scene.server.port, writes);
    scene.assert_current(node);
}

/// The command `MIGRATE` moves the stable keys under writes, and then the others.
pub(super) fn transfer(scene: &mut Scene) {
    let (node, target) = (outbound(scene), scene.server.port);
    scene.server.launch();
    scene.has_exact_expiry = false;
    let (gate, stable) = (scene.open_gate(target), scene.generator().stable.clone());
    scene.arm_gate();
    let moving = thread::spawn(move || move_keys(node, gate, &stable));
    scene.strike(|_| {});
    let _may_fail = moving.join().unwrap();
    scene.writer.take().iter().for_each(Client::await_successes);
    // A key may be on both sides, but then both must be right.
    let assert_whole = |one: &Data, other: &Data| {
        let (both, writes) = (one.clone().into_iter().chain(other.clone()).collect(), scene.position());
        assert_matches(scene.generator().model.check(&both, writes..));
    };
    let (here, there) = (scene.read(node), scene.read(target));
    assert_whole(&here, &there);
    assert_whole(&there, &here);
    retry("the other keys to move", || move_keys(node, gate, &here));
    let libraries = scene.read(node);
    assert!(libraries.keys().all(|(database, _)| *database == LIBRARIES), "keys have stayed");
    assert_whole(&libraries, &scene.read(target));
}

fn move_keys(node: u16, target: u16, data: &Data) -> RedisResult<()> {
    let mut connection = connect(node)?;
    let places = Vec::from_iter(data.keys().filter(|(database, _)| *database != LIBRARIES));
    for places in places.chunk_by(|one, other| one.0 == other.0).flat_map(|places| places.chunks(100)) {
        let (database, keys) = (places[0].0, Vec::from_iter(places.iter().map(|(_, key)| key)));
        call("SELECT", database).exec(&mut connection)?;
        call("MIGRATE", ("127.0.0.1", target, "", database, 60_000, "REPLACE", "KEYS", keys))
            .exec(&mut connection)?;
    }
    Ok(())
}

/// A failed run must leave Kiwi whole, or the next one would copy wrong data.
pub(super) fn adopt(scene: &mut Scene) {
    scene.cluster.kiwi_mut(0).launch();
    scene.fill(scene.cluster.kiwi(0).port);
    scene.cluster.launch_all();
    scene.leader = scene.cluster.leader();
    scene.start_watcher(scene.cluster.ports());
    scene.start_writer(scene.cluster.ports());
    scene.run_tool(
        &format!("ctl adopt --max-pause 20s --addr {}", scene.cluster.address(scene.case.nodes - 1)),
        |_| {},
        |_| false,
    );
    scene.writer.take().iter().for_each(Client::await_successes);
    assert_arrived(scene, scene.position());
}

/// A failed run must leave the cluster whole, or the next one would give Kiwi wrong data.
pub(super) fn detach(scene: &mut Scene) {
    outbound(scene);
    let recover = |scene: &mut Scene| {
        // The node may still be detaching its Kiwi, or refilling it.
        retry("an idle storage", || match scene.cluster.status(0).map(|status| status.storage) {
            Some(storage) if storage.detail.contains("it was detached") => Ok(true),
            Some(storage) if storage.ok && !storage.detail.contains("being detached") => Ok(false),
            other => Err(other),
        })
    };
    scene.run_tool(&format!("ctl detach --addr {}", scene.cluster.address(0)), |_| {}, recover);
    stop_writer(scene);
    scene.assert_current(scene.cluster.kiwi(0).port);
}
