//! Jobs are pushed, and popped or moved. Blocking is implemented in the proxy, so these clients poll.

use checker::Verdict;
use checker::queues::{self, Call, QueueOperation, Reply};
use rand::RngExt;

use super::Workload;
use crate::workload::client::{Client, Command, number, numbers, numbers_of_each};

const KEY: &str = "{jobs}";

#[derive(Default)]
pub(super) struct Queues;

impl Workload for Queues {
    type Call = Call;
    type Reply = Reply;
    const NAME: &str = "queues";

    async fn call(&mut self, client: &mut Client, step: u32) -> QueueOperation {
        let job = client.unique(step);
        let (call, words) = match client.random.random_range(0..6) {
            0..3 => (Call::Push(job), format!("RPUSH {KEY} {job}")),
            3..5 => (Call::Pop, format!("LPOP {KEY}")),
            _ => (Call::Move, format!("LMOVE {KEY} {KEY}:moved LEFT RIGHT")),
        };
        let parse = |reply: &adapter::Reply| match call {
            Call::Push(_) => number(reply).map(|_| Reply::Pushed),
            _ => numbers(reply).map(|jobs| Reply::Given(jobs.first().copied())),
        };
        client.call((KEY.to_owned(), call), Command::Write(words), parse).await
    }

    async fn look(client: &mut Client, key: String) -> QueueOperation {
        let read = Command::read(format!("LRANGE {key} 0 -1; LRANGE {key}:moved 0 -1"));
        let parse = |reply: &adapter::Reply| {
            let [waiting, moved] = numbers_of_each(reply)?.try_into().ok()?;
            Some(Reply::Left { waiting, moved })
        };
        client.insist((key, Call::Look), read, parse).await
    }

    fn check(history: &[QueueOperation]) -> Verdict {
        queues::check(history)
    }
}
