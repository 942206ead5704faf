//! A connection after `SYNC` or `PSYNC`: it sends the RDB file and then the effects of writes, and reads only
//! acknowledgements.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use adapter::Reply;
use adapter::command::arg;
use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::MissedTickBehavior;

use super::closed::Closed;
use super::exchange::{Event, exchange};
use super::state::Connection;
use crate::clients::Directive;
use crate::replicas::Replica;
use crate::replicas::handshake::FullSync;
use crate::replicas::transfer::{Part, Transfer};
use crate::resp::lookup::find;
use crate::resp::{Requests, output};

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

/// The state of the connection.
struct Link<'a> {
    /// None if the client wants only the file.
    replica: Option<&'a Replica>,
    acknowledges: bool,
    snapshot_index: u64,
    phase: Phase,
    /// The last sign of life.
    heard: Instant,
    kept_alive: Instant,
    /// The offset that it was last asked to acknowledge.
    asked: Option<u64>,
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Serves a replica until the connection ends.
    pub(super) async fn replicate(&mut self, sync: FullSync) -> Result<Infallible, Closed> {
        let FullSync { snapshot, target, scope, joined, acknowledges } = sync;
        let (address, index, now) = (self.client.address, snapshot.index, Instant::now());
        tracing::info!(%address, index, format = target.name(), "a full synchronization begins");
        let backups = self.shared.handle.backups().clone();
        let transfer = Transfer::start(backups, snapshot, (target, scope), joined.is_some());
        let link = Link {
            replica: joined.as_ref().map(|joined| &*joined.replica),
            acknowledges,
            snapshot_index: index,
            phase: Phase::Preparing,
            heard: now,
            kept_alive: now,
            asked: None,
        };
        let Err(closed) = self.serve_link(link, transfer).await;
        if joined.is_some() || matches!(closed, Closed::Replication(_)) {
            tracing::warn!(%address, %closed, "a replica is disconnected");
        }
        Err(closed)
    }

    async fn serve_link(&mut self, mut link: Link<'_>, mut transfer: Transfer) -> Result<Infallible, Closed> {
        let mut requests = Requests::default();
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            if let Some(gap) = link.replica.and_then(Replica::gap) {
                return Err(Closed::Replication(gap.to_string()));
            }
            while self.output.len() <= ROOM
                && let Some(bytes) = link.replica.and_then(Replica::next)
            {
                self.add_output(bytes);
            }
            self.count_memory(false);
            let is_complete = link.replica.is_none() && link.phase == Phase::Streaming;
            if self.client.directive() != Directive::Serve || is_complete && self.output.is_empty() {
                return Err(Closed::Asked);
            }
            self.check_permission(&link).await?;
            let wants_part = link.phase != Phase::Streaming && self.output.len() <= ROOM;
            let unsent = if is_complete { 0 } else { ROOM };
            let Self { stream, parser, output, sending, client, .. } = self;
            tokio::select! {
                event = exchange(stream, Some(parser), output, (unsent, sending), client) => match event? {
                    Event::End => return Err(Closed::ByClient),
                    Event::Input => self.read_acknowledgements(&mut link, &mut requests)?,
                    Event::Sent => link.heard = Instant::now(),
                    Event::Asked => {}
                },
                part = transfer.next(), if wants_part => self.add_part(&mut link, part.ok_or(Closed::Asked)?)?,
                _ = ticks.tick() => self.keep_alive(&mut link)?,
            }
        }
    }

    /// Ends the connection if its user may no longer send the command that began it.
    async fn check_permission(&mut self, link: &Link<'_>) -> Result<(), Closed> {
        if self.session.users_seen == self.shared.users.changes() {
            return Ok(());
        }
        self.look_at_user().await?;
        let args: &[&[u8]] = if link.acknowledges { &[b"psync", b"?", b"-1"] } else { &[b"sync"] };
        let is_allowed = find(args).is_ok_and(|found| self.not_allowed(&found, args).is_none());
        if is_allowed {
            Ok(())
        } else {
            Err(Closed::Replication("its user has lost the permission".to_owned()))
        }
    }

    fn add_part(&mut self, link: &mut Link<'_>, part: Part) -> Result<(), Closed> {
        match part {
            Part::Size(bytes) => {
                link.phase = Phase::Transferring;
                self.add_output(format!("${bytes}\r\n").into());
            }
            Part::File(bytes) => self.add_output(bytes),
            Part::Commands(commands) => {
                self.add_output(link.replica.map(|replica| replica.sending(&commands)).unwrap_or_default());
            }
            Part::End(Ok(())) => {
                link.phase = Phase::Streaming;
                link.replica.inspect(|replica| replica.continue_after(link.snapshot_index));
            }
            Part::End(Err(error)) => {
                // Later it would be taken for a part of the file.
                if link.phase == Phase::Preparing {
                    self.answer(&Reply::Error(format!("ERR {error}").into()));
                }
                return Err(Closed::Replication(error.to_string()));
            }
        }
        Ok(())
    }

    fn read_acknowledgements(&mut self, link: &mut Link<'_>, requests: &mut Requests) -> Result<(), Closed> {
        // A replica that is loading the file sends empty lines.
        link.heard = Instant::now();
        self.is_active();
        self.parser.parse(&self.limits().0, usize::MAX, requests)?;
        for index in 0..requests.len() {
            if let [name, option, offset, ..] = requests.args(index).collect::<Vec<_>>()[..]
                && arg::is(name, "replconf")
                && arg::is(option, "ack")
                && let Some(offset) = arg::parse_i64(offset).and_then(|offset| u64::try_from(offset).ok())
                && let Some(replica) = link.replica
            {
                replica.acknowledge(offset);
            }
        }
        requests.clear();
        Ok(())
    }

    fn keep_alive(&mut self, link: &mut Link<'_>) -> Result<(), Closed> {
        let must_speak = link.acknowledges && link.phase == Phase::Streaming;
        if !must_speak && self.output.is_empty() {
            link.heard = Instant::now();
        } else if link.heard.elapsed() > TIMEOUT {
            return Err(Closed::Replication(format!("no sign of life for {} s", TIMEOUT.as_secs())));
        }
        let is_due = link.kept_alive.elapsed() >= KEEP_ALIVE;
        if is_due {
            link.kept_alive = Instant::now();
        }
        let command = match (link.phase, link.replica) {
            (Phase::Preparing, _) if is_due => b"\n",
            (Phase::Streaming, Some(replica)) => {
                let unacknowledged = replica.unacknowledged().filter(|_| link.acknowledges);
                let command = if unacknowledged > link.asked {
                    link.asked = unacknowledged;
                    GET_ACK
                } else if is_due && self.shared.handle.proxies().has_majority() {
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
        self.shared.stats.output_bytes.add(bytes.len() as u64);
        if bytes.len() < output::LARGE {
            self.output.open().extend_from_slice(&bytes);
        } else {
            self.output.push(bytes);
        }
    }
}
