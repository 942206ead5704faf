//! Checks that a command retried until it gets a reply is applied once, and returns the reply of that execution.
//!
//! Commands operate on groups of a counter, a queue and a slot. Every command eventually has a reply, so all effects
//! are known: the counter's replies have no gaps, and each element added to the queue or slot was returned to exactly
//! one client or is still there. A slot is a one-element queue in which adding removes the previous element. For queues
//! of distinct elements, this and three further rules detect nearly all non-linearizable histories (T. Henzinger, A.
//! Sezgin, V. Vafeiadis, "Aspect-Oriented Linearizability Proofs", 2013).

use std::collections::BTreeMap;

use super::{Verdict, in_real_time};
use crate::history::Operation;

/// One operation within a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// INCR of the counter; returns the value.
    Incr,
    /// RPUSH to the queue; returns the length.
    Push(i64),
    /// LPOP from the queue; returns the element, if any.
    Pop,
    /// GETSET of the slot; returns the previous value.
    Swap(i64),
    /// GETDEL of the slot; returns the previous value.
    Take,
    /// GET of the counter.
    Counter,
    /// LRANGE of the queue.
    Queue,
    /// GET of the slot.
    Slot,
}

impl Step {
    /// The command for this step in a group, as words separated by spaces.
    pub fn command(self, group: &str) -> String {
        match self {
            Self::Incr => format!("INCR {group}:counter"),
            Self::Push(element) => format!("RPUSH {group}:queue {element}"),
            Self::Pop => format!("LPOP {group}:queue"),
            Self::Swap(element) => format!("GETSET {group}:slot {element}"),
            Self::Take => format!("GETDEL {group}:slot"),
            Self::Counter => format!("GET {group}:counter"),
            Self::Queue => format!("LRANGE {group}:queue 0 -1"),
            Self::Slot => format!("GET {group}:slot"),
        }
    }
}

/// How a call's steps are executed atomically.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// As a single command.
    Alone,
    /// By EVAL.
    Script,
    /// By EXEC.
    Transaction,
}

/// A command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// How the steps are executed.
    pub form: Form,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

/// A call, from its first attempt until its reply. The key is the group, and the reply has one result per step.
pub type OnceOperation = Operation<Call, Vec<Vec<i64>>>;

/// Checks each group. Its counter, queue and slot must have been read after all writes.
pub fn check(history: &[OnceOperation]) -> Verdict {
    let mut groups: BTreeMap<&str, Group<'_>> = BTreeMap::new();
    for operation in history {
        let group = groups.entry(&operation.key).or_default();
        if let Err(why) = group.add(operation) {
            return Verdict::Broken(format!("{}: {why}:\n  {}", operation.key, operation.line()));
        }
    }
    let check = |(key, group): (&str, Group<'_>)| group.check().map_err(|why| format!("{key}: {why}"));
    groups.into_iter().try_for_each(check).into()
}

#[derive(Default)]
struct Group<'a> {
    increments: Vec<(i64, &'a OnceOperation)>,
    /// The counter's final value.
    counter: Option<i64>,
    queue: QueueHistory<'a>,
    slot: QueueHistory<'a>,
}

impl<'a> Group<'a> {
    fn add(&mut self, operation: &'a OnceOperation) -> Result<(), String> {
        let replies = operation.reply().ok_or("was never answered")?;
        for (step, reply) in operation.call.steps.iter().zip(replies) {
            match step {
                Step::Incr => self.increments.extend(reply.iter().map(|value| (*value, operation))),
                Step::Push(element) => self.queue.put(*element, operation)?,
                Step::Pop => self.queue.take(reply, operation)?,
                Step::Swap(element) => {
                    self.slot.put(*element, operation)?;
                    self.slot.take(reply, operation)?;
                }
                Step::Take => self.slot.take(reply, operation)?,
                Step::Counter => {
                    let value = reply.first().copied().unwrap_or(0);
                    if *self.counter.get_or_insert(value) != value {
                        return Err("the counter is another on another node".to_owned());
                    }
                }
                Step::Queue => self.queue.see(reply)?,
                Step::Slot => self.slot.see(reply)?,
            }
        }
        Ok(())
    }

    fn check(mut self) -> Result<(), String> {
        self.increments.sort_by_key(|(value, _)| *value);
        let wrong = self.increments.iter().zip(1..).find(|((value, _), expected)| value != expected);
        if let Some(((_, operation), expected)) = wrong {
            return Err(format!(
                "no increment, or a second one, was answered {expected}: {}",
                operation.line()
            ));
        }
        if self.counter != Some(self.increments.len() as i64) {
            return Err(format!("{:?} after {} increments", self.counter, self.increments.len()));
        }
        in_real_time(self.increments.into_iter())?;
        self.queue.check().map_err(|why| format!("queue: {why}"))?;
        self.slot.check().map_err(|why| format!("slot: {why}"))
    }
}

/// The pushes and pops of one queue.
#[derive(Default)]
struct QueueHistory<'a> {
    put: BTreeMap<i64, &'a OnceOperation>,
    taken: BTreeMap<i64, &'a OnceOperation>,
    /// The pops that found the queue empty.
    in_vain: Vec<&'a OnceOperation>,
    /// The queue's final content.
    left: Option<Vec<i64>>,
}

