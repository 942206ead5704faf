//! Compares the contents of the sources and the target while the sources take writes.
//!
//! A key that differs may only have changed between the two reads. It is read again in later rounds, and counts as
//! different if it never matches and never changes on its source.

use std::thread::sleep;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::fingerprint::{self, Fingerprint};
use super::{Migration, replication};
use crate::cli::Failure;
use crate::resp::client::Value;

/// The rounds after which a key that changes is left to the cut-over, and one that does not is different.
const BUSY_ROUNDS: usize = 3;
const ROUNDS: usize = 12;
const BETWEEN_ROUNDS: Duration = Duration::from_millis(50);
const BATCH: usize = 128;
/// A key that expires this soon may be gone on one side only, because clocks differ.
const EXPIRING_MS: u128 = 10_000;
const SHOWN_KEYS: usize = 10;
const REPORT: Duration = Duration::from_secs(5);

/// A key that has not matched yet.
pub(super) struct Suspect {
    source: usize,
    database: u64,
    key: Bytes,
    /// The key's latest fingerprint on its source.
    print: Fingerprint,
    has_changed: bool,
}

/// Compares the functions and all keys of the sources. Returns the keys that change too often to be compared.
pub(super) fn all(migration: &mut Migration, is_following: bool) -> Result<Vec<Suspect>, Failure> {
    let has_field_ttls = has_field_ttls(migration)?;
    let (mut suspects, mut compared, mut reported) = (Vec::new(), 0, Instant::now());
    for (source, info) in migration.sources.infos(&["keyspace"])?.iter().enumerate() {
        for database in info.counts("keys").into_keys() {
            let mut cursor = Some("0".to_owned());
            while let Some(at) = cursor {
                migration.sources.servers[source].database = database;
                let keys;
                (keys, cursor) = migration.selected.scan(&mut migration.sources.servers[source], &at)?;
                compared += keys.len();
                let new = |key| Suspect {
                    source,
                    database,
                    key,
                    print: Fingerprint::default(),
                    has_changed: false,
                };
                let mut batch: Vec<Suspect> = keys.into_iter().map(new).collect();
                read_sources(migration, &mut batch, has_field_ttls)?;
                batch.iter_mut().for_each(|suspect| suspect.has_changed = false);
                suspects.extend(unmatched(migration, batch, has_field_ttls)?);
                if reported.elapsed() >= REPORT {
                    println!("Comparing: {compared} keys so far");
                    reported = Instant::now();
                }
            }
        }
    }
    let mut busy = Vec::new();
    for round in 0..=ROUNDS {
        read_sources(migration, &mut suspects, has_field_ttls)?;
        if round >= BUSY_ROUNDS {
            busy.extend(suspects.extract_if(.., |suspect| suspect.has_changed));
        }
        if suspects.is_empty() || round == ROUNDS {
            break;
        }
        if is_following {
            replication::catch_up(migration)?;
        }
        suspects = unmatched(migration, suspects, has_field_ttls)?;
        sleep(BETWEEN_ROUNDS);
    }
    if !is_following {
        suspects.append(&mut busy);
    }
    fail_on(&suspects.iter().collect::<Vec<_>>())?;
    // While the target follows, libraries may change too, so the cut-over compares them.
    if !is_following {
        libraries(migration)?;
    }
    println!("Compared {compared} keys: none differs, and {} change too often to tell.", busy.len());
    Ok(busy)
}

/// Compares keys while the sources take no writes, until the deadline. Returns how many it has compared.
pub(super) fn paused(
    migration: &mut Migration,
    busy: &[Suspect],
    deadline: Instant,
) -> Result<usize, Failure> {
    libraries(migration)?;
    let (has_field_ttls, mut compared) = (has_field_ttls(migration)?, 0);
    for batch in batches(busy) {
        let (keys, source) = (keys_of(batch), &mut migration.sources.servers[batch[0].source]);
        (source.database, migration.target.database) =
            (batch[0].database, migration.selected.target(batch[0].database));
        let Some(theirs) = fingerprint::of(source, &keys, has_field_ttls, Some(deadline))? else { break };
        let Some(ours) = fingerprint::of(&mut migration.target, &keys, has_field_ttls, Some(deadline))?
        else {
            break;
        };
        // Time does not pause: fields expire on both sides, so a key with a difference is read once more.
        let mut different = Vec::new();
        for ((suspect, theirs), ours) in batch.iter().zip(theirs).zip(ours) {
            let key = std::slice::from_ref(&suspect.key);
            if !agree(&theirs, &ours)
                && fingerprint::of(source, key, has_field_ttls, None)? == Some(vec![theirs])
            {
                different.push(suspect);
            }
        }
        fail_on(&different)?;
        compared += batch.len();
    }
    Ok(compared)
}

