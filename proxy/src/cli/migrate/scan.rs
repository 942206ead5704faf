//! The copy for sources that forbid `PSYNC`: `SCAN`, and then `DUMP` and `RESTORE` or a copy [by type](by_type).

use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::ArgMatches;

use super::checks::Plan;
use super::dialect::Dialect;
use super::server::{Server, keyed};
use super::{Migration, by_type, compare, confirm, sources};
use crate::cli::Failure;
use crate::resp::client::{Call, Value};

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
    copy(migration, plan.keys)?;
    migration.sources.check_slots()?;
    if !args.get_flag("no-compare") {
        compare::all(migration, false)?;
    }
    // The comparison misses keys that only the target has. Those with a TTL leave the counts at different times.
    migration.target.call(&["DBSIZE"])?;
    let theirs = sources::lasting_keys(&migration.sources.infos(&["keyspace"])?);
    let ours = sources::lasting_keys(&[migration.target.info(&["keyspace"])?]);
    if theirs != ours && migration.dialect.counts_keys && !migration.selected.omits_keys() {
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

fn copy(migration: &mut Migration, total: u64) -> Result<(), Failure> {
    let (dialect, mut copied, mut reported) = (migration.dialect, 0, Instant::now());
    let copy_keys = if migration.selected.is_by_type { by_type::copy } else { restore };
    migration.walk(|migration, place, keys| {
        let (source, target) = migration.at(place);
        for keys in keys.chunks(BATCH) {
            copied += copy_keys(source, target, keys, dialect)?;
        }
        if reported.elapsed() >= REPORT {
            println!("Copying: {copied} of {total} keys");
            reported = Instant::now();
        }
        Ok(())
    })?;
    match migration.sources.servers[0].libraries()? {
        Some(libraries) => {
            for code in libraries.values() {
                migration.target.call(&[&b"FUNCTION"[..], b"LOAD", b"REPLACE", code])?;
            }
        }
        None => println!("The source forbids FUNCTION LIST, so no functions are copied."),
    }
    println!("Copied {copied} keys.");
    Ok(())
}

/// Returns how many of the keys still existed.
fn restore(
    source: &mut Server,
    target: &mut Server,
    keys: &[Bytes],
    dialect: Dialect,
) -> Result<usize, Failure> {
    let mut writes = Vec::new();
    for (key, dumped) in keys.iter().zip(dump(source, keys, dialect)?) {
        writes.extend(dumped.map(|[deadline, payload]| {
            vec!["RESTORE".into(), key.clone(), deadline, payload, "REPLACE".into(), "ABSTTL".into()]
        }));
    }
    target.checked(&writes, |_| false).map(|replies| replies.len())
}

/// For each key that exists, its expiry time or 0, and its payload.
pub(super) fn dump(
    source: &mut Server,
    keys: &[Bytes],
    dialect: Dialect,
) -> Result<Vec<Option<[Bytes; 2]>>, Failure> {
    let reads: Vec<Call> = keys
        .iter()
        .flat_map(|key| ["DUMP", dialect.deadline_command()].map(|name| keyed(name, key, &[])))
        .collect();
    let arguments = |replies: &[Value; 2]| match (&replies[0], dialect.deadline(&replies[1])) {
        (Value::Text(payload), deadline @ -1..) => {
            Some([deadline.max(0).to_string().into(), payload.clone()])
        }
        _ => None,
    };
    Ok(source.checked(&reads, |_| false)?.as_chunks::<2>().0.iter().map(arguments).collect())
}
