//! The form of an entry of the command table.

use crate::Reply;
use crate::command::key_spec::{self, KeyUse};
use crate::command::syntax::{self, Argument};
use crate::command::{Call, ReadRoom};
use crate::error::Outcome;
use crate::events::Class;
use crate::keyspace::{Keyspace, KeyspaceMut};

/// Everything that is known of a command.
#[derive(Debug)]
pub struct Spec {
    /// Its name in lower case; of a subcommand, the subcommand's own.
    pub name: &'static str,
    /// The number of arguments, the name included (for a subcommand: both names); negative for "at least".
    pub arity: i16,
    /// Redis's command flags.
    pub flags: Flags,
    /// Where its keys stand.
    pub keys: Keys,
    /// The group that `COMMAND DOCS` names.
    pub group: Group,
    /// The Redis version that brought it.
    pub since: &'static str,
    /// What it does, in one sentence.
    pub summary: &'static str,
    /// Its complexity, as Redis's documentation gives it.
    pub complexity: &'static str,
    /// What notifications say when it has changed its key; none where it tells itself what it has done.
    pub event: Option<&'static str>,
    /// What runs it.
    pub handler: Handler,
    /// The cluster version from which on every node knows it. Before that it must not get into the log.
    pub version: u16,
    /// Its subcommands; empty for most.
    pub subcommands: &'static [Spec],
    /// Its arguments, in the form that [`syntax`] reads.
    pub syntax: &'static str,
    /// What it does to its keys, where that is not the usual.
    pub(super) key_uses: [Option<KeyUse>; key_spec::MOST],
    /// Redis's hints to clients and proxies, with blanks between them.
    pub tips: &'static str,
    /// How it has changed: versions, and what each brought.
    pub history: &'static [(&'static str, &'static str)],
    /// Since when there is a better way, and which, if it is so.
    pub deprecated: Option<(&'static str, &'static str)>,
    /// Whether it is for servers and their developers, and not for applications.
    pub is_for_servers: bool,
    /// The ACL categories that it is in instead of that of its group, with blanks between them.
    pub own_categories: Option<&'static str>,
}