fn libraries(migration: &mut Migration) -> Result<(), Failure> {
    match migration.sources.servers[0].libraries()?.zip(migration.target.libraries()?) {
        Some((theirs, ours)) if theirs != ours => {
            Err(Failure::Unhealthy("the function libraries differ".to_owned()))
        }
        _ => Ok(()),
    }
}

fn has_field_ttls(migration: &mut Migration) -> Result<bool, Failure> {
    let reply = migration.sources.servers[0].try_call(&["HPEXPIRETIME"])?;
    Ok(matches!(reply, Value::Error(error) if error.contains("wrong number")))
}

/// Runs of keys with the same source and database.
fn batches(suspects: &[Suspect]) -> impl Iterator<Item = &[Suspect]> {
    let runs = suspects.chunk_by(|one, next| (one.source, one.database) == (next.source, next.database));
    runs.flat_map(|run| run.chunks(BATCH))
}

fn keys_of(batch: &[Suspect]) -> Vec<Bytes> {
    batch.iter().map(|suspect| suspect.key.clone()).collect()
}

fn read_sources(
    migration: &mut Migration,
    suspects: &mut [Suspect],
    has_field_ttls: bool,
) -> Result<(), Failure> {
    let mut prints = Vec::with_capacity(suspects.len());
    for batch in batches(suspects) {
        let source = &mut migration.sources.servers[batch[0].source];
        source.database = batch[0].database;
        prints.extend(fingerprint::of(source, &keys_of(batch), has_field_ttls, None)?.unwrap_or_default());
    }
    for (suspect, print) in suspects.iter_mut().zip(prints) {
        suspect.has_changed |= print != suspect.print;
        suspect.print = print;
    }
    Ok(())
}

/// The keys whose fingerprint on the target differs from their latest one on the source.
fn unmatched(
    migration: &mut Migration,
    suspects: Vec<Suspect>,
    has_field_ttls: bool,
) -> Result<Vec<Suspect>, Failure> {
    let mut prints = Vec::with_capacity(suspects.len());
    for batch in batches(&suspects) {
        migration.target.database = migration.selected.target(batch[0].database);
        prints.extend(
            fingerprint::of(&mut migration.target, &keys_of(batch), has_field_ttls, None)?
                .unwrap_or_default(),
        );
    }
    let pairs = suspects.into_iter().zip(prints);
    Ok(pairs.filter(|(suspect, ours)| !agree(&suspect.print, ours)).map(|(suspect, _)| suspect).collect())
}

fn agree(theirs: &Fingerprint, ours: &Fingerprint) -> bool {
    let soon = adapter::clock::unix_time().as_millis() + EXPIRING_MS;
    let is_gone = |print: &Fingerprint| print.kind == "none" || print.deadline == -2;
    let is_going =
        |print: &Fingerprint| is_gone(print) || u128::try_from(print.deadline).is_ok_and(|at| at <= soon);
    theirs == ours || is_gone(theirs) && is_going(ours) || is_gone(ours) && is_going(theirs)
}

fn fail_on(different: &[&Suspect]) -> Result<(), Failure> {
    for Suspect { database, key, .. } in different.iter().take(SHOWN_KEYS) {
        println!("Different: \"{}\" in database {database}", key.escape_ascii());
    }
    match different.len() {
        0 => Ok(()),
        count => Err(Failure::Unhealthy(format!("{count} keys differ between the source and the target"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::migrate::mock::migration;

    /// A server whose key has the deadline `old` for some reads, and then 9.
    fn changing(old: i64, reads: usize) -> impl FnMut(&str) -> Option<String> {
        let mut deadlines = std::iter::repeat_n(old, reads);
        move |command| (command == "PEXPIRETIME k").then(|| format!(":{}\r\n", deadlines.next().unwrap_or(9)))
    }

    #[test]
    fn a_quiet_key_differs_only_after_the_last_round() {
        for lag in ROUNDS - 1..=ROUNDS + 1 {
            let busy = all(&mut migration(changing(1, 0), changing(2, lag)), true);
            let differs = Err("1 keys differ between the source and the target".to_owned());
            let expected = if lag <= ROUNDS { Ok(0) } else { differs };
            assert_eq!(busy.map(|busy| busy.len()).map_err(|error| error.to_string()), expected);
        }
    }

    #[test]
    fn a_changing_key_is_left_to_the_cut_over_only_after_its_last_round() {
        for lag in BUSY_ROUNDS - 1..=BUSY_ROUNDS + 1 {
            let busy = all(&mut migration(changing(1, 1), changing(2, lag)), true).unwrap();
            assert_eq!(busy.len(), usize::from(lag > BUSY_ROUNDS));
        }
    }
}
