//! `REPLICAOF` and `RAFT.FOLLOW`: they change the replicated state, and [`crate::follow`] acts on it.

use adapter::command::follow::{self, Op, Setup, Steps};
use adapter::command::selection::Selection;
use adapter::command::{arg, text};
use adapter::error::Outcome;
use adapter::keyspace::MAX_DATABASES;
use adapter::{CommandBuffer, Reply, Stop};
use conf::Consistency;
use raft::ReadError;

use crate::follow::{origins, password};
use crate::resp::errors::RespError;
use crate::shared::Shared;

const OUT_OF_RANGE: Stop = Stop::text("ERR DB index is out of range");
/// The leader keeps two threads and a connection for each source.
const MAX_SOURCES: usize = 256;
const MAX_HOST_BYTES: usize = 255;

/// `REPLICAOF (host port | NO ONE)`
pub(super) async fn replicaof(shared: &Shared, args: &[&[u8]]) -> Outcome<Reply> {
    if matches!(args, [_, no, one] if arg::is(no, "no") && arg::is(one, "one")) {
        return take_over(shared).await;
    }
    let source = shared.config.load().source.clone();
    start(shared, &args[1..], (&source.user, &source.password), source.tls, None).await
}

/// `RAFT.FOLLOW [AUTH username password] [TLS] [selection option ...] SOURCES host port [host port ...]`
pub(super) async fn follow(shared: &Shared, args: &[&[u8]]) -> Outcome<Reply> {
    if let [_, word, number, key, value @ ..] = args
        && arg::is(word, "replace")
    {
        return replace(shared, database(number)?, key, value).await;
    }
    let source = shared.config.load().source.clone();
    let (mut login, mut tls, mut rest) = ((&*source.user, &*source.password), source.tls, &args[1..]);
    let mut selection = Selection::default();
    loop {
        rest = match rest {
            [word, pattern, rest @ ..] if arg::is(word, "match") => {
                selection.included.push(pattern.to_vec());
                rest
            }
            [word, pattern, rest @ ..] if arg::is(word, "exclude") => {
                selection.excluded.push(pattern.to_vec());
                rest
            }
            [word, from, to, rest @ ..] if arg::is(word, "mapdb") => {
                selection.databases.insert(database(from)?, database(to)?);
                rest
            }
            [word, rest @ ..] if arg::is(word, "skipunsupported") => {
                selection.skips_unsupported = true;
                rest
            }
            [word, user, password, rest @ ..] if arg::is(word, "auth") => {
                let utf8 = |bytes| std::str::from_utf8(bytes).map_err(|_| text::SYNTAX);
                login = (utf8(user)?, utf8(password)?);
                rest
            }
            [word, rest @ ..] if arg::is(word, "tls") => {
                tls = true;
                rest
            }
            [word, addresses @ ..] if arg::is(word, "sources") => {
                return start(shared, addresses, login, tls, Some(selection)).await;
            }
            _ => return Err(text::SYNTAX),
        };
    }
}

/// `RAFT.FOLLOW REPLACE database key [unix-time-milliseconds serialized-value]`: restores or deletes a key of the copy.
async fn replace(shared: &Shared, database: u8, key: &[u8], value: &[&[u8]]) -> Outcome<Reply> {
    if database >= shared.config.load().limits.databases {
        return Err(OUT_OF_RANGE);
    }
    propose(shared, follow::replacement(database, key, value)).await.map(|()| Reply::OK)
}

fn database(text: &[u8]) -> Outcome<u8> {
    u8::try_from(arg::int(text)?).ok().filter(|number| *number < MAX_DATABASES).ok_or(OUT_OF_RANGE)
}