/// What runs a command.
#[derive(Clone, Copy, Debug)]
pub enum Handler {
    /// Reads; never changes anything.
    Read(fn(&dyn Keyspace, &Call<'_>) -> Outcome<Reply>),
    /// May write; goes through the log.
    Write(fn(&mut dyn KeyspaceMut, &Call<'_>) -> Outcome<Reply>),
    /// Runs other commands, reading or writing; goes through the log. The replies to those that read share a room.
    Nested(fn(&mut dyn KeyspaceMut, &Call<'_>, &mut ReadRoom) -> Outcome<Reply>),
    /// Answered by the proxy: connection, server and cluster commands, and containers of subcommands.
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
    /// Keys cannot be told from the key specification alone.
    pub const MOVABLE_KEYS: Self = Self(1 << 9);
    /// Not allowed in scripts.
    pub const NOSCRIPT: Self = Self(1 << 10);
    /// Exists for replication only; clients are told that it is unknown.
    pub const INTERNAL: Self = Self(1 << 11);
    /// May take long: it never rides in a log entry with the writes around it.
    pub const SLOW: Self = Self(1 << 12);
    /// ACL category `@dangerous`.
    pub const DANGEROUS: Self = Self(1 << 13);
    /// Reads a view of the content, and cannot stand in a log entry.
    pub const VIEW_ONLY: Self = Self(1 << 14);
    /// May wait for what it needs, outside of transactions and scripts.
    pub const BLOCKING: Self = Self(1 << 15);
    /// Of Pub/Sub.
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
    /// Allowed while a script holds up all others.
    pub const ALLOW_BUSY: Self = Self(1 << 22);
    /// Of a slot that is on its way between nodes.
    pub const ASKING: Self = Self(1 << 23);
    /// No flag.
    pub const NONE: Self = Self(0);

    /// Both sets.
    pub const fn or(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Whether all of `other` are in this set.
    pub const fn has(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

/// Where a command's keys stand among its arguments.
#[derive(Clone, Copy, Debug)]
pub enum Keys {
    /// It has none.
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
    /// A number of keys stands at an index, the keys right behind it; `extra` is the index of one more key in
    /// front (a destination), 0 for none.
    Counted {
        /// The index of the number.
        count: i16,
        /// The index of a destination key, or 0.
        extra: i16,
    },
    /// The first argument is a number of pairs, each a key and its value, which follow it.
    CountedPairs,
    /// Found by a function, which answers the indices (`SORT … STORE dst`).
    Found(fn(&[&[u8]]) -> Vec<usize>),
}

impl Keys {
    /// One key, the first argument.
    pub const ONE: Self = Self::Range { first: 1, last: 1, step: 1 };
    /// Two keys, the first and the second argument.
    pub const TWO: Self = Self::Range { first: 1, last: 2, step: 1 };
    /// All arguments.
    pub const ALL: Self = Self::Range { first: 1, last: -1, step: 1 };
}

/// The ACL categories: Redis's in its order, and that of the commands that Redis does not have.
pub const CATEGORIES: [&str; 23] = [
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
    pub const fn category(self) -> &'static str {
        match self {
            Self::Bitmap => "@bitmap",
            Self::Connection => "@connection",
            Self::Generic => "@keyspace",
            Self::Geo => "@geo",
            Self::Hash => "@hash",
            Self::HyperLogLog => "@hyperloglog",
            Self::Json => "@json",
            Self::List => "@list",
            Self::Scripting => "@scripting",
            Self::Set => "@set",
            Self::SortedSet => "@sortedset",
            Self::Stream => "@stream",
            Self::String => "@string",
            Self::Transactions => "@transaction",
            Self::Cluster | Self::PubSub | Self::Server | Self::Sessions => "",
        }
    }

    /// The class of notifications about what its commands do.
    pub const fn class(self) -> Class {
        match self {
            Self::Bitmap | Self::HyperLogLog | Self::String => Class::String,
            Self::Hash => Class::Hash,
            Self::Json => Class::Module,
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
    pub const fn read(
        name: &'static str,
        arity: i16,
        group: Group,
        run: fn(&dyn Keyspace, &Call<'_>) -> Outcome<Reply>,
    ) -> Self {
        Self::new(name, arity, Flags::READONLY, Keys::ONE, group, Handler::Read(run))
    }

    /// A command that may write data.
    pub const fn write(
        name: &'static str,
        arity: i16,
        group: Group,
        run: fn(&mut dyn KeyspaceMut, &Call<'_>) -> Outcome<Reply>,
    ) -> Self {
        Self::new(name, arity, Flags::WRITE, Keys::ONE, group, Handler::Write(run))
    }

    /// A command that runs others, which may write data.
    pub const fn nested(
        name: &'static str,
        arity: i16,
        group: Group,
        run: fn(&mut dyn KeyspaceMut, &Call<'_>, &mut ReadRoom) -> Outcome<Reply>,
    ) -> Self {
        Self::new(name, arity, Flags::WRITE, Keys::ONE, group, Handler::Nested(run))
    }

    /// A command that the proxy answers.
    pub const fn front(name: &'static str, arity: i16, group: Group, flags: Flags) -> Self {
        Self::new(name, arity, flags, Keys::None, group, Handler::Front)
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
            version: 1,
            subcommands: &[],
            syntax: "",
            key_uses: [None; key_spec::MOST],
            tips: "",
            history: &[],
            deprecated: None,
            is_for_servers: false,
            own_categories: None,
        }
    }

    /// Adds flags, and says since when the command exists, what it does and what it costs.
    pub const fn with(
        mut self,
        flags: Flags,
        since: &'static str,
        complexity: &'static str,
        summary: &'static str,
    ) -> Self {
        self.flags = self.flags.or(flags);
        self.since = since;
        self.complexity = complexity;
        self.summary = summary;
        self
    }

    /// Says where the keys stand; one key, the first argument, if not said.
    pub const fn keys(mut self, keys: Keys) -> Self {
        self.keys = keys;
        self
    }

    /// Says what notifications call it when it has changed its key, the first argument.
    pub const fn tells(mut self, event: &'static str) -> Self {
        self.event = Some(event);
        self
    }

    /// Says what its arguments are, as [`syntax`] reads them.
    pub const fn syntax(mut self, syntax: &'static str) -> Self {
        self.syntax = syntax;
        self
    }

    /// Adds Redis's hints to clients and proxies, with blanks between them.
    pub const fn tips(mut self, tips: &'static str) -> Self {
        self.tips = tips;
        self
    }

    /// Says how it has changed: versions, and what each brought.
    pub const fn history(mut self, history: &'static [(&'static str, &'static str)]) -> Self {
        self.history = history;
        self
    }

    /// Says since when there is a better way, and which.
    pub const fn deprecated(mut self, since: &'static str, replaced_by: &'static str) -> Self {
        self.deprecated = Some((since, replaced_by));
        self
    }

    /// Says what it costs, where that is not said already.
    pub const fn costs(mut self, complexity: &'static str) -> Self {
        self.complexity = complexity;
        self
    }

    /// Adds flags.
    pub const fn flags(mut self, flags: Flags) -> Self {
        self.flags = self.flags.or(flags);
        self
    }

    /// Says that it is for servers and their developers, and not for applications.
    pub const fn for_servers(mut self) -> Self {
        self.is_for_servers = true;
        self
    }

    /// Names ACL categories that it is in instead of that of its group, with blanks between them.
    pub const fn in_categories(mut self, categories: &'static str) -> Self {
        self.own_categories = Some(categories);
        self
    }

    /// Its ACL categories, in Redis's order.
    pub fn categories(&self) -> Vec<&'static str> {
        // A container is in none of its own.
        let of_group = if self.subcommands.is_empty() { self.group.category() } else { "" };
        let own: Vec<_> = self.own_categories.unwrap_or(of_group).split_whitespace().collect();
        let is_of = |name: &str| match name {
            // Whoever may read may not run scripts for that.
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

    /// Its arguments; none if its row is malformed.
    pub fn arguments(&self) -> Option<Vec<Argument>> {
        syntax::parse(self.syntax, self.key_specs().len())
    }

    /// Says which cluster version brought it.
    pub const fn brought_by(mut self, version: u16) -> Self {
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

    /// The name as Redis writes it, of a subcommand with that of its parent.
    pub fn name_under(&self, parent: Option<&Spec>) -> String {
        parent.map_or_else(|| self.name.to_owned(), |parent| self.full_name(parent))
    }

    /// The indices of the keys in `args`; none if the call is malformed.
    pub fn key_indices(&self, args: &[&[u8]]) -> Vec<usize> {
        let number_at = |index: usize| {
            let text = args.get(index).and_then(|text| std::str::from_utf8(text).ok());
            text.and_then(|text| text.parse::<usize>().ok()).unwrap_or(0)
        };
        match self.keys {
            Keys::None => Vec::new(),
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
            Keys::Found(find) => find(args),
        }
    }
}
