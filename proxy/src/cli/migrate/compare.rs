//! Compares the contents of the sources and the target while the sources take writes.
//!
//! A key that differs may only have changed between the two reads. It is read again in later rounds, and counts as
//! different if it never matches and never changes on its source. A target that follows then gets a new copy of it.

use std::sync::mpsc;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::dialect::Dialect;
use super::fingerprint::{self, Fingerprint};
use super::walk::Place;
use super::{Migration, replication, scan};
use crate::cli::Failure;
use crate::resp::client::Value;

/// The rounds after which a key that changes is left to the cut-over, and one that does not is different.
const BUSY_ROUNDS: usize = 3;
const ROUNDS: usize = 12;
const BETWEEN_ROUNDS: Duration = Duration::from_millis(50);
const BATCH: usize = 128;
/// The pages that are compared at once. Each takes several round trips to both sides, and has its own connections.
const PAGES_AT_ONCE: usize = 4;
/// A key that expires this soon may be gone on one side only, because clocks differ.
const EXPIRING_MS: u128 = 10_000;
const SHOWN_KEYS: usize = 10;
const REPORT: Duration = Duration::from_secs(5);

/// A key that has not matched yet.
#[derive(Clone)]
pub(super) struct Suspect {
    place: Place,
    key: Bytes,
    /// The key's latest fingerprint on its source.
    print: Fingerprint,
    has_changed: bool,
}

impl Suspect {
    pub(super) fn new(place: Place, key: Bytes) -> Self {
        Self { place, key, print: Fingerprint::default(), has_changed: false }
    }
}

/// The keys that change too often to be compared while the sources take writes.
#[derive(Default)]
pub(super) struct Unsettled {
    pub(super) busy: Vec<Suspect>,
    /// These were copied again, which may have raced with a write.
    pub(super) copied: Vec<Suspect>,
}

/// Compares the functions and all keys of the sources.
pub(super) fn all(migration: &mut Migration, is_following: bool) -> Result<Unsettled, Failure> {
    let (compared, mut suspects) = first_round(migration)?;
    let mut unsettled =
        Unsettled { busy: settle(migration, &mut suspects, is_following)?, copied: Vec::new() };
    if is_following {
        copy_again(migration, &suspects)?;
        unsettled.copied = settle(migration, &mut suspects, true)?;
    }
    fail_on(&suspects)?;
    // While the target follows, libraries may change too, so the cut-over compares them.
    if !is_following {
        libraries(migration)?;
    }
    let busy = unsettled.busy.len() + unsettled.copied.len();
    println!("Compared {compared} keys: none differs, and {busy} change too often to tell.");
    Ok(unsettled)
}

/// Reads every key from both sides. Returns how many there are, and those that do not match.
fn first_round(migration: &mut Migration) -> Result<(usize, Vec<Suspect>), Failure> {
    let (mut suspects, mut compared, mut reported) = (Vec::new(), 0, Instant::now());
    // Holds the connections that are idle, each with the result of its last page.
    let (release, idle) = mpsc::channel();
    for _ in 0..PAGES_AT_ONCE {
        let _ = release.send((migration.clone(), Ok::<_, Failure>(Vec::new())));
    }
    thread::scope(|scope| {
        migration.walk(|_, place, keys| {
            let (mut connections, result) = idle.recv().map_err(Failure::because("the comparison"))?;
            suspects.append(&mut result?);
            compared += keys.len();
            let release = &release;
            scope.spawn(move || {
                let result = compare_page(&mut connections, place, keys);
                let _ = release.send((connections, result));
            });
            if reported.elapsed() >= REPORT {
                println!("Comparing: {compared} keys so far");
                reported = Instant::now();
            }
            Ok(())
        })
    })?;
    for (_, result) in idle.try_iter() {
        suspects.append(&mut result?);
    }
    Ok((compared, suspects))
}

fn compare_page(migration: &mut Migration, place: Place, keys: Vec<Bytes>) -> Result<Vec<Suspect>, Failure> {
    let mut page: Vec<Suspect> = keys.into_iter().map(|key| Suspect::new(place, key)).collect();
    read_sources(migration, &mut page)?;
    page.iter_mut().for_each(|suspect| suspect.has_changed = false);
    unmatched(migration, page)
}

