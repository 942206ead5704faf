//! The types that make up the command table.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use smallvec::SmallVec;

use crate::command::key_spec::{self, KeyUse};
use crate::command::syntax::{self, Argument};
use crate::command::{Call, ReadBudget, legacy};

/// An entry of the command table.
#[derive(Debug)]
pub struct Spec {
    /// The lower-case name; for a subcommand, without its parent's.
    pub name: &'static str,
    /// The number of arguments, the name included (for a subcommand: both names); negative for "at least".
    pub arity: i16,
    /// Redis's command flags.
    pub flags: Flags,
    /// The positions of the keys among the arguments.
    pub keys: Keys,
    /// The group that `COMMAND DOCS` names.
    pub group: Group,
    /// The Redis version that introduced the command.
    pub since: &'static str,
    /// What it does, in one sentence.
    pub summary: &'static str,
    /// Its complexity, as Redis's documentation gives it.
    pub complexity: &'static str,
    /// The keyspace event emitted when the command changes its key; `None` if the handler emits its own events.
    pub event: Option<&'static str>,
    /// The implementation.
    pub handler: Handler,
    /// The cluster version from which every node supports the command. It must not enter the log before that.
    pub version: u16,
    /// Its subcommands; empty for most.
    pub subcommands: &'static [Spec],
    /// The arguments, in the notation that [`syntax`] parses.
    pub syntax: &'static str,
    /// Key specifications that differ from the default.
    pub(super) key_uses: [Option<KeyUse>; key_spec::MAX_KEY_SPECS],
    /// Redis's command tips for clients and proxies, separated by spaces.
    pub tips: &'static str,
    /// The change history: pairs of version and description.
    pub history: &'static [(&'static str, &'static str)],
    /// If the command is deprecated: since which version, and its replacement.
    pub deprecated: Option<(&'static str, &'static str)>,
    /// A system command, not intended for applications.
    pub is_for_servers: bool,
    /// Space-separated ACL categories that replace the category of the group.
    pub own_categories: Option<&'static str>,
}

