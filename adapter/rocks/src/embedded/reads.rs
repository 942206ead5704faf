//! Executes read commands, each on the cheapest view that suffices.

use adapter_api::error::Stop;
use adapter_api::keyspace::Keyspace;
use adapter_api::slow_reads::{self, Attempt};
use adapter_api::{ReadCall, ReadOutcome, Reply, blocking};
use adapter_commands::command::effort::computes_long;
use adapter_commands::command::random::fresh_seed;
use adapter_commands::command::{self, Flags, Group, ReadBudget};
use arc_swap::ArcSwap;
use bytes::Bytes;
use smallvec::SmallVec;

use crate::embedded::cold::retry::Misses;
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::view::{View, ViewBudget};
use crate::embedded::offload::remote::RemoteValues;

/// Up to this many commands are first tried with commits pinned, instead of on a snapshot.
const MAX_PINNED_READS: usize = 64;

/// Borrows the arguments as slices.
pub(crate) fn borrow_args(args: &[Bytes]) -> SmallVec<&[u8], 8> {
    args.iter().map(|arg| &arg[..]).collect()
}

/// Borrows the database and the arguments of each call.
pub(crate) fn borrow_calls(calls: &[ReadCall]) -> Vec<(u8, &[Bytes])> {
    calls.iter().map(|call| (call.database, &call.args[..])).collect()
}

/// Repeats a read of `calls` until it has the permit and the cached data that it needs.
pub(super) async fn complete<T>(
    store: &ArcSwap<Store>,
    calls: &[(u8, &[Bytes])],
    read: impl Fn(&Misses, &mut Attempt) -> Option<T>,
) -> Option<T> {
    let mut misses = Misses::default();
    loop {
        let (read, noted) = (&read, &mut misses);
        let result = slow_reads::read(move |attempt| read(noted, attempt)).await;
        if !misses.any() {
            return result;
        }
        misses.load(&store.load_full(), calls).await;
    }
}

/// Runs a read command on the current content. None if it is missing cached data, remote values or a permit.
pub(crate) fn run_read(
    store: &Store,
    database: u8,
    args: &[&[u8]],
    now_ms: u64,
    remote: Option<&dyn RemoteValues>,
    misses: &Misses,
    attempt: &mut Attempt,
) -> Option<ReadOutcome> {
    let has_missing = || remote.is_some_and(RemoteValues::has_missing);
    let now_ms = now_ms.max(store.now_ms());
    let seed = fresh_seed();
    let spec = match command::resolve(args) {
        Ok(spec) => spec,
        Err(stop) => return Some(Reply::from(stop).into()),
    };
    if !attempt.may_wait() && misses.may_retry() && !is_long(spec, args) {
        let single = {
            let view = View::light(store, now_ms).on_miss(Some(misses)).with(remote).of(database);
            match command::read_resolved(&view, spec, args, seed) {
                _ if misses.any() => return None,
                Err(Stop::Pending) if has_missing() => return None,
                // It reads more than expected: run it again on a slower view.
                Err(Stop::Pending) => view.is_single(),
                result => return Some(outcome(&view, result)),
            }
        };
        if single {
            let read = || {
                let view = View::short(store, now_ms, ViewBudget::Brief)
                    .on_miss(Some(misses))
                    .with(remote)
                    .of(database);
                match command::read_resolved(&view, spec, args, seed) {
                    _ if misses.any() => None,
                    Err(Stop::Pending) => None,
                    result => Some(outcome(&view, result)),
                }
            };
            let outcome = blocking(read);
            if outcome.is_some() || has_missing() || misses.any() {
                return outcome;
            }
        }
    }
    attempt.run_slowly(|| {
        let keys: Vec<&[u8]> =
            spec.key_indices(args).iter().filter_map(|at| args.get(*at).copied()).collect();
        // Scripts read their own source under a key that they do not name.
        if !keys.is_empty()
            && spec.group != Group::Scripting
            && let Ok(Some(view)) = View::detached(store, now_ms, database, &keys)
        {
            let view = view.with(remote);
            match command::read_resolved(&view, spec, args, seed) {
                Err(Stop::Pending) if has_missing() => return None,
                Err(Stop::Pending) => {}
                result => return Some(outcome(&view, result)),
            }
        }
        let view = View::indexed(store, now_ms).with(remote).of(database);
        match command::read_resolved(&view, spec, args, seed) {
            Err(Stop::Pending) if has_missing() => None,
            result => Some(outcome(&view, result)),
        }
    })
}

