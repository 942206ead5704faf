//! The users, functions and cluster-wide settings. Each shard has its own, so they are copied and compared.

use adapter::acl::User;
use adapter::command::acl;
use adapter::error::Outcome;
use adapter::keyspace::SHARED_STATE;
use adapter::shard::ShardId;
use adapter::{CommandBuffer, Reply, Stop};
use bytes::Bytes;
use conf::Consistency;
use raft::Handle;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::cluster::respondent::{self, Topic};
use crate::config::cluster_settings;
use crate::resp::errors::RespError;

/// The names of the parts, in the order of [`Common::digests`].
pub(crate) const PARTS: [&str; 3] = ["users", "functions", "settings"];
const UNREADABLE: Stop = Stop::text("ERR the users, functions or settings cannot be read");

#[derive(Serialize, Deserialize)]
pub(crate) struct Common {
    /// The name and the description of each user.
    users: Vec<(Bytes, Vec<u8>)>,
    /// The payload of `FUNCTION DUMP`.
    functions: Bytes,
    settings: Vec<Bytes>,
}

async fn read(handle: &Handle, database: u8, call: &[&'static [u8]]) -> Outcome<Reply> {
    match handle
        .adapter()
        .read(database, call.iter().copied().map(Bytes::from_static).collect(), 0)
        .await
        .reply
    {
        Reply::Error(text) => Err(Stop::Error(text)),
        reply => Ok(reply),
    }
}

async fn users(handle: &Handle) -> Outcome<(u64, Vec<User>)> {
    acl::users_in(&read(handle, 0, &[acl::ALL.as_bytes()]).await?)
}

fn bulk(reply: Reply) -> Outcome<Bytes> {
    if let Reply::Bulk(bytes) = reply { Ok(bytes) } else { Err(UNREADABLE) }
}

impl Common {
    /// What this node has applied.
    pub(crate) async fn of(handle: &Handle) -> Outcome<Self> {
        let users =
            users(handle).await?.1.iter().map(|user| (user.name.clone(), user.description())).collect();
        let functions = bulk(read(handle, 0, &[b"FUNCTION", b"DUMP"]).await?)?;
        let Reply::Array(settings) =
            read(handle, SHARED_STATE, &[b"ZRANGE", cluster_settings::KEY, b"0", b"-1"]).await?
        else {
            return Err(UNREADABLE);
        };
        Ok(Self { users, functions, settings: settings.into_iter().map(bulk).collect::<Outcome<_>>()? })
    }

    pub(crate) fn digests(&self) -> [u64; 3] {
        [encode(&self.users), encode(&self.functions), encode(&self.settings)].map(|part| xxh3_64(&part))
    }

    /// Replaces those of another shard.
    pub(crate) async fn send(&self, handle: &Handle, shard: ShardId) -> Outcome<()> {
        let answer = super::ask_once(handle, shard, respondent::question(Topic::Common, &encode(self))).await;
        let failure = match answer.map(|answer| postcard::from_bytes::<Option<String>>(&answer)) {
            Ok(Ok(None)) => return Ok(()),
            Ok(Ok(Some(error))) => error,
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        Err(Stop::say(format!(
            "ERR shard {shard:016x} may lack the users, functions and settings: {failure}"
        )))
    }

    async fn store(self, handle: &Handle) -> Outcome<()> {
        handle.read_barrier(Consistency::Linearizable, 0).await.map_err(|error| error.stop())?;
        let (version, old) = users(handle).await?;
        let new =
            self.users.iter().map(|(name, rules)| User::parse(name, rules)).collect::<Outcome<Vec<_>>>()?;
        let removed =
            old.iter().map(|user| &user.name).filter(|name| new.iter().all(|user| user.name != **name));
        let change = acl::call_of_change(
            version,
            &Vec::from_iter(&new),
            &Vec::from_iter(removed.map(|name| &name[..])),
        );
        let mut commands = CommandBuffer::default();
        commands.push_in(Some(0), &Vec::from_iter(change.iter().map(|arg| &arg[..])));
        commands.push_in(Some(0), &[b"FUNCTION", b"RESTORE", &self.functions, b"FLUSH"]);
        commands.push_in(Some(SHARED_STATE), &[b"DEL", cluster_settings::KEY]);
        for setting in &self.settings {
            commands.push_in(Some(SHARED_STATE), &[b"ZADD", cluster_settings::KEY, b"0", setting]);
        }
        let replies = handle.propose(commands).await.map_err(|error| error.stop())?.replies;
        match replies.iter().find(|reply| reply.is_error()) {
            Some(Reply::Error(text)) => Err(Stop::Error(text.clone())),
            _ if replies.first() == Some(&Reply::Integer(1)) => Ok(()),
            _ => Err(Stop::text("ERR its users have just changed")),
        }
    }
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    // Writing plain data to a vector cannot fail.
    postcard::to_vec(value).unwrap_or_default()
}

/// Handles [`Common::send`]. The answer is the error, if there is one.
pub(crate) async fn respond(handle: &Handle, question: &[u8]) -> Option<Bytes> {
    let stored = postcard::from_bytes::<Common>(question).ok()?.store(handle).await;
    let error = stored.err().map(|stop| match Reply::from(stop) {
        Reply::Error(text) => text.into_owned(),
        other => format!("{other:?}"),
    });
    Some(encode(&error).into())
}
