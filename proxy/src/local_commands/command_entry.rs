//! One command as `COMMAND INFO` and `COMMAND DOCS` show it. Everything comes from the table's [`Spec`].

use std::borrow::Cow;

use adapter::Reply;
use adapter::command::key_spec::{BeginSearch, FindKeys, KeySpec};
use adapter::command::syntax::{Argument, ArgumentKind};
use adapter::command::{Flags, Keys, Spec};
use bytes::Bytes;

/// The flags by name, in Redis's order.
const FLAGS: [(Flags, &str); 20] = [
    (Flags::WRITE, "write"),
    (Flags::READONLY, "readonly"),
    (Flags::DENYOOM, "denyoom"),
    (Flags::ADMIN, "admin"),
    (Flags::PUBSUB, "pubsub"),
    (Flags::NOSCRIPT, "noscript"),
    (Flags::BLOCKING, "blocking"),
    (Flags::LOADING, "loading"),
    (Flags::STALE, "stale"),
    (Flags::SKIP_MONITOR, "skip_monitor"),
    (Flags::SKIP_SLOWLOG, "skip_slowlog"),
    (Flags::ASKING, "asking"),
    (Flags::FAST, "fast"),
    (Flags::NO_AUTH, "no_auth"),
    (Flags::MAY_REPLICATE, "may_replicate"),
    (Flags::NO_MANDATORY_KEYS, "no_mandatory_keys"),
    (Flags::NO_ASYNC_LOADING, "no_async_loading"),
    (Flags::NO_MULTI, "no_multi"),
    (Flags::MOVABLE_KEYS, "movablekeys"),
    (Flags::ALLOW_BUSY, "allow_busy"),
];

/// The name: `get`, or `client|id` for a subcommand.
pub(super) fn name(spec: &'static Spec, parent: Option<&Spec>) -> Bytes {
    parent.map_or(Bytes::from_static(spec.name.as_bytes()), |parent| spec.full_name(parent).into())
}

/// The ten-element entry of `COMMAND INFO`.
pub(super) fn entry(spec: &'static Spec, parent: Option<&Spec>) -> Reply {
    let (first, last, step) = spec.key_positions();
    let is_movable = spec.flags.has(Flags::MOVABLE_KEYS)
        || matches!(spec.keys, Keys::Counted { .. } | Keys::CountedPairs | Keys::Found(_));
    let flags = FLAGS.iter().filter(|(flag, _)| match *flag {
        Flags::MOVABLE_KEYS => is_movable,
        flag => spec.flags.has(flag),
    });
    let subs = spec.subcommands.iter().map(|sub| entry(sub, Some(spec)));
    Reply::Array(vec![
        Reply::Bulk(name(spec, parent)),
        integer(spec.arity),
        statuses(flags.map(|(_, name)| *name)),
        integer(first),
        integer(last),
        integer(step),
        statuses(spec.categories()),
        Reply::Set(spec.tips.split_whitespace().map(text).collect()),
        Reply::Set(spec.key_specs().iter().map(key_spec).collect()),
        Reply::Array(subs.collect()),
    ])
}

/// The map of `COMMAND DOCS`.
pub(super) fn docs(spec: &'static Spec) -> Reply {
    let mut fields = vec![
        (text("summary"), text(spec.summary)),
        (text("since"), text(spec.since)),
        (text("group"), text(spec.group.name())),
    ];
    if !spec.complexity.is_empty() {
        fields.push((text("complexity"), text(spec.complexity)));
    }
    let flags = [spec.deprecated.map(|_| "deprecated"), spec.is_for_servers.then_some("syscmd")];
    if flags.iter().any(Option::is_some) {
        fields.push((text("doc_flags"), statuses(flags.into_iter().flatten())));
    }
    if let Some((since, replaced_by)) = spec.deprecated {
        fields.push((text("deprecated_since"), text(since)));
        fields.push((text("replaced_by"), text(replaced_by)));
    }
    if !spec.history.is_empty() {
        let entry =
            |(version, what): &(&'static str, &'static str)| Reply::Array(vec![text(version), text(what)]);
        fields.push((text("history"), Reply::Set(spec.history.iter().map(entry).collect())));
    }
    if let Some(arguments) = spec.arguments().filter(|arguments| !arguments.is_empty()) {
        fields.push((text("arguments"), Reply::Array(arguments.into_iter().map(argument).collect())));
    }
    if !spec.subcommands.is_empty() {
        let subs = spec.subcommands.iter().map(|sub| (Reply::Bulk(name(sub, Some(spec))), docs(sub)));
        fields.push((text("subcommands"), Reply::Map(subs.collect())));
    }
    Reply::Map(fields)
}

