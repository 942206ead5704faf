//! Commands that are repeated until they are answered are done once, and their answer is that of the one time.
//!
//! They work on groups of a counter, a queue and a slot. Every command has been answered in the end, so all that was done
//! is known: the counter's answers have no gap, and whatever was put into the queue or the slot was answered to one
//! taker or is still there. A slot is a queue for one: who puts something in takes out what was there. For queues whose
//! elements are all different this and three more rules find nearly all that no order explains (T. Henzinger, A. Sezgin,
//! V. Vafeiadis, "Aspect-Oriented Linearizability Proofs", 2013).

use std::collections::BTreeMap;

use super::{Verdict, in_real_time};
use crate::history::Operation;

/// One of the things that a command does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// INCR of the counter; answers the value.
    Incr,
    /// RPUSH to the queue; answers the length.
    Push(i64),
    /// LPOP from the queue; answers the element, or nothing.
    Pop,
    /// GETSET of the slot; answers what was there.
    Swap(i64),
    /// GETDEL of the slot; answers what was there.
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

/// How several things are done as one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// It is one command.
    Alone,
    /// By EVAL.
    Script,
    /// By EXEC.
    Transaction,
}

/// A command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// How it is done.
    pub form: Form,
    /// What it does.
    pub steps: Vec<Step>,
}

/// A command, from when it was sent first until it was answered. Its key is the group; the reply has an answer for each
/// step.
pub type OnceOperation = Operation<Call, Vec<Vec<i64>>>;

/// Checks each group. Everything in it must have been read behind all commands.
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
    /// What the counter was when it was read.
    counter: Option<i64>,
    queue: Passages<'a>,
    slot: Passages<'a>,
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

/// What went through a queue.
#[derive(Default)]
struct Passages<'a> {
    put: BTreeMap<i64, &'a OnceOperation>,
    taken: BTreeMap<i64, &'a OnceOperation>,
    /// Who was answered that there is nothing.
    in_vain: Vec<&'a OnceOperation>,
    /// What is there in the end.
    left: Option<Vec<i64>>,
}

impl<'a> Passages<'a> {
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
        self.check_in_vain()
    }

    /// What was surely put in first is not taken out surely later.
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

    /// Who was answered that there is nothing was told the truth.
    fn check_in_vain(&self) -> Result<(), String> {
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

    /// Whether a history holds, at whose end a group is like this.
    fn holds(history: &[OnceOperation], counter: i64, queue: &[i64], slot: &[i64]) -> bool {
        let look = op(1000, 1001, &[(Counter, &[counter]), (Queue, queue), (Slot, slot)]);
        check(&[history, &[look]].concat()) == Verdict::Holds
    }

    #[test]
    fn answers_of_increments_have_no_gap_and_none_comes_twice() {
        let incr = |at, value| op(at, at + 1, &[(Incr, &[value])]);
        assert!(holds(&[incr(0, 1), incr(2, 2)], 2, &[], &[]));
        assert!(!holds(&[incr(0, 1), incr(2, 2)], 3, &[], &[]), "done twice");
        assert!(!holds(&[incr(0, 1), incr(2, 3)], 3, &[], &[]), "done twice, and answered the second");
        assert!(!holds(&[incr(0, 1), incr(2, 1)], 1, &[], &[]), "another one's answer");
        assert!(!holds(&[incr(0, 2), incr(2, 1)], 2, &[], &[]), "an answer from the future");
    }

    #[test]
    fn what_is_taken_out_was_answered_to_one() {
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
    fn a_slot_gives_back_what_was_put_in_once() {
        let swap = |at, element, reply| op(at, at + 1, &[(Swap(element), reply)]);
        let take = |at, reply| op(at, at + 1, &[(Take, reply)]);
        assert!(holds(&[swap(0, 1, &[]), swap(2, 2, &[1]), take(4, &[2])], 0, &[], &[]));
        assert!(holds(&[swap(0, 1, &[]), swap(2, 2, &[1])], 0, &[], &[2]));
        assert!(!holds(&[swap(0, 1, &[]), swap(2, 2, &[])], 0, &[], &[2]), "one is lost");
        assert!(!holds(&[swap(0, 1, &[1])], 0, &[], &[1]), "done twice, and answered the second");
        assert!(!holds(&[swap(0, 1, &[]), take(2, &[])], 0, &[], &[]), "done twice, and answered the second");
    }

    #[test]
    fn what_was_never_answered_is_no_pass() {
        let mut unanswered = op(0, 1, &[(Incr, &[1])]);
        unanswered.outcome = Outcome::Unknown;
        assert!(!holds(&[unanswered], 1, &[], &[]));
        assert_ne!(check(&[op(0, 1, &[(Push(1), &[1])])]), Verdict::Holds, "nobody has looked at the end");
    }
}
