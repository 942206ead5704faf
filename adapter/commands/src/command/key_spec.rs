//! Redis key specifications: the positions of a command's keys, and their access flags.
//!
//! [`Keys`] extracts a command's keys for routing. This module describes them to clients (`COMMAND INFO`) and gives the
//! flags of each key in a call (`COMMAND GETKEYSANDFLAGS`).

use crate::command::arg::is;
use crate::command::string::is_comparison;
use crate::command::{Flags, Handler, Keys, Spec};

/// The maximum number of key specifications per command.
pub(super) const MAX_KEY_SPECS: usize = 3;

/// A key specification as declared in the command table.
#[derive(Clone, Copy, Debug)]
pub struct KeyUse {
    /// The Redis key flags, such as `RO access`, `RW delete` or `OW update`.
    does: &'static str,
    notes: &'static str,
    place: KeyPosition,
}

/// The position of the keys of a [`KeyUse`].
#[derive(Clone, Copy, Debug)]
enum KeyPosition {
    /// The next of the command's [`Keys`]. The last `Next` declaration covers all remaining keys.
    Next,
    /// Index `first` and the `last` arguments after it. A negative `last` counts from the end.
    At { first: i16, last: i16 },
    /// The argument after a keyword, which is searched for from index `from`.
    Behind { word: &'static str, from: i16 },
    /// All arguments after a keyword.
    AllBehind { word: &'static str, from: i16 },
    /// The first half of the arguments after a keyword.
    HalfBehind { word: &'static str, from: i16 },
    /// A position that key specifications cannot express.
    Unknown,
}

impl KeyUse {
    const fn new(does: &'static str, place: KeyPosition) -> Self {
        Self { does, notes: "", place }
    }
}

/// A key specification, as `COMMAND INFO` shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeySpec {
    /// The Redis key flags, separated by spaces.
    pub flags: &'static str,
    /// The `notes` field; usually empty.
    pub notes: &'static str,
    /// The `begin_search` step.
    pub begin: BeginSearch,
    /// The `find_keys` step.
    pub find: FindKeys,
}

/// Where the keys of a specification begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BeginSearch {
    /// At an index.
    Index(i16),
    /// After a keyword, which is searched for from the given index.
    Keyword(&'static str, i16),
    /// The start requires command-specific parsing.
    Unknown,
}

/// How to find the keys, relative to the start of the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FindKeys {
    /// A range of arguments.
    Range {
        /// The offset of the last key; negative values count from the end of the command.
        last: i16,
        /// The distance between keys.
        step: i16,
        /// If above 1, only the first `1/limit` of the remaining arguments are keys.
        limit: i16,
    },
    /// A `numkeys` argument, followed by that many keys.
    Counted {
        /// The distance between keys.
        step: i16,
    },
    /// The keys require command-specific parsing.
    Unknown,
}

/// The search steps for keys whose positions cannot be specified.
const UNKNOWN: (BeginSearch, FindKeys) = (BeginSearch::Unknown, FindKeys::Unknown);

impl Spec {
    /// Declares the flags of the command's next keys. The default is `RO access` for reads and `RW access update` for
    /// writes. With several declarations, each but the last covers one key.
    pub const fn key(self, does: &'static str) -> Self {
        self.key_use(KeyUse::new(does, KeyPosition::Next))
    }

    /// Declares flags for arguments that are not among the command's [`Keys`], such as shard channels.
    pub(crate) const fn key_at(self, first: i16, last: i16, does: &'static str) -> Self {
        self.key_use(KeyUse::new(does, KeyPosition::At { first, last }))
    }

    /// Declares flags for the key after the keyword `word`, which is searched for from index `from`.
    pub(crate) const fn key_behind(self, word: &'static str, from: i16, does: &'static str) -> Self {
        self.key_use(KeyUse::new(does, KeyPosition::Behind { word, from }))
    }

    /// Declares flags for all arguments after the keyword `word`.
    pub(crate) const fn all_behind(self, word: &'static str, from: i16, does: &'static str) -> Self {
        self.key_use(KeyUse::new(does, KeyPosition::AllBehind { word, from }))
    }

    /// Declares flags for the first half of the arguments after the keyword `word`, as in XREAD.
    pub(crate) const fn keys_behind(self, word: &'static str, from: i16, does: &'static str) -> Self {
        self.key_use(KeyUse::new(does, KeyPosition::HalfBehind { word, from }))
    }

    /// Declares flags for keys whose positions cannot be specified.
    pub(crate) const fn key_somewhere(self, does: &'static str) -> Self {
        self.key_use(KeyUse::new(does, KeyPosition::Unknown))
    }