fn argument(argument: Argument) -> Reply {
    let name = Reply::Bulk(match argument.name {
        Cow::Borrowed(name) => Bytes::from_static(name.as_bytes()),
        Cow::Owned(name) => name.into(),
    });
    let is_group = matches!(argument.kind, ArgumentKind::OneOf | ArgumentKind::Block);
    let shown_as = (!is_group).then(|| argument.shown_as.map_or(name.clone(), text));
    let mut fields = vec![(text("name"), name), (text("type"), text(argument.kind.name()))];
    let known = [
        ("display_text", shown_as),
        ("key_spec_index", argument.key_spec.map(|index| Reply::count(index as u64))),
        ("token", argument.token.map(text)),
        ("since", argument.since.map(text)),
        ("deprecated_since", argument.deprecated_since.map(text)),
    ];
    fields.extend(known.into_iter().filter_map(|(name, value)| Some((text(name), value?))));
    let flags = [
        argument.is_optional.then_some("optional"),
        argument.is_multiple.then_some("multiple"),
        argument.repeats_token.then_some("multiple_token"),
    ];
    if flags.iter().any(Option::is_some) {
        fields.push((text("flags"), statuses(flags.into_iter().flatten())));
    }
    if is_group {
        let inner = argument.arguments.into_iter().map(self::argument);
        fields.push((text("arguments"), Reply::Array(inner.collect())));
    }
    Reply::Map(fields)
}

fn key_spec(spec: &KeySpec) -> Reply {
    let begin = match spec.begin {
        BeginSearch::Index(index) => search("index", vec![("index", integer(index))]),
        BeginSearch::Keyword(word, from) => {
            search("keyword", vec![("keyword", text(word)), ("startfrom", integer(from))])
        }
        BeginSearch::Unknown => search("unknown", Vec::new()),
    };
    let find = match spec.find {
        FindKeys::Range { last, step, limit } => {
            search("range", [("lastkey", last), ("keystep", step), ("limit", limit)].map(number).into())
        }
        FindKeys::Counted { step } => {
            search("keynum", [("keynumidx", 0), ("firstkey", 1), ("keystep", step)].map(number).into())
        }
        FindKeys::Unknown => search("unknown", Vec::new()),
    };
    let notes = (!spec.notes.is_empty()).then(|| (text("notes"), text(spec.notes)));
    let rest = [
        (text("flags"), statuses(spec.flags.split_whitespace())),
        (text("begin_search"), begin),
        (text("find_keys"), find),
    ];
    Reply::Map(notes.into_iter().chain(rest).collect())
}

fn search(kind: &'static str, fields: Vec<(&'static str, Reply)>) -> Reply {
    let fields = fields.into_iter().map(|(name, value)| (text(name), value));
    Reply::Map(vec![(text("type"), text(kind)), (text("spec"), Reply::Map(fields.collect()))])
}

fn number((name, value): (&'static str, i16)) -> (&'static str, Reply) {
    (name, integer(value))
}

fn integer(value: i16) -> Reply {
    Reply::Integer(i64::from(value))
}

/// A set of words.
pub(super) fn statuses(names: impl IntoIterator<Item = &'static str>) -> Reply {
    Reply::Set(names.into_iter().map(|name| Reply::Status(Cow::Borrowed(name))).collect())
}

fn text(text: &'static str) -> Reply {
    Reply::Bulk(Bytes::from_static(text.as_bytes()))
}
