//! The replies that the proxy gives itself: to its own commands, and to rejected ones.

use std::time::Instant;

use adapter::command::{Group, once};
use adapter::{Reply, Stop};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::clients::LARGE;
use crate::connection::Connection;
use crate::connection::closed::Closed;
use crate::local_commands;
use crate::resp::lookup::{Found, named};
use crate::session::Watched;

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Runs one of the proxy's own commands, and adds its reply.
    pub(crate) async fn run_front(&mut self, found: Found, args: &[&[u8]]) -> Result<(), Closed> {
        if found.parent.is_none() && found.spec.name == "reset" {
            self.caller.session.subscribed = None;
        }
        // The command may change the protocol, and earlier pushes use the earlier one.
        self.socket.deliver_all(&self.caller);
        match self.ask_front(found, args).await {
            // Operators and their tools need the cause.
            Some(reply) if local_commands::changes(found) || found.spec.group == Group::Cluster => {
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
        let took = began.elapsed();
        counts.add_failures(caller, 0, answer.as_slice());
        counts.end_group(caller, took);
        caller.note_if_slow(took, || args.to_vec(), 0);
        answer
    }

    /// Answers a rejected call. A rejected `EXEC` ends the transaction, and says so even if there is none.
    /// `RAFT.ONCE … EXEC` ends it too, but keeps its error code.
    pub(crate) async fn refuse_call(&mut self, args: &[&[u8]], stop: Stop) -> Result<(), Closed> {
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
        match Reply::from(stop) {
            Reply::Error(text) if is_exec => {
                let why = text.strip_prefix("ERR ").unwrap_or(&text);
                let text = format!("EXECABORT Transaction discarded because of: {why}");
                self.put(&Reply::Error(text.into())).await
            }
            reply => self.refuse(&reply).await,
        }
    }

    /// Answers with an error that also aborts the current transaction at its `EXEC`.
    pub(crate) async fn refuse(&mut self, why: &Reply) -> Result<(), Closed> {
        if let Some(transaction) = &mut self.caller.session.transaction {
            transaction.is_refused = true;
        }
        self.put(why).await
    }
}
