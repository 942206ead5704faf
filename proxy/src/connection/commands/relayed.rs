//! The commands that run on a storage whose data the cluster has not [adopted](crate::cluster::adoption) yet.

use std::time::Instant;

use adapter::command::{Flags, Group as Family, Handler, Spec};
use tokio::io::{AsyncRead, AsyncWrite};

use super::group::Group;
use crate::cluster::adoption::relay::{self, Access};
use crate::connection::Connection;
use crate::connection::classify::READ;
use crate::connection::closed::Interrupt;
use crate::resp::lookup::Found;
use crate::session::Session;

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Returns whether the command has been answered. Otherwise the cluster runs it.
    pub(crate) async fn relay(
        &mut self,
        group: &mut Group<'_>,
        found: Found,
        args: &[&[u8]],
    ) -> Result<bool, Interrupt> {
        let Some(access) = access(&self.caller.session, found.spec) else { return Ok(false) };
        self.run_group(group).await?;
        let began = Instant::now();
        let Some(reply) = relay::answer(&self.caller.shared, access, args).await else { return Ok(false) };
        self.counts.add(found);
        self.caller.count_failure(found, &reply);
        self.counts.end_group(&self.caller, began.elapsed());
        self.caller.show_to_monitors(found.spec, args);
        // In a transaction, the reply can only be an error.
        self.refuse(group, reply).await?;
        Ok(true)
    }
}

/// `None` if the command does not use the data.
fn access(session: &Session, spec: &Spec) -> Option<Access> {
    let access = match spec.handler {
        Handler::Front if [READ, "watch", "migrate"].contains(&spec.name) => Access::Unsupported(spec.name),
        Handler::Front => return None,
        _ if spec.flags.has(Flags::LOADING) || spec.group == Family::PubSub => return None,
        _ if spec.group == Family::Scripting => Access::Unsupported("scripting"),
        _ if spec.flags.has(Flags::BLOCKING) => Access::Unsupported(spec.name),
        _ if session.database != 0 => Access::Unsupported("a database other than 0"),
        _ if session.transaction.is_some() => Access::Unsupported("a transaction"),
        _ if session.tracker.remembers(spec) => Access::Unsupported("client-side caching"),
        Handler::Read(_) => Access::Read,
        Handler::Write(_) => Access::Write,
        _ => Access::Unsupported(spec.name),
    };
    Some(access)
}