pub(super) type ReadFn = fn(&dyn Keyspace, &Call<'_>) -> Outcome<Reply>;
pub(super) type WriteFn = fn(&mut dyn KeyspaceMut, &Call<'_>) -> Outcome<Reply>;
type NestedFn = fn(&mut dyn KeyspaceMut, &Call<'_>, &mut ReadBudget) -> Outcome<Reply>;

/// The implementation of a command.
#[derive(Clone, Copy, Debug)]
pub enum Handler {
    /// Reads; never changes anything.
    Read(ReadFn),
    /// May write; goes through the log.
    Write(WriteFn),
    /// Runs other commands; goes through the log. The replies of nested reads share one size budget.
    Nested(NestedFn),
    /// Served by the proxy: connection, server and cluster commands, and containers of subcommands.
    Front,
}

impl Handler {
    /// Whether it goes through the log.
    pub const fn may_write(&self) -> bool {
        matches!(self, Self::Write(_) | Self::Nested(_))
    }
}

/// Redis's command flags, as a set of bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flags(pub u32);

impl Flags {
    /// May modify data.
    pub const WRITE: Self = Self(1);
    /// Only reads.
    pub const READONLY: Self = Self(1 << 1);
    /// Refused when memory is short.
    pub const DENYOOM: Self = Self(1 << 2);
    /// For administrators.
    pub const ADMIN: Self = Self(1 << 3);
    /// Constant or logarithmic time.
    pub const FAST: Self = Self(1 << 4);
    /// Allowed while data is loading.
    pub const LOADING: Self = Self(1 << 5);
    /// Allowed on a stale replica.
    pub const STALE: Self = Self(1 << 6);
    /// Allowed before AUTH.
    pub const NO_AUTH: Self = Self(1 << 8);
    /// The key positions depend on the arguments.
    pub const MOVABLE_KEYS: Self = Self(1 << 9);
    /// Not allowed in scripts.
    pub const NOSCRIPT: Self = Self(1 << 10);
    /// Exists for replication only; clients get an unknown command error.
    pub const INTERNAL: Self = Self(1 << 11);
    /// May take long.
    pub const SLOW: Self = Self(1 << 12);
    /// ACL category `@dangerous`.
    pub(crate) const DANGEROUS: Self = Self(1 << 13);
    /// Needs a read view of the storage, and cannot be part of a log entry.
    pub const VIEW_ONLY: Self = Self(1 << 14);
    /// May block the client, except in transactions and scripts.
    pub const BLOCKING: Self = Self(1 << 15);
    /// A Pub/Sub command.
    pub const PUBSUB: Self = Self(1 << 16);
    /// Not shown to MONITOR.
    pub const SKIP_MONITOR: Self = Self(1 << 7);
    /// Not in the slow log.
    pub const SKIP_SLOWLOG: Self = Self(1 << 17);
    /// Writes nothing itself, and may have something to replicate.
    pub const MAY_REPLICATE: Self = Self(1 << 18);
    /// May be called without keys.
    pub const NO_MANDATORY_KEYS: Self = Self(1 << 19);
    /// Refused while a replica loads data and still serves the old.
    pub const NO_ASYNC_LOADING: Self = Self(1 << 20);
    /// Not allowed in transactions.
    pub const NO_MULTI: Self = Self(1 << 21);
    /// Allowed while a script is busy.
    pub const ALLOW_BUSY: Self = Self(1 << 22);
    /// Implies `ASKING`: allowed on a slot that is being migrated.
    pub const ASKING: Self = Self(1 << 23);
    /// No flag.
    pub const NONE: Self = Self(0);

    /// The union of two sets.
    pub const fn or(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Whether all of `other` are in this set.
    pub const fn has(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

/// The positions of a command's keys among its arguments.
#[derive(Clone, Copy, Debug)]
pub enum Keys {
    /// The command has no keys.
    None,
    /// At `first`, every `step`, up to `last` (negative: from the end), as in Redis's key specification.
    Range {
        /// The index of the first key.
        first: i16,
        /// The index of the last key; -1 is the last argument.
        last: i16,
        /// The distance between keys.
        step: i16,
    },
    /// A `numkeys` argument followed by the keys, optionally preceded by a destination key.
    Counted {
        /// The index of `numkeys`.
        count: i16,
        /// The index of a destination key, or 0.
        extra: i16,
    },
    /// The first argument is a number of pairs, each a key and its value, which follow it.
    CountedPairs,
    /// A function returns the indices (`SORT … STORE dst`).
    Found(fn(&[&[u8]]) -> Vec<usize>),
}

impl Keys {
    /// One key, the first argument.
    pub(crate) const ONE: Self = Self::Range { first: 1, last: 1, step: 1 };
    /// Two keys, the first and the second argument.
    pub(crate) const TWO: Self = Self::Range { first: 1, last: 2, step: 1 };
    /// All arguments.
    pub const ALL: Self = Self::Range { first: 1, last: -1, step: 1 };
}

/// Redis's ACL categories in its order, followed by those of the commands that Redis lacks.
pub const CATEGORIES: [&str; 24] = [
    "@keyspace",
    "@read",
    "@write",
    "@set",
    "@sortedset",
    "@list",
    "@hash",
    "@string",
    "@bitmap",
    "@hyperloglog",
    "@geo",
    "@stream",
    "@pubsub",
    "@admin",
    "@fast",
    "@slow",
    "@blocking",
    "@dangerous",
    "@connection",
    "@transaction",
    "@scripting",
    "@json",
    "@bloom",
    "@raft",
];

/// A group of commands, as Redis's documentation sorts them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say it")]
pub enum Group {
    Bitmap,
    Cluster,
    Connection,
    Generic,
    Geo,
    Hash,
    HyperLogLog,
    Json,
    List,
    PubSub,
    Scripting,
    Server,
    Sessions,
    Set,
    SortedSet,
    Stream,
    String,
    Transactions,
    /// Vector sets.
    VectorSet,
    /// Bloom filters.
    Bloom,
}

impl Group {
    /// The name that `COMMAND DOCS` gives.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Bitmap => "bitmap",
            Self::Cluster => "cluster",
            Self::Connection => "connection",
            Self::Generic => "generic",
            Self::Geo => "geo",
            Self::Hash => "hash",
            Self::HyperLogLog => "hyperloglog",
            Self::Json => "json",
            Self::Bloom => "bf",
            Self::VectorSet => "vector-set",
            Self::List => "list",
            Self::PubSub => "pubsub",
            Self::Scripting => "scripting",
            Self::Server => "server",
            Self::Set => "set",
            Self::SortedSet => "sorted-set",
            Self::Stream => "stream",
            Self::String => "string",
            Self::Sessions | Self::Transactions => "transactions",
        }
    }

    /// The ACL category of its commands; empty if it has none.
    pub(crate) const fn category(self) -> &'static str {
        match self {
            Self::Bitmap => "@bitmap",
            Self::Connection => "@connection",
            Self::Generic => "@keyspace",
            Self::Geo => "@geo",
            Self::Hash => "@hash",
            Self::HyperLogLog => "@hyperloglog",
            Self::Json => "@json",
            Self::Bloom => "@bloom",
            Self::List => "@list",
            Self::Scripting => "@scripting",
            Self::Set => "@set",
            Self::SortedSet => "@sortedset",
            Self::Stream => "@stream",
            Self::String => "@string",
            Self::Transactions => "@transaction",
            Self::Cluster | Self::PubSub | Self::Server | Self::Sessions | Self::VectorSet => "",
        }
    }

    /// The keyspace notification class of the group's commands.
    pub(crate) const fn class(self) -> Class {
        match self {
            Self::Bitmap | Self::HyperLogLog | Self::String => Class::String,
            Self::Hash => Class::Hash,
            Self::Json | Self::VectorSet => Class::Module,
            Self::List => Class::List,
            Self::Set => Class::Set,
            Self::Geo | Self::SortedSet => Class::SortedSet,
            Self::Stream => Class::Stream,
            _ => Class::Generic,
        }
    }
}

impl Spec {
    /// A command that reads data. The rest is set with struct update syntax:
    /// `Spec { keys: Keys::ALL, ..Spec::read("mget", -2, Group::String, run) }`.
    pub const fn read(name: &'static str, arity: i16, group: Group, run: ReadFn) -> Self {
        Self::new(name, arity, Flags::READONLY, Keys::ONE, group, Handler::Read(run))
    }

    /// A command that may write data.
    pub const fn write(name: &'static str, arity: i16, group: Group, run: WriteFn) -> Self {
        Self::new(name, arity, Flags::WRITE, Keys::ONE, group, Handler::Write(run))
    }

    /// A command that runs others, which may write data.
    pub const fn nested(name: &'static str, arity: i16, group: Group, run: NestedFn) -> Self {
        Self::new(name, arity, Flags::WRITE, Keys::ONE, group, Handler::Nested(run))
    }

    /// A command that the proxy serves locally.
    pub const fn front(name: &'static str, arity: i16, group: Group, flags: Flags) -> Self {
        Self::new(name, arity, flags, Keys::None, group, Handler::Front)
    }

    /// A command that only holds its subcommands.
    pub(crate) const fn container(name: &'static str, group: Group, subcommands: &'static [Spec]) -> Self {
        Self { subcommands, ..Self::front(name, -2, group, Flags::NONE) }.costs("Depends on subcommand.")
    }

    /// The `HELP` subcommand of a container.
    pub(crate) const fn help(group: Group, since: &'static str) -> Self {
        Self::front("help", 2, group, Flags::LOADING.or(Flags::STALE))
            .doc(since, "Returns helpful text about the different subcommands.")
    }

    const fn new(
        name: &'static str,
        arity: i16,
        flags: Flags,
        keys: Keys,
        group: Group,
        handler: Handler,
    ) -> Self {
        Self {
            name,
            arity,
            flags,
            keys,
            group,
            since: "1.0.0",
            summary: "",
            complexity: "O(1)",
            event: None,
            handler,
            version: legacy::version_of_group(group),
            subcommands: &[],
            syntax: "",
            key_uses: [None; key_spec::MAX_KEY_SPECS],
            tips: "",
            history: &[],
            deprecated: None,
            is_for_servers: false,
            own_categories: None,
        }
    }

    /// Adds flags, and sets the Redis version, complexity and summary.
    pub const fn with(
        self,
        flags: Flags,
        since: &'static str,
        complexity: &'static str,
        summary: &'static str,
    ) -> Self {
        self.flags(flags).costs(complexity).doc(since, summary)
    }

    /// Sets the Redis version and the summary.
    pub(crate) const fn doc(mut self, since: &'static str, summary: &'static str) -> Self {
        self.since = since;
        self.summary = summary;
        self
    }

    /// Sets the key positions. Data commands default to one key, the first argument.
    pub const fn keys(mut self, keys: Keys) -> Self {
        self.keys = keys;
        self
    }

    /// Sets the keyspace event emitted when the command changes its key, the first argument.
    pub const fn tells(mut self, event: &'static str) -> Self {
        self.event = Some(event);
        self
    }

    /// Sets the arguments, in the notation that [`syntax`] parses.
    pub const fn syntax(mut self, syntax: &'static str) -> Self {
        self.syntax = syntax;
        self
    }

    /// Sets Redis's command tips, separated by spaces.
    pub const fn tips(mut self, tips: &'static str) -> Self {
        self.tips = tips;
        self
    }

    /// Sets the change history: pairs of version and description.
    pub const fn history(mut self, history: &'static [(&'static str, &'static str)]) -> Self {
        self.history = history;
        self
    }

    /// Marks the command as deprecated.
    pub const fn deprecated(mut self, since: &'static str, replaced_by: &'static str) -> Self {
        self.deprecated = Some((since, replaced_by));
        self
    }

    /// Overrides the complexity.
    pub const fn costs(mut self, complexity: &'static str) -> Self {
        self.complexity = complexity;
        self
    }

    /// Adds flags.
    pub const fn flags(mut self, flags: Flags) -> Self {
        self.flags = self.flags.or(flags);
        self
    }

    /// Marks the command as a system command, not intended for applications.
    pub(crate) const fn for_servers(mut self) -> Self {
        self.is_for_servers = true;
        self
    }

    /// Sets space-separated ACL categories that replace the category of the group.
    pub(crate) const fn in_categories(mut self, categories: &'static str) -> Self {
        self.own_categories = Some(categories);
        self
    }

    /// Its ACL categories, in Redis's order.
    pub fn categories(&self) -> Vec<&'static str> {
        // A container command does not inherit its group's category.
        let of_group = if self.subcommands.is_empty() { self.group.category() } else { "" };
        let own: Vec<_> = self.own_categories.unwrap_or(of_group).split_whitespace().collect();
        let is_of = |name: &str| match name {
            // Permission to read does not imply permission to run scripts.
            "@read" => self.flags.has(Flags::READONLY) && self.group != Group::Scripting,
            "@write" => self.flags.has(Flags::WRITE),
            "@pubsub" => self.flags.has(Flags::PUBSUB),
            "@admin" => self.flags.has(Flags::ADMIN),
            "@fast" => self.flags.has(Flags::FAST),
            "@slow" => !self.flags.has(Flags::FAST),
            "@blocking" => self.flags.has(Flags::BLOCKING),
            "@raft" => super::is_own(self),
            "@dangerous" => self.flags.has(Flags::DANGEROUS) || self.flags.has(Flags::ADMIN),
            _ => false,
        };
        CATEGORIES.iter().copied().filter(|name| own.contains(name) || is_of(name)).collect()
    }

    /// The parsed arguments; `None` if `syntax` is malformed.
    pub fn arguments(&self) -> Option<Vec<Argument>> {
        syntax::parse(self.syntax, self.key_specs().len())
    }

    /// Sets the cluster version that introduced the command. The default is that of its group.
    pub(crate) const fn brought_by(mut self, version: u16) -> Self {
        self.version = version;
        self
    }

    /// Whether a call with `argc` arguments, names included, has the right number of them.
    pub const fn arity_allows(&self, argc: usize) -> bool {
        if self.arity < 0 { argc >= self.arity.unsigned_abs() as usize } else { argc == self.arity as usize }
    }

    /// Finds a subcommand by its name in any case.
    pub fn subcommand(&self, name: &[u8]) -> Option<&'static Spec> {
        self.subcommands.iter().find(|sub| sub.name.as_bytes().eq_ignore_ascii_case(name))
    }

    /// The name as Redis writes it for a subcommand of `parent`: `object|encoding`.
    pub fn full_name(&self, parent: &Spec) -> String {
        format!("{}|{}", parent.name, self.name)
    }

    /// The name as Redis writes it: `command`, or `parent|subcommand`.
    pub fn name_under(&self, parent: Option<&Spec>) -> String {
        parent.map_or_else(|| self.name.to_owned(), |parent| self.full_name(parent))
    }

    /// The indices of the keys in `args`; none if the call is malformed.
    pub fn key_indices(&self, args: &[&[u8]]) -> SmallVec<usize, 4> {
        let number_at = |index: usize| {
            let text = args.get(index).and_then(|text| std::str::from_utf8(text).ok());
            text.and_then(|text| text.parse::<usize>().ok()).unwrap_or(0)
        };
        match self.keys {
            Keys::None => SmallVec::new(),
            Keys::Range { first, last, step } => {
                let last = if last < 0 { args.len() as i64 + i64::from(last) } else { i64::from(last) };
                (first as usize..=last.max(0) as usize)
                    .step_by(step.max(1) as usize)
                    .filter(|index| *index < args.len())
                    .collect()
            }
            Keys::Counted { count, extra } => {
                let count = count as usize;
                let extra = (extra > 0).then_some(extra as usize);
                let behind = (count + 1..args.len()).take(number_at(count));
                extra.into_iter().chain(behind).collect()
            }
            Keys::CountedPairs => (2..args.len()).step_by(2).take(number_at(1)).collect(),
            Keys::Found(find) => find(args).into(),
        }
    }
}
