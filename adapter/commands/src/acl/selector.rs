//! An ACL selector: which commands may be called, on which keys and channels.

use std::collections::BTreeMap;

use adapter_api::Reply;
use bytes::Bytes;

use super::commands::{Set, in_category};
use super::rules::{RuleError, has_space};
use crate::command::spec::CATEGORIES;
use crate::command::{Named, Spec, by_full_name, glob, legacy};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Selector {
    has_all_keys: bool,
    keys: Vec<KeyPattern>,
    has_all_channels: bool,
    channels: Vec<Bytes>,
    /// The command rules start with `+@all`, so future commands are allowed too.
    begins_with_all: bool,
    allowed: Set,
    /// For an otherwise denied command, the first arguments that allow it, in lower case. The flag is true if a later
    /// rule has revoked one.
    first_args: BTreeMap<&'static str, BTreeMap<Vec<u8>, bool>>,
    /// The command rules after the initial `+@all` or `-@all`. The flag is true for `+`.
    rules: Vec<(bool, String)>,
}

/// Keys that may be read, written, or both.
#[derive(Clone, Debug, PartialEq, Eq)]
struct KeyPattern {
    pattern: Bytes,
    access: Access,
}

/// The kinds of access to a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Access {
    pub(super) reads: bool,
    pub(super) writes: bool,
}

impl Access {
    pub(super) const BOTH: Self = Self { reads: true, writes: true };

    /// Derives the access from the flags of a key spec.
    pub(super) fn of(uses: &str) -> Self {
        let mut access = Self::default();
        for word in uses.split_whitespace() {
            access.reads |= word == "access";
            access.writes |= matches!(word, "insert" | "delete" | "update");
        }
        access
    }

    fn allows(self, other: Self) -> bool {
        (self.reads || !other.reads) && (self.writes || !other.writes)
    }
}

impl KeyPattern {
    fn describe(&self) -> Vec<u8> {
        let sign: &[u8] = match self.access {
            Access { reads: true, writes: false } => b"%R~",
            Access { reads: false, .. } => b"%W~",
            Access::BOTH => b"~",
        };
        [sign, &self.pattern].concat()
    }
}

impl Selector {
    /// The cluster version from which every node knows the commands that its rules name.
    pub(super) fn version(&self) -> u16 {
        let versions = self.rules.iter().filter_map(|(_, rule)| {
            let (name, sub) = rule.split_once('|').unwrap_or((rule, ""));
            let spec = crate::command::lookup(name.as_bytes())?;
            Some(spec.version.max(spec.subcommand(sub.as_bytes()).map_or(1, |sub| sub.version)))
        });
        versions.max().unwrap_or(1)
    }

    pub(super) fn of_everything() -> Self {
        Self {
            has_all_keys: true,
            has_all_channels: true,
            begins_with_all: true,
            allowed: Set::of_all(),
            ..Self::default()
        }
    }

    pub(super) fn is_everything(&self) -> bool {
        self.has_all_keys && self.has_all_channels && self.begins_with_all && self.rules.is_empty()
    }

    /// Applies one rule.
    pub(super) fn set(&mut self, rule: &[u8]) -> Result<(), RuleError> {
        let is = |word: &str| rule.eq_ignore_ascii_case(word.as_bytes());
        match rule {
            _ if is("allkeys") || is("~*") => (self.has_all_keys, self.keys) = (true, Vec::new()),
            _ if is("resetkeys") => (self.has_all_keys, self.keys) = (false, Vec::new()),
            _ if is("allchannels") || is("&*") => (self.has_all_channels, self.channels) = (true, Vec::new()),
            _ if is("resetchannels") => (self.has_all_channels, self.channels) = (false, Vec::new()),
            _ if is("allcommands") || is("+@all") => self.begin_with(true),
            _ if is("nocommands") || is("-@all") => self.begin_with(false),
            // Valkey 9.1 writes this for a user who may use every database, as all do here.
            _ if is("alldbs") => {}
            _ if is("resetdbs") => return Err(RuleError::Databases),
            [b'd' | b'D', b'b' | b'B', b'=', ..] => return Err(RuleError::Databases),
            [b'~' | b'%', ..] => return self.add_keys(rule),
            [b'&', pattern @ ..] => {
                if self.has_all_channels {
                    return Err(RuleError::AllChannels);
                }
                if has_space(pattern) {
                    return Err(RuleError::Syntax);
                }
                if !self.channels.iter().any(|known| known == pattern) {
                    self.channels.push(Bytes::copy_from_slice(pattern));
                }
            }
            [sign @ (b'+' | b'-'), b'@', category @ ..] => {
                let is_named = |known: &&&str| known.as_bytes()[1..].eq_ignore_ascii_case(category);
                let category = CATEGORIES.iter().find(is_named).ok_or(RuleError::Unknown)?;
                self.put_category(category, *sign == b'+');
                self.note_rule(*sign == b'+', (*category).to_owned());
            }
            [b'+', name @ ..] => return self.allow(name),
            [b'-', name @ ..] => {
                let named = by_full_name(name).ok_or(RuleError::Unknown)?;
                self.put(named, false);
                self.note_rule(false, named.0.name_under(named.1));
            }
            _ => return Err(RuleError::Syntax),
        }
        Ok(())
    }

