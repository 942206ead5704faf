//! Starts a transaction at `MULTI`, and queues its commands until [`EXEC`](super::exec).

use std::time::Duration;

use adapter::Reply;
use adapter::command::attribution::Attribution;
use adapter::command::once;
use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};

use super::group::{Call, Group};
use crate::connection::Connection;
use crate::connection::closed::Interrupt;
use crate::local_commands::databases;
use crate::local_commands::in_log::{LogContext, script_reads_by_log};
use crate::resp::lookup::Found;
use crate::session::Watched;
use crate::session::transaction::Queued;
use crate::stats::monitors::{is_shown, written};
use crate::tracking::reads;

const NESTED: Reply = Reply::error("ERR MULTI calls can not be nested");
const WATCH_INSIDE: Reply = Reply::error("ERR WATCH inside MULTI is not allowed");
const NOT_ALLOWED: Reply = Reply::error("ERR Command not allowed inside a transaction");
const TOO_LARGE: Reply = Reply::error("ERR the transaction is larger than query_buffer_bytes");
const NO_MONITOR: Reply = Reply::error("ERR MONITOR isn't allowed for DENY BLOCKING client");
const NO_SHARD_CHANNELS: Reply = Reply::error("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client");

/// Commands that cannot be queued: they belong to the connection's own reads, or would hold up the others.
const UNQUEUED: &[&str] = &["migrate", "psync", "raft.read", "save", "shutdown", "sync"];

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Handles `MULTI`, or a command after it.
    pub(crate) async fn queue(
        &mut self,
        group: &mut Group<'_>,
        call: Call,
        args: &[&[u8]],
    ) -> Result<(), Interrupt> {
        let found = call.found;
        self.counts.set_last(Some(found));
        let reply = match (found.parent, found.spec.name) {
            (None, "exec") => return self.add_exec(group, call, Vec::new()).await,
            (None, once::ONCE) if once::runs_exec(args) => {
                let before: Vec<Bytes> = args[..3].iter().map(|arg| Bytes::copy_from_slice(arg)).collect();
                return self.add_exec(group, call, before).await;
            }
            (None, "discard") => {
                self.caller.session.transaction = None;
                self.caller.session.watched = Watched::default();
                self.count_instant(found, args);
                if self.caller.shared.monitors.watch() {
                    self.caller.show_to_monitors(found.spec, args);
                }
                Reply::OK
            }
            (None, "multi") if self.caller.session.transaction.is_some() => NESTED,
            (None, "multi") => {
                self.caller.session.transaction = Some(Box::default());
                self.count_instant(found, args);
                Reply::OK
            }
            (None, "watch") => WATCH_INSIDE,
            (None, "quit" | "reset") => return Box::pin(self.add_front(group, call, args)).await,
            (None, name) if UNQUEUED.contains(&name) => return Ok(self.refuse(group, NOT_ALLOWED).await?),
            _ => {
                let most = self.caller.shared.config.load().limits.query_buffer_bytes;
                let Some(transaction) = &mut self.caller.session.transaction else { return Ok(()) };
                let size: usize = args.iter().map(|arg| arg.len()).sum();
                if transaction.bytes().saturating_add(size) > most {
                    return Ok(self.refuse(group, TOO_LARGE).await?);
                }
                let database = transaction.selected.unwrap_or(self.caller.session.database);
                if found.spec.name == "select" {
                    let selected = databases::selected(&self.caller.shared, args).ok();
                    transaction.selected = selected.or(transaction.selected);
                }
                if self.caller.shared.monitors.watch() && is_shown(found.spec) {
                    let database = transaction.selected.unwrap_or(self.caller.session.database);
                    transaction.show(database, written(args));
                }
                let connection = self.caller.client.number;
                let author = match transaction.sets_tracking {
                    true => Some(Attribution { connection, tracks: reads(found.spec) }),
                    false => self.caller.session.tracker.author(connection, found.spec),
                };
                let (user, tracks) = (&self.caller.session.user, author.is_some_and(|author| author.tracks));
                let reads_by_log = script_reads_by_log(found.spec, user, tracks);
                match LogContext::of(
                    &self.caller.shared,
                    database,
                    found.spec,
                    args,
                    &self.caller.client,
                    user,
                    tracks,
                ) {
                    Ok(_) if found.spec.name == "ssubscribe" => {
                        transaction.queued.push(Queued::Answered(NO_SHARD_CHANNELS));
                    }
                    Ok(_) if found.spec.name == "monitor" => {
                        transaction.queued.push(Queued::Answered(NO_MONITOR));
                    }
                    Ok(in_log) => {
                        transaction.push(found, &in_log, author, args);
                        transaction.writes |= reads_by_log;
                        transaction.queued_by(&self.caller.session.user);
                    }
                    Err(stop) => transaction.queued.push(Queued::Answered(Reply::from(stop))),
                }
                Reply::status("QUEUED")
            }
        };
        Ok(self.add_reply(group, reply).await?)
    }

    /// Counts a command that takes no measurable time.
    fn count_instant(&mut self, found: Found, args: &[&[u8]]) {
        self.counts.add(found);
        self.counts.end_group(&self.caller, Duration::ZERO);
        self.caller.note_if_slow(Duration::ZERO, || args.to_vec(), 0);
    }
}
