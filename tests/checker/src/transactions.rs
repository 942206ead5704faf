//! Strict serializability of transactions on lists, in the manner of Elle (K. Kingsbury, P. Alvaro, "Elle: Inferring
//! Isolation Anomalies from Experimental Observations", 2020).
//!
//! Each element is appended by one transaction, so reading a list reveals the order of the earlier appends. That gives
//! each transaction's direct predecessor and successor on each of its lists. A transaction also precedes all that start
//! after it completes. If these dependencies form a cycle, no serial order explains the replies. The shortest cycle is
//! classified in Adya's terms, by its number of anti-dependency edges.
//!
//! Each transaction stays within one group of lists, and groups are checked independently. This suffices because each
//! group is one object and linearizability is a local property (Herlihy and Wing, 1990, theorem 1).

use std::collections::{BTreeMap, HashMap};

use super::{Verdict, cycle};
use crate::history::{Operation, Outcome};

/// What a transaction does to one list of its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Appends an element; returns the length.
    Append(usize, i64),
    /// Reads the whole list.
    Read(usize),
}

/// A transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The number of leading steps that read watched lists before `MULTI`.
    pub watched: usize,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

/// The reply to a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The transaction was applied. Holds a length or the list's elements for each step.
    Done(Vec<Vec<i64>>),
    /// The transaction was aborted because a watched list changed. It is timed from `WATCH`, all others from `EXEC`.
    Changed,
}

/// A transaction and its outcome. The key is the group.
pub type TransactionOperation = Operation<Call, Reply>;

/// Checks each group. All of its lists must have been read after all appends.
pub fn check(history: &[TransactionOperation]) -> Verdict {
    let mut groups: BTreeMap<&str, Vec<&TransactionOperation>> = BTreeMap::new();
    for operation in history {
        groups.entry(&operation.key).or_default().push(operation);
    }
    let check = |(key, operations)| {
        let checked = Group::new(operations).and_then(|group| group.check());
        checked.map_err(|why| format!("{key}: {why}"))
    };
    groups.into_iter().try_for_each(check).into()
}

/// Why one transaction came before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Edge {
    /// Write-write: the first one's element directly precedes the second one's.
    Append,
    /// Write-read: the second read the first one's element.
    Read,
    /// Anti-dependency: the first read the list just before the second one's append.
    Overtaken,
    /// Real time: the first completed before the second started.
    Time,
}

/// A list's length before a transaction, and the number of elements that the transaction added.
#[derive(Clone, Copy, Debug, Default)]
struct Span {
    before: Option<usize>,
    added: usize,
}

impl Span {
    /// Whether observing this length is consistent with the transaction's earlier steps running in isolation.
    fn meets(&mut self, length: usize) -> bool {
        let Some(before) = length.checked_sub(self.added) else { return false };
        *self.before.get_or_insert(before) == before
    }
}

struct Group<'a> {
    operations: Vec<&'a TransactionOperation>,
    /// The longest read of each list.
    lists: HashMap<usize, &'a [i64]>,
    /// Each element's position in its list.
    places: HashMap<i64, usize>,
    /// The transaction that appended, or tried to append, each element.
    writers: HashMap<i64, usize>,
}

impl<'a> Group<'a> {
    fn new(operations: Vec<&'a TransactionOperation>) -> Result<Self, String> {
        let mut writers = HashMap::new();
        let mut lists: HashMap<usize, &[i64]> = HashMap::new();
        for (number, operation) in operations.iter().enumerate() {
            let replies = match operation.reply() {
                Some(Reply::Done(replies)) => &replies[..],
                _ => &[],
            };
            for (place, step) in operation.call.steps.iter().enumerate() {
                match (step, replies.get(place)) {
                    (Step::Append(_, element), _) => {
                        writers.insert(*element, number);
                    }
                    (Step::Read(list), Some(read)) => {
                        let longest = lists.entry(*list).or_default();
                        *longest = if read.len() > longest.len() { read } else { longest };
                    }
                    (Step::Read(_), None) => {}
                }
            }
        }
        let mut places = HashMap::new();
        for list in lists.values() {
            for (place, element) in list.iter().enumerate() {
                if !writers.contains_key(element) {
                    return Err(format!("{element} is there and was appended by nobody"));
                }
                if places.insert(*element, place).is_some() {
                    return Err(format!("{element} is there twice"));
                }
            }
        }
        Ok(Self { operations, lists, places, writers })
    }