impl<'a> QueueHistory<'a> {
    fn put(&mut self, element: i64, by: &'a OnceOperation) -> Result<(), String> {
        self.put.insert(element, by).map_or(Ok(()), |_| Err(format!("{element} was put in by two")))
    }

    fn take(&mut self, reply: &[i64], by: &'a OnceOperation) -> Result<(), String> {
        let Some(element) = reply.first() else {
            self.in_vain.push(by);
            return Ok(());
        };
        let other = self.taken.insert(*element, by);
        other.map_or(Ok(()), |other| Err(format!("{element} was taken out before by\n  {}", other.line())))
    }

    fn see(&mut self, reply: &[i64]) -> Result<(), String> {
        let is_same = self.left.get_or_insert_with(|| reply.to_vec()) == reply;
        if is_same { Ok(()) } else { Err(format!("{:?} on another node", self.left)) }
    }

    fn check(&self) -> Result<(), String> {
        let left = self.left.as_ref().ok_or("nobody has looked at what is left")?;
        for element in self.taken.keys().chain(left) {
            if !self.put.contains_key(element) {
                return Err(format!("{element} was put in by nobody"));
            }
        }
        for (element, by) in &self.put {
            let (taken, left) =
                (self.taken.get(element), left.iter().filter(|other| *other == element).count());
            match (taken, left) {
                (None, 0) => {
                    return Err(format!("{element} is gone, and nobody was given it: {}", by.line()));
                }
                (Some(taken), 0) if taken.completed < by.invoked => {
                    return Err(format!("{element} was taken before it was put in:\n  {}", by.line()));
                }
                (Some(_), 0) | (None, 1) => {}
                _ => return Err(format!("{element} is there, and was taken or put in twice: {}", by.line())),
            }
        }
        self.check_order()?;
        self.check_empty_pops()
    }

    /// Checks FIFO order: an element pushed strictly before another is not popped strictly after it.
    fn check_order(&self) -> Result<(), String> {
        for (element, put) in &self.put {
            let taken = self.taken.get(element);
            let overtakes =
                |other: &&&OnceOperation| taken.is_none_or(|taken| other.completed < taken.invoked);
            let later = self.put.iter().filter(|(_, other)| put.completed < other.invoked);
            let mut later = later.filter_map(|(other, _)| self.taken.get(other));
            if let Some(other) = later.find(|other| overtakes(other)) {
                return Err(format!("{element} was overtaken by what came later:\n  {}", other.line()));
            }
        }
        Ok(())
    }