/// Without a selection, the current one stays.
async fn start(
    shared: &Shared,
    args: &[&[u8]],
    (user, secret): (&str, &str),
    tls: bool,
    selection: Option<Selection>,
) -> Outcome<Reply> {
    let addresses = addresses(args)?;
    // A node that is starting does not know the id of its cluster yet.
    shared.handle.read_barrier(Consistency::Eventual, 0).await.map_err(|error| error.stop())?;
    let sealed_password = password::seal(&shared.config.load().cluster, secret)
        .ok_or(Stop::text("ERR the password cannot be encrypted"))?;
    let cluster_id = shared.handle.status().cluster_id;
    let setup = Setup { cluster_id, user: user.to_owned(), sealed_password, tls };
    if let Some([one, other]) = origins::duplicates(shared.config.load_full(), &setup, &addresses).await {
        return Err(Stop::say(format!(
            "ERR {one} and {other} have the same data; name only one node of each replication group"
        )));
    }
    let op = match selection {
        Some(selection) => Op::StartSelected(setup, addresses.clone(), selection),
        None => Op::Start(setup, addresses.clone()),
    };
    commit(shared, op).await?;
    tracing::info!(sources = ?addresses, "the cluster follows another server and refuses writes");
    Ok(Reply::OK)
}

fn addresses(args: &[&[u8]]) -> Outcome<Vec<(String, u16)>> {
    if args.is_empty() || !args.len().is_multiple_of(2) {
        return Err(text::SYNTAX);
    }
    if args.len() > 2 * MAX_SOURCES {
        return Err(Stop::say(format!("ERR at most {MAX_SOURCES} sources can be followed")));
    }
    let mut addresses = Vec::new();
    for pair in args.chunks(2) {
        let port = arg::parse_i64(pair[1]).and_then(|port| u16::try_from(port).ok());
        let port = port.ok_or(Stop::text("ERR Invalid master port"))?;
        let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b".-_:%".contains(byte);
        if !(1..=MAX_HOST_BYTES).contains(&pair[0].len()) || !pair[0].iter().all(is_allowed) {
            return Err(Stop::text("ERR Invalid master host"));
        }
        let address = (String::from_utf8_lossy(pair[0]).into_owned(), port);
        if addresses.contains(&address) {
            return Err(Stop::text("ERR a source is named twice"));
        }
        addresses.push(address);
    }
    Ok(addresses)
}

/// `REPLICAOF NO ONE`
async fn take_over(shared: &Shared) -> Outcome<Reply> {
    match shared.handle.read_barrier(Consistency::Linearizable, 0).await {
        Ok(()) => {}
        Err(ReadError::NoCluster | ReadError::Joining) => return Ok(Reply::OK),
        Err(error) => return Err(error.stop()),
    }
    if let Some(state) = follow::read(shared.handle.adapter()).await? {
        commit(shared, Op::End).await?;
        if state.is_partial {
            tracing::warn!("the full synchronization was not complete, so the data from before it is used");
        }
        tracing::info!("the cluster has taken over and accepts writes");
    }
    Ok(Reply::OK)
}

async fn commit(shared: &Shared, op: Op) -> Outcome<()> {
    propose(shared, op.command(&Steps::default())).await.inspect(|()| shared.sources_changed.notify_one())
}

/// Commits a command and waits until this node has applied it, so that the next `INFO` shows it.
pub(super) async fn propose(shared: &Shared, command: CommandBuffer) -> Outcome<()> {
    let committed = shared.handle.propose(command).await.map_err(|error| error.stop())?;
    if let Some(Reply::Error(text)) = committed.replies.into_iter().next() {
        return Err(Stop::Error(text));
    }
    let patience = shared.config.load().raft.request_timeout;
    shared.handle.wait_applied(committed.index, patience).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_of_sources_is_limited() {
        for n in MAX_SOURCES - 1..=MAX_SOURCES + 1 {
            let ports: Vec<_> = (1..=n).map(|port| port.to_string()).collect();
            let args: Vec<&[u8]> = ports.iter().flat_map(|port| [b"host", port.as_bytes()]).collect();
            assert_eq!(addresses(&args).ok().map(|found| found.len()), (n <= MAX_SOURCES).then_some(n));
        }
    }

    #[test]
    fn host_length_is_limited() {
        for n in MAX_HOST_BYTES - 1..=MAX_HOST_BYTES + 1 {
            assert_eq!(addresses(&[&vec![b'h'; n], b"1"]).is_ok(), n <= MAX_HOST_BYTES, "{n}");
        }
    }
}