    fn check(&self) -> Result<(), String> {
        let mut edges = vec![Vec::new(); self.operations.len()];
        let mut done = Vec::new();
        for (number, operation) in self.operations.iter().enumerate() {
            let spans = self.spans(operation).map_err(|why| format!("{why}:\n  {}", operation.line()))?;
            if let Some(spans) = spans {
                spans.iter().for_each(|(list, span)| self.connect(number, *list, *span, &mut edges));
                done.push(number);
            }
        }
        for number in &done {
            let operation = self.operations[*number];
            let later = done.iter().filter(|other| operation.completed < self.operations[**other].invoked);
            if operation.reply().is_some() {
                edges[*number].extend(later.map(|other| (*other, Edge::Time)));
            }
        }
        let circle = cycle::shortest(&edges);
        if circle.is_empty() { Ok(()) } else { Err(self.tell(&circle)) }
    }

    /// A transaction's span on each list; `None` if it was not applied.
    fn spans(&self, operation: &TransactionOperation) -> Result<Option<HashMap<usize, Span>>, String> {
        let steps = &operation.call.steps;
        let appended = steps.iter().filter_map(|step| match step {
            Step::Append(_, element) => Some(self.places.contains_key(element)),
            Step::Read(_) => None,
        });
        let appended: Vec<bool> = appended.collect();
        let (is_whole, is_none) = (appended.iter().all(|is| *is), !appended.contains(&true));
        let replies = match &operation.outcome {
            Outcome::Ok(Reply::Done(_)) if !is_whole => return Err("was acknowledged and is gone".to_owned()),
            Outcome::Ok(Reply::Done(replies)) => Some(replies),
            Outcome::Unknown if !is_whole && !is_none => return Err("half of it is there".to_owned()),
            Outcome::Unknown if is_none => return Ok(None),
            Outcome::Unknown => None,
            _ if !is_none => return Err("was refused and is there".to_owned()),
            Outcome::Ok(Reply::Changed) => return self.check_change(operation).map(|()| None),
            Outcome::Fail => return Ok(None),
        };
        let mut spans: HashMap<usize, Span> = HashMap::new();
        for (place, step) in steps.iter().enumerate() {
            self.follow(step, replies.map(|replies| &replies[place][..]), &mut spans)?;
        }
        Ok(Some(spans))
    }

    /// Checks one step of an applied transaction and updates its spans.
    fn follow(
        &self,
        step: &Step,
        reply: Option<&[i64]>,
        spans: &mut HashMap<usize, Span>,
    ) -> Result<(), String> {
        match (step, reply) {
            (Step::Append(list, element), reply) => {
                let (span, place) = (spans.entry(*list).or_default(), self.places[element]);
                if !span.meets(place) {
                    return Err(format!("somebody came between its steps, before {element}"));
                }
                span.added += 1;
                if reply.is_some_and(|reply| reply != [place as i64 + 1]) {
                    return Err(format!("{element} stands at {place}, which is not what was answered"));
                }
            }
            (Step::Read(list), Some(read)) => {
                if !self.has_begun_with(*list, read) {
                    return Err(format!("list {list} never was {read:?}"));
                }
                if !spans.entry(*list).or_default().meets(read.len()) {
                    return Err(format!("two of its steps met list {list} at different times"));
                }
            }
            (Step::Read(_), None) => {}
        }
        Ok(())
    }

