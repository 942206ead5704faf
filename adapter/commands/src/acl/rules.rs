//! Validates `ACL SETUSER` rules and applies them to a user.

use adapter_api::error::{Outcome, Stop, StorageError};

use super::selector::Selector;
use super::{User, hash};

/// Hexadecimal digits in a password hash.
pub(super) const HASH_DIGITS: usize = 64;

/// Applies a permission rule to a selector.
type Apply = fn(&mut Selector, &[u8]) -> Result<(), RuleError>;

/// Why a rule is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RuleError {
    Syntax,
    /// An unknown command or category.
    Unknown,
    AllKeys,
    AllChannels,
    NoSuchPassword,
    NotAHash,
    FirstOfSubcommand,
    Databases,
}

impl RuleError {
    /// The error message, in the words of Redis where it has one.
    fn text(self) -> &'static str {
        match self {
            Self::Syntax => "Syntax error",
            Self::Unknown => "Unknown command or category name in ACL",
            Self::AllKeys => {
                "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. \
                 Try 'resetkeys' to start with an empty list of patterns"
            }
            Self::AllChannels => {
                "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any \
                 effect. Try 'resetchannels' to start with an empty list of channels"
            }
            Self::NoSuchPassword => "The password you are trying to remove from the user does not exist",
            Self::NotAHash => {
                "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
            }
            Self::FirstOfSubcommand => "Allowing first-arg of a subcommand is not supported",
            Self::Databases => "Limiting a user to some databases is not supported",
        }
    }
}

/// Whether a name or pattern contains white space or NUL, which a space-separated ACL line cannot represent.
pub(super) fn has_space(text: &[u8]) -> bool {
    text.iter().any(|byte| byte.is_ascii_whitespace() || matches!(byte, 0 | 0x0b))
}

/// Joins each parenthesized selector, which may span several arguments, into one rule.
fn merged(rules: &[&[u8]]) -> Outcome<Vec<Vec<u8>>> {
    let mut whole: Vec<Vec<u8>> = Vec::with_capacity(rules.len());
    let mut opened: Option<&[u8]> = None;
    for rule in rules {
        match (opened, whole.last_mut()) {
            (Some(_), Some(last)) => {
                last.push(b' ');
                last.extend_from_slice(rule);
            }
            _ => {
                opened = rule.starts_with(b"(").then_some(*rule);
                whole.push(rule.to_vec());
            }
        }
        if rule.ends_with(b")") {
            opened = None;
        }
    }
    match opened {
        None => Ok(whole),
        Some(at) => Err(Stop::say(format!(
            "ERR Unmatched parenthesis in acl selector starting at '{}'.",
            String::from_utf8_lossy(at)
        ))),
    }
}

impl User {
    /// Applies the rules of an `ACL SETUSER`, all or none.
    pub fn set(&mut self, rules: &[&[u8]]) -> Outcome<()> {
        let mut changed = self.clone();
        for rule in merged(rules)? {
            changed.set_one(&rule, Selector::set).and_then(|()| changed.check_storable(&rule)).map_err(
                |refused| {
                    let (rule, why) = (String::from_utf8_lossy(&rule), refused.text());
                    Stop::say(format!("ERR Error in ACL SETUSER modifier '{rule}': {why}"))
                },
            )?;
        }
        changed.selectors.iter_mut().for_each(Selector::collapse_all_keys);
        *self = changed;
        Ok(())
    }

    /// Rejects the rule just applied if the stored description would not parse back to the same user: a space splits a
    /// first argument, and a word that ends in `)` closes a selector early.
    fn check_storable(&self, rule: &[u8]) -> Result<(), RuleError> {
        let is_ambiguous = match (rule, self.selectors.last()) {
            ([b'+', ..], _) => rule.contains(&b' '),
            ([b'(', ..], Some(added)) => added.describe().windows(2).any(|pair| pair == b") "),
            _ => false,
        };
        if is_ambiguous { Err(RuleError::Syntax) } else { Ok(()) }
    }

    /// Applies stored rules, as produced by [`User::description`].
    pub(super) fn apply_stored(&mut self, rules: &[&[u8]]) -> Outcome<()> {
        for rule in merged(rules)? {
            self.set_one(&rule, Selector::apply_stored).map_err(|refused| {
                Stop::Storage(StorageError::Corrupt(format!("a rule of a user: {}", refused.text())))
            })?;
        }
        Ok(())
    }

    fn set_one(&mut self, rule: &[u8], apply: Apply) -> Result<(), RuleError> {
        let is = |word: &str| rule.eq_ignore_ascii_case(word.as_bytes());
        match rule {
            [] => {}
            _ if is("on") => self.is_on = true,
            _ if is("off") => self.is_on = false,
            _ if is("skip-sanitize-payload") => self.skips_sanitizing = true,
            _ if is("sanitize-payload") => self.skips_sanitizing = false,
            _ if is("nopass") => (self.has_no_password, self.passwords) = (true, Vec::new()),
            _ if is("resetpass") => (self.has_no_password, self.passwords) = (false, Vec::new()),
            _ if is("clearselectors") => self.selectors.truncate(1),
            _ if is("reset") => *self = Self::new(&self.name),
            [b'>' | b'#', ..] => {
                let hash = hash_in(rule)?;
                if !self.passwords.contains(&hash) {
                    self.passwords.push(hash);
                }
                self.has_no_password = false;
            }
            [b'<' | b'!', ..] => {
                let hash = hash_in(rule)?;
                let at = self.passwords.iter().position(|known| *known == hash);
                self.passwords.remove(at.ok_or(RuleError::NoSuchPassword)?);
            }
            [b'(', inner @ .., b')'] => {
                let mut selector = Selector::default();
                let words = inner.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
                words.into_iter().try_for_each(|word| apply(&mut selector, word))?;
                self.selectors.push(selector);
            }
            _ => apply(&mut self.selectors[0], rule)?,
        }
        Ok(())
    }
}

/// The hash of the password in `>password`, `<password`, `#hash` or `!hash`.
fn hash_in(rule: &[u8]) -> Result<String, RuleError> {
    let (sign, text) = rule.split_first().ok_or(RuleError::Syntax)?;
    if matches!(sign, b'>' | b'<') {
        return Ok(hash(text));
    }
    let is_digit = |byte: &u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(byte);
    match std::str::from_utf8(text) {
        Ok(digits) if text.len() == HASH_DIGITS && text.iter().all(is_digit) => Ok(digits.to_owned()),
        _ => Err(RuleError::NotAHash),
    }
}

/// Rejects an invalid user name.
pub fn check_name(name: &[u8]) -> Outcome<()> {
    if has_space(name) {
        return Err(Stop::text("ERR Usernames can't contain spaces or null characters"));
    }
    Ok(())
}
