//! Specs of the JSON commands.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Keyspace, KeyspaceMut};

use super::budget::Budget;
use super::update::Arithmetic;
use super::{read, update, write};
use crate::command::{Call, Flags, Group, Keys, Spec};

const G: Group = Group::Json;
const NONE: Flags = Flags::NONE;
const SLOW: Flags = Flags::SLOW;
const GROWS: Flags = Flags::DENYOOM;
/// The first Redis that includes the module.
const SINCE: &str = "8.0.0";
const COST: &str = "O(N) where N is the size of the values that the path selects or searches.";

/// Runs a read within a budget. A calling script is charged for the work even if the read fails.
fn reading(
    keyspace: &dyn Keyspace,
    call: &Call<'_>,
    run: fn(&dyn Keyspace, &Call<'_>, &mut Budget) -> Outcome<Reply>,
) -> Outcome<Reply> {
    let mut budget = Budget::at_version(keyspace.cluster_version());
    let reply = run(keyspace, call, &mut budget);
    budget.report(keyspace);
    reply
}

/// Runs a write within a budget, charged like a read.
fn writing(
    keyspace: &mut dyn KeyspaceMut,
    call: &Call<'_>,
    run: fn(&mut dyn KeyspaceMut, &Call<'_>, &mut Budget) -> Outcome<Reply>,
) -> Outcome<Reply> {
    let mut budget = Budget::at_version(keyspace.cluster_version());
    let reply = run(keyspace, call, &mut budget);
    budget.report(keyspace);
    reply
}

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    Spec::read("json.get", -2, G, |k, call| reading(k, call, read::get))
        .with(SLOW, SINCE, COST, "Returns the values at one or more paths as JSON text.")
        .syntax("key [INDENT indent] [NEWLINE newline] [SPACE space] [path...]"),
    Spec::read("json.mget", -3, G, |k, call| reading(k, call, read::mget))
        .with(SLOW, SINCE, COST, "Returns the values at a path in several documents.")
        .syntax("key... path")
        .keys(Keys::Range { first: 1, last: -2, step: 1 }),
    Spec::read("json.type", -2, G, |k, call| reading(k, call, read::type_of))
        .with(SLOW, SINCE, COST, "Returns the types of the values at a path.")
        .syntax("key [path]"),
    Spec::read("json.resp", -2, G, |k, call| reading(k, call, read::resp))
        .with(SLOW, SINCE, COST, "Returns the values at a path as nested replies.")
        .syntax("key [path]"),
    Spec::read("json.strlen", -2, G, |k, call| reading(k, call, read::strlen))
        .with(SLOW, SINCE, COST, "Returns the lengths of the strings at a path, in bytes.")
        .syntax("key [path]"),
    Spec::read("json.arrlen", -2, G, |k, call| reading(k, call, read::arrlen))
        .with(SLOW, SINCE, COST, "Returns the lengths of the arrays at a path.")
        .syntax("key [path]"),
    Spec::read("json.arrindex", -4, G, |k, call| reading(k, call, read::arrindex))
        .with(SLOW, SINCE, COST, "Finds a value in the arrays at a path.")
        .syntax("key path value [range(start [stop])]"),
    Spec::read("json.objlen", -2, G, |k, call| reading(k, call, read::objlen))
        .with(SLOW, SINCE, COST, "Counts the members of the objects at a path.")
        .syntax("key [path]"),
    Spec::read("json.objkeys", -2, G, |k, call| reading(k, call, read::objkeys))
        .with(SLOW, SINCE, COST, "Returns the member names of the objects at a path.")
        .syntax("key [path]"),
    Spec::write("json.set", -4, G, |k, call| writing(k, call, write::set))
        .with(GROWS, SINCE, COST, "Sets the values at a path, or creates a document.")
        .syntax("key path value [condition(NX | XX)]"),
    Spec::write("json.mset", -4, G, |k, call| writing(k, call, write::mset))
        .with(GROWS, SINCE, COST, "Sets values in several documents atomically.")
        .syntax("triplet(key path value)...")
        .keys(Keys::Range { first: 1, last: -1, step: 3 }),
    Spec::write("json.merge", -4, G, |k, call| writing(k, call, write::merge))
        .with(GROWS, SINCE, COST, "Applies a JSON merge patch to the values at a path.")
        .syntax("key path value"),
    Spec::write("json.del", -2, G, |k, call| writing(k, call, write::del))
        .with(NONE, SINCE, COST, "Removes the values at a path.")
        .syntax("key [path]")
        .key("RW delete"),
    Spec::write("json.forget", -2, G, |k, call| writing(k, call, write::del))
        .with(NONE, SINCE, COST, "Removes the values at a path, as JSON.DEL does.")
        .syntax("key [path]")
        .key("RW delete"),
    Spec::write("json.clear", -2, G, |k, call| writing(k, call, write::clear))
        .with(NONE, SINCE, COST, "Empties the arrays and objects at a path, and sets the numbers to 0.")
        .syntax("key [path]"),
    Spec::write("json.numincrby", 4, G, |k, call| {
        writing(k, call, |k, call, budget| update::calculate(k, call, Arithmetic::Add, budget))
    })
    .with(NONE, SINCE, COST, "Adds to the numbers at a path.")
    .syntax("key path value:double"),
    Spec::write("json.nummultby", 4, G, |k, call| {
        writing(k, call, |k, call, budget| update::calculate(k, call, Arithmetic::Multiply, budget))
    })
    .with(NONE, SINCE, COST, "Multiplies the numbers at a path.")
    .syntax("key path value:double"),
    Spec::write("json.numpowby", 4, G, |k, call| {
        writing(k, call, |k, call, budget| update::calculate(k, call, Arithmetic::Power, budget))
    })
    .with(NONE, SINCE, COST, "Raises the numbers at a path to an integer power.")
    .syntax("key path value:double"),
    Spec::write("json.toggle", 3, G, |k, call| writing(k, call, update::toggle))
        .with(NONE, SINCE, COST, "Inverts the booleans at a path.")
        .syntax("key path"),
    Spec::write("json.strappend", -3, G, |k, call| writing(k, call, update::strappend))
        .with(GROWS, SINCE, COST, "Appends to the strings at a path.")
        .syntax("key [path] value"),
    Spec::write("json.arrappend", -4, G, |k, call| writing(k, call, update::arrappend))
        .with(GROWS, SINCE, COST, "Appends values to the arrays at a path.")
        .syntax("key path value..."),
    Spec::write("json.arrinsert", -5, G, |k, call| writing(k, call, update::arrinsert))
        .with(GROWS, SINCE, COST, "Inserts values into the arrays at a path.")
        .syntax("key path index value..."),
    Spec::write("json.arrpop", -2, G, |k, call| writing(k, call, update::arrpop))
        .with(NONE, SINCE, COST, "Removes and returns an element of the arrays at a path.")
        .syntax("key [element(path [index])]"),
    Spec::write("json.arrtrim", 5, G, |k, call| writing(k, call, update::arrtrim))
        .with(NONE, SINCE, COST, "Keeps only a range of the arrays at a path.")
        .syntax("key path start stop"),
    Spec::container("json.debug", G, DEBUG).doc(SINCE, "A container for JSON debugging commands."),
];

static DEBUG: &[Spec] = &[
    Spec::read("help", 2, G, read::help)
        .keys(Keys::None)
        .doc(SINCE, "Returns helpful text about the different subcommands."),
    Spec::read("memory", -3, G, |k, call| reading(k, call, read::memory))
        .keys(Keys::Range { first: 2, last: 2, step: 1 })
        .with(SLOW, SINCE, COST, "Returns the stored sizes of the values at a path, in bytes.")
        .syntax("key [path]"),
];
