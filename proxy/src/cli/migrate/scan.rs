//! The copy for sources that forbid `PSYNC`: `SCAN`, `DUMP` and `RESTORE`.

use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::ArgMatches;

use super::checks::Plan;
use super::server::{Call, Server, keyed};
use super::{Migration, compare, confirm, sources};
use crate::cli::Failure;
use crate::resp::client::Value;

pub(super) const CAVEAT: &str = "This is not a snapshot: writes and deletions during the copy may be lost, keys are read \
                                 at different times, and a transaction may be copied in part. The copy is exact only if \
                                 nothing writes to the source from its start.";
/// Keys whose payloads are in memory at once.
const BATCH: usize = 64;
const REPORT: Duration = Duration::from_secs(2);

pub(super) fn run(migration: &mut Migration, plan: &Plan, args: &ArgMatches) -> Result<(), Failure> {
    let is_final = !args.get_flag("no-cutover");
    if is_final && !args.get_flag("writers-stopped") {
        confirm(args, "Have all writers of the source stopped?")?;
    }
    if plan.erases {
        migration.target.call(&["FLUSHALL"])?;
        migration.target.call(&["FUNCTION", "FLUSH"])?;
    }
    copy(migration)?;
    migration.sources.check_slots()?;
    if !args.get_flag("no-compare") {
        compare::all(migration, false)?;
    }
    // The comparison misses keys that only the target has. Those with a TTL leave the counts at different times.
    migration.target.call(&["DBSIZE"])?;
    let theirs = sources::lasting_keys(&migration.sources.infos(&["keyspace"])?);
    let ours = sources::lasting_keys(&[migration.target.info(&["keyspace"])?]);
    if theirs != ours && !migration.selected.omits_keys() {
        return Err(Failure::Unhealthy(format!(
            "keys without a TTL: {theirs} on the source, {ours} on the target"
        )));
    }
    if is_final {
        confirm(args, &format!("Cut over? Note: {}.", plan.fence.plan()))?;
        plan.fence.raise(&mut migration.sources)?;
        println!("{}\nPoint the clients at the cluster now.", plan.fence.description());
    }
    Ok(())
}

fn copy(migration: &mut Migration) -> Result<(), Failure> {
    let infos = migration.sources.infos(&["keyspace"])?;
    let total: u64 = sources::counts(&infos, "keys").values().sum();
    let (target, mut copied, mut reported) = (&mut migration.target, 0, Instant::now());
    for (source, info) in migration.sources.servers.iter_mut().zip(&infos) {
        for database in info.counts("keys").into_keys() {
            (source.database, target.database) = (database, migration.selected.target(database));
            let mut cursor = Some("0".to_owned());
            while let Some(at) = cursor {
                let keys;
                (keys, cursor) = migration.selected.scan(source, &at)?;
                for keys in keys.chunks(BATCH) {
                    copied += copy_keys(source, target, keys)?;
                }
                if reported.elapsed() >= REPORT {
                    println!("Copying: {copied} of {total} keys");
                    reported = Instant::now();
                }
            }
        }
    }
    match migration.sources.servers[0].libraries()? {
        Some(libraries) => {
            for code in libraries.values() {
                target.call(&[&b"FUNCTION"[..], b"LOAD", b"REPLACE", code])?;
            }
        }
        None => println!("The source forbids FUNCTION LIST, so no functions are copied."),
    }
    println!("Copied {copied} keys.");
    Ok(())
}

/// Returns how many of the keys still existed.
fn copy_keys(source: &mut Server, target: &mut Server, keys: &[Bytes]) -> Result<usize, Failure> {
    let reads: Vec<Call> =
        keys.iter().flat_map(|key| ["DUMP", "PEXPIRETIME"].map(|name| keyed(name, key, &[]))).collect();
    let mut writes = Vec::new();
    for (key, replies) in keys.iter().zip(source.pipeline(&reads)?.chunks_exact(2)) {
        match replies {
            [Value::Error(error), _] => return Err(source.refusal(b"DUMP", error)),
            [_, Value::Error(error)] => return Err(source.refusal(b"PEXPIRETIME", error)),
            [Value::Text(payload), Value::Integer(deadline @ -1..)] => {
                let call = keyed("RESTORE", key, &[&deadline.max(&0).to_string()]);
                writes.push([call, vec![payload.clone(), "REPLACE".into(), "ABSTTL".into()]].concat());
            }
            _ => {}
        }
    }
    for (call, reply) in writes.iter().zip(target.pipeline(&writes)?) {
        if let Value::Error(error) = reply {
            return Err(target.refusal(b"RESTORE", &format!("{error} (key \"{}\")", call[1].escape_ascii())));
        }
    }
    Ok(writes.len())
}