    fn has_begun_with(&self, list: usize, read: &[i64]) -> bool {
        self.lists.get(&list).is_some_and(|list| list.starts_with(read))
    }

    /// Checks that a `WATCH` abort is explained by a concurrent append to a watched list.
    fn check_change(&self, operation: &TransactionOperation) -> Result<(), String> {
        let is_beside = |element: &i64| {
            let writer = self.operations[self.writers[element]];
            writer.invoked < operation.completed
                && (writer.reply().is_none() || operation.invoked < writer.completed)
        };
        let has_changed = operation.call.steps[..operation.call.watched].iter().any(|step| {
            let (Step::Read(list) | Step::Append(list, _)) = step;
            self.lists.get(list).is_some_and(|list| list.iter().any(is_beside))
        });
        if has_changed { Ok(()) } else { Err("nobody has changed what it has watched".to_owned()) }
    }

    /// Adds the edges from a transaction's direct predecessor on a list and to its direct successor.
    fn connect(&self, number: usize, list: usize, span: Span, edges: &mut cycle::Edges<Edge>) {
        let (Some(elements), Some(before)) = (self.lists.get(&list), span.before) else { return };
        let (to, from) =
            if span.added > 0 { (Edge::Append, Edge::Append) } else { (Edge::Read, Edge::Overtaken) };
        if let Some(last) = before.checked_sub(1).and_then(|last| elements.get(last)) {
            edges[self.writers[last]].push((number, to));
        }
        if let Some(next) = elements.get(before + span.added) {
            edges[number].push((self.writers[next], from));
        }
    }

