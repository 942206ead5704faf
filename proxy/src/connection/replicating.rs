//! A connection after `SYNC` or `PSYNC`: it sends the RDB file and then the effects of writes, and reads only
//! acknowledgements.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use adapter::Reply;
use adapter::command::arg;
use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::MissedTickBehavior;

use super::caller::Caller;
use super::closed::Closed;
use super::socket::{Event, Socket};
use crate::clients::Directive;
use crate::replicas::Replica;
use crate::replicas::handshake::{Start, Synchronization};
use crate::replicas::transfer::{Error, Part, Transfer};
use crate::resp::Requests;
use crate::resp::lookup::find;

/// More is added to the output while it holds at most this many bytes.
const ROOM: usize = 256 * 1024;
/// How often a replica that is behind is asked for its offset. By itself it reports once a second.
const TICK: Duration = Duration::from_millis(100);
const KEEP_ALIVE: Duration = Duration::from_secs(1);
/// Redis's default `repl-timeout`.
const TIMEOUT: Duration = Duration::from_secs(60);

const PING: &[u8] = b"*1\r\n$4\r\nPING\r\n";
const GET_ACK: &[u8] = b"*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The size of the file is not known yet.
    Preparing,
    Transferring,
    /// All of the snapshot is in the output, or sent.
    Streaming,
}

/// The state of a replication connection.
struct Link<'a, S> {
    caller: &'a mut Caller,
    socket: &'a mut Socket<S>,
    /// None if the client wants only the file.
    replica: Option<&'a Replica>,
    acknowledges: bool,
    snapshot_index: u64,
    phase: Phase,
    /// When the replica last showed activity.
    heard: Instant,
    kept_alive: Instant,
    /// The offset that the replica was last asked to acknowledge.
    asked: Option<u64>,
}

