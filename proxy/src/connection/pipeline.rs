//! Runs the commands that have arrived, in order: each is admitted, classified and dispatched.
//!
//! Commands join a [`Group`], which needs at most one commit. Only a command that depends on the answers before it, such
//! as `WATCH`, makes the group run first. A connection runs one group at a time, so nothing is reordered by a retry.
//!
//! Rare branches are boxed, because this future lives as long as the connection and is as large as its largest branch.

use adapter::error::Outcome;
use adapter::{Reply, Stop};
use tokio::io::{AsyncRead, AsyncWrite};

use super::classify::{Action, Kind, classify};
use super::closed::{Closed, Interrupt};
use super::commands::group::{Call, Group};
use super::commands::pubsub::changes_subscriptions;
use super::{Connection, admission, paused, routing};
use crate::local_commands;
use crate::resp::Requests;
use crate::resp::lookup::Found;

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Runs all commands of a pipeline.
    pub(super) async fn run_pipeline(&mut self, requests: &Requests) -> Result<(), Closed> {
        if self.caller.session.reads_replicas {
            self.caller
                .session
                .follow_role(&self.caller.shared.config.load(), &self.caller.shared.handle.lead());
        }
        let stale_users = match self.caller.session.is_provisional {
            true => Box::pin(self.caller.learn_users(requests)).await,
            false => None,
        };
        self.caller.held_until = None;
        let mut first = 0;
        while let Err(interrupt) = self.run_from(first, requests, stale_users.as_ref()).await {
            match interrupt {
                Interrupt::Closed(closed) => return Err(closed),
                Interrupt::Resume(_) if self.caller.session.closing => break,
                Interrupt::Resume(next) => first = next,
            }
        }
        Ok(())
    }

    /// Runs the commands from the request with the index `first`.
    async fn run_from(
        &mut self,
        first: usize,
        requests: &Requests,
        stale_users: Option<&Stop>,
    ) -> Result<(), Interrupt> {
        let mut args: Vec<&[u8]> = Vec::with_capacity(8);
        let mut group = Group::new(requests);
        self.store.forget_write();
        self.caller.refresh_routing();
        self.caller.has_newest_version = self.caller.shared.has_version(raft::version::CURRENT);
        self.fed.begin_pipeline();
        for index in first..requests.len() {
            args.clear();
            args.extend(requests.args(index));
            let Some(admitted) = self.admit(&mut group, &args, stale_users).await? else {
                self.caller.session.next_command(&args);
                continue;
            };
            let show_later = admitted.as_ref().ok().and_then(|found| self.caller.announce(found.spec, &args));
            let action = classify(&self.caller.session, admitted, index, &args);
            self.dispatch(&mut group, action, index, &args).await?;
            if group.is_full() {
                self.run_group(&mut group).await?;
            }
            if let Some(spec) = show_later {
                self.caller.show_to_monitors(spec, &args);
            }
            self.caller.session.next_command(&args);
            if self.caller.session.closing {
                break;
            }
        }
        self.fed.end_pipeline();
        if !group.is_empty() {
            self.store.await_subscriptions(&self.caller).await;
        }
        self.run_group(&mut group).await
    }

    /// Checks a command, and waits until it may run. Returns none if it was redirected or relayed.
    async fn admit(
        &mut self,
        group: &mut Group<'_>,
        args: &[&[u8]],
        stale_users: Option<&Stop>,
    ) -> Result<Option<Outcome<Found>>, Interrupt> {
        if admission::must_wait_for_room(&self.caller, args) {
            self.run_group(group).await?;
            Box::pin(self.caller.shared.eviction.wait_for_room()).await;
        }
        self.caller.refresh_user().await?;
        let found = match admission::check(&self.caller, args, stale_users) {
            Ok(found) => found,
            Err(stop) => return Ok(Some(Err(stop))),
        };
        if self.store.joining.is_some() && !changes_subscriptions(found.spec) {
            self.store.await_joining().await;
        }
        if self.socket.seat.is_reserved() && !local_commands::is_administrative(&found) {
            self.run_group(group).await?;
            return Err(Closed::TooMany.into());
        }
        if routing::may_be_held(&self.caller, found.spec, args) {
            self.run_group(group).await?;
            if let Err(stop) = Box::pin(routing::hold(&mut self.caller, found.spec, args)).await {
                return Ok(Some(Err(stop)));
            }
        }
        if let Some(moved) = routing::redirect(&self.caller, found.spec, args) {
            self.run_group(group).await?;
            self.counts.set_last(Some(found));
            self.refuse(group, moved).await?;
            return Ok(None);
        }
        if paused::may_wait(&self.caller, &found) {
            self.run_group(group).await?;
            Box::pin(paused::wait(&mut self.caller, &mut self.socket, &found, args)).await?;
        }
        if !self.caller.has_newest_version
            && let Err(stop) = admission::check_version(&self.caller, found.spec, args).await
        {
            return Ok(Some(Err(stop)));
        }
        if !self.caller.shared.adoption.gate.is_open() && Box::pin(self.relay(group, found, args)).await? {
            return Ok(None);
        }
        self.caller.shared.eviction.note_use(self.caller.session.database, found.spec, args);
        self.publisher.note_command(&self.caller.session, found.spec);
        if let Some(keys) = self.fed.note_keys(&self.caller.session, found.spec, args) {
            Box::pin(self.serve_waiters_first(group, keys)).await?;
        }
        Ok(Some(Ok(found)))
    }

    /// Runs a command, or adds it to the group.
    async fn dispatch(
        &mut self,
        group: &mut Group<'_>,
        action: Action,
        index: usize,
        args: &[&[u8]],
    ) -> Result<(), Interrupt> {
        let (kind, found) = match action {
            Action::Run(kind, found) => (kind, found),
            Action::Read(call) => {
                self.add_read(group, call);
                return Ok(());
            }
            Action::Reject(stop) => {
                let reply = self.reject(args, stop).await;
                return Ok(self.add_reply(group, reply).await?);
            }
            Action::Fail(stop) => return Ok(self.add_reply(group, Reply::from(stop)).await?),
            Action::Disconnect => return Err(Closed::Http.into()),
        };
        let call = Call { found, request: index };
        match kind {
            Kind::Write => self.add_write(group, call, args, None).await,
            Kind::Publish => Box::pin(self.add_publish(group, call)).await,
            Kind::Queued => self.queue(group, call, args).await,
            Kind::Blocking => Box::pin(self.add_blocking(group, call, args)).await,
            Kind::Front => Box::pin(self.add_front(group, call, args)).await,
            Kind::Subscription => {
                self.run_group(group).await?;
                Ok(Box::pin(self.run_subscription(found, args)).await?)
            }
            Kind::Watch => {
                self.run_group(group).await?;
                Ok(Box::pin(self.watch(found, args)).await?)
            }
        }
    }
}