    /// Checks that no element was in the queue throughout a pop that returned nothing.
    fn check_empty_pops(&self) -> Result<(), String> {
        for operation in &self.in_vain {
            let was_there = |(element, put): &(&i64, &&OnceOperation)| {
                let is_later = |taken: &&OnceOperation| operation.completed < taken.invoked;
                put.completed < operation.invoked && self.taken.get(element).is_none_or(is_later)
            };
            if let Some((element, _)) = self.put.iter().find(was_there) {
                return Err(format!("{element} was there: {}", operation.line()));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Step::{Counter, Incr, Pop, Push, Queue, Slot, Swap, Take};
    use super::*;
    use crate::history::Outcome;

    fn op(from: u64, to: u64, steps: &[(Step, &[i64])]) -> OnceOperation {
        let (invoked, completed) = (Duration::from_millis(from), Duration::from_millis(to));
        let call = Call { form: Form::Transaction, steps: steps.iter().map(|(step, _)| *step).collect() };
        let outcome = Outcome::Ok(steps.iter().map(|(_, reply)| reply.to_vec()).collect());
        Operation { client: 1, node: 0, key: "k".to_owned(), call, invoked, completed, outcome }
    }

    /// Whether a history passes, given the group's final state.
    fn holds(history: &[OnceOperation], counter: i64, queue: &[i64], slot: &[i64]) -> bool {
        let look = op(1000, 1001, &[(Counter, &[counter]), (Queue, queue), (Slot, slot)]);
        check(&[history, &[look]].concat()) == Verdict::Holds
    }

    #[test]
    fn increment_replies_have_no_gaps_or_duplicates() {
        let incr = |at, value| op(at, at + 1, &[(Incr, &[value])]);
        assert!(holds(&[incr(0, 1), incr(2, 2)], 2, &[], &[]));
        assert!(!holds(&[incr(0, 1), incr(2, 2)], 3, &[], &[]), "done twice");
        assert!(!holds(&[incr(0, 1), incr(2, 3)], 3, &[], &[]), "done twice, and answered the second");
        assert!(!holds(&[incr(0, 1), incr(2, 1)], 1, &[], &[]), "another one's answer");
        assert!(!holds(&[incr(0, 2), incr(2, 1)], 2, &[], &[]), "an answer from the future");
    }

    #[test]
    fn each_removed_element_is_returned_to_one_client() {
        let push = |at, element| op(at, at + 1, &[(Push(element), &[1])]);
        let pop = |at, reply| op(at, at + 1, &[(Pop, reply)]);
        let both = [push(0, 1), push(2, 2)];
        let with = |pops: &[OnceOperation], left| holds(&[&both, pops].concat(), 0, left, &[]);
        assert!(with(&[pop(4, &[1]), pop(6, &[2]), pop(8, &[])], &[]));
        assert!(with(&[pop(4, &[1])], &[2]));
        assert!(!with(&[pop(4, &[1])], &[]), "one is lost");
        assert!(!with(&[pop(4, &[1]), pop(6, &[1])], &[2]), "one was given to two");
        assert!(!with(&[pop(4, &[1])], &[1, 2]), "one was given away and is there");
        assert!(!with(&[], &[1, 2, 2]), "one was put in twice");
        assert!(!with(&[pop(4, &[2])], &[1]), "the second one came first");
        assert!(!with(&[pop(4, &[2]), pop(6, &[1])], &[]), "the second one came first");
        assert!(!with(&[pop(4, &[]), pop(6, &[1])], &[2]), "there was something");
        assert!(!with(&[pop(4, &[3])], &[1, 2]), "nobody's");
    }

    #[test]
    fn a_slot_returns_each_stored_value_once() {
        let swap = |at, element, reply| op(at, at + 1, &[(Swap(element), reply)]);
        let take = |at, reply| op(at, at + 1, &[(Take, reply)]);
        assert!(holds(&[swap(0, 1, &[]), swap(2, 2, &[1]), take(4, &[2])], 0, &[], &[]));
        assert!(holds(&[swap(0, 1, &[]), swap(2, 2, &[1])], 0, &[], &[2]));
        assert!(!holds(&[swap(0, 1, &[]), swap(2, 2, &[])], 0, &[], &[2]), "one is lost");
        assert!(!holds(&[swap(0, 1, &[1])], 0, &[], &[1]), "done twice, and answered the second");
        assert!(!holds(&[swap(0, 1, &[]), take(2, &[])], 0, &[], &[]), "done twice, and answered the second");
    }

    #[test]
    fn a_missing_reply_or_final_read_fails_the_check() {
        let mut unanswered = op(0, 1, &[(Incr, &[1])]);
        unanswered.outcome = Outcome::Unknown;
        assert!(!holds(&[unanswered], 1, &[], &[]));
        assert_ne!(check(&[op(0, 1, &[(Push(1), &[1])])]), Verdict::Holds, "nobody has looked at the end");
    }
}
