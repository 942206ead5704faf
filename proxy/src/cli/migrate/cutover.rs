//! The cut-over: pause the source's writes, drain, verify, fence the source, and take over.

use std::time::{Duration, Instant};

use super::checks::Plan;
use super::fence::Fence;
use super::last_check::LastCheck;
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
        let began = Instant::now();
        let verified = if plan.can_pause { verify(migration, check, began, max_pause) } else { Ok(Some(0)) };
        let Ok(Some(compared)) = verified else {
            unpause(migration)?;
            verified?;
            println!("The cut-over was too slow and is abandoned. The source takes writes again.");
            continue;
        };
        take_over(migration, plan, check).inspect_err(|_| {
            eprintln!(
                "The cut-over did not finish, and the source may be fenced. {}",
                plan.fence.description()
            );
        })?;
        println!(
            "Cut over: writes paused for {} ms. The cluster accepts writes.",
            began.elapsed().as_millis()
        );
        if plan.can_pause && plan.fence != Fence::Pause {
            // If this fails, the pause times out.
            let _ = unpause(migration);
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
    check: &mut LastCheck,
    began: Instant,
    max_pause: Duration,
) -> Result<Option<usize>, Failure> {
    // The pause times out if this process dies.
    let pause = max_pause.as_millis().to_string();
    for source in &mut migration.sources.servers {
        source.call(&["CLIENT", "PAUSE", &pause, "WRITE"])?;
    }
    let (half, latest) = (began + max_pause / 2, began + max_pause * 3 / 4);
    let infos = migration.sources.infos(&["replication", "keyspace"])?;
    let Some(target) = replication::drain(migration, &infos, half)? else { return Ok(None) };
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

fn take_over(migration: &mut Migration, plan: &Plan, check: &mut LastCheck) -> Result<(), Failure> {
    plan.fence.raise(&mut migration.sources)?;
    // Nothing is lost even if the pause has ended early: no write follows the fence.
    replication::catch_up(migration)?;
    if !plan.can_pause {
        check.run(migration, Instant::now(), None)?;
    }
    migration.sources.check_slots()?;
    let infos = migration.sources.infos(&["replication", "keyspace"])?;
    if infos.iter().any(|info| info.text("role") != "master") {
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

fn unpause(migration: &mut Migration) -> Result<(), Failure> {
    migration
        .sources
        .servers
        .iter_mut()
        .try_for_each(|source| source.try_call(&["CLIENT", "UNPAUSE"]).map(drop))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::migrate::mock::{info, migration};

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
        let plan = Plan {
            keys: 1,
            uses_psync: true,
            is_resumed: false,
            erases: false,
            can_pause: true,
            fence: Fence::Refuse,
        };
        let is_done =
            run(&mut migration(source, |_| None), &plan, &mut LastCheck::default(), Duration::from_secs(4))
                .is_ok();
        let commands: Vec<String> = commands.try_iter().collect();
        assert_eq!(commands.iter().any(|command| command.starts_with("CONFIG SET")), is_done, "the fence");
        assert_eq!(commands.last().unwrap(), "CLIENT UNPAUSE");
        is_done
    }

    #[test]
    fn a_slow_cut_over_is_repeated_up_to_its_limit_and_then_leaves_the_source_writable() {
        let runs = [ATTEMPTS - 1, ATTEMPTS, ATTEMPTS + 1]
            .map(|fitting| std::thread::spawn(move || cut_over(fitting)));
        assert_eq!(runs.map(|run| run.join().unwrap()), [true, true, false]);
    }
}