    /// Adds notes to the most recently declared key specification.
    pub const fn note(mut self, notes: &'static str) -> Self {
        let mut index = MAX_KEY_SPECS;
        while index > 0 {
            index -= 1;
            if let Some(last) = self.key_uses[index] {
                self.key_uses[index] = Some(KeyUse { notes, ..last });
                return self;
            }
        }
        self
    }

    /// Adds a declaration. More than [`MAX_KEY_SPECS`] fail at compile time.
    const fn key_use(mut self, declared: KeyUse) -> Self {
        let mut index = 0;
        while self.key_uses[index].is_some() {
            index += 1;
        }
        self.key_uses[index] = Some(declared);
        self
    }

    /// Redis's key specifications of the command.
    pub fn key_specs(&self) -> Vec<KeySpec> {
        let usual = if self.flags.has(Flags::WRITE) { "RW access update" } else { "RO access" };
        let usual = KeyUse::new(usual, KeyPosition::Next);
        let is_usual = self.key_uses[0].is_none() && !matches!(self.keys, Keys::None);
        let uses = is_usual.then_some(&usual).into_iter().chain(self.key_uses.iter().flatten());
        let of_keys: i16 = uses.clone().map(|each| i16::from(matches!(each.place, KeyPosition::Next))).sum();
        let mut before = 0;
        let specs = uses.map(|KeyUse { does, notes, place }| {
            let one = FindKeys::Range { last: 0, step: 1, limit: 0 };
            let (begin, find) = match *place {
                KeyPosition::Next => {
                    before += 1;
                    self.place_of_next(before - 1, before == of_keys)
                }
                KeyPosition::At { first, last } => {
                    (BeginSearch::Index(first), FindKeys::Range { last, step: 1, limit: 0 })
                }
                KeyPosition::Behind { word, from } => (BeginSearch::Keyword(word, from), one),
                KeyPosition::AllBehind { word, from } => {
                    (BeginSearch::Keyword(word, from), FindKeys::Range { last: -1, step: 1, limit: 0 })
                }
                KeyPosition::HalfBehind { word, from } => {
                    (BeginSearch::Keyword(word, from), FindKeys::Range { last: -1, step: 1, limit: 2 })
                }
                KeyPosition::Unknown => UNKNOWN,
            };
            KeySpec { flags: does, notes, begin, find }
        });
        specs.collect()
    }

    /// The search steps for the key that follows `before` others, or for all remaining keys if `is_last`.
    fn place_of_next(&self, before: i16, is_last: bool) -> (BeginSearch, FindKeys) {
        let range = |last, step| FindKeys::Range { last, step, limit: 0 };
        match self.keys {
            Keys::None => UNKNOWN,
            Keys::Range { first, last, step } => {
                let begin = first + before;
                // A non-negative `last` is relative to the first key.
                let last = if last < 0 { last } else { last - begin };
                (BeginSearch::Index(begin), if is_last { range(last, step) } else { range(0, 1) })
            }
            Keys::Counted { extra, .. } if !is_last => (BeginSearch::Index(extra), range(0, 1)),
            Keys::Counted { count, .. } => (BeginSearch::Index(count), FindKeys::Counted { step: 1 }),
            Keys::CountedPairs => (BeginSearch::Index(1), FindKeys::Counted { step: 2 }),
            // These keys belong to the wrapped command.
            Keys::Found(_)
                if matches!(self.handler, Handler::Front | Handler::Nested(_))
                    || self.flags.has(Flags::INTERNAL) =>
            {
                UNKNOWN
            }
            Keys::Found(_) => (BeginSearch::Index(1 + before), range(0, 1)),
        }
    }

    /// Whether the command has real keys. `not_key` arguments do not count.
    pub fn has_keys(&self) -> bool {
        !matches!(self.keys, Keys::None)
    }

    /// The legacy `(first, last, step)` triple, for clients that do not support key specifications.
    pub fn key_positions(&self) -> (i16, i16, i16) {
        let mut found: Option<(i16, i16, i16)> = None;
        for spec in self.key_specs() {
            let (BeginSearch::Index(first), FindKeys::Range { last, step, limit: 0 }) =
                (spec.begin, spec.find)
            else {
                continue;
            };
            let last = if last < 0 { last } else { first + last };
            found = match found {
                None => Some((first, last, step)),
                Some((earliest, before, 1)) if step == 1 && before == first - 1 => Some((earliest, last, 1)),
                // The ranges are not contiguous.
                Some(_) => return found.unwrap_or_default(),
            };
        }
        found.unwrap_or_default()
    }

