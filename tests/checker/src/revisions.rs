//! Checks that at most one conditional write succeeds per revision. Clients increment a counter only if its revision is
//! unchanged since they read it. No increment may be lost or credited to two clients.

use std::collections::BTreeMap;

use super::{Verdict, in_real_time};
use crate::history::Operation;

/// An operation on a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    /// Reads the revision and value atomically.
    Look,
    /// Sets the counter if its revision matches.
    Raise {
        /// The expected revision.
        revision: i64,
        /// The value, one more than that which was seen with the revision.
        to: i64,
    },
}

/// The reply to a counter operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The result of a read.
    Seen {
        /// The revision; 0 if there is no counter yet.
        revision: i64,
        /// The value.
        value: i64,
    },
    /// The counter was raised.
    Raised,
    /// The revision did not match.
    Changed,
}

/// A counter call and its outcome.
pub type RevisionOperation = Operation<Call, Reply>;

/// Checks each counter. It must have been read after all other calls.
pub fn check(history: &[RevisionOperation]) -> Verdict {
    let mut keys: BTreeMap<&str, Vec<&RevisionOperation>> = BTreeMap::new();
    for operation in history {
        keys.entry(&operation.key).or_default().push(operation);
    }
    let check = |(key, operations): (&str, Vec<&RevisionOperation>)| {
        let checked =
            steps(&operations).and_then(|()| revisions(&operations)).and_then(|()| order(&operations));
        checked.map_err(|why| format!("{key}: {why}"))
    };
    keys.into_iter().try_for_each(check).into()
}

/// Checks that each value up to the final one was written by one call.
fn steps(operations: &[&RevisionOperation]) -> Result<(), String> {
    let seen = operations.iter().filter_map(|operation| match operation.reply() {
        Some(Reply::Seen { value, .. }) => Some(*value),
        _ => None,
    });
    let last = seen.max().unwrap_or(0);
    // For each value, the call that certainly wrote it, and one that may have.
    let (mut makers, mut perhaps) = (BTreeMap::new(), BTreeMap::new());
    for operation in operations.iter().filter(|operation| operation.may_be_done()) {
        let Call::Raise { to, .. } = operation.call else { continue };
        match operation.reply() {
            None => {
                perhaps.insert(to, operation);
            }
            Some(Reply::Changed) if to > last => {
                return Err(format!("nobody has changed it: {}", operation.line()));
            }
            Some(Reply::Changed) => {}
            Some(_) => {
                if let Some(other) = makers.insert(to, operation) {
                    return Err(format!("two made one step:\n  {}\n  {}", other.line(), operation.line()));
                }
            }
        }
    }
    if let Some((_, lost)) = makers.range(last + 1..).next() {
        return Err(format!("is {last}, and lacks {}", lost.line()));
    }
    let made_by_nobody = (1..=last).find(|value| !makers.contains_key(value) && !perhaps.contains_key(value));
    made_by_nobody.map_or(Ok(()), |value| Err(format!("nobody has raised it to {value}")))
}

/// Each value has one revision, on every node, and later values have later ones.
fn revisions(operations: &[&RevisionOperation]) -> Result<(), String> {
    let mut pairs: Vec<(i64, i64)> = Vec::new();
    for operation in operations {
        pairs.extend(match (operation.call, operation.reply()) {
            (_, Some(Reply::Seen { revision, value })) => Some((*value, *revision)),
            _ => None,
        });
    }
    pairs.push((0, 0));
    pairs.sort_unstable();
    pairs.dedup();
    let wrong = pairs.windows(2).find(|two| two[0].0 == two[1].0 || two[0].1 >= two[1].1);
    wrong.map_or(Ok(()), |two| Err(format!("these values and revisions cannot all have been: {two:?}")))
}

/// Checks that a read sees all earlier writes and no later ones.
fn order(operations: &[&RevisionOperation]) -> Result<(), String> {
    in_real_time(operations.iter().filter_map(|operation| match (operation.call, operation.reply()?) {
        (_, Reply::Seen { value, .. }) => Some((2 * value + 1, *operation)),
        (Call::Raise { to, .. }, Reply::Raised) => Some((2 * to, *operation)),
        _ => None,
    }))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::history::Outcome;

    fn op(at: u64, call: Call, outcome: Outcome<Reply>) -> RevisionOperation {
        let (invoked, completed) = (Duration::from_millis(at), Duration::from_millis(at + 1));
        Operation { client: 1, node: 0, key: "k".to_owned(), call, invoked, completed, outcome }
    }

    fn raise(at: u64, to: i64, outcome: Outcome<Reply>) -> RevisionOperation {
        op(at, Call::Raise { revision: to * 10 - 10, to }, outcome)
    }

    fn look(at: u64, value: i64) -> RevisionOperation {
        op(at, Call::Look, Outcome::Ok(Reply::Seen { revision: value * 10, value }))
    }

    const RAISED: Outcome<Reply> = Outcome::Ok(Reply::Raised);

    fn holds(history: &[RevisionOperation]) -> bool {
        check(history) == Verdict::Holds
    }

    #[test]
    fn every_step_is_made_by_one_call_and_none_is_lost() {
        assert!(holds(&[raise(0, 1, RAISED), raise(2, 2, RAISED), look(9, 2)]));
        assert!(!holds(&[raise(0, 1, RAISED), raise(2, 2, RAISED), look(9, 1)]));
        assert!(!holds(&[raise(0, 1, RAISED), raise(0, 1, RAISED), look(9, 1)]));
        assert!(!holds(&[raise(0, 1, RAISED), look(9, 2)]));
        assert!(!holds(&[raise(0, 1, RAISED)]), "nobody has looked");
        for last in [0, 1] {
            assert!(holds(&[raise(0, 1, Outcome::Unknown), look(9, last)]));
            assert_eq!(holds(&[raise(0, 1, Outcome::Fail), look(9, last)]), last == 0);
        }
    }

    #[test]
    fn a_conditional_write_fails_only_after_a_competing_write() {
        let refused = raise(2, 1, Outcome::Ok(Reply::Changed));
        assert!(holds(&[raise(0, 1, RAISED), refused.clone(), look(9, 1)]));
        assert!(!holds(&[refused, look(9, 0)]));
    }

    #[test]
    fn values_and_revisions_grow_together_and_with_time() {
        let steps = [raise(0, 1, RAISED), raise(4, 2, RAISED), look(9, 2)];
        let with = |look| holds(&[&steps[..], &[look]].concat());
        assert!(with(look(2, 1)));
        assert!(!with(look(6, 1)), "an old value");
        assert!(!with(look(2, 2)), "a value that is made later");
        let seen = |revision, value| op(2, Call::Look, Outcome::Ok(Reply::Seen { revision, value }));
        assert!(with(seen(11, 1)));
        assert!(!with(seen(20, 1)), "the revision of the next value");
        assert!(!with(seen(21, 2)), "another revision than at the end");
    }
}
