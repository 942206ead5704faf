//! The replica's side of the replication protocol: the handshake, reading the socket, and acknowledgements.

use std::io::{self, ErrorKind};
use std::sync::Weak;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use adapter::command::follow::Source;

use super::spool;
use crate::resp::client::{Connection, Login, Value, closed};

/// A source pings every 10 seconds. This is Redis's `repl-timeout`.
const SILENCE: Duration = Duration::from_secs(60);
/// How soon a new offset is acknowledged.
const TICK: Duration = Duration::from_millis(25);
/// How often an unchanged offset is acknowledged again.
const HEARTBEAT: Duration = Duration::from_millis(500);
/// The newest Valkey whose snapshots are read.
const VALKEY_VERSION: &str = "9.1.0";
const READ_BYTES: usize = 256 * 1024;
const REPLICATION_ID_BYTES: usize = 40;

/// The source's answer to `PSYNC`.
pub(super) struct PsyncReply {
    /// Whether a snapshot comes first.
    pub(super) is_full: bool,
    pub(super) replication_id: String,
    /// The id of the data of a raft-proxy, which has a new replication id for each stream.
    pub(super) origin: Option<String>,
    /// The offset after which the stream begins.
    pub(super) offset: u64,
}

/// Connects and sends `PSYNC`. `own` are lines of `INFO` that only this cluster has.
///
/// No `listening-port` is announced: a Sentinel of the source would otherwise find this node, and turn it into a replica
/// again after the cut-over.
pub(super) fn handshake(
    source: &Source,
    login: &Login,
    own: &[String],
) -> io::Result<(Connection, PsyncReply)> {
    let mut connection = Connection::open(&source.address(), login, SILENCE)?;
    // A user for replication need not have INFO.
    let info = connection.call(&["INFO", "server", "replication", "raft"])?.text();
    if info.lines().any(|line| own.iter().any(|own| own == line)) {
        return Err(io::Error::other("the source is a node of this cluster"));
    }
    // A refusal shows in the reply to PSYNC.
    connection.call(&["REPLCONF", "capa", "eof", "capa", "psync2"])?;
    // Otherwise Valkey writes an old RDB version, and fails on a hash with field deadlines. Redis refuses this.
    connection.call(&["REPLCONF", "version", VALKEY_VERSION])?;
    // It overrides the version, so that another raft-proxy sends every type. Other servers ignore it.
    connection.call(&["REPLCONF", "capa", adapter::export::Target::RaftProxy.name()])?;
    let reply = match source.offset() {
        Some(offset) => connection.call(&["PSYNC", &source.replication_id, &(offset + 1).to_string()])?,
        None => connection.call(&["PSYNC", "?", "-1"])?,
    };
    if let Value::Error(error) = reply {
        return Err(io::Error::other(format!("PSYNC failed: {error}")));
    }
    let agreement =
        agreement(&reply.text(), source).ok_or_else(|| io::Error::other("unexpected reply to PSYNC"))?;
    let origin = info_field(&info, "master_replid").filter(|_| info.contains("\nraft_cluster_id:"));
    Ok((connection, PsyncReply { origin: origin.map(str::to_owned), ..agreement }))
}

/// A field of `INFO` that is not empty.
pub(super) fn info_field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).filter(|value| !value.is_empty())
}

fn agreement(reply: &str, source: &Source) -> Option<PsyncReply> {
    let (is_full, id, offset) = match reply.split(' ').collect::<Vec<_>>()[..] {
        ["FULLRESYNC", id, offset] => (true, id, offset.parse().ok()?),
        ["CONTINUE", id] => (false, id, source.offset()?),
        ["CONTINUE"] => (false, &*source.replication_id, source.offset()?),
        _ => return None,
    };
    let is_id = id.len() == REPLICATION_ID_BYTES && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
    // The replicated state holds the offset as a double.
    (is_id && offset < 1 << 52).then(|| PsyncReply {
        is_full,
        replication_id: id.to_owned(),
        origin: None,
        offset,
    })
}

/// Copies the socket to the spool until it fails or the link drops `committed`, the offset to acknowledge.
pub(super) fn run(mut connection: Connection, mut spool: spool::Writer, committed: &Weak<AtomicU64>) {
    if let Err(error) = receive(&mut connection, &mut spool, committed) {
        spool.fail(error);
    }
}

fn receive(
    connection: &mut Connection,
    spool: &mut spool::Writer,
    committed: &Weak<AtomicU64>,
) -> io::Result<()> {
    connection.set_read_timeout(TICK)?;
    let mut buffer = vec![0; READ_BYTES];
    let (mut heard, mut told, mut acknowledged) = (Instant::now(), Instant::now(), None);
    while let Some(offset) = committed.upgrade().map(|offset| offset.load(Relaxed)) {
        // Also during the snapshot: the source starts the stream with the first acknowledgement after it.
        if acknowledged != Some(offset) || told.elapsed() >= HEARTBEAT {
            // If the source has gone, what it has sent is still to be read, and the read reports the failure.
            let _ = connection.send(&[["REPLCONF", "ACK", &offset.to_string()]]);
            (told, acknowledged) = (Instant::now(), Some(offset));
        }
        if !spool.has_room() {
            std::thread::sleep(TICK);
            heard = Instant::now();
            continue;
        }
        match connection.read(&mut buffer) {
            Ok(0) => return Err(closed()),
            Ok(read) => {
                heard = Instant::now();
                spool.push(&buffer[..read])?;
            }
            Err(error) if !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                return Err(error);
            }
            Err(_) if heard.elapsed() >= SILENCE => {
                return Err(io::Error::other(format!("the source has sent nothing for {SILENCE:?}")));
            }
            Err(_) => spool.push(&[])?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_psync_reply_needs_an_id_of_the_exact_length_and_an_offset_below_the_limit() {
        let accepts = |length, offset: u64| {
            agreement(&format!("FULLRESYNC {} {offset}", "a".repeat(length)), &Source::default()).is_some()
        };
        for length in REPLICATION_ID_BYTES - 1..=REPLICATION_ID_BYTES + 1 {
            assert_eq!(accepts(length, 0), length == REPLICATION_ID_BYTES);
        }
        let limit = 1 << 52;
        for offset in limit - 1..=limit + 1 {
            assert_eq!(accepts(REPLICATION_ID_BYTES, offset), offset < limit);
        }
    }
}
