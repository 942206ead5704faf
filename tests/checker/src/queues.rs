//! Checks blocking pops and moves: no pushed element is delivered twice or lost.

use std::collections::{BTreeMap, BTreeSet};

use super::Verdict;
use crate::history::Operation;

/// An operation on a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    /// Adds an element. Each is pushed once.
    Push(i64),
    /// A blocking pop.
    Pop,
    /// A blocking move of one element to a second queue.
    Move,
    /// Reads both queues.
    Look,
}

/// The reply to a queue operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The push succeeded.
    Pushed,
    /// The popped or moved element; `None` on timeout.
    Given(Option<i64>),
    /// The content of both queues.
    Left {
        /// The elements in the source queue.
        waiting: Vec<i64>,
        /// The elements in the destination queue.
        moved: Vec<i64>,
    },
}

/// A queue call and its outcome.
pub type QueueOperation = Operation<Call, Reply>;

/// Checks each queue. Its final read must follow all other calls.
pub fn check(history: &[QueueOperation]) -> Verdict {
    let mut keys: BTreeMap<&str, Vec<&QueueOperation>> = BTreeMap::new();
    for operation in history {
        keys.entry(&operation.key).or_default().push(operation);
    }
    let check = |(key, operations): (&str, Vec<&QueueOperation>)| {
        check_queue(&operations).map_err(|why| format!("{key}: {why}"))
    };
    keys.into_iter().try_for_each(check).into()
}

fn check_queue(operations: &[&QueueOperation]) -> Result<(), String> {
    let last = operations.iter().max_by_key(|operation| operation.invoked);
    let Some(Reply::Left { waiting, moved }) = last.and_then(|last| last.reply()) else {
        return Err("nobody has looked at what is left".to_owned());
    };
    let mut places: BTreeMap<i64, String> = BTreeMap::new();
    let mut is_at = |element: i64, place: String| match places.insert(element, place.clone()) {
        Some(other) => Err(format!("{element} is in two places:\n  {other}\n  {place}")),
        None => Ok(()),
    };
    waiting.iter().try_for_each(|element| is_at(*element, "still in the queue".to_owned()))?;
    moved.iter().try_for_each(|element| is_at(*element, "where it was moved to".to_owned()))?;
    let (mut pushed, mut perhaps, mut lost_pops) = (BTreeMap::new(), BTreeSet::new(), 0);
    for operation in operations {
        match (operation.call, operation.reply()) {
            (Call::Push(element), Some(_)) => drop(pushed.insert(element, operation)),
            (Call::Push(element), None) if operation.may_be_done() => drop(perhaps.insert(element)),
            (Call::Pop, Some(Reply::Given(Some(element)))) => is_at(*element, operation.line())?,
            (Call::Move, Some(Reply::Given(Some(element)))) if !moved.contains(element) => {
                return Err(format!("it was not moved: {}", operation.line()));
            }
            (Call::Pop, None) if operation.may_be_done() => lost_pops += 1,
            _ => {}
        }
    }
    if let Some((element, place)) =
        places.iter().find(|(element, _)| !pushed.contains_key(element) && !perhaps.contains(element))
    {
        return Err(format!("nobody has pushed {element}: {place}"));
    }
    let lost: Vec<_> = pushed.iter().filter(|(element, _)| !places.contains_key(element)).collect();
    match lost.first() {
        // Each pop with an unknown outcome can account for one missing element.
        Some((_, push)) if lost.len() > lost_pops => {
            Err(format!("{} lost, by {lost_pops} pops without an answer: {}", lost.len(), push.line()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::history::Outcome;

    fn history(calls: &[(Call, Outcome<Reply>)]) -> Vec<QueueOperation> {
        let operation = |(at, (call, outcome)): (usize, &(Call, Outcome<Reply>))| Operation {
            client: 1,
            node: 0,
            key: "k".to_owned(),
            call: *call,
            invoked: Duration::from_secs(at as u64),
            completed: Duration::from_secs(at as u64),
            outcome: outcome.clone(),
        };
        calls.iter().enumerate().map(operation).collect()
    }

    #[test]
    fn duplicated_and_lost_elements_are_detected() {
        let push = |element| (Call::Push(element), Outcome::Ok(Reply::Pushed));
        let given = |call, element| (call, Outcome::Ok(Reply::Given(Some(element))));
        let left = |waiting: &[i64], moved: &[i64]| {
            let (waiting, moved) = (waiting.to_vec(), moved.to_vec());
            (Call::Look, Outcome::Ok(Reply::Left { waiting, moved }))
        };
        let in_vain = (Call::Pop, Outcome::Ok(Reply::Given(None)));
        let holds = [
            vec![
                push(1),
                push(2),
                push(3),
                given(Call::Pop, 1),
                given(Call::Move, 2),
                in_vain,
                left(&[3], &[2]),
            ],
            vec![push(1), (Call::Pop, Outcome::Unknown), left(&[], &[])],
            vec![(Call::Push(1), Outcome::Unknown), given(Call::Pop, 1), left(&[], &[])],
            vec![push(1), (Call::Move, Outcome::Unknown), left(&[], &[1])],
        ];
        for calls in holds {
            assert_eq!(check(&history(&calls)), Verdict::Holds, "{calls:?}");
        }
        let broken = [
            vec![push(1), given(Call::Pop, 1), given(Call::Pop, 1), left(&[], &[])],
            vec![push(1), given(Call::Pop, 1), left(&[1], &[])],
            vec![push(1), given(Call::Move, 1), left(&[1], &[])],
            vec![push(1), left(&[], &[])],
            vec![push(1), (Call::Pop, Outcome::Fail), left(&[], &[])],
            vec![push(1), (Call::Move, Outcome::Unknown), left(&[], &[])],
            vec![given(Call::Pop, 1), left(&[], &[])],
            vec![push(1), given(Call::Pop, 1)],
        ];
        for calls in broken {
            assert_ne!(check(&history(&calls)), Verdict::Holds, "{calls:?}");
        }
    }
}
