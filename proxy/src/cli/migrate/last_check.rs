//! The comparison at the cut-over, while the sources take no writes.
//!
//! Redis 8.8.0 does not replicate a `VADD` that replaces an element, nor the attributes of one with `CAS`. So an earlier
//! comparison of a vector set holds only if its source has run no `VADD` since.

use std::time::Instant;

use adapter_pager::Pager;

use super::Migration;
use super::compare::{self, Suspect, Unsettled};
use crate::cli::Failure;

const ADVICE: &str = "raise --max-pause, or stop the clients that send VADD and run this command again";

/// What is left to compare. The default is nothing.
#[derive(Default)]
pub(super) struct LastCheck {
    pub(super) unsettled: Unsettled,
    /// The statistics of `VADD` on each source, before the comparison began.
    vector_writes: Option<Vec<String>>,
}

fn vector_writes(migration: &mut Migration) -> Result<Vec<String>, Failure> {
    let infos = migration.sources.infos(&["commandstats"])?;
    Ok(infos.iter().map(|info| [info.text("cmdstat_VADD"), info.text("cmdstat_vadd")].concat()).collect())
}

impl LastCheck {
    /// Compares all keys while the sources take writes.
    pub(super) fn prepare(migration: &mut Migration) -> Result<Self, Failure> {
        Ok(Self { vector_writes: Some(vector_writes(migration)?), unsettled: compare::all(migration, true)? })
    }

    /// Compares busy keys until `busy_until`, and then all that may well differ. Copies those that do. Returns how many
    /// busy keys it has compared, or none if the deadline has passed.
    pub(super) fn run(
        &mut self,
        migration: &mut Migration,
        busy_until: Instant,
        deadline: Option<Instant>,
    ) -> Result<Option<usize>, Failure> {
        compare::libraries(migration)?;
        let (busy, different) = compare::paused(migration, &self.unsettled.busy, Some(busy_until))?;
        self.unsettled.copied.extend(different);
        let Some(mut suspects) = self.unreplicated(migration, deadline)? else { return Ok(None) };
        let has_unreplicated = !suspects.is_empty();
        suspects.extend_from_slice(&self.unsettled.copied);
        for is_copied in [false, true] {
            let (compared, different) = compare::paused(migration, &suspects, deadline)?;
            if compared < suspects.len() {
                let advice = if has_unreplicated { ADVICE } else { "raise --max-pause" };
                println!("The pause is too short to compare {} keys: {advice}.", suspects.len());
                return Ok(None);
            }
            if is_copied {
                compare::fail_on(&different)?
            } else {
                compare::copy_again(migration, &different)?
            }
            suspects = different;
        }
        Ok(Some(busy))
    }

    /// The vector sets that have to be compared again; none if the deadline passes first.
    fn unreplicated(
        &self,
        migration: &mut Migration,
        deadline: Option<Instant>,
    ) -> Result<Option<Vec<Suspect>>, Failure> {
        let Some(before) = &self.vector_writes else { return Ok(Some(Vec::new())) };
        let (now, mut sets) = (vector_writes(migration)?, Vec::new());
        for place in migration.places()? {
            if migration.dialect.is_proxy || before[place.source] == now[place.source] {
                continue;
            }
            let mut pager = Pager::keys(Some("vectorset"), 10_000);
            while !pager.is_done() {
                if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                    println!("The pause is too short to find all vector sets: {ADVICE}.");
                    return Ok(None);
                }
                let mut keys = migration.at(place).0.scan(&mut pager)?;
                keys.retain(|key| migration.selected.selection.selects(key));
                sets.extend(keys.into_iter().map(|key| Suspect::new(place, key)));
            }
        }
        Ok(Some(sets))
    }
}