    /// Applies a rule that was accepted earlier. A rule for a command that only newer nodes know is preserved, but has
    /// no effect on this node.
    pub(super) fn apply_stored(&mut self, rule: &[u8]) -> Result<(), RuleError> {
        match (self.set(rule), rule) {
            (Err(RuleError::Unknown), [sign, name @ ..]) => {
                self.note_rule(*sign == b'+', String::from_utf8_lossy(name).into_owned());
                Ok(())
            }
            (done, _) => done,
        }
    }

    fn begin_with(&mut self, all: bool) {
        self.begins_with_all = all;
        self.allowed = if all { Set::of_all() } else { Set::default() };
        self.first_args.clear();
        self.rules.clear();
    }

    /// `~pattern`, `%R~pattern`, `%W~pattern`, `%RW~pattern`
    fn add_keys(&mut self, rule: &[u8]) -> Result<(), RuleError> {
        if self.has_all_keys {
            return Err(RuleError::AllKeys);
        }
        let (access, pattern) = match rule {
            [b'~', pattern @ ..] => (Access::BOTH, pattern),
            [_, rest @ ..] => {
                let end = rest.iter().position(|byte| *byte == b'~').ok_or(RuleError::Syntax)?;
                let access = match rest[..end].to_ascii_uppercase().as_slice() {
                    b"R" => Access { reads: true, writes: false },
                    b"W" => Access { reads: false, writes: true },
                    b"RW" | b"WR" => Access::BOTH,
                    _ => return Err(RuleError::Syntax),
                };
                (access, &rest[end + 1..])
            }
            [] => return Err(RuleError::Syntax),
        };
        if has_space(pattern) {
            return Err(RuleError::Syntax);
        }
        match self.keys.iter_mut().find(|known| known.pattern == pattern) {
            Some(known) => {
                known.access.reads |= access.reads;
                known.access.writes |= access.writes;
            }
            None => self.keys.push(KeyPattern { pattern: Bytes::copy_from_slice(pattern), access }),
        }
        Ok(())
    }

    /// Turns a read-write `*` pattern into `allkeys`. Both are stored as `~*`, which no other pattern may follow.
    pub(super) fn collapse_all_keys(&mut self) {
        if self.keys.iter().any(|known| known.access == Access::BOTH && known.pattern == "*") {
            (self.has_all_keys, self.keys) = (true, Vec::new());
        }
    }

    /// `+command`, `+command|subcommand`, `+command|first-argument`
    fn allow(&mut self, name: &[u8]) -> Result<(), RuleError> {
        let Some(bar) = name.iter().rposition(|byte| *byte == b'|') else {
            let named = by_full_name(name).ok_or(RuleError::Unknown)?;
            self.put(named, true);
            self.note_rule(true, named.0.name_under(named.1));
            return Ok(());
        };
        let (spec, parent) = by_full_name(&name[..bar]).ok_or(RuleError::Unknown)?;
        let first = &name[bar + 1..];
        if parent.is_some() {
            return Err(RuleError::FirstOfSubcommand);
        }
        if first.is_empty() {
            return Err(RuleError::Syntax);
        }
        if spec.subcommands.is_empty() {
            self.first_args.entry(spec.name).or_default().insert(first.to_ascii_lowercase(), false);
        } else {
            self.put(by_full_name(name).ok_or(RuleError::Unknown)?, true);
        }
        let rule = std::str::from_utf8(name).map_err(|_| RuleError::Syntax)?;
        self.note_rule(true, rule.to_ascii_lowercase());
        Ok(())
    }

