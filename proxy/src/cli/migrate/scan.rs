//! The copy for sources that forbid `PSYNC`: `SCAN`, and then `DUMP` and `RESTORE` or a copy [by type](by_type).
//!
//! It is an [`Import`], so the target keeps its old data, and serves the new only after the comparison.

use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::ArgMatches;

use super::check_target_slots;
use super::checks::Plan;
use super::dialect::{Dialect, Method};
use super::server::{Server, keyed};
use super::walk::Walked;
use super::{Migration, by_type, compare, confirm, kvrocks, sources};
use crate::cli::Failure;
use crate::cli::import::Import;
use crate::resp::client::{Call, Value};

pub(super) const CAVEAT: &str = "This is not a snapshot: writes and deletions during the copy may be lost, keys are read \
                                 at different times, and a transaction may be copied in part. The copy is exact only if \
                                 nothing writes to the source from its start.";
/// Keys whose payloads are in memory at once.
const BATCH: usize = 64;
const REPORT: Duration = Duration::from_secs(2);

pub(super) fn run(parts: &mut [Migration], plan: &Plan, args: &ArgMatches) -> Result<(), Failure> {
    let is_final = !args.get_flag("no-cutover");
    if is_final && !args.get_flag("writers-stopped") {
        confirm(args, "Have all writers of the source stopped?")?;
    }
    let begin = |part: &Migration| Import::begin(&part.target.client.endpoints, plan.erases);
    let imports = parts.iter().map(begin).collect::<Result<Vec<_>, _>>()?;
    let copy_part = |(part, import): (&mut Migration, &Import)| {
        let walked = copy(part, import, plan.keys)?;
        part.target.import = Some(import.reader());
        verify(part, walked, args)
    };
    if let Err(failure) =
        check_target_slots(parts).and_then(|()| parts.iter_mut().zip(&imports).try_for_each(copy_part))
    {
        match parts.iter_mut().try_for_each(|part| part.target.call(&["RAFT.IMPORT", "DISCARD"]).map(drop)) {
            Ok(()) => eprintln!("The copy is discarded, and the cluster has its old data."),
            Err(_) => eprintln!(
                "The cluster answers LOADING until you run this command again, or send it RAFT.IMPORT DISCARD."
            ),
        }
        return Err(failure);
    }
    imports.into_iter().try_for_each(Import::finish)?;
    if is_final {
        confirm(args, &format!("Cut over? Note: {}.", plan.fence.plan()))?;
        plan.fence.raise(&mut parts[0].sources)?;
        println!("{}\nPoint the clients at the cluster now.", plan.fence.description());
    }
    Ok(())
}

fn verify(migration: &mut Migration, walked: Walked, args: &ArgMatches) -> Result<(), Failure> {
    migration.sources.check_slots()?;
    if !args.get_flag("no-compare") {
        compare::all(migration, false)?;
    }
    compare_counts(migration, walked)
}

/// Compares the sources' own counts of keys with the copy. The comparison of values sees only what `SCAN` returns.
fn compare_counts(migration: &mut Migration, Walked { scanned, selected }: Walked) -> Result<(), Failure> {
    let is_kvrocks = migration.sources.servers[0].kvrocks.is_some();
    if is_kvrocks {
        migration.sources.servers.iter_mut().try_for_each(kvrocks::count_keys)?;
    }
    let infos = migration.sources.infos(&["keyspace"])?;
    // A read of data, unlike INFO, waits until the node is up to date.
    migration.target.checked(&[keyed("SCAN", &"0".into(), &["COUNT", "1"])], |_| false)?;
    // Keys with a TTL leave the counts at different times. Only Kvrocks counts none that has expired.
    let (theirs, ours) =
        (sources::lasting_keys(&infos), sources::lasting_keys(&[migration.target.info(&["keyspace"])?]));
    let mut least = if is_kvrocks { sources::counts(&infos, "keys").values().sum() } else { theirs };
    let mut is_short = scanned == selected && ours < theirs;
    if is_kvrocks && (is_short || scanned < least) {
        // Its count may include other namespaces, which `KEYS` does not.
        (is_short, least) = (false, 0);
        for place in migration.places()? {
            least += migration.at(place).0.call(&["KEYS", "*"])?.items().len() as u64;
        }
    }
    if scanned < least {
        return Err(Failure::Unhealthy(format!(
            "the source has at least {least} keys, but SCAN returned {scanned}"
        )));
    }
    if is_short || ours > theirs {
        return Err(Failure::Unhealthy(format!(
            "keys without a TTL: {theirs} on the source, {ours} on the target"
        )));
    }
    Ok(())
}

/// Sends a write to the target.
pub(super) type Write<'w> = dyn FnMut(Call) -> Result<(), Failure> + 'w;

fn copy(migration: &mut Migration, import: &Import, total: u64) -> Result<Walked, Failure> {
    let (dialect, mut walked, mut copied, mut reported) =
        (migration.dialect, Walked::default(), 0, Instant::now());
    let copy_keys = if dialect.method == Method::ByType { by_type::copy } else { restore };
    import.send(|sender| {
        walked = migration.walk(|migration, place, keys| {
            let (source, target) = migration.at(place);
            let database =
                u8::try_from(target.client.database).map_err(Failure::because("the database number"))?;
            let mut write =
                |call: Call| sender.push(database, &call.iter().map(|arg| &arg[..]).collect::<Vec<_>>());
            for keys in keys.chunks(BATCH) {
                copied += copy_keys(source, keys, dialect, &mut write)?;
            }
            if reported.elapsed() >= REPORT {
                println!("Copying: {copied} of {total} keys");
                reported = Instant::now();
            }
            Ok(())
        })?;
        let libraries = migration.sources.servers[0].libraries()?;
        if libraries.is_none() {
            println!("The source forbids FUNCTION LIST, so no functions are copied.");
        }
        libraries.iter().flatten().try_for_each(|(_, code)| sender.push(0, &[b"FUNCTION", b"LOAD", code]))
    })?;
    println!("Copied {copied} keys.");
    Ok(walked)
}

/// Returns how many of the keys still existed.
fn restore(
    source: &mut Server,
    keys: &[Bytes],
    dialect: Dialect,
    write: &mut Write<'_>,
) -> Result<usize, Failure> {
    let mut copied = 0;
    for (key, dumped) in keys.iter().zip(dump(source, keys, dialect)?) {
        if let Some([deadline, payload]) = dumped {
            write(vec!["RESTORE".into(), key.clone(), deadline, payload, "REPLACE".into(), "ABSTTL".into()])?;
            copied += 1;
        }
    }
    Ok(copied)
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
