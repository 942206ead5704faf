//! Transactions that append to and read a group of lists.

use checker::Verdict;
use checker::transactions::{self, Call, Reply, Step, TransactionOperation};
use rand::RngExt;

use super::Workload;
use crate::workload::client::{Client, Command, numbers_of_each};

const LISTS: usize = 3;

#[derive(Default)]
pub(super) struct Transactions;

impl Workload for Transactions {
    type Call = Call;
    type Reply = Reply;
    const NAME: &str = "transactions";

    async fn call(&mut self, client: &mut Client, step: u32) -> TransactionOperation {
        let (key, element) = (client.current_key("lists"), client.unique(step));
        let random = &mut client.random;
        let places = 0..random.random_range(2..5);
        let step = |place| match (random.random_range(0..LISTS), random.random_ratio(2, 5)) {
            (list, true) => Step::Append(list, element + place),
            (list, false) => Step::Read(list),
        };
        let call = Call { watched: 0, steps: places.map(step).collect() };
        let command = command(&key, &call);
        client.call((key, call), command, parse).await
    }

    async fn look(client: &mut Client, key: String) -> TransactionOperation {
        let call = Call { watched: 0, steps: (0..LISTS).map(Step::Read).collect() };
        let command = command(&key, &call);
        client.insist((key, call), command, parse).await
    }

    fn check(history: &[TransactionOperation]) -> Verdict {
        transactions::check(history)
    }
}

/// As in the proxy, a transaction that only reads bypasses the log.
fn command(key: &str, call: &Call) -> Command {
    let words = |step: &Step| match step {
        Step::Append(list, element) => format!("RPUSH {key}:{list} {element}"),
        Step::Read(list) => format!("LRANGE {key}:{list} 0 -1"),
    };
    let words = call.steps.iter().map(words).collect::<Vec<_>>().join("; ");
    let only_reads = call.steps.iter().all(|step| matches!(step, Step::Read(_)));
    if only_reads { Command::read(words) } else { Command::Write(words) }
}

fn parse(reply: &adapter::Reply) -> Option<Reply> {
    numbers_of_each(reply).map(Reply::Done)
}