/// Serves a replica until the connection ends.
pub(super) async fn serve<S: AsyncRead + AsyncWrite + Unpin + Send>(
    caller: &mut Caller,
    socket: &mut Socket<S>,
    sync: Synchronization,
) -> Result<Infallible, Closed> {
    let Synchronization { start, target, scope, joined, acknowledges } = sync;
    let (address, now) = (caller.client.address, Instant::now());
    let mut link = Link {
        caller,
        socket,
        replica: joined.as_ref().map(|joined| &*joined.replica),
        acknowledges,
        snapshot_index: 0,
        phase: Phase::Streaming,
        heard: now,
        kept_alive: now,
        asked: None,
    };
    let transfer = match start {
        Start::Snapshot(snapshot) => {
            tracing::info!(%address, index = snapshot.index, format = target.name(), "a full synchronization begins");
            (link.snapshot_index, link.phase) = (snapshot.index, Phase::Preparing);
            Some(Transfer::start(
                link.caller.shared.handle.backups().clone(),
                snapshot,
                (target, scope),
                joined.is_some(),
            ))
        }
        Start::Missed(bytes) => {
            tracing::info!(%address, "a replica resumes its stream");
            link.add_output(bytes);
            None
        }
    };
    let Err(closed) = link.run(transfer).await;
    if joined.is_some() || matches!(closed, Closed::Replication(_)) {
        tracing::warn!(%address, %closed, "a replica is disconnected");
    }
    Err(closed)
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Link<'_, S> {
    async fn run(&mut self, mut transfer: Option<Transfer>) -> Result<Infallible, Closed> {
        let mut requests = Requests::default();
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            if let Some(gap) = self.replica.and_then(Replica::gap) {
                return Err(Closed::Replication(gap.to_string()));
            }
            while self.socket.unsent() <= ROOM
                && let Some(bytes) = self.replica.and_then(Replica::next)
            {
                self.add_output(bytes);
            }
            self.socket.count_memory(self.caller, false);
            let is_complete = self.replica.is_none() && self.phase == Phase::Streaming;
            if self.caller.client.directive() != Directive::Serve || is_complete && self.socket.unsent() == 0
            {
                return Err(Closed::Asked);
            }
            self.check_permission().await?;
            let wants_part = self.phase != Phase::Streaming && self.socket.unsent() <= ROOM;
            let unsent = if is_complete { 0 } else { ROOM };
            tokio::select! {
                event = self.socket.exchange_once(&self.caller.client, true, unsent) => match event? {
                    Event::End => return Err(Closed::ByClient),
                    Event::Input => self.read_acknowledgements(&mut requests)?,
                    Event::Sent => self.heard = Instant::now(),
                    Event::Asked => {}
                },
                part = async { transfer.as_mut()?.next().await }, if wants_part => {
                    self.add_part(part.ok_or(Closed::Asked)?)?;
                }
                _ = ticks.tick() => self.keep_alive()?,
            }
        }
    }

    /// Ends the connection if its user may no longer send the command that began it.
    async fn check_permission(&mut self) -> Result<(), Closed> {
        if self.caller.session.users_seen == self.caller.shared.users.changes() {
            return Ok(());
        }
        self.caller.refresh_user().await?;
        let args: &[&[u8]] = if self.acknowledges { &[b"psync", b"?", b"-1"] } else { &[b"sync"] };
        let is_allowed = find(args).is_ok_and(|found| self.caller.not_allowed(&found, args).is_none());
        if is_allowed {
            Ok(())
        } else {
            Err(Closed::Replication("its user has lost the permission".to_owned()))
        }
    }

    fn add_part(&mut self, part: Part) -> Result<(), Closed> {
        match part {
            Part::Size(bytes) => {
                self.phase = Phase::Transferring;
                self.add_output(format!("${bytes}\r\n").into());
            }
            Part::File(bytes) => self.add_output(bytes),
            Part::Commands(commands) => {
                self.add_output(self.replica.map(|replica| replica.sending(&commands)).unwrap_or_default());
            }
            Part::End(Ok(())) => {
                self.phase = Phase::Streaming;
                self.replica.inspect(|replica| replica.continue_after(self.snapshot_index));
            }
            Part::End(Err(error)) => {
                if let (Some(replica), Error::Export(error)) = (self.replica, &error) {
                    self.caller.shared.replicas.refusals.note(replica.target, error);
                }
                // Once the transfer has started, an error reply would be read as part of the file.
                if self.phase == Phase::Preparing {
                    self.socket.answer(self.caller, &Reply::Error(format!("ERR {error}").into()));
                }
                return Err(Closed::Replication(error.to_string()));
            }
        }
        Ok(())
    }

    fn read_acknowledgements(&mut self, requests: &mut Requests) -> Result<(), Closed> {
        // A replica that is loading the file sends empty lines.
        self.heard = Instant::now();
        self.caller.mark_active();
        while !self.socket.needs_input() {
            self.socket.parse(&self.caller.limits().0, usize::MAX, requests)?;
            self.acknowledge(requests);
        }
        requests.clear();
        Ok(())
    }

    fn acknowledge(&self, requests: &Requests) {
        for index in 0..requests.len() {
            if let [name, option, offset, ..] = requests.args(index).collect::<Vec<_>>()[..]
                && arg::is(name, "replconf")
                && arg::is(option, "ack")
                && let Some(offset) = arg::parse_i64(offset).and_then(|offset| u64::try_from(offset).ok())
                && let Some(replica) = self.replica
            {
                replica.acknowledge(offset);
            }
        }
    }

    fn keep_alive(&mut self) -> Result<(), Closed> {
        let must_speak = self.acknowledges && self.phase == Phase::Streaming;
        if !must_speak && self.socket.unsent() == 0 {
            self.heard = Instant::now();
        } else if self.heard.elapsed() > TIMEOUT {
            return Err(Closed::Replication(format!("no response for {} s", TIMEOUT.as_secs())));
        }
        let is_due = self.kept_alive.elapsed() >= KEEP_ALIVE;
        if is_due {
            self.kept_alive = Instant::now();
        }
        let command = match (self.phase, self.replica) {
            (Phase::Preparing, _) if is_due => b"\n",
            (Phase::Streaming, Some(replica)) => {
                let unacknowledged = replica.unacknowledged().filter(|_| self.acknowledges);
                let command = if unacknowledged > self.asked {
                    self.asked = unacknowledged;
                    GET_ACK
                } else if is_due && self.caller.shared.handle.proxies().has_majority() {
                    // Without a majority this node may miss writes. Its silence lets the replica notice.
                    PING
                } else {
                    return Ok(());
                };
                replica.sending_control(command);
                command
            }
            _ => return Ok(()),
        };
        self.add_output(Bytes::from_static(command));
        Ok(())
    }

    fn add_output(&mut self, bytes: Bytes) {
        self.socket.add_raw(self.caller, bytes);
    }
}
