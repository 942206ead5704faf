//! Finds the commands of this node's clients that a shard would refuse. It costs one atomic load per command while no
//! check runs.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use adapter::Stop;
use serde::{Deserialize, Serialize};

/// The calls of one command that a shard would refuse for one reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub(crate) command: String,
    pub(crate) error: String,
    pub(crate) calls: u64,
    /// The address of the last client that has made such a call, if it is still known.
    pub(crate) client: Option<SocketAddr>,
}

/// The findings by command and error. Both come from fixed sets, so their number is bounded.
type Findings = BTreeMap<(String, String), Finding>;

/// The checks that are running.
#[derive(Default)]
pub(crate) struct Checks {
    count: AtomicUsize,
    /// The findings for each client that runs one.
    running: Mutex<BTreeMap<u64, Findings>>,
}

/// A client's check, which ends when this is dropped.
pub(crate) struct Check {
    checks: Arc<Checks>,
    client: u64,
}

impl Checks {
    pub(crate) fn is_on(&self) -> bool {
        self.count.load(Relaxed) > 0
    }

    /// The client must have no other check.
    pub(super) fn begin(self: &Arc<Self>, client: u64) -> Check {
        let mut running = self.running();
        running.insert(client, Findings::new());
        self.count.store(running.len(), Relaxed);
        Check { checks: Arc::clone(self), client }
    }

    /// Notes that a shard would refuse a call, if there is an error.
    pub(crate) fn note(&self, command: &str, client: Option<SocketAddr>, error: Option<&Stop>) {
        let Some(Stop::Error(error)) = error else { return };
        let new = Finding { command: command.to_owned(), error: error.to_string(), calls: 0, client };
        for findings in self.running().values_mut() {
            let finding =
                findings.entry((new.command.clone(), new.error.clone())).or_insert_with(|| new.clone());
            (finding.calls, finding.client) = (finding.calls + 1, client.or(finding.client));
        }
    }

    fn running(&self) -> MutexGuard<'_, BTreeMap<u64, Findings>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Check {
    pub(super) fn findings(&self) -> Vec<Finding> {
        self.checks
            .running()
            .get(&self.client)
            .into_iter()
            .flat_map(|findings| findings.values().cloned())
            .collect()
    }
}

impl Drop for Check {
    fn drop(&mut self) {
        let mut running = self.checks.running();
        running.remove(&self.client);
        self.checks.count.store(running.len(), Relaxed);
    }
}
