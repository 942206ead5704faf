//! Reports the commands called by the scripts of this node's clients to the statistics, `MONITOR` and `ACL LOG`.

use std::sync::Arc;

use adapter::command::scripting::calls::{Calls, Denial, Observer};

use crate::clients::Clients;
use crate::sharding::check::Checks;
use crate::stats::Stats;
use crate::stats::monitors::{Caller, Monitors, is_shown};
use crate::users::{Denials, Place, Reason};

/// Observes the commands that scripts call.
pub(crate) struct ScriptCalls {
    pub(crate) stats: Arc<Stats>,
    pub(crate) monitors: Arc<Monitors>,
    pub(crate) shard_checks: Arc<Checks>,
    pub(crate) clients: Arc<Clients>,
    pub(crate) denials: Arc<Denials>,
}

impl Observer for ScriptCalls {
    fn watches(&self) -> bool {
        self.monitors.watch() || self.shard_checks.is_on()
    }

    fn hear(&self, calls: &Calls) {
        for tally in &calls.counted {
            (0..tally.refused).for_each(|_| self.stats.by_command.rejected(tally.spec));
            if tally.times == 0 {
                continue;
            }
            let each = tally.took / u32::try_from(tally.times).unwrap_or(u32::MAX).max(1);
            self.stats.commands.add(tally.times);
            self.stats.by_command.called(tally.spec, tally.times, each);
            if tally.failed > 0 {
                self.stats.by_command.failed(tally.spec, tally.failed);
            }
        }
        for (kind, times) in &calls.errors {
            self.stats.errors.add(*times);
            self.stats.by_kind.add_many(kind, *times);
        }
        for Denial { denied, object, user } in &calls.denials {
            let client = self.clients.get(calls.client);
            self.denials.note(Reason::of(*denied), Place::Script, object, user, client.as_deref());
        }
        if let Some(error) = &calls.shard_error {
            let client = self.clients.get(calls.client).map(|client| client.address);
            self.shard_checks.note("script", client, Some(error));
        }
        for (database, args) in &calls.shown {
            let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
            if crate::resp::lookup::named(&args).is_some_and(|found| is_shown(found.spec)) {
                self.monitors.show(*database, Caller::Script, &args);
            }
        }
    }
}
