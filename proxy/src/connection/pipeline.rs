//! Runs the commands that have arrived, in order: each is admitted, classified and dispatched.
//!
//! Writes, the short reads between them, and the reads of one level after them form a [`Group`]. Other commands run
//! alone. A group starts when the one before it is answered, so a read sees the writes before it, and replies are in
//! the order of the requests.
//!
//! Rare branches are boxed, because this future lives as long as the connection and is as large as its largest branch.

use adapter::error::Outcome;
use adapter::{Reply, Stop};
use tokio::io::{AsyncRead, AsyncWrite};

use super::classify::{Action, Kind, classify};
use super::closed::Closed;
use super::commands::group::Group;
use super::commands::pubsub::{changes_subscriptions, publishes};
use super::{Connection, admission, paused, routing};
use crate::local_commands;
use crate::resp::Requests;
use crate::resp::lookup::Found;

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Runs all commands of a pipeline.
    pub(super) async fn run_pipeline(&mut self, requests: &Requests) -> Result<(), Closed> {
        let mut args: Vec<&[u8]> = Vec::with_capacity(8);
        let mut group = Group::new(requests);
        self.store.forget_write();
        self.fed.begin_pipeline();
        if self.caller.session.reads_replicas {
            self.caller
                .session
                .follow_role(&self.caller.shared.config.load(), &self.caller.shared.handle.lead());
        }
        let stale_users = match self.caller.session.is_provisional {
            true => Box::pin(self.caller.learn_users(requests)).await,
            false => None,
        };
        for index in 0..requests.len() {
            args.clear();
            args.extend(requests.args(index));
            let Some(admitted) = self.admit(&mut group, &args, stale_users.as_ref()).await? else {
                self.caller.session.next_command(&args);
                continue;
            };
            let show_later = admitted.as_ref().ok().and_then(|found| self.caller.announce(found.spec, &args));
            let action = classify(&self.caller.session, admitted, index, &args);
            self.dispatch(&mut group, action, index, &args).await?;
            if let Some(spec) = show_later {
                self.caller.show_to_monitors(spec, &args);
            }
            self.caller.session.next_command(&args);
            if self.caller.session.closing {
                break;
            }
        }
        self.fed.end_pipeline();
        self.answer_published().await?;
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
    ) -> Result<Option<Outcome<Found>>, Closed> {
        if admission::must_wait_for_room(&self.caller, args) {
            self.run_group(group).await?;
            Box::pin(self.caller.shared.eviction.wait_for_room()).await;
        }
        self.caller.refresh_user().await?;
        let found = match admission::check(&self.caller, args, stale_users) {
            Ok(found) => found,
            Err(stop) => return self.answer_published().await.map(|()| Some(Err(stop))),
        };
        if self.publisher.has_pending() && !publishes(found.spec) {
            self.answer_published().await?;
        }
        if self.store.joining.is_some() && !changes_subscriptions(found.spec) {
            self.store.await_joining().await;
        }
        if self.socket.seat.is_reserved() && !local_commands::is_administrative(&found) {
            self.run_group(group).await?;
            return Err(Closed::TooMany);
        }
        if let Some(moved) = routing::redirect(&self.caller, found.spec, args) {
            self.run_group(group).await?;
            self.counts.set_last(Some(found));
            return self.refuse(&moved).await.map(|()| None);
        }
        if paused::may_wait(&self.caller, &found) {
            self.run_group(group).await?;
            Box::pin(paused::wait(&mut self.caller, &mut self.socket, &found, args)).await?;
        }
        if let Err(stop) = admission::check_version(&self.caller, found.spec, args).await {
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
    ) -> Result<(), Closed> {
        if action.ends_group() {
            self.run_group(group).await?;
        }
        match action {
            Action::Write(found) => self.add_write(group, found, index, args).await,
            Action::Read(call, consistency) => self.add_read(group, call, consistency).await,
            Action::Alone(Kind::Queued, found) => Box::pin(self.queue(found, args)).await,
            Action::Alone(Kind::Blocking, found) => Box::pin(self.run_blocking(found, args)).await,
            Action::Alone(Kind::PubSub, found) => Box::pin(self.run_pubsub(found, args)).await,
            Action::Alone(Kind::Watch, found) => Box::pin(self.watch(found, args)).await,
            Action::Alone(Kind::Front, found) => Box::pin(self.run_front(found, args)).await,
            Action::Reject(stop) => self.refuse_call(args, stop).await,
            Action::Fail(stop) => self.put(&Reply::from(stop)).await,
            Action::Disconnect => Err(Closed::Http),
        }
    }
}