/// Leaves only the different keys in `suspects`, and returns the busy ones.
fn settle(
    migration: &mut Migration,
    suspects: &mut Vec<Suspect>,
    is_following: bool,
) -> Result<Vec<Suspect>, Failure> {
    let mut busy = Vec::new();
    for round in 0..=ROUNDS {
        read_sources(migration, suspects)?;
        if is_following && round >= BUSY_ROUNDS {
            busy.extend(suspects.extract_if(.., |suspect| suspect.has_changed));
        }
        if suspects.is_empty() || round == ROUNDS {
            break;
        }
        if is_following {
            replication::catch_up(migration)?;
        }
        *suspects = unmatched(migration, std::mem::take(suspects))?;
        sleep(BETWEEN_ROUNDS);
    }
    Ok(busy)
}

/// Replaces keys on a target that follows. The caller must compare them afterwards.
pub(super) fn copy_again(migration: &mut Migration, different: &[Suspect]) -> Result<(), Failure> {
    let dialect = migration.dialect;
    for Suspect { place, key, .. } in different {
        if !dialect.has_dump {
            println!("The source forbids DUMP, so no key can be copied again.");
            return fail_on(different);
        }
        let dumped = scan::dump(migration.at(*place).0, std::slice::from_ref(key), dialect)?.pop().flatten();
        // Otherwise the target could apply a write again that the payload includes.
        replication::catch_up(migration)?;
        let start = [
            "RAFT.FOLLOW".into(),
            "REPLACE".into(),
            migration.target.client.database.to_string().into(),
            key.clone(),
        ];
        let call: Vec<Bytes> = start.into_iter().chain(dumped.into_iter().flatten()).collect();
        if let Value::Error(error) = migration.target.try_call(&call)? {
            println!("{}", migration.target.refusal(b"RAFT.FOLLOW REPLACE", &error));
            return fail_on(different);
        }
        println!("Copied again: \"{}\" in database {}", key.escape_ascii(), place.database);
    }
    Ok(())
}

/// Compares keys while the sources take no writes, until the deadline. Returns how many, and those that differ.
pub(super) fn paused(
    migration: &mut Migration,
    suspects: &[Suspect],
    deadline: Option<Instant>,
) -> Result<(usize, Vec<Suspect>), Failure> {
    let (dialect, mut compared, mut different) = (migration.dialect, 0, Vec::new());
    for batch in batches(suspects) {
        let (keys, (source, target)) = (keys_of(batch), migration.at(batch[0].place));
        let Some(theirs) = fingerprint::of(source, &keys, dialect, deadline)? else { break };
        let Some(ours) = fingerprint::of(target, &keys, dialect, deadline)? else { break };
        // Time does not pause: fields expire on both sides, so a key with a difference is read once more.
        for ((Suspect { place, key, .. }, theirs), ours) in batch.iter().zip(theirs).zip(ours) {
            let mut again = || fingerprint::of(source, std::slice::from_ref(key), dialect, None);
            if !agree(&theirs, &ours, dialect) && again()?.is_some_and(|now| now[0].matches(&theirs, dialect))
            {
                different.push(Suspect::new(*place, key.clone()));
            }
        }
        compared += batch.len();
    }
    Ok((compared, different))
}

pub(super) fn libraries(migration: &mut Migration) -> Result<(), Failure> {
    match migration.sources.servers[0].libraries()?.zip(migration.target.libraries()?) {
        Some((theirs, ours)) if theirs != ours => {
            Err(Failure::Unhealthy("the function libraries differ".to_owned()))
        }
        _ => Ok(()),
    }
}

/// Runs of keys with the same source and database.
fn batches(suspects: &[Suspect]) -> impl Iterator<Item = &[Suspect]> {
    suspects.chunk_by(|one, next| one.place == next.place).flat_map(|run| run.chunks(BATCH))
}

fn keys_of(batch: &[Suspect]) -> Vec<Bytes> {
    batch.iter().map(|suspect| suspect.key.clone()).collect()
}

fn read_sources(migration: &mut Migration, suspects: &mut [Suspect]) -> Result<(), Failure> {
    let (dialect, mut prints) = (migration.dialect, Vec::with_capacity(suspects.len()));
    for batch in batches(suspects) {
        prints.extend(
            fingerprint::of(migration.at(batch[0].place).0, &keys_of(batch), dialect, None)?
                .unwrap_or_default(),
        );
    }
    for (suspect, print) in suspects.iter_mut().zip(prints) {
        suspect.has_changed |= !print.matches(&suspect.print, dialect);
        suspect.print = print;
    }
    Ok(())
}

