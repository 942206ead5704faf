//! Every data command must give a script of an old entry the reply, and cost it the work, that it did at first. Otherwise
//! the script would reach its limit at another point when it is replayed.

use adapter_api::Reply;
use adapter_api::keyspace::{KeyspaceMut, Point};
use adapter_api::version::PREVIOUS;
use adapter_memory::MemoryKeyspace;

use super::script_meter::Metered;
use crate::command::meter::{Budget, Limited};
use crate::command::write;
use crate::transcript::shown;

const RECORDED: &str = include_str!("released_costs.txt");
const VERSION: u16 = 6;
/// More than a page of members, and than the first read of a string.
const ELEMENTS: u32 = 1500;

/// Each step, with its work and the hash of its replies.
fn recorded() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = RECORDED.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split_once(" => ").unwrap())
}

/// Repeats each `<<text>>`, with the numbers of the elements in place of `{e}`.
fn expand(step: &str) -> String {
    let Some((before, rest)) = step.split_once("<<") else { return step.to_owned() };
    let (text, after) = rest.split_once(">>").unwrap();
    let copies: Vec<_> = (1..=ELEMENTS).map(|number| text.replace("{e}", &number.to_string())).collect();
    format!("{before}{}{}", copies.join(" "), expand(after))
}

/// The work of a step's commands, and a hash of their replies.
fn measure(keyspace: &mut MemoryKeyspace, step: &str) -> String {
    let (mut metered, mut replies) = (Metered::new(keyspace, VERSION), String::new());
    for call in expand(step).split(';').filter(|call| !call.is_empty()) {
        let words: Vec<_> = call.split_whitespace().map(str::as_bytes).collect();
        replies += &shown(&write(&mut metered, &words, 7).unwrap_or_else(Reply::from));
    }
    format!("{} {:x}", metered.work(), Point::of(replies.as_bytes()).0)
}

#[test]
fn commands_cost_and_answer_as_released() {
    let (mut keyspace, mut differences) = (MemoryKeyspace::new(1_000_000), String::new());
    keyspace.set_cluster_version(VERSION);
    for (step, released) in recorded() {
        let now = measure(&mut keyspace, step);
        if now != released {
            differences += &format!("{step} => {now}\n");
        }
    }
    assert!(differences.is_empty(), "\n{differences}");
}

#[test]
fn the_single_meter_gives_the_same_replies_and_charges_no_more_steps() {
    // Only the meters differ: some commands have changed since.
    let mut keyspaces = [(); 2].map(|()| {
        let mut keyspace = MemoryKeyspace::new(1_000_000);
        keyspace.set_cluster_version(PREVIOUS);
        keyspace
    });
    for (step, _) in recorded() {
        let [old, new] = &mut keyspaces;
        let (both, single) =
            (Budget::unlimited().meter(&[]), Budget::unlimited().meter(&[]).for_script(u64::MAX));
        for call in expand(step).split(';').filter(|call| !call.is_empty()) {
            let words: Vec<_> = call.split_whitespace().map(str::as_bytes).collect();
            let before = write(&mut Metered::new(&mut Limited::new(&mut *old, &both), PREVIOUS), &words, 7);
            let after = write(&mut Limited::new(&mut *new, &single), &words, 7);
            let [before, after] = [before, after].map(|reply| reply.unwrap_or_else(Reply::from));
            assert_eq!(before, after, "{call:.50}");
        }
        assert!(single.measured().kept.is_within(both.measured().kept), "{step}: {single:?}");
    }
}
