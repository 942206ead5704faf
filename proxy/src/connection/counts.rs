//! The statistics of one pipeline. They are collected here so that shared counters are updated once per pipeline.

use std::time::{Duration, Instant};

use adapter::command::Flags;
use adapter::{Lookups, Spec};

use super::caller::Caller;
use super::socket::Written;
use crate::resources::workers;
use crate::resp::Requests;
use crate::resp::lookup::Found;

/// Statistics of the current pipeline that are not yet in the shared counters.
#[derive(Default)]
pub(crate) struct Counts {
    lookups: Lookups,
    /// The last command, for `CLIENT LIST`.
    last: Option<Found>,
    /// The commands of the current group. All calls of one command are one item, and the latest is last.
    group: Vec<(&'static Spec, u64)>,
}

impl Counts {
    /// Adds a command to the current group.
    pub(super) fn add(&mut self, found: Found) {
        self.set_last(Some(found));
        let known = self.group.iter().rposition(|(spec, _)| std::ptr::eq(*spec, found.spec));
        let times = known.map_or(0, |position| self.group.swap_remove(position).1);
        self.group.push((found.spec, times + 1));
    }

    /// Sets the last command without counting it.
    pub(super) fn set_last(&mut self, found: Option<Found>) {
        self.last = found;
    }

    pub(super) fn last(&self) -> Option<Found> {
        self.last
    }

    /// Shows the last command in `CLIENT LIST` while it runs.
    pub(super) fn show_last(&self, caller: &Caller) {
        caller.client.shown().last = self.last.map(|found| (found.spec, found.parent));
    }

    /// Adds the keyspace hits and misses of a read.
    pub(super) fn add_lookups(&mut self, Lookups { hits, misses }: Lookups) {
        self.lookups.hits += hits;
        self.lookups.misses += misses;
    }

    /// Counts all commands of the group as failed.
    pub(super) fn fail_group(&self, caller: &Caller) {
        for (spec, times) in &self.group {
            caller.shared.stats.by_command.failed(spec, *times);
        }
    }

    /// Ends a group whose commands were answered together after this time.
    pub(super) fn end_group(&mut self, caller: &Caller, took: Duration) {
        // The time of a blocking command depends on other clients.
        let last = self.group.last().filter(|(last, _)| !last.flags.has(Flags::BLOCKING));
        if let Some((last, _)) = last {
            caller.shared.latency.waited(last.flags.has(Flags::FAST), took);
        }
        for (spec, times) in self.group.drain(..) {
            caller.shared.stats.by_command.called(spec, times, took);
        }
    }

    /// Ends a group whose commands did not run.
    pub(super) fn discard_group(&mut self) {
        self.group.clear();
    }

    /// Adds the pipeline's counts to the server's, and updates what `CLIENT LIST` shows.
    pub(super) fn end_pipeline(&mut self, caller: &Caller, requests: &Requests, written: Written) {
        let (stats, session, commands) = (&caller.shared.stats, &caller.session, requests.len() as u64);
        workers::count_pipeline();
        stats.commands.add(commands);
        stats.input_bytes.add(requests.wire_bytes() as u64);
        stats.output_bytes.add(written.bytes);
        let Lookups { hits, misses } = std::mem::take(&mut self.lookups);
        for (count, more) in
            [(&stats.errors, written.errors), (&stats.hits, hits.into()), (&stats.misses, misses.into())]
        {
            if more > 0 {
                count.add(more);
            }
        }
        let now = Instant::now();
        stats.worked(now);
        let mut shown = caller.client.shown();
        shown.last = self.last.take().map(|found| (found.spec, found.parent));
        shown.active = now;
        shown.commands += commands;
        shown.protocol = session.protocol;
        shown.queued = session.transaction.as_ref().map(|transaction| transaction.queued.len());
        shown.watched = session.watched.count;
    }
}