    /// The argument index and flags of each key in a call. Empty if the call is malformed or has no keys.
    pub fn keys_and_uses(&self, args: &[&[u8]]) -> Vec<(usize, &'static str)> {
        if let (Handler::Nested(_), Ok(Some((spec, inner)))) = (self.handler, super::nested_call(self, args))
        {
            // A command that wraps another only compares its own keys.
            let before = args.len() - inner.len();
            let own = self.key_indices(args).into_iter().filter(|index| *index < before);
            let wrapped = spec.keys_and_uses(inner).into_iter().map(|(index, does)| (before + index, does));
            return own.map(|index| (index, "RO access")).chain(wrapped).collect();
        }
        let specs = self.key_specs();
        let is_vague =
            |spec: &KeySpec| spec.begin == BeginSearch::Unknown || spec.flags.ends_with("incomplete");
        if specs.iter().any(is_vague) {
            return self.keys_by_function(args, &specs);
        }
        let mut found = Vec::new();
        for spec in specs {
            let Some(keys) = spec.keys_in(args) else { return Vec::new() };
            let does = match self.name {
                "set" => use_of_set(args),
                "delex" => use_of_delex(args),
                "bitfield" => use_of_bitfield(args),
                _ => spec.flags,
            };
            found.extend(keys.map(|index| (index, does)));
        }
        found
    }

    /// Uses the command's own key extraction. The first key gets the flags of the first specification, and the others
    /// those of the last.
    fn keys_by_function(&self, args: &[&[u8]], specs: &[KeySpec]) -> Vec<(usize, &'static str)> {
        let uses = specs.first().into_iter().chain(std::iter::repeat_n(specs.last(), args.len()).flatten());
        self.key_indices(args).into_iter().zip(uses.map(|spec| spec.flags)).collect()
    }
}

impl KeySpec {
    /// The argument indices of this specification's keys. Returns `None` if they cannot be determined, as when
    /// `numkeys` is too large.
    fn keys_in(&self, args: &[&[u8]]) -> Option<impl Iterator<Item = usize> + use<>> {
        let count = args.len();
        let first = match self.begin {
            BeginSearch::Index(index) => usize::try_from(index).ok()?,
            BeginSearch::Keyword(word, from) => {
                let from = usize::try_from(from).ok()?;
                let place = args.iter().skip(from).position(|arg| is(arg, word));
                place.map_or(count, |place| from + place + 1)
            }
            BeginSearch::Unknown => return None,
        };
        let (first, end, step) = match self.find {
            FindKeys::Range { last, step, limit } => {
                let rest = count.saturating_sub(first);
                let end = match usize::try_from(last) {
                    Ok(last) => first + last + 1,
                    Err(_) if limit > 1 => first + rest / limit.unsigned_abs() as usize,
                    Err(_) => (count + 1).saturating_sub(last.unsigned_abs() as usize),
                };
                (first, end.min(count), usize::try_from(step).ok()?.max(1))
            }
            FindKeys::Counted { step } => {
                let step = usize::try_from(step).ok()?;
                let number = std::str::from_utf8(args.get(first)?).ok()?.parse::<usize>().ok()?;
                let span = number.checked_mul(step)?.saturating_sub(step - 1);
                let end = (first + 1).checked_add(span).filter(|end| *end <= count)?;
                (first + 1, end, step)
            }
            FindKeys::Unknown => return None,
        };
        Some((first..end).step_by(step))
    }
}

/// `SET … GET` reads what it replaces.
fn use_of_set(args: &[&[u8]]) -> &'static str {
    let reads = args.iter().skip(3).any(|arg| is(arg, "get"));
    match (reads, args.iter().skip(3).any(|arg| is_comparison(arg))) {
        (true, _) => "RW access update",
        (false, true) => "RW update",
        (false, false) => "OW update",
    }
}

/// `DELEX` reads the value only if it has a condition.
fn use_of_delex(args: &[&[u8]]) -> &'static str {
    if args.iter().skip(2).any(|arg| is_comparison(arg)) { "RW delete" } else { "RM delete" }
}

/// `BITFIELD` is read-only if it has no `SET` or `INCRBY`.
fn use_of_bitfield(args: &[&[u8]]) -> &'static str {
    let mut operations = args.get(2..).unwrap_or_default();
    loop {
        operations = match operations {
            [] => return "RO access",
            [name, _, _, rest @ ..] if is(name, "get") => rest,
            [name, _, rest @ ..] if is(name, "overflow") => rest,
            _ => return "RW access update",
        };
    }
}
