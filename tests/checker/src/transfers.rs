//! Checks transaction atomicity. Each transfer debits one account and credits another, so the balances always sum to
//! zero.

use super::Verdict;
use crate::history::Operation;

/// An operation on the accounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// Takes an amount from one account, and puts it into another.
    Transfer {
        /// The debited account.
        from: usize,
        /// The credited account.
        to: usize,
        /// The amount to transfer.
        amount: i64,
        /// Whether the client watches and reads both accounts, then sets the balances that it computed.
        is_watched: bool,
    },
    /// Reads all accounts in one transaction.
    View,
}

/// A call and its outcome. A view returns all balances, and a transfer returns an empty list.
pub type TransferOperation = Operation<Call, Vec<i64>>;

/// Checks every view.
pub fn check(history: &[TransferOperation]) -> Verdict {
    let is_wrong = |operation: &&TransferOperation| {
        operation.call == Call::View && operation.reply().is_some_and(|held| held.iter().sum::<i64>() != 0)
    };
    let wrong = history.iter().find(is_wrong);
    wrong.map_or(Ok(()), |view| Err(format!("half of a transfer was seen:\n  {}", view.line()))).into()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::history::Outcome;

    #[test]
    fn a_view_that_has_half_of_a_transfer_is_found() {
        let (invoked, completed) = (Duration::ZERO, Duration::ZERO);
        let view = |outcome| Operation {
            client: 1,
            node: 0,
            key: "k".to_owned(),
            call: Call::View,
            invoked,
            completed,
            outcome,
        };
        assert_eq!(check(&[view(Outcome::Ok(vec![0, -7, 7])), view(Outcome::Unknown)]), Verdict::Holds);
        assert_ne!(check(&[view(Outcome::Ok(vec![0, -7, 0]))]), Verdict::Holds);
    }
}
