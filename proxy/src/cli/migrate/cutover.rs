//! The cut-over: pause the source's writes, drain, verify, fence the source, and take over.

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
    migration: &mut Migration,
    plan: &Plan,
    check: &mut LastCheck,
    max_pause: Duration,
) -> Result<(), Failure> {
    for _ in 0..ATTEMPTS {
        replication::wait_until_close(migration, close_enough(max_pause))?;
        migration.sources.check_slots()?;
        let (before, began) = (migration.sources.infos(&["server"])?, Instant::now());
        let verified =
            if plan.can_pause { verify(migration, plan.fence, check, began, max_pause) } else { Ok(Some(0)) };
        let Ok(Some(compared)) = verified else {
            plan.fence.unpause(&mut migration.sources)?;
            verified?;
            println!("The cut-over was too slow and is abandoned. The source takes writes again.");
            continue;
        };
        take_over(migration, plan, check, &before).inspect_err(|_| {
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
            let _ = plan.fence.unpause(&mut migration.sources);
        }
        let busy = &check.unsettled.busy;
        if !busy.is_empty() {
            println!("Compared {compared} of the {} busy keys during the pause: none differs.", busy.len());
        }
        println!("{}\nPoint the clients at the cluster now.", plan.fence.description());
        return Ok(());
    }
    Err(Failure::Failed(format!("no cut-over fitted into --max-pause in {ATTEMPTS} attempts")))
}

/// Pauses the sources, and checks that the target has all that they have. Returns the number of busy keys that were
/// compared, or none if too little of the pause is left for the rest.
fn verify(
    migration: &mut Migration,
    fence: Fence,
    check: &mut LastCheck,
    began: Instant,
    max_pause: Duration,
) -> Result<Option<usize>, Failure> {
    fence.pause(&mut migration.sources, max_pause)?;
    let (half, latest) = (began + max_pause / 2, began + max_pause * 3 / 4);
    let mut infos = migration.sources.positions()?;
    let Some(target) = replication::drain(migration, &mut infos, half)? else { return Ok(None) };
    // Neither side removes expired keys now, and both count them.
    let (theirs, ours) = (migration.selected.mapped(sources::counts(&infos, "keys")), target.counts("keys"));
    let verified = match theirs == ours || migration.selected.omits_keys() {
        true => check.run(migration, half.min(Instant::now() + max_pause / 8), Some(latest)),
        false => Err(Failure::Unhealthy(format!(
            "keys by database: {theirs:?} on the source, {ours:?} on the target"
        ))),
    };
    // After the pause, a difference proves nothing.
    if Instant::now() >= latest { Ok(None) } else { verified }
}

/// `before` is the `INFO server` of the sources before their pause.
fn take_over(
    migration: &mut Migration,
    plan: &Plan,
    check: &mut LastCheck,
    before: &[Info],
) -> Result<(), Failure> {
    plan.fence.raise(&mut migration.sources)?;
    // Nothing is lost even if the pause has ended early: no write follows the fence.
    replication::catch_up(migration)?;
    if !plan.can_pause {
        check.run(migration, Instant::now(), None)?;
    }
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
    let expected =
        if migration.selected.omits_keys() { vec![migration.target.info(&["keyspace"])?] } else { infos };
    migration.target.call(&["REPLICAOF", "NO", "ONE"])?;
    // Taking over discards the data if a full resync has started since the last poll.
    if sources::lasting_keys(&expected) > 0 && migration.target.info(&["keyspace"])?.counts("keys").is_empty()
    {
        return Err(Failure::Failed(
            "a full synchronization began during the cut-over; the target is empty".to_owned(),
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::migrate::mock::{info, migration};
    use crate::resp::client::mock::TIMEOUT;

    const PLAN: Plan = Plan {
        keys: 1,
        hides_cluster: false,
        is_resumed: false,
        erases: false,
        can_pause: true,
        fence: Fence::Refuse,
    };

    /// Cuts over to a target that lags during each pause before number `fitting`. Returns whether that succeeds.
    fn cut_over(fitting: usize) -> bool {
        let (mut pauses, mut is_paused, (record, commands)) = (0, false, std::sync::mpsc::channel());
        let source = move |command: &str| {
            record.send(command.to_owned()).unwrap();
            if command.starts_with("CLIENT ") {
                is_paused = command.starts_with("CLIENT PAUSE");
                pauses += usize::from(is_paused);
            }
            (command.starts_with("INFO") && is_paused && pauses < fitting)
                .then(|| info("master_repl_offset:1"))
        };
        let is_done =
            run(&mut migration(source, |_| None), &PLAN, &mut LastCheck::default(), Duration::from_secs(4))
                .is_ok();
        let commands: Vec<String> = commands.try_iter().collect();
        assert_eq!(commands.iter().any(|command| command.starts_with("CONFIG SET")), is_done, "the fence");
        assert_eq!(commands.last().unwrap(), "CLIENT UNPAUSE");
        is_done
    }

    #[test]
    fn a_source_that_restarts_after_its_fence_is_not_taken_over() {
        let (mut run_id, (record, commands)) = (0, std::sync::mpsc::channel());
        let source = move |command: &str| {
            run_id += u8::from(command.starts_with("CONFIG SET min-replicas-to-write"));
            command.starts_with("INFO").then(|| info(&format!("run_id:{run_id}")))
        };
        let target = move |command: &str| record.send(command.to_owned()).ok().and(None);
        let error =
            run(&mut migration(source, target), &PLAN, &mut LastCheck::default(), TIMEOUT).unwrap_err();
        assert_eq!(error.to_string(), "the source has restarted, and accepts writes again");
        assert!(commands.try_iter().all(|command| command != "REPLICAOF NO ONE"));
    }

    #[test]
    fn a_slow_cut_over_is_repeated_up_to_its_limit_and_then_leaves_the_source_writable() {
        let runs = [ATTEMPTS - 1, ATTEMPTS, ATTEMPTS + 1]
            .map(|fitting| std::thread::spawn(move || cut_over(fitting)));
        assert_eq!(runs.map(|run| run.join().unwrap()), [true, true, false]);
    }
}
