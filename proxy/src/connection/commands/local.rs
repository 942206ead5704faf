//! The replies that the proxy gives itself: to its own commands, and to rejected ones.

use std::time::Instant;

use adapter::command::{Group as Family, arg, once};
use adapter::{Reply, Stop};
use raft::Handle;
use tokio::io::{AsyncRead, AsyncWrite};

use super::group::{Call, Group, Task};
use super::profile::Profile;
use super::pubsub::publishes;
use crate::clients::LARGE;
use crate::connection::Connection;
use crate::connection::closed::{Closed, Interrupt};
use crate::local_commands;
use crate::resp::Requests;
use crate::resp::lookup::{Found, named};
use crate::session::Watched;

/// How one of the proxy's own commands depends on the others of its pipeline.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// It neither uses data nor affects other commands, so it runs when its reply is due.
    None,
    /// Like `None`, but it reports the numbers of keys, which the log reads for it if a write follows.
    CountsKeys,
    /// It only changes how later commands are admitted, so it runs at once.
    Admission,
    /// It changes or reports the connection's [`Profile`]. If a write follows, it runs at once.
    Profile,
    /// It changes the server or waits for it, so the earlier commands must be answered first.
    Server,
}

impl Effect {
    pub(super) fn of(found: Found, args: &[impl AsRef<[u8]>], handle: &Handle) -> Self {
        // Waiting for no more replicas than a commit has holds up nothing.
        let is_implied = |at: usize| {
            arg::parse_i64(args[at].as_ref())
                .is_some_and(|wanted| wanted <= handle.replicas_per_commit() as i64)
        };
        match (found.parent.map(|parent| parent.name), found.spec.name) {
            (None, "wait") if is_implied(1) => Self::None,
            (None, "waitaof") if is_implied(2) => Self::None,
            (None, "info") => Self::CountsKeys,
            (None, "ping" | "echo" | "time" | "command" | "role" | "lastsave" | "lolwut")
            | (
                None,
                "raft.token" | "raft.status" | "raft.backend" | "raft.help" | "raft.slowlog" | "asking",
            )
            | (Some(_), "help")
            | (Some("client"), "id" | "getname" | "getredir" | "no-evict")
            | (
                Some("cluster"),
                "info" | "keyslot" | "links" | "myid" | "myshardid" | "nodes" | "replicas" | "shards"
                | "slaves" | "slots",
            )
            | (Some("slowlog"), "get" | "len")
            | (Some("latency"), "doctor" | "graph" | "histogram" | "history" | "latest")
            | (Some("config"), "get")
            | (Some("acl"), "cat" | "dryrun" | "genpass" | "getuser" | "list" | "users" | "whoami")
            | (Some("module"), "list")
            | (Some("command" | "pubsub"), _) => Self::None,
            (None, "select" | "exec" | "discard" | "unwatch") | (Some("client"), "caching" | "reply") => {
                Self::Admission
            }
            (None, "auth" | "hello" | "raft.consistency" | "readonly" | "readwrite")
            | (Some("client"), "info" | "list" | "no-touch" | "setinfo" | "setname" | "trackinginfo") => {
                Self::Profile
            }
            _ => Self::Server,
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Runs one of the proxy's own commands, or adds it to the group.
    pub(crate) async fn add_front(
        &mut self,
        group: &mut Group<'_>,
        call: Call,
        args: &[&[u8]],
    ) -> Result<(), Interrupt> {
        match Effect::of(call.found, args, &self.caller.shared.handle) {
            Effect::Server => {
                self.run_group(group).await?;
                self.store.forget_barrier();
                self.run_front(call.found, args).await?;
            }
            _ if group.is_empty() => self.run_front(call.found, args).await?,
            Effect::Profile if has_write_after(group.requests, call.request) && self.log_steps(group) => {
                group.profile.get_or_insert_with(|| Box::new(Profile::of(&self.caller)));
                let reply = self.ask_front(call.found, args).await.unwrap_or(Reply::Null);
                group.push(&self.caller.session, Task::Switch(Box::new(Profile::of(&self.caller))), 0);
                group.push(&self.caller.session, Task::Reply(reply), 0);
            }
            Effect::Profile => {
                self.run_group(group).await?;
                self.run_front(call.found, args).await?;
            }
            Effect::Admission => {
                if let Some(reply) = self.ask_front(call.found, args).await {
                    group.push(&self.caller.session, Task::Reply(reply), 0);
                }
            }
            effect @ (Effect::None | Effect::CountsKeys) => {
                if effect == Effect::CountsKeys {
                    group.push(&self.caller.session, Task::KeyCounts, 0);
                }
                self.counts.set_last(Some(call.found));
                group.push(&self.caller.session, Task::Local(call), 0);
            }
        }
        Ok(())
    }

    /// Runs one of the proxy's own commands, and adds its reply.
    async fn run_front(&mut self, found: Found, args: &[&[u8]]) -> Result<(), Closed> {
        let session = &mut self.caller.session;
        if found.parent.is_none() && found.spec.name == "reset" && session.subscribed.take().is_some() {
            self.store.has_resubscribed = !session.is_sentinel;
        }
        // The command may change the protocol, and earlier pushes use the earlier one.
        self.socket.deliver_all(&self.caller);
        match self.ask_front(found, args).await {
            // Operators and their tools need the cause.
            Some(reply) if local_commands::changes(found) || found.spec.group == Family::Cluster => {
                self.socket.put_verbatim(&self.caller, &reply).await
            }
            Some(reply) => self.put(&reply).await,
            None => Ok(()),
        }
    }

    /// Runs one of the proxy's own commands, and returns its reply, if it has one.
    pub(super) async fn ask_front(&mut self, found: Found, args: &[&[u8]]) -> Option<Reply> {
        if matches!(found.parent.unwrap_or(found.spec).name, "migrate" | "debug" | "raft.debug") {
            // These may wait for memory, which this connection must then not hold.
            self.socket.reservation = None;
            if self.socket.unsent() > LARGE
                && let Err(closed) = Box::pin(self.socket.drain(&self.caller)).await
            {
                return Some(self.close_after_command(&closed));
            }
        }
        let Self { caller, socket, counts, .. } = self;
        counts.add(found);
        counts.show_last(caller);
        // The command may report this connection's memory.
        socket.count_memory(caller, false);
        let began = Instant::now();
        let answer = local_commands::run(&mut caller.context(), found, args).await;
        let answer = answer.unwrap_or_else(|stop| Some(Reply::from(stop)));
        // It may have changed the configuration.
        caller.refresh_routing();
        let took = began.elapsed();
        answer.iter().for_each(|reply| caller.count_failure(found, reply));
        counts.end_group(caller, took);
        caller.note_if_slow(took, || args.to_vec(), 0);
        answer
    }

    /// Records a rejected call, and returns its reply. A rejected `EXEC` ends the transaction, and says so even if there is none.
    /// `RAFT.ONCE … EXEC` ends it too, but keeps its error code.
    pub(crate) async fn reject(&mut self, args: &[&[u8]], stop: Stop) -> Reply {
        if local_commands::audited::is_denied(&stop) {
            Box::pin(local_commands::audited::denied(&self.caller.context(), args, &stop)).await;
        }
        let named = named(args);
        self.counts.set_last(named);
        if let Some(found) = named {
            self.caller.shared.stats.by_command.rejected(found.spec);
        }
        let is_exec = matches!(named, Some(Found { parent: None, spec }) if spec.name == "exec");
        if is_exec || once::runs_exec(args) && self.caller.session.transaction.is_some() {
            self.caller.session.transaction = None;
            self.caller.session.watched = Watched::default();
        }
        self.doom_transaction();
        match Reply::from(stop) {
            Reply::Error(text) if is_exec => {
                let why = text.strip_prefix("ERR ").unwrap_or(&text);
                Reply::Error(format!("EXECABORT Transaction discarded because of: {why}").into())
            }
            reply => reply,
        }
    }

    /// Answers with an error that also aborts the current transaction at its `EXEC`.
    pub(crate) async fn refuse(&mut self, group: &mut Group<'_>, why: Reply) -> Result<(), Closed> {
        self.doom_transaction();
        self.add_reply(group, why).await
    }

    fn doom_transaction(&mut self) {
        if let Some(transaction) = &mut self.caller.session.transaction {
            transaction.is_refused = true;
        }
    }
}

/// Whether a later request of the pipeline may need the log.
fn has_write_after(requests: &Requests, index: usize) -> bool {
    let writes = |index| {
        let args: Vec<&[u8]> = requests.args(index).collect();
        named(&args).is_some_and(|found| found.spec.handler.may_write() || publishes(found.spec))
    };
    (index + 1..requests.len()).any(writes)
}
