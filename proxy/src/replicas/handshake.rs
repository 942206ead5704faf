//! `REPLCONF`, `SYNC` and `PSYNC`.

use adapter::command::arg::{self, is};
use adapter::command::text;
use adapter::error::Outcome;
use adapter::export::{Scope, Target};
use adapter::{Reply, Stop};
use bytes::Bytes;
use raft::backup::StartedBackup;

use super::{Joined, Replica};
use crate::local_commands::Context;
use crate::resp::errors::RespError;

/// The options that a client has sent with `REPLCONF`.
#[derive(Default)]
pub(crate) struct Handshake {
    port: u16,
    /// None for a server that says nothing about its version, such as Redis 7.0 to 7.4.
    target: Option<Target>,
    is_rdb_only: bool,
    is_functions_only: bool,
    /// Set by `SYNC` or `PSYNC`. The connection takes it, and serves no more commands.
    pub(crate) sync: Option<Box<Synchronization>>,
}

/// What precedes the effects of new writes.
pub(crate) enum Start {
    Snapshot(StartedBackup),
    /// The part of its stream that a replica has not received.
    Missed(Bytes),
}

/// A synchronization in progress.
pub(crate) struct Synchronization {
    pub(crate) start: Start,
    pub(crate) target: Target,
    pub(crate) scope: Scope,
    /// None if the client wants only the RDB file.
    pub(crate) joined: Option<Joined>,
    /// The replica used `PSYNC`, so it sends acknowledgements.
    pub(crate) acknowledges: bool,
}

/// `REPLCONF [option value ...]`
pub(crate) fn replconf(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Option<Reply>> {
    let (pairs, []) = args[1..].as_chunks() else { return Err(text::SYNTAX) };
    let handshake = context.session.handshake.get_or_insert_default();
    for &[option, value] in pairs {
        match &option.to_ascii_lowercase()[..] {
            b"listening-port" => {
                handshake.port = arg::int(value)?.try_into().map_err(|_| Stop::text("ERR Invalid port"))?;
            }
            b"capa" if is(value, "rdb-channel-repl") => handshake.target = Some(Target::Redis8),
            b"capa" if is(value, Target::RaftProxy.name()) => handshake.target = Some(Target::RaftProxy),
            // Only Valkey sends it.
            b"version" => {
                let major = value.split(|byte| *byte == b'.').next().and_then(arg::parse_i64);
                handshake.target = Some(if major >= Some(9) { Target::Valkey9 } else { Target::Redis70 });
            }
            b"rdb-only" => handshake.is_rdb_only = arg::int(value)? != 0,
            b"rdb-filter-only" if is(value, "functions") => handshake.is_functions_only = true,
            b"rdb-filter-only" => {
                return Err(Stop::say(format!(
                    "ERR Unsupported rdb-filter-only option: {}",
                    text::shown(value)
                )));
            }
            b"capa" | b"ip-address" | b"rdb-no-compress" | b"rdb-no-checksum" => {}
            b"ack" | b"getack" => return Ok(None),
            _ => return Err(Stop::say(format!("ERR Unrecognized REPLCONF option: {}", text::shown(option)))),
        }
    }
    Ok(Some(Reply::OK))
}

/// `SYNC`, `PSYNC replicationid offset`
pub(crate) async fn sync(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Option<Reply>> {
    let shared = context.shared;
    let acknowledges = is(args[0], "psync");
    // A replica names the first byte that it lacks, counting from 1.
    let offset = args
        .get(2)
        .map(|offset| arg::int(offset))
        .transpose()?
        .map(|next| next.cast_unsigned().wrapping_sub(1));
    let resumes = args.get(1).copied().filter(|id| *id != b"?").zip(offset);
    let handshake = context.session.handshake.get_or_insert_default();
    if handshake.is_functions_only && !handshake.is_rdb_only {
        return Err(Stop::text("ERR a filtered RDB file needs REPLCONF rdb-only 1"));
    }
    // Any read fails while the data is incomplete.
    let probe = shared.handle.adapter().read(0, vec![Bytes::from_static(b"dbsize")], 0).await;
    if let Reply::Error(text) = probe.reply {
        return Err(Stop::Error(text));
    }
    let oldest = if shared.config.load().listen.redis_6_replicas { Target::Redis62 } else { Target::Redis70 };
    // A replica is sent the field deadlines afterwards, but a file must hold them.
    let target = handshake.target.unwrap_or(if handshake.is_rdb_only { Target::Redis8 } else { oldest });
    if !handshake.is_rdb_only
        && let Some(cause) = shared.replicas.refusals.check(target, shared.handle.adapter()).await
    {
        return Err(Stop::say(format!("NOMASTERLINK {cause}")));
    }
    context.client.set_replica(true);
    let client = shared.clients.get(context.client.id).filter(|_| !handshake.is_rdb_only);
    let replica = client.map(|client| Replica::new(client, handshake.port, target, shared.config.clone()));
    let (joined, missed) = replica.map(|replica| shared.replicas.join(replica, resumes)).unzip();
    let id = joined.as_ref().map_or_else(|| "0".repeat(40), |joined| joined.replica.id());
    if let Some(start) = missed.flatten().map(Start::Missed) {
        handshake.sync =
            Some(Box::new(Synchronization { start, target, scope: Scope::Stored, joined, acknowledges }));
        context.session.closing = true;
        shared.stats.partial_syncs.add(1);
        return Ok(Some(Reply::Status(format!("CONTINUE {id}").into())));
    }
    shared.stats.refused_partial_syncs.add(resumes.is_some().into());
    let start = match shared.handle.begin_backup().await {
        Ok(snapshot) => Start::Snapshot(snapshot),
        Err(error) => {
            drop(joined);
            context.client.set_replica(false);
            // After this code a replica retries. After most others it falls back to `SYNC`.
            let text = error.text();
            let reason = text.split_once(' ').map_or(&*text, |(_, reason)| reason);
            return Err(Stop::say(format!("NOMASTERLINK {reason}")));
        }
    };
    let scope = match (handshake.is_functions_only, handshake.is_rdb_only) {
        (true, _) => Scope::Functions,
        (false, true) => Scope::Live,
        (false, false) => Scope::Stored,
    };
    handshake.sync = Some(Box::new(Synchronization { start, target, scope, joined, acknowledges }));
    context.session.closing = true;
    shared.stats.full_syncs.add(1);
    Ok(acknowledges.then(|| Reply::Status(format!("FULLRESYNC {id} 0").into())))
}
