//! Plans moves from what the shards own now, and waits for each. So a command that was interrupted can be run again.

use std::time::Duration;

use adapter::command::shard::Size;
use adapter::shard::Slots;
use indicatif::{HumanBytes, ProgressBar, ProgressStyle};
use serde::Serialize;
use serde_json::json;

use super::plan::{Load, even_out};
use super::shards::{Shards, parse, status_at};
use crate::cli::ctl::call::Call;
use crate::cli::failure::Failure;

const POLL: Duration = Duration::from_millis(50);

#[derive(Serialize)]
struct Move {
    source: String,
    target: String,
    slots: String,
    #[serde(flatten)]
    size: Size,
}

impl Move {
    fn new(source: &str, load: &Load, slots: &Slots, target: &str) -> Self {
        let mut size = Size::default();
        slots.iter().filter_map(|slot| load.sizes.get(&slot)).for_each(|of_slot| size += *of_slot);
        Self { source: source.to_owned(), target: target.to_owned(), slots: slots.to_string(), size }
    }

    fn describe(&self) -> String {
        let Self { source, target, slots, size } = self;
        format!("slots {slots} ({} keys, {}) from {source} to {target}", size.keys, HumanBytes(size.bytes))
    }

    fn run(&self, shards: &mut Shards<'_>) -> Result<(), Failure> {
        // After an unknown outcome, the repeated command is refused if the move has already ended.
        let begun = shards.ask_patiently(&self.source, &["RAFT.SHARD", "MOVE", &self.slots, &self.target]);
        let bar = ProgressBar::new(self.size.keys);
        if let Ok(style) =
            ProgressStyle::with_template("{msg:9} [{bar:40}] {human_pos} of {human_len} keys, {elapsed}")
        {
            bar.set_style(style);
        }
        let (source, target) = loop {
            let (source, target) = (shards.status(&self.source)?, shards.status(&self.target)?);
            if source.state == "idle" && target.state == "idle" {
                break (source, target);
            }
            bar.set_message(
                source.current_move.map_or_else(|| "deleting".to_owned(), |current| current.stage),
            );
            bar.set_position(bar.position().max(target.hidden_keys.min(self.size.keys)));
            std::thread::sleep(POLL);
        };
        bar.finish_and_clear();
        let owned = target.own_slots();
        if self.slots.parse::<Slots>().is_ok_and(|slots| slots.iter().all(|slot| owned.contains(slot))) {
            return Ok(());
        }
        begun?;
        let reason = source.last_move.and_then(|last| last.reason).unwrap_or_default();
        Err(Failure::Failed(format!("the move of {} is cancelled: {reason}", self.describe())))
    }
}

/// The slots of each shard once no move is running, with their sizes where `is_wanted`.
fn loads(shards: &mut Shards<'_>, is_wanted: impl Fn(&str, &Slots) -> bool) -> Result<Vec<Load>, Failure> {
    let (ids, spinner) = (shards.ids(), ProgressBar::new_spinner().with_message("waiting for a move to end"));
    let statuses = loop {
        let statuses = ids.iter().map(|id| shards.status(id)).collect::<Result<Vec<_>, _>>()?;
        if let Some(status) = statuses.iter().find(|status| !status.claimed) {
            return Err(Failure::Failed(format!("shard {} has not claimed its slots", status.id)));
        }
        // A whole move may have passed between two of the answers.
        let owned: usize = statuses.iter().map(|status| status.own_slots().iter().count()).sum();
        if statuses.iter().all(|status| status.state == "idle") && owned == Slots::all().iter().count() {
            break statuses;
        }
        if statuses
            .iter()
            .flat_map(|status| &status.shards)
            .any(|shard| shard.slot_count > 0 && !ids.contains(&shard.id))
        {
            return Err(Failure::Failed("the shards have just changed; run the command again".to_owned()));
        }
        spinner.tick();
        std::thread::sleep(POLL);
    };
    spinner.finish_and_clear();
    let load = |(id, slots): (&String, Slots)| {
        let sizes =
            is_wanted(id, &slots).then(|| parse(&shards.ask_patiently(id, &["RAFT.SHARD", "SIZES"])?));
        Ok(Load { slots, sizes: sizes.transpose()?.unwrap_or_default() })
    };
    ids.iter().zip(statuses.iter().map(|status| status.own_slots())).map(load).collect()
}

