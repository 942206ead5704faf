//! Nobody sees half of a transaction: what is taken from one account is put into another by the same transaction, so
//! all of them together always hold nothing.

use super::Verdict;
use crate::history::Operation;

/// What is asked of the accounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// Takes an amount from one account, and puts it into another.
    Transfer {
        /// The one.
        from: usize,
        /// The other.
        to: usize,
        /// How much.
        amount: i64,
        /// Whether both are watched, read, and set to what the client has reckoned.
        is_watched: bool,
    },
    /// Reads all of them in one transaction.
    View,
}

/// A call and its end. The reply to a view is what each account holds; to a transfer it is nothing.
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
