//! A node's storage is suspended and rebuilt from a peer, while clients keep using the node.

use super::Fault;
use crate::harness::deployment::Deployment;
use crate::harness::failure::Result;

pub(super) struct Rebuild {
    slot: usize,
    source: Option<u64>,
}

impl Rebuild {
    pub(super) fn of(slot: usize) -> Self {
        Self { slot, source: None }
    }

    /// Whether the node has accepted a source. Another fault may make it refuse.
    fn request(&mut self, deployment: &Deployment) -> bool {
        let mut sources = deployment.members().into_iter().map(|slot| deployment.id(slot));
        let accepts =
            |source: &u64| deployment.ask(self.slot, &format!("RAFT.NODE REBUILD {source}")).is_ok();
        self.source = self.source.or_else(|| sources.find(accepts));
        self.source.is_some()
    }

    fn source_runs(&self, deployment: &mut Deployment) -> bool {
        let slot = deployment.members().into_iter().find(|slot| Some(deployment.id(*slot)) == self.source);
        slot.is_some_and(|slot| deployment.runs(slot))
    }
}

impl Fault for Rebuild {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        self.request(deployment);
        Ok(())
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        deployment.until("a storage to be rebuilt", |deployment| {
            let is_rebuilt = self.request(deployment)
                && deployment.status(self.slot).is_some_and(|status| status.storage.ok);
            // The node waits for the chosen source. If another fault has stopped or removed that, choose again.
            if !is_rebuilt && !self.source_runs(deployment) {
                self.source = None;
            }
            is_rebuilt
        })?;
        Ok(format!("slot {} was rebuilt from node {}", self.slot + 1, self.source.unwrap_or_default()))
    }

    fn ends_last(&self) -> bool {
        true
    }
}
