//! The cut-over: pause the source's writes, drain, verify, fence the source, and take over.

use std::iter::zip;
use std::time::{Duration, Instant};

use super::checks::Plan;
use super::fence::Fence;
use super::last_check::LastCheck;
use super::server::Info;
use super::{Migration, replication, sources};
use crate::cli::Failure;

const ATTEMPTS: usize = 5;

/// The lag at which a cut-over is tried.
pub(super) fn close_enough(max_pause: Duration) -> Duration {
    max_pause / 4
}

pub(super) fn run(
    parts: &mut [Migration],
    plan: &Plan,
    checks: &mut [LastCheck],
    max_pause: Duration,
) -> Result<(), Failure> {
    for _ in 0..ATTEMPTS {
        parts.iter_mut().try_for_each(|part| replication::wait_until_close(part, close_enough(max_pause)))?;
        parts[0].sources.check_slots()?;
        let (before, began) = (parts[0].sources.infos(&["server"])?, Instant::now());
        let verified =
            if plan.can_pause { verify(parts, plan.fence, checks, began, max_pause) } else { Ok(Some(0)) };
        let Ok(Some(compared)) = verified else {
            plan.fence.unpause(&mut parts[0].sources)?;
            verified?;
            println!("The cut-over was too slow and is abandoned. The source takes writes again.");
            continue;
        };
        take_over(parts, plan, checks, &before).inspect_err(|_| {
            eprintln!(
                "The cut-over did not finish, and the source may be fenced. {}",
                plan.fence.description()
            );
        })?;
        println!(
            "Cut over: writes paused for {} ms. The cluster accepts writes.",
            began.elapsed().as_millis()
        );
        if plan.can_pause && plan.fence == Fence::Refuse {
            // If this fails, the pause times out.
            let _ = plan.fence.unpause(&mut parts[0].sources);
        }
        let busy: usize = checks.iter().map(|check| check.unsettled.busy.len()).sum();
        if busy > 0 {
            println!("Compared {compared} of the {busy} busy keys during the pause: none differs.");
        }
        println!("{}\nPoint the clients at the cluster now.", plan.fence.description());
        return Ok(());
    }
    Err(Failure::Failed(format!("no cut-over fitted into --max-pause in {ATTEMPTS} attempts")))
}

/// Pauses the sources, and checks that the target has all that they have. Returns the number of busy keys that were
/// compared, or none if too little of the pause is left for the rest.
fn verify(
    parts: &mut [Migration],
    fence: Fence,
    checks: &mut [LastCheck],
    began: Instant,
    max_pause: Duration,
) -> Result<Option<usize>, Failure> {
    fence.pause(&mut parts[0].sources, max_pause)?;
    let (half, latest) = (began + max_pause / 2, began + max_pause * 3 / 4);
    let (mut infos, mut targets) = (parts[0].sources.positions()?, Vec::new());
    for part in parts.iter_mut() {
        let Some(target) = replication::drain(part, &mut infos, half)? else { return Ok(None) };
        targets.push(target);
    }
    // Neither side removes expired keys now, and both count them.
    let theirs = parts[0].selected.mapped(sources::counts(&infos, "keys"));
    let (ours, busy_until) = (sources::counts(&targets, "keys"), half.min(Instant::now() + max_pause / 8));
    let verified = match theirs == ours || parts[0].selected.omits_keys() {
        true => zip(parts, checks).map(|(part, check)| check.run(part, busy_until, Some(latest))).sum(),
        false => Err(Failure::Unhealthy(format!(
            "keys by database: {theirs:?} on the source, {ours:?} on the target"
        ))),
    };
    // After the pause, a difference proves nothing.
    if Instant::now() >= latest { Ok(None) } else { verified }
}

/// `before` is the `INFO server` of the sources before their pause.
fn take_over(
    parts: &mut [Migration],
    plan: &Plan,
    checks: &mut [LastCheck],
    before: &[Info],
) -> Result<(), Failure> {
    plan.fence.raise(&mut parts[0].sources)?;
    for (part, check) in zip(&mut *parts, checks) {
        // Nothing is lost even if the pause has ended early: no write follows the fence.
        replication::catch_up(part)?;
        if !plan.can_pause {
            check.run(part, Instant::now(), None)?;
        }
    }
    let migration = &mut parts[0];
    migration.sources.check_slots()?;
    let infos = migration.sources.infos(&[])?;
    // A restart removes the fence, unless that is in a log.
    let has_restarted = before.iter().zip(&infos).any(|(old, new)| old.text("run_id") != new.text("run_id"));
    if has_restarted && !matches!(plan.fence, Fence::ReadOnly { .. }) {
        return Err(Failure::Failed("the source has restarted, and accepts writes again".to_owned()));
    }
    if infos.iter().any(|info| migration.sources.is_replica(info)) {
        return Err(Failure::Failed("the source has become a replica; name its new primary".to_owned()));
    }
    parts.iter_mut().try_for_each(|part| stop_following(part, &infos))
}

fn stop_following(migration: &mut Migration, sources: &[Info]) -> Result<(), Failure> {
    let expected = match migration.selected.omits_keys() || migration.is_shard {
        true => sources::lasting_keys(&[migration.target.info(&["keyspace"])?]),
        false => sources::lasting_keys(sources),
    };
    migration.target.call(&["REPLICAOF", "NO", "ONE"])?;
    // Taking over discards the data if a full resync has started since the last poll.
    if expected > 0 && migration.target.info(&["keyspace"])?.counts("keys").is_empty() {
        return Err(Failure::Failed(
            "a full synchronization began during the cut-over; the target is empty".to_owned(),
        ));
    }
    Ok(())
}