/// Runs read commands on one view. None if they are missing cached data, remote values or a permit.
pub(crate) fn run_reads(
    store: &Store,
    calls: &[ReadCall],
    now_ms: u64,
    remote: Option<&dyn RemoteValues>,
    misses: &Misses,
    attempt: &mut Attempt,
) -> Option<Vec<ReadOutcome>> {
    let now_ms = now_ms.max(store.now_ms());
    // A few short commands need no snapshot, so the buffer is not drained and they work even on a full disk.
    let is_short = |call: &ReadCall| {
        let args = borrow_args(&call.args);
        !command::resolve(&args).is_ok_and(|spec| is_long(spec, &args))
    };
    if remote.is_none() && misses.may_retry() && calls.len() <= MAX_PINNED_READS && calls.iter().all(is_short)
    {
        let view = View::light(store, now_ms).on_miss(Some(misses));
        let outcomes = if view.is_single() {
            drop(view);
            blocking(|| {
                run_all(&View::short(store, now_ms, ViewBudget::Brief).on_miss(Some(misses)), calls, || false)
            })
        } else {
            run_all(&view, calls, || false)
        };
        if misses.any() {
            return None;
        }
        if outcomes.is_some() {
            return outcomes;
        }
    }
    attempt.run_slowly(|| {
        let view = View::indexed(store, now_ms).with(remote);
        let outcomes = run_all(&view, calls, || remote.is_none_or(RemoteValues::keep_looking));
        // Commands after the first miss were run only to collect their missing values.
        outcomes.filter(|_| !remote.is_some_and(RemoteValues::has_missing))
    })
}

/// Runs all calls on one view. Returns `None` if a call cannot complete on it and `goes_on` returns false.
fn run_all(view: &View<'_>, calls: &[ReadCall], goes_on: impl Fn() -> bool) -> Option<Vec<ReadOutcome>> {
    let mut room = ReadBudget::default();
    let mut outcomes = Vec::with_capacity(calls.len());
    for call in calls {
        view.select(call.database);
        let result = room.read(view, &borrow_args(&call.args), fresh_seed());
        if matches!(result, Err(Stop::Pending)) && !goes_on() {
            return None;
        }
        outcomes.push(outcome(view, result));
    }
    Some(outcomes)
}

fn is_long(spec: &command::Spec, args: &[&[u8]]) -> bool {
    spec.flags.has(Flags::SLOW) && computes_long(spec, args)
}

fn outcome(view: &View<'_>, result: Result<Reply, Stop>) -> ReadOutcome {
    if let Err(Stop::Storage(error)) = &result {
        tracing::error!(%error, "a read failed");
    }
    let reply = result.unwrap_or_else(Reply::from);
    ReadOutcome { reply, expired: view.take_expired(), lookups: view.take_lookups() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::{around, new_store, put_list, wait};

    #[test]
    fn grouped_reads_take_a_snapshot_beyond_the_limit() {
        let (_dir, store) = new_store();
        put_list(&store, 3, 0);
        for count in around(MAX_PINNED_READS) {
            let calls = vec![ReadCall { database: 0, args: vec!["LLEN".into(), "k".into()] }; count];
            let outcomes = wait(slow_reads::read(|attempt| {
                run_reads(&store, &calls, 0, None, &Misses::default(), attempt)
            }))
            .unwrap();
            assert!(outcomes.into_iter().map(|outcome| outcome.reply).eq(vec![Reply::Integer(3); count]));
            assert_eq!(store.has_buffered(), count <= MAX_PINNED_READS);
        }
    }
}