    fn put(&mut self, (spec, _): Named, is_allowed: bool) {
        self.allowed.put(spec, is_allowed);
        self.first_args.remove(spec.name);
    }

    fn put_category(&mut self, category: &str, is_allowed: bool) {
        for spec in in_category(category) {
            self.allowed.put(spec, is_allowed);
            for revoked in self.first_args.get_mut(spec.name).into_iter().flat_map(BTreeMap::values_mut) {
                *revoked = true;
            }
        }
    }

    /// Appends a command rule and removes the rules that it overrides.
    fn note_rule(&mut self, allows: bool, rule: String) {
        let is_void =
            |old: &str| old.strip_prefix(&rule).is_some_and(|rest| rest.is_empty() || rest.starts_with('|'));
        self.rules.retain(|(_, old)| !is_void(old));
        self.rules.push((allows, rule));
    }

    /// Whether a command may be called with these arguments, whatever keys and channels they name.
    pub(super) fn allows_command(&self, spec: &'static Spec, args: &[&[u8]], version: u16) -> bool {
        let first = || self.first_args.get(spec.name)?.get(&args.get(1)?.to_ascii_lowercase());
        self.allowed.has(spec)
            || first().is_some_and(|revoked| !revoked || legacy::keeps_revoked_first_args(version))
    }

    pub(super) fn allows_key(&self, key: &[u8], access: Access) -> bool {
        let takes = |known: &KeyPattern| known.access.allows(access) && glob::matches(&known.pattern, key);
        self.has_all_keys || self.keys.iter().any(takes)
    }

    pub(super) fn has_key_patterns(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Whether all keys may be read.
    pub(super) fn reads_all_keys(&self) -> bool {
        self.has_all_keys || self.keys.iter().any(|known| known.access.reads && known.pattern == "*")
    }

    /// Whether a channel may be published or subscribed to. A pattern must equal an allowed pattern literally.
    pub(super) fn allows_channel(&self, channel: &[u8], is_pattern: bool) -> bool {
        let takes = |known: &Bytes| if is_pattern { known == channel } else { glob::matches(known, channel) };
        self.has_all_channels || self.channels.iter().any(takes)
    }

    fn described_keys(&self) -> Vec<Vec<u8>> {
        match self.has_all_keys {
            true => vec![b"~*".to_vec()],
            false => self.keys.iter().map(KeyPattern::describe).collect(),
        }
    }

    fn described_channels(&self) -> Vec<Vec<u8>> {
        match self.has_all_channels {
            true => vec![b"&*".to_vec()],
            false => self.channels.iter().map(|known| [b"&", &known[..]].concat()).collect(),
        }
    }

    fn described_commands(&self) -> String {
        let mut text = if self.begins_with_all { "+@all" } else { "-@all" }.to_owned();
        for (allows, rule) in &self.rules {
            text.extend([if *allows { " +" } else { " -" }, rule]);
        }
        text
    }

    /// Rules that recreate this selector.
    pub(super) fn describe(&self) -> Vec<u8> {
        let mut words = self.described_keys();
        words.extend((!self.has_all_channels).then(|| b"resetchannels".to_vec()));
        words.extend(self.described_channels());
        words.push(self.described_commands().into_bytes());
        words.join(&b' ')
    }

    /// This selector's fields in the `ACL GETUSER` reply.
    pub(super) fn show(&self) -> [(Reply, Reply); 3] {
        let field = |name: &str, value: &[u8]| (Reply::bulk(name.as_bytes()), Reply::bulk(value));
        [
            field("commands", self.described_commands().as_bytes()),
            field("keys", &self.described_keys().join(&b' ')),
            field("channels", &self.described_channels().join(&b' ')),
        ]
    }
}
