//! What a command does to its keys, and where Redis's key specifications say that they stand.
//!
//! [`Keys`] finds the keys of a call, for routing. What is here describes them to clients (`COMMAND INFO`), and says of
//! each key of a call what is done to it (`COMMAND GETKEYSANDFLAGS`).

use crate::command::arg::is;
use crate::command::string::is_comparison;
use crate::command::{Flags, Handler, Keys, Spec};

/// The most key specifications of a command.
pub(super) const MOST: usize = 3;

/// What a command does to some of its keys, as its row of the table says it.
#[derive(Clone, Copy, Debug)]
pub struct KeyUse {
    /// Redis's words: `RO access`, `RW delete`, `OW update`, …
    does: &'static str,
    notes: &'static str,
    place: Place,
}

/// Where the keys of a [`KeyUse`] stand.
#[derive(Clone, Copy, Debug)]
enum Place {
    /// Where the next of the command's [`Keys`] do; those of the last one are all that are left.
    Next,
    /// At an index, and so many more behind it; negative: up to the end.
    At { first: i16, last: i16 },
    /// Behind a word, which is looked for from an index on.
    Behind { word: &'static str, from: i16 },
    /// All that is behind a word.
    AllBehind { word: &'static str, from: i16 },
    /// In the first half of what is behind a word.
    HalfBehind { word: &'static str, from: i16 },
    /// No specification can tell.
    Unknown,
}

impl KeyUse {
    const fn new(does: &'static str, place: Place) -> Self {
        Self { does, notes: "", place }
    }
}

/// A key specification, as `COMMAND INFO` shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeySpec {
    /// What is done to the keys, in Redis's words, with blanks between them.
    pub flags: &'static str,
    /// A remark; empty for most.
    pub notes: &'static str,
    /// Where to begin.
    pub begin: BeginSearch,
    /// Where the keys are from there.
    pub find: FindKeys,
}

/// Where the keys of a specification begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BeginSearch {
    /// At an index.
    Index(i16),
    /// Behind a word, which is looked for from an index on.
    Keyword(&'static str, i16),
    /// Nobody can tell without knowing the command.
    Unknown,
}

/// Where keys are from their beginning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FindKeys {
    /// Up to `last` from there, or from the end if it is negative; `limit` 2 takes only the first half.
    Range {
        /// The last key.
        last: i16,
        /// The distance between keys.
        step: i16,
        /// The part of the arguments that has keys: 1/limit, if it is above 1.
        limit: i16,
    },
    /// A number stands there, and as many keys behind it.
    Counted {
        /// The distance between keys.
        step: i16,
    },
    /// Nobody can tell without knowing the command.
    Unknown,
}

/// What is done to a key that is in no specification.
const UNKNOWN: (BeginSearch, FindKeys) = (BeginSearch::Unknown, FindKeys::Unknown);

impl Spec {
    /// Says what the command does to its next keys; `RO access` for one that reads, `RW access update` for one that
    /// writes, if not said. Where it is called several times, each but the last is for one key.
    pub const fn key(self, does: &'static str) -> Self {
        self.key_use(KeyUse::new(does, Place::Next))
    }

    /// The same for keys, or for what Redis counts as such, that are not among the command's [`Keys`].
    pub const fn key_at(self, first: i16, last: i16, does: &'static str) -> Self {
        self.key_use(KeyUse::new(does, Place::At { first, last }))
    }

    /// The same for the key behind a word, which is looked for from an index on.
    pub const fn key_behind(self, word: &'static str, from: i16, does: &'static str) -> Self {
        self.key_use(KeyUse::new(does, Place::Behind { word, from }))
    }

    /// The same for all that is behind a word.
    pub const fn all_behind(self, word: &'static str, from: i16, does: &'static str) -> Self {
        self.key_use(KeyUse::new(does, Place::AllBehind { word, from }))
    }

    /// The same for the keys that are the first half of what is behind a word.
    pub const fn keys_behind(self, word: &'static str, from: i16, does: &'static str) -> Self {
        self.key_use(KeyUse::new(does, Place::HalfBehind { word, from }))
    }

    /// The same for keys whose places no specification can tell.
    pub const fn key_somewhere(self, does: &'static str) -> Self {
        self.key_use(KeyUse::new(does, Place::Unknown))
    }