fn even_moves(shards: &mut Shards<'_>, leaving: Option<&str>) -> Result<Vec<Move>, Failure> {
    let (ids, loads) = (shards.ids(), loads(shards, |_, _| true)?);
    let moves = even_out(&loads, ids.iter().position(|id| Some(&**id) == leaving));
    Ok(moves
        .iter()
        .map(|((from, to), slots)| Move::new(&ids[*from], &loads[*from], slots, &ids[*to]))
        .collect())
}

/// Runs the moves and then `finish`, unless this is a dry run. `done` describes the result.
fn carry_out(
    shards: &mut Shards<'_>,
    moves: &[Move],
    finish: impl FnOnce(&mut Shards<'_>) -> Result<(), Failure>,
    done: &str,
) -> Result<(), Failure> {
    let (call, is_dry_run) = (shards.call, shards.call.args.get_flag("dry-run"));
    for planned in moves {
        if !call.args.get_flag("json") {
            println!("{} {}", if is_dry_run { "would move" } else { "moving" }, planned.describe());
        }
        if !is_dry_run {
            planned.run(shards)?;
        }
    }
    if !is_dry_run {
        finish(shards)?;
    }
    call.show(
        if is_dry_run { "nothing was changed" } else { done },
        json!({ "dry_run": is_dry_run, "moves": moves }),
    )
}

/// `move`
pub(super) fn run(call: &Call<'_>, slots: &Slots) -> Result<(), Failure> {
    let mut shards = Shards::connect(call)?;
    let target = shards.resolve(call.text("to"))?;
    let given = |id: &str, owned: &Slots| {
        Slots::from_iter(slots.iter().filter(|slot| id != target && owned.contains(*slot)))
    };
    let loads = loads(&mut shards, |id, owned| !given(id, owned).is_empty())?;
    let moves = shards.ids().into_iter().zip(loads).filter_map(|(id, load)| {
        Some(given(&id, &load.slots))
            .filter(|slots| !slots.is_empty())
            .map(|slots| Move::new(&id, &load, &slots, &target))
    });
    carry_out(
        &mut shards,
        &Vec::from_iter(moves),
        |_| Ok(()),
        &format!("shard {target} has the slots {slots}"),
    )
}

pub(super) fn rebalance(call: &Call<'_>) -> Result<(), Failure> {
    let mut shards = Shards::connect(call)?;
    let moves = even_moves(&mut shards, None)?;
    carry_out(&mut shards, &moves, |_| Ok(()), "the shards are balanced")
}

pub(super) fn remove(call: &Call<'_>) -> Result<(), Failure> {
    let (mut shards, name) = (Shards::connect(call)?, call.text("shard"));
    let done = "the shard is removed. It redirects its clients until you stop it";
    let id = match shards.resolve(name) {
        Err(_) if status_at(call, name).is_ok_and(|status| status.removed) => {
            return carry_out(&mut shards, &[], |_| Ok(()), done);
        }
        id => id?,
    };
    let others = Vec::from_iter(shards.ids().into_iter().filter(|other| *other != id));
    if others.is_empty() {
        return Err(Failure::Failed("that is the only shard; `ctl shard disable` ends sharding".to_owned()));
    }
    let moves = even_moves(&mut shards, Some(&id))?;
    // Each shard is told, so that none waits for the removed one once that is stopped.
    let tell = |shards: &mut Shards<'_>| {
        others.iter().try_for_each(|other| shards.ask(other, &["RAFT.SHARD", "REMOVE", &id]).map(drop))
    };
    carry_out(&mut shards, &moves, tell, done)
}

/// A shard that is down must not keep the moves to it from being cancelled.
pub(super) fn cancel(call: &Call<'_>) -> Result<(), Failure> {
    let status: crate::sharding::status::Status = parse(&call.ask(&["RAFT.SHARD", "STATUS", "FULL"])?)?;
    let (mut shards, mut cancelled) = (Shards::connect(call)?, Vec::new());
    for shard in status.shards {
        let current = shard.answers.and_then(|answers| answers.leader?.current_move);
        if let Some(current) = current.filter(|current| current.source == shard.id) {
            shards.ask(&shard.id, &["RAFT.SHARD", "CANCEL"])?;
            cancelled.push(current.slots);
        }
    }
    if cancelled.is_empty() {
        return Err(Failure::Failed("no slots are moving from a shard that answers".to_owned()));
    }
    call.show(
        &format!("the slots {} stay where they are", cancelled.join(",")),
        json!({ "cancelled": cancelled }),
    )
}
