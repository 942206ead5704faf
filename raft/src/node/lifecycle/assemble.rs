//! Carries out the steps of [`crate::node::assembly`], until the node is a member.

use std::sync::{Arc, PoisonError};

use conf::ClusterConfig;
use tokio::time::sleep;

use super::{NodeLifecycle, RETRY};
use crate::discovery::roll::ResolvedSeeds;
use crate::enrollment::{self, Enrollment, EnrollmentKind};
use crate::membership::change::{ChangeError, Joined};
use crate::node::assembly::survey::survey;
use crate::node::assembly::{self, Step, removal};
use crate::repair::replacement;
use crate::start_error::StartError;
use crate::{failure, host, identity};

/// An unchanged reason to wait is logged once in this many rounds.
const NOTICE_EVERY: u32 = 60;

impl NodeLifecycle {
    /// Forms or joins the cluster. A permanent error exits the process.
    pub(super) async fn assemble(self: Arc<Self>) {
        let (_joining, _turn) = (self.joining(), self.turn.lock().await);
        let entered = async {
            let enrollment = self.obtain_enrollment().await?;
            tracing::info!(
                node = enrollment.id,
                cluster = enrollment.cluster_id,
                "this node is entering a cluster"
            );
            let listener = self.listener.get().map_err(unusable)?;
            drop(self.answering.lock().unwrap_or_else(PoisonError::into_inner).take());
            self.start_member(enrollment, listener).await
        };
        match entered.await {
            // Cannot fail, because `turn` is held.
            Ok(member) => drop(self.member.set(member)),
            Err(error) => failure::fail(format!("this node cannot enter its cluster: {error}")),
        }
    }

    async fn obtain_enrollment(&self) -> Result<Enrollment, StartError> {
        let data_dir = self.config.load().node.data_dir.clone();
        let is_retired = removal::is_retired(&data_dir);
        if !is_retired && self.adapter.applied().position.index > 0 {
            return Err(StartError::Lost);
        }
        let (mut offered, mut logged, mut round) = (0, String::new(), 0_u32);
        loop {
            let config = self.config.load_full();
            let roll = ResolvedSeeds::resolve(&config).await;
            let own = roll.own.as_ref().ok().filter(|_| !is_retired);
            let consent = own.map_or(0, |own| assembly::consent(&config, &roll, *own));
            if consent != offered {
                self.answer_callers_as(consent).map_err(unusable)?;
                offered = consent;
            }
            let seen = survey(&self.config, roll.others(), 0).await;
            let reason = match assembly::decide(&config, &roll, &seen, !is_retired) {
                Step::Found { id, cluster } => {
                    let configured = Some(config.cluster.id.clone()).filter(|id| !id.is_empty());
                    let cluster_id =
                        cluster.or(configured).unwrap_or_else(|| format!("{:032x}", host::random::<u128>()));
                    let how = EnrollmentKind::Discovered(assembly::founders(&roll));
                    enrollment::write(&data_dir, &how)?;
                    identity::create(&data_dir, id, &cluster_id)?;
                    adapter::failpoint::reached("founder-enrolled");
                    return Ok(Enrollment { id, cluster_id, how });
                }
                Step::Join(members) => match self.admission(&config, &members).await {
                    Ok(joined) => {
                        if is_retired {
                            removal::discard(&data_dir, &*self.adapter).await?;
                        }
                        return enrollment::enroll(&config, joined);
                    }
                    Err(error) => format!("the cluster has not admitted it: {error}"),
                },
                Step::Wait(reason) => reason,
            };
            if reason != logged || round.is_multiple_of(NOTICE_EVERY) {
                tracing::info!(reason, "this node waits for its cluster");
                logged = reason;
            }
            round = round.wrapping_add(1);
            sleep(RETRY).await;
        }
    }

    /// Asks to be added or, if a member has this node's address, to replace it.
    async fn admission(&self, config: &ClusterConfig, members: &[String]) -> Result<Joined, ChangeError> {
        match self.ask(members).await {
            Err(ChangeError::IdUsed | ChangeError::Refused(_)) if config.cluster.rejoin => {
                replacement::ask(&self.config).await
            }
            answer => answer,
        }
    }
}

fn unusable(error: std::io::Error) -> StartError {
    StartError::Config(format!("listen.raft: {error}"))
}
