//! `COMMAND`: introspection of the command table.

use adapter::command::{self, Flags, Spec, arg, glob, text};
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use bytes::Bytes;

use super::{command_entry, help};

/// Runs a subcommand.
pub(super) fn run(name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    match name {
        "count" => Ok(Reply::count(public().count() as u64)),
        "docs" => Ok(docs(&args[2..])),
        "getkeys" => {
            let keys = keys(&args[2..])?.into_iter().map(|(index, _)| Reply::bulk(args[2 + index]));
            Ok(Reply::Array(keys.collect()))
        }
        "getkeysandflags" => {
            let keys = keys(&args[2..])?.into_iter().map(|(index, does)| {
                let flags = command_entry::statuses(does.split_whitespace());
                Reply::Array(vec![Reply::bulk(args[2 + index]), flags])
            });
            Ok(Reply::Array(keys.collect()))
        }
        "help" => Ok(help::reply(help::COMMAND)),
        "info" if args.len() == 2 => Ok(all()),
        "info" => Ok(Reply::Array(args[2..].iter().map(|name| info(name)).collect())),
        "list" => list(&args[2..]),
        _ => Err(text::unknown_subcommand("command", args[1])),
    }
}

/// `COMMAND`: the entries of all commands.
pub(super) fn all() -> Reply {
    Reply::Array(public().map(|spec| command_entry::entry(spec, None)).collect())
}

/// All commands except internal ones.
fn public() -> impl Iterator<Item = &'static Spec> {
    command::all().filter(|spec| !spec.flags.has(Flags::INTERNAL))
}

fn info(name: &[u8]) -> Reply {
    command::by_full_name(name).map_or(Reply::Null, |(spec, parent)| command_entry::entry(spec, parent))
}

fn docs(names: &[&[u8]]) -> Reply {
    let named = |spec: &'static Spec, parent: Option<&'static Spec>| {
        (Reply::Bulk(command_entry::name(spec, parent)), command_entry::docs(spec))
    };
    if names.is_empty() {
        return Reply::Map(public().map(|spec| named(spec, None)).collect());
    }
    Reply::Map(
        names
            .iter()
            .filter_map(|name| command::by_full_name(name))
            .map(|(spec, parent)| named(spec, parent))
            .collect(),
    )
}

/// The argument position and access flags of each key in `args`.
fn keys(args: &[&[u8]]) -> Outcome<Vec<(usize, &'static str)>> {
    const UNKNOWN: Stop = Stop::text("ERR Invalid command specified");
    let spec = command::lookup(args[0]).filter(|spec| !spec.flags.has(Flags::INTERNAL)).ok_or(UNKNOWN)?;
    let spec = match args.get(1) {
        Some(name) if !spec.subcommands.is_empty() => spec.subcommand(name).ok_or(UNKNOWN)?,
        _ => spec,
    };
    if !spec.has_keys() {
        return Err(Stop::text("ERR The command has no key arguments"));
    }
    if !spec.arity_allows(args.len()) {
        return Err(Stop::text("ERR Invalid number of arguments specified for command"));
    }
    let keys = spec.keys_and_uses(args);
    if keys.is_empty() && !spec.flags.has(Flags::NO_MANDATORY_KEYS) {
        return Err(Stop::text("ERR Invalid arguments specified for command"));
    }
    Ok(keys)
}

/// What `COMMAND LIST` lists.
enum Filter {
    All,
    Module(Vec<u8>),
    Category(Vec<u8>),
    Pattern(Vec<u8>),
}

impl Filter {
    fn parse(args: &[&[u8]]) -> Outcome<Self> {
        match *args {
            [] => Ok(Self::All),
            [by, kind, name] if arg::is(by, "filterby") && arg::is(kind, "module") => {
                Ok(Self::Module(name.to_vec()))
            }
            [by, kind, name] if arg::is(by, "filterby") && arg::is(kind, "aclcat") => {
                Ok(Self::Category(name.to_ascii_lowercase()))
            }
            [by, kind, pattern] if arg::is(by, "filterby") && arg::is(kind, "pattern") => {
                Ok(Self::Pattern(pattern.to_ascii_lowercase()))
            }
            _ => Err(text::SYNTAX),
        }
    }

    fn takes(&self, spec: &Spec, name: &[u8]) -> bool {
        match self {
            Self::All => true,
            Self::Module(asked) => super::modules::MODULES
                .iter()
                .any(|(module, _, group)| module.as_bytes() == asked && *group == spec.group),
            // The names in the table begin with an @, those in the filter do not.
            Self::Category(category) => {
                spec.categories().iter().any(|name| name.as_bytes()[1..] == **category)
            }
            Self::Pattern(pattern) => glob::matches(pattern, name),
        }
    }
}

/// `COMMAND LIST [FILTERBY MODULE name|ACLCAT category|PATTERN pattern]`
fn list(args: &[&[u8]]) -> Outcome<Reply> {
    let filter = Filter::parse(args)?;
    let mut names = Vec::new();
    for spec in public() {
        if filter.takes(spec, spec.name.as_bytes()) {
            names.push(Bytes::from_static(spec.name.as_bytes()));
        }
        let subs = spec.subcommands.iter().map(|sub| (sub, command_entry::name(sub, Some(spec))));
        names.extend(subs.filter(|(sub, name)| filter.takes(sub, name)).map(|(_, name)| name));
    }
    Ok(Reply::bulks(names))
}