/// The keys whose fingerprint on the target differs from their latest one on the source.
fn unmatched(migration: &mut Migration, suspects: Vec<Suspect>) -> Result<Vec<Suspect>, Failure> {
    let (dialect, mut prints) = (migration.dialect, Vec::with_capacity(suspects.len()));
    for batch in batches(&suspects) {
        prints.extend(
            fingerprint::of(migration.at(batch[0].place).1, &keys_of(batch), dialect, None)?
                .unwrap_or_default(),
        );
    }
    let pairs = suspects.into_iter().zip(prints);
    Ok(pairs
        .filter(|(suspect, ours)| !agree(&suspect.print, ours, dialect))
        .map(|(suspect, _)| suspect)
        .collect())
}

fn agree(theirs: &Fingerprint, ours: &Fingerprint, dialect: Dialect) -> bool {
    let soon = adapter::clock::unix_time().as_millis() + EXPIRING_MS;
    let is_gone = |print: &Fingerprint| print.kind == "none" || print.deadline == -2;
    let is_going =
        |print: &Fingerprint| is_gone(print) || u128::try_from(print.deadline).is_ok_and(|at| at <= soon);
    theirs.matches(ours, dialect) || is_gone(theirs) && is_going(ours) || is_gone(ours) && is_going(theirs)
}

pub(super) fn fail_on(different: &[Suspect]) -> Result<(), Failure> {
    for Suspect { place, key, .. } in different.iter().take(SHOWN_KEYS) {
        println!("Different: \"{}\" in database {}", key.escape_ascii(), place.database);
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
    fn a_quiet_key_is_copied_after_the_last_round_and_fails_if_it_still_differs() {
        for lag in [ROUNDS, ROUNDS + 1, 2 * ROUNDS, 2 * ROUNDS + 1] {
            let (mut lagging, (record, commands)) = (changing(2, lag), std::sync::mpsc::channel());
            let target = move |command: &str| record.send(command.to_owned()).ok().and(lagging(command));
            let found = all(&mut migration(changing(1, 0), target), true);
            let differs = Err("1 keys differ between the source and the target".to_owned());
            let expected = if lag <= 2 * ROUNDS { Ok(0) } else { differs };
            assert_eq!(found.map(|found| found.busy.len()).map_err(|error| error.to_string()), expected);
            assert_eq!(
                commands.try_iter().any(|command| command == "RAFT.FOLLOW REPLACE 0 k 9 OK"),
                lag > ROUNDS
            );
        }
    }

    #[test]
    fn a_difference_or_an_error_in_any_page_is_found() {
        const PAGES: usize = 2 * PAGES_AT_ONCE + 1;
        let source = |command: &str| {
            let page: usize = command.strip_prefix("SCAN ")?.split(' ').next()?.parse().ok()?;
            Some(format!("*2\r\n+{}\r\n*1\r\n+k{page}\r\n", (page + 1) % PAGES))
        };
        for page in 0..PAGES {
            let key = format!("k{page}");
            let with = |reply: &'static str| {
                let asked = format!("PEXPIRETIME {key}");
                let target = move |command: &str| (command == asked).then(|| reply.to_owned());
                first_round(&mut migration(source, target))
            };
            let (compared, suspects) = with(":9\r\n").unwrap();
            assert_eq!((compared, keys_of(&suspects)), (PAGES, vec![key.clone().into()]));
            assert!(with("-ERR broken\r\n").is_err_and(|error| error.to_string().contains(&key)));
        }
    }

    #[test]
    fn a_copy_by_type_differs_if_the_source_counts_more_than_its_scan_returns() {
        let set = |count: usize| {
            move |command: &str| match command.split(' ').next()? {
                "TYPE" => Some("+set\r\n".to_owned()),
                "SSCAN" => Some("*2\r\n+0\r\n*1\r\n+a\r\n".to_owned()),
                "SCARD" => Some(format!(":{count}\r\n")),
                _ => None,
            }
        };
        for count in [1, 2] {
            let mut migration = migration(set(count), set(1));
            migration.dialect.method = crate::cli::migrate::dialect::Method::ByType;
            assert_eq!(all(&mut migration, false).is_ok(), count == 1);
        }
    }

    #[test]
    fn a_changing_key_is_left_to_the_cut_over_only_after_its_last_round() {
        for lag in BUSY_ROUNDS - 1..=BUSY_ROUNDS + 1 {
            let busy = all(&mut migration(changing(1, 1), changing(2, lag)), true).unwrap().busy;
            assert_eq!(busy.len(), usize::from(lag > BUSY_ROUNDS));
        }
    }
}
