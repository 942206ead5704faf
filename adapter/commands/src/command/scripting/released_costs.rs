//! Every data command must give a script the reply, and cost it the work, that it did in release a5319ab. Otherwise an old
//! entry would reach its limit at another point, and replicas would diverge during a rolling upgrade.

use adapter_api::Reply;
use adapter_api::keyspace::{KeyspaceMut, Point};
use adapter_memory::MemoryKeyspace;

use super::metered::Metered;
use crate::command::write;
use crate::transcript::shown;

const RECORDED: &str = include_str!("released_costs.txt");
const VERSION: u16 = 6;
/// More than a page of members, and than the first read of a string.
const ELEMENTS: u32 = 1500;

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
    for line in RECORDED.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (step, released) = line.split_once(" => ").unwrap();
        let now = measure(&mut keyspace, step);
        if now != released {
            differences += &format!("{step} => {now}\n");
        }
    }
    assert!(differences.is_empty(), "\n{differences}");
}
