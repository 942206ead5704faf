//! The commands of a pipeline take effect in order and once, and each read sees exactly the writes before it.
//!
//! Each list has one client, which numbers its steps in the order in which it sends them, and appends those numbers. Only
//! a write with an unknown outcome may be missing or late.

use std::collections::BTreeMap;

use super::Verdict;
use crate::history::Operation;

/// A step of a pipeline, with its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    /// Appends the number this many times, atomically.
    Append(i64, usize),
    /// Reads the whole list.
    Read(i64),
}

/// A step and its outcome. The reply to a read is the list.
pub type PipelineOperation = Operation<Call, Vec<i64>>;

/// Checks each list. Its last operation must be a read that follows all others.
pub fn check(history: &[PipelineOperation]) -> Verdict {
    let mut lists: BTreeMap<&str, Vec<&PipelineOperation>> = BTreeMap::new();
    for operation in history {
        lists.entry(&operation.key).or_default().push(operation);
    }
    lists.values().try_for_each(|operations| check_list(operations)).into()
}

fn check_list(operations: &[&PipelineOperation]) -> Result<(), String> {
    let last = operations.last().filter(|last| matches!(last.call, Call::Read(_)));
    let last = last.and_then(|last| last.reply()).ok_or("a list was not read at the end")?;
    let appends = operations.iter().filter_map(|operation| match operation.call {
        Call::Append(number, times) => Some((number, (times, *operation))),
        Call::Read(_) => None,
    });
    let appends: BTreeMap<_, _> = appends.collect();
    for operation in operations {
        let (Call::Read(own), Some(list)) = (operation.call, operation.reply()) else { continue };
        let broken = |why: String| Err(format!("{why}: {}", operation.line()));
        if !last.starts_with(list) {
            return broken(format!("the list later became {last:?}"));
        }
        let (mut seen, mut acknowledged) = (Vec::new(), Vec::new());
        for run in list.chunk_by(PartialEq::eq) {
            let number = run[0];
            let Some((times, append)) = appends.get(&number).filter(|(_, append)| append.may_be_done())
            else {
                return broken(format!("{number} was rejected or never sent"));
            };
            if number > own {
                return broken(format!("{number} was sent after the read"));
            }
            if run.len() != *times || seen.contains(&number) {
                return broken(format!("{number} was applied in part or twice"));
            }
            seen.push(number);
            acknowledged.extend(append.reply().map(|_| number));
        }
        let earlier = appends.range(..own).filter(|(_, (_, append))| append.reply().is_some());
        if !earlier.map(|(number, _)| number).eq(&acknowledged) {
            return broken("an acknowledged write is missing or out of order".to_owned());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::history::Outcome;

    /// The verdict on what a read in the middle of a pipeline and the final read have returned.
    fn verdict(middle: &[i64], last: &[i64]) -> Verdict {
        let steps = [
            (Call::Append(1, 1), Outcome::Ok(Vec::new())),
            (Call::Append(2, 1), Outcome::Unknown),
            (Call::Append(3, 2), Outcome::Ok(Vec::new())),
            (Call::Read(4), Outcome::Ok(middle.to_vec())),
            (Call::Append(5, 1), Outcome::Fail),
            (Call::Append(6, 1), Outcome::Ok(Vec::new())),
            (Call::Read(i64::MAX), Outcome::Ok(last.to_vec())),
        ];
        let (invoked, completed) = (Duration::ZERO, Duration::ZERO);
        check(&steps.map(|(call, outcome)| Operation {
            client: 1,
            node: 0,
            key: "k".to_owned(),
            call,
            invoked,
            completed,
            outcome,
        }))
    }

    #[test]
    fn only_a_write_with_an_unknown_outcome_may_be_missing_or_late() {
        assert_eq!(verdict(&[1, 2, 3, 3], &[1, 2, 3, 3, 6]), Verdict::Holds);
        assert_eq!(verdict(&[1, 3, 3], &[1, 3, 3, 6]), Verdict::Holds);
        assert_eq!(verdict(&[1, 3, 3], &[1, 3, 3, 6, 2]), Verdict::Holds);
        let broken: [(&[i64], &[i64], &str); 7] = [
            (&[1], &[1, 3, 3, 6], "missing or out of order"),
            (&[3, 3, 1], &[3, 3, 1, 6], "missing or out of order"),
            (&[1, 3, 3, 6], &[1, 3, 3, 6], "sent after the read"),
            (&[1, 3], &[1, 3, 3, 6], "in part or twice"),
            (&[1, 2, 3, 3], &[1, 2, 3, 3, 6, 2], "in part or twice"),
            (&[1, 3, 3], &[1, 3, 3, 5, 6], "rejected"),
            (&[1, 2, 3, 3], &[1, 3, 3, 6], "later became"),
        ];
        for (middle, last, text) in broken {
            assert!(matches!(verdict(middle, last), Verdict::Broken(why) if why.contains(text)), "{text}");
        }
    }
}
