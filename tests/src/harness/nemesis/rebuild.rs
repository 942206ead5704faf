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
}

impl Fault for Rebuild {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        self.request(deployment);
        Ok(())
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        deployment.until("a storage to be rebuilt", |deployment| {
            self.request(deployment) && deployment.status(self.slot).is_some_and(|status| status.storage.ok)
        })?;
        Ok(format!("slot {} was rebuilt from node {}", self.slot + 1, self.source.unwrap_or_default()))
    }

    fn ends_last(&self) -> bool {
        true
    }
}
