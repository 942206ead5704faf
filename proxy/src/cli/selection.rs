//! The flags of `import` and `migrate` that select and move keys.

use std::ffi::OsString;

use adapter::command::selection::Selection;
use adapter::keyspace::MAX_DATABASES;
use clap::{Arg, ArgAction, ArgMatches, value_parser};

use super::flags::{option, switch};

pub(super) fn args() -> [Arg; 4] {
    let repeated = |name, value, help| option(name, value, help).action(ArgAction::Append);
    [
        repeated("match", "PATTERN", "Copy only keys that match; may be repeated")
            .value_parser(value_parser!(OsString)),
        repeated("exclude", "PATTERN", "Leave out keys that match; may be repeated")
            .value_parser(value_parser!(OsString)),
        repeated("map-db", "FROM:TO", "Put the keys of one database into another; may be repeated")
            .value_parser(parse_mapping),
        switch(
            "skip-unsupported",
            "Leave out keys of unsupported types and unknown commands of an AOF, and list them",
        ),
    ]
}

pub(super) fn of(args: &ArgMatches) -> Result<Selection, String> {
    let patterns = |name| {
        args.get_many::<OsString>(name)
            .into_iter()
            .flatten()
            .cloned()
            .map(OsString::into_encoded_bytes)
            .collect()
    };
    let mut selection = Selection {
        included: patterns("match"),
        excluded: patterns("exclude"),
        skips_unsupported: args.get_flag("skip-unsupported"),
        ..Selection::default()
    };
    for &(from, to) in args.get_many::<(u8, u8)>("map-db").into_iter().flatten() {
        if selection.databases.insert(from, to).is_some() {
            return Err(format!("--map-db names database {from} twice"));
        }
    }
    Ok(selection)
}

fn parse_mapping(text: &str) -> Result<(u8, u8), String> {
    let number = |text: &str| text.parse().ok().filter(|number| *number < MAX_DATABASES);
    let mapping = text.split_once(':').and_then(|(from, to)| number(from).zip(number(to)));
    mapping.ok_or_else(|| format!("expected two database numbers below {MAX_DATABASES}, such as 3:0"))
}