    fn tell(&self, circle: &[(usize, Edge)]) -> String {
        let count = |edge| circle.iter().filter(|(_, other)| *other == edge).count();
        let name = match (count(Edge::Overtaken), count(Edge::Read)) {
            (0, 0) => "G0",
            (0, _) => "G1c",
            (1, _) => "G-single",
            _ => "G2",
        };
        let time = if count(Edge::Time) > 0 { " in real time" } else { "" };
        let line = |(number, edge): &(usize, Edge)| {
            format!("\n  {}\n    came before the next by {edge:?}", self.operations[*number].line())
        };
        let lines: String = circle.iter().map(line).collect();
        format!(
            "not serialisable, {name}{time}. Each came before the next, and the last before the first:{lines}"
        )
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::Step::{Append, Read};
    use super::*;

    fn op(from: u64, to: u64, steps: &[Step], outcome: Outcome<Reply>) -> TransactionOperation {
        let (invoked, completed) = (Duration::from_millis(from), Duration::from_millis(to));
        let call = Call { watched: 0, steps: steps.to_vec() };
        Operation { client: 1, node: 0, key: "k".to_owned(), call, invoked, completed, outcome }
    }

    fn done(from: u64, to: u64, steps: &[Step], replies: &[&[i64]]) -> TransactionOperation {
        op(from, to, steps, Outcome::Ok(Reply::Done(replies.iter().map(|reply| reply.to_vec()).collect())))
    }

    /// The checker's complaint, or an empty string, for a history followed by a final read of lists 0 and 1.
    fn wrong(history: &[TransactionOperation], last: [&[i64]; 2]) -> String {
        let mut history = history.to_vec();
        history.push(done(1000, 1001, &[Read(0), Read(1)], &last));
        match check(&history) {
            Verdict::Holds => String::new(),
            Verdict::Broken(why) | Verdict::Unknown(why) => why,
        }
    }

    #[test]
    fn a_partially_visible_transaction_is_detected() {
        let write = done(0, 9, &[Append(0, 1), Append(1, 2)], &[&[1], &[1]]);
        let read = |first: &[i64], second: &[i64]| {
            let read = done(0, 9, &[Read(0), Read(1)], &[first, second]);
            wrong(&[write.clone(), read], [&[1], &[2]])
        };
        assert_eq!(read(&[], &[]), "");
        assert_eq!(read(&[1], &[2]), "");
        assert!(read(&[1], &[]).contains("G-single."));
        assert!(read(&[], &[2]).contains("G-single."));
        let twice = done(0, 9, &[Append(0, 1), Append(0, 2)], &[&[1], &[2]]);
        let between = done(0, 9, &[Read(0)], &[&[1]]);
        assert!(wrong(&[twice, between], [&[1, 2], &[]]).contains("G-single."));
    }

    #[test]
    fn acknowledged_transactions_are_fully_applied_and_rejected_ones_are_not() {
        let steps = [Append(0, 1), Append(1, 2)];
        let acknowledged = [done(0, 9, &steps, &[&[1], &[1]])];
        assert_eq!(wrong(&acknowledged, [&[1], &[2]]), "");
        assert!(wrong(&acknowledged, [&[1], &[]]).contains("is gone"));
        assert!(wrong(&acknowledged, [&[1, 1], &[2]]).contains("twice"));
        assert!(wrong(&acknowledged, [&[1, 7], &[2]]).contains("by nobody"));
        let unknown = [op(0, 9, &steps, Outcome::Unknown)];
        assert_eq!(wrong(&unknown, [&[1], &[2]]), "");
        assert_eq!(wrong(&unknown, [&[], &[]]), "");
        assert!(wrong(&unknown, [&[1], &[]]).contains("half of it"));
        let refused = [op(0, 9, &steps, Outcome::Fail)];
        assert_eq!(wrong(&refused, [&[], &[]]), "");
        assert!(wrong(&refused, [&[1], &[2]]).contains("was refused"));
    }

    #[test]
    fn write_skew_and_stale_reads_are_detected() {
        let skew = |read, write, reply| done(0, 9, &[Read(read), Append(write, write as i64)], reply);
        let blind = [skew(0, 1, &[&[], &[1]]), skew(1, 0, &[&[], &[1]])];
        assert!(wrong(&blind, [&[0], &[1]]).contains("G2."));
        let seen = [skew(0, 1, &[&[], &[1]]), skew(1, 0, &[&[1], &[1]])];
        assert_eq!(wrong(&seen, [&[0], &[1]]), "");
        let write = done(0, 1, &[Append(0, 1)], &[&[1]]);
        let late = [write.clone(), done(2, 3, &[Read(0)], &[&[]])];
        assert!(wrong(&late, [&[1], &[]]).contains("G-single in real time"));
        let beside = [write, done(1, 3, &[Read(0)], &[&[]])];
        assert_eq!(wrong(&beside, [&[1], &[]]), "");
    }

    #[test]
    fn interleaved_transaction_steps_are_detected() {
        let twice = done(0, 9, &[Append(0, 1), Append(0, 2)], &[&[1], &[3]]);
        let other = done(0, 9, &[Append(0, 3)], &[&[2]]);
        assert!(wrong(&[twice, other.clone()], [&[1, 3, 2], &[]]).contains("came between"));
        let reads = done(0, 9, &[Read(0), Read(0)], &[&[], &[3]]);
        let other = done(0, 9, &[Append(0, 3)], &[&[1]]);
        assert!(wrong(&[reads, other], [&[3], &[]]).contains("at different times"));
        let blind = done(0, 9, &[Append(0, 3), Read(0)], &[&[1], &[]]);
        assert!(wrong(&[blind], [&[3], &[]]).contains("at different times"));
    }

    #[test]
    fn a_watch_abort_requires_a_concurrent_write() {
        let changed = |from, to| {
            let mut changed = op(from, to, &[Read(0), Append(1, 1)], Outcome::Ok(Reply::Changed));
            changed.call.watched = 1;
            changed
        };
        let other = done(5, 6, &[Append(0, 2)], &[&[1]]);
        assert_eq!(wrong(&[changed(3, 7), other.clone()], [&[2], &[]]), "");
        for (from, to) in [(3, 4), (7, 9)] {
            assert!(wrong(&[changed(from, to), other.clone()], [&[2], &[]]).contains("nobody has changed"));
        }
        assert!(wrong(&[changed(3, 7)], [&[], &[]]).contains("nobody has changed"));
    }

    /// A bug injected into the simulated store.
    #[derive(Clone, Copy, PartialEq)]
    enum Flaw {
        None,
        /// Each step takes effect at an instant of its own.
        Torn,
        /// Read-only transactions see stale data.
        Old,
    }

    const LISTS: usize = 3;

    fn steps(rng: &mut StdRng, number: i64) -> Vec<Step> {
        let reads = rng.random_bool(0.3);
        let step = |place| match rng.random_range(0..LISTS) {
            list if reads || place > 0 && rng.random_bool(0.5) => Read(list),
            list => Append(list, number * 10 + place),
        };
        (0..3).map(step).collect()
    }

    /// Generates a history from a store with this flaw, including a final read.
    fn simulate(seed: u64, flaw: Flaw) -> Vec<TransactionOperation> {
        let mut rng = StdRng::seed_from_u64(seed);
        let (mut history, mut instants, mut free) = (Vec::new(), Vec::new(), [0u64; 5]);
        for number in 0..150 {
            let client = rng.random_range(0..free.len());
            let from = free[client] + rng.random_range(0..4);
            let to = from + rng.random_range(2..20);
            free[client] = to + 1;
            let steps = steps(&mut rng, number as i64);
            let is_old = flaw == Flaw::Old && !steps.iter().any(|step| matches!(step, Append(..)));
            let instant = rng.random_range(from..=to).saturating_sub(if is_old { 25 } else { 0 });
            for place in 0..steps.len() {
                let at = if flaw == Flaw::Torn { rng.random_range(from..=to) } else { instant };
                instants.push((at, number, place));
            }
            let outcome = match rng.random_range(0..20) {
                0 => Outcome::Fail,
                1 => Outcome::Unknown,
                _ => Outcome::Ok(Reply::Done(vec![Vec::new(); steps.len()])),
            };
            history.push(op(from, to, &steps, outcome));
        }
        instants.sort_unstable();
        let lists = run(&mut history, &instants);
        let all: Vec<Step> = (0..LISTS).map(Read).collect();
        history.push(op(10_000, 10_001, &all, Outcome::Ok(Reply::Done(lists))));
        history
    }

    /// Executes the steps in order and fills in their replies. Returns the final lists.
    fn run(history: &mut [TransactionOperation], instants: &[(u64, usize, usize)]) -> Vec<Vec<i64>> {
        let mut lists = vec![Vec::new(); LISTS];
        for (_, number, place) in instants {
            let operation = &mut history[*number];
            // Half of the transactions with an unknown outcome are applied.
            if operation.outcome == Outcome::Fail || operation.reply().is_none() && number % 2 == 0 {
                continue;
            }
            let reply = match operation.call.steps[*place] {
                Append(list, element) => {
                    lists[list].push(element);
                    vec![lists[list].len() as i64]
                }
                Read(list) => lists[list].clone(),
            };
            if let Outcome::Ok(Reply::Done(replies)) = &mut operation.outcome {
                replies[*place] = reply;
            }
        }
        lists
    }

    #[test]
    fn histories_of_a_serial_store_pass() {
        for seed in 0..300 {
            assert_eq!(check(&simulate(seed, Flaw::None)), Verdict::Holds, "seed {seed}");
        }
    }

    #[test]
    fn histories_with_torn_transactions_or_stale_reads_fail() {
        let found = |flaw| (0..100).filter(|seed| check(&simulate(*seed, flaw)) != Verdict::Holds).count();
        assert!(found(Flaw::Torn) > 95, "{}", found(Flaw::Torn));
        assert!(found(Flaw::Old) > 95, "{}", found(Flaw::Old));
    }
}