    /// Adds a remark to the keys that were declared last.
    pub const fn note(mut self, notes: &'static str) -> Self {
        let mut index = MOST;
        while index > 0 {
            index -= 1;
            if let Some(last) = self.key_uses[index] {
                self.key_uses[index] = Some(KeyUse { notes, ..last });
                return self;
            }
        }
        self
    }

    /// There are at most [`MOST`]: another is a row that does not compile.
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
        let usual = KeyUse::new(usual, Place::Next);
        let is_usual = self.key_uses[0].is_none() && !matches!(self.keys, Keys::None);
        let uses = is_usual.then_some(&usual).into_iter().chain(self.key_uses.iter().flatten());
        let of_keys: i16 = uses.clone().map(|each| i16::from(matches!(each.place, Place::Next))).sum();
        let mut before = 0;
        let specs = uses.map(|KeyUse { does, notes, place }| {
            let one = FindKeys::Range { last: 0, step: 1, limit: 0 };
            let (begin, find) = match *place {
                Place::Next => {
                    before += 1;
                    self.place_of_next(before - 1, before == of_keys)
                }
                Place::At { first, last } => {
                    (BeginSearch::Index(first), FindKeys::Range { last, step: 1, limit: 0 })
                }
                Place::Behind { word, from } => (BeginSearch::Keyword(word, from), one),
                Place::AllBehind { word, from } => {
                    (BeginSearch::Keyword(word, from), FindKeys::Range { last: -1, step: 1, limit: 0 })
                }
                Place::HalfBehind { word, from } => {
                    (BeginSearch::Keyword(word, from), FindKeys::Range { last: -1, step: 1, limit: 2 })
                }
                Place::Unknown => UNKNOWN,
            };
            KeySpec { flags: does, notes, begin, find }
        });
        specs.collect()
    }

    /// Where those of the command's keys stand that are behind so many others: one, or all that are left.
    fn place_of_next(&self, before: i16, is_last: bool) -> (BeginSearch, FindKeys) {
        let range = |last, step| FindKeys::Range { last, step, limit: 0 };
        match self.keys {
            Keys::None => UNKNOWN,
            Keys::Range { first, last, step } => {
                let begin = first + before;
                // Counted from the first key, unless from the end.
                let last = if last < 0 { last } else { last - begin };
                (BeginSearch::Index(begin), if is_last { range(last, step) } else { range(0, 1) })
            }
            Keys::Counted { extra, .. } if !is_last => (BeginSearch::Index(extra), range(0, 1)),
            Keys::Counted { count, .. } => (BeginSearch::Index(count), FindKeys::Counted { step: 1 }),
            Keys::CountedPairs => (BeginSearch::Index(1), FindKeys::Counted { step: 2 }),
            // Those of the command that is called in it.
            Keys::Found(_)
                if matches!(self.handler, Handler::Front | Handler::Nested(_))
                    || self.flags.has(Flags::INTERNAL) =>
            {
                UNKNOWN
            }
            Keys::Found(_) => (BeginSearch::Index(1 + before), range(0, 1)),
        }
    }

    /// Whether it has keys, and not only what Redis counts as such.
    pub fn has_keys(&self) -> bool {
        !matches!(self.keys, Keys::None)
    }

    /// The first key, the last one and the distance between them, as clients read them that know of no specifications.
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
                // They do not stand in one row.
                Some(_) => return found.unwrap_or_default(),
            };
        }
        found.unwrap_or_default()
    }

    /// The indices of the keys of a call, and what is done to each; none if the call is malformed, or has no keys.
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

    /// The first key is that of the first specification, and others are those of the last.
    fn keys_by_function(&self, args: &[&[u8]], specs: &[KeySpec]) -> Vec<(usize, &'static str)> {
        let uses = specs.first().into_iter().chain(std::iter::repeat_n(specs.last(), args.len()).flatten());
        self.key_indices(args).into_iter().zip(uses.map(|spec| spec.flags)).collect()
    }
}

impl KeySpec {
    /// The indices of its keys in a call; none if the call names more than it has.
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

/// `DELEX` looks at the value only if it has a condition.
fn use_of_delex(args: &[&[u8]]) -> &'static str {
    if args.iter().skip(2).any(|arg| is_comparison(arg)) { "RW delete" } else { "RM delete" }
}

/// A `BITFIELD` whose operations all read is one that reads.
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
