//! `RAFT.IF`: clients read a counter with its revision, and increment it unless it has changed.

use checker::Verdict;
use checker::revisions::{self, Call, Reply, RevisionOperation};

use super::Workload;
use crate::workload::client::{Client, Command, numbers_of_each};

const KEY: &str = "revised";

#[derive(Default)]
pub(super) struct Revisions {
    /// The reply to the last call.
    last: Option<Reply>,
}

impl Workload for Revisions {
    type Call = Call;
    type Reply = Reply;
    const NAME: &str = "revisions";

    async fn call(&mut self, client: &mut Client, _: u32) -> RevisionOperation {
        let operation = match self.last {
            Some(Reply::Seen { revision, value }) => raise(client, revision, value + 1).await,
            _ => Self::look(client, KEY.to_owned()).await,
        };
        self.last = operation.reply().copied();
        operation
    }

    async fn look(client: &mut Client, key: String) -> RevisionOperation {
        let read = Command::read(format!("RAFT.REVISION {key}; GET {key}"));
        let parse = |reply: &adapter::Reply| {
            let [revision, value] = numbers_of_each(reply)?.try_into().ok()?;
            Some(Reply::Seen { revision: *revision.first()?, value: value.first().copied().unwrap_or(0) })
        };
        client.insist((key, Call::Look), read, parse).await
    }

    fn check(history: &[RevisionOperation]) -> Verdict {
        revisions::check(history)
    }
}

async fn raise(client: &mut Client, revision: i64, to: i64) -> RevisionOperation {
    let write = Command::Write(format!("RAFT.IF {KEY} {revision} THEN INCR {KEY}"));
    let parse = |reply: &adapter::Reply| match reply {
        adapter::Reply::Null => Some(Reply::Changed),
        adapter::Reply::Integer(value) if *value == to => Some(Reply::Raised),
        _ => None,
    };
    client.call((KEY.to_owned(), Call::Raise { revision, to }), write, parse).await
}
