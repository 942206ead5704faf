//! Transactions move amounts between accounts, and reads at every level view all accounts.

use adapter::Reply;
use checker::Verdict;
use checker::transfers::{self, Call, TransferOperation};
use rand::RngExt;

use super::Workload;
use crate::workload::calls::LEVELS;
use crate::workload::client::{Client, Command, numbers};

const KEY: &str = "{accounts}";
const ACCOUNTS: usize = 4;

#[derive(Default)]
pub(super) struct Transfers;

impl Workload for Transfers {
    type Call = Call;
    type Reply = Vec<i64>;
    const NAME: &str = "transfers";

    async fn call(&mut self, client: &mut Client, _: u32) -> TransferOperation {
        let random = &mut client.random;
        if random.random() {
            let (_, level) = LEVELS[random.random_range(0..LEVELS.len())];
            let view = Command::Read(view(), level, client.seen);
            return client.call((KEY.to_owned(), Call::View), view, numbers).await;
        }
        let (from, to) = (random.random_range(0..ACCOUNTS), random.random_range(0..ACCOUNTS));
        let amount = random.random_range(1..100);
        let write = Command::Write(format!("DECRBY {KEY}:{from} {amount}; INCRBY {KEY}:{to} {amount}"));
        let call = Call::Transfer { from, to, amount, is_watched: false };
        client.call((KEY.to_owned(), call), write, |reply: &Reply| numbers(reply).map(|_| Vec::new())).await
    }

    async fn look(client: &mut Client, key: String) -> TransferOperation {
        client.insist((key, Call::View), Command::read(view()), numbers).await
    }

    fn check(history: &[TransferOperation]) -> Verdict {
        transfers::check(history)
    }
}

fn view() -> String {
    (0..ACCOUNTS).map(|account| format!("GET {KEY}:{account}")).collect::<Vec<_>>().join("; ")
}
