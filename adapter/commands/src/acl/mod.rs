//! Redis-compatible ACL users: parsing `ACL SETUSER` rules, formatting them for `ACL LIST`, and checking permissions.
//!
//! | module | contents |
//! |---|---|
//! | [`rules`] | applying rules to a user, in order |
//! | [`selector`] | one set of permissions: commands, keys, channels |
//! | [`permission`] | checking a call against a user's permissions |
//!
//! A user is stored as its `ACL LIST` text ([`User::description`]), which parses back to the same user.

mod commands;
mod permission;
mod rules;
mod selector;

use bytes::Bytes;
use sha2::{Digest, Sha256};

pub use permission::{Called, Denied};
pub use rules::check_name;
use selector::{Access, Selector};

use adapter_api::Reply;
use adapter_api::error::Outcome;

/// The user of a connection that has not authenticated.
pub const DEFAULT: &[u8] = b"default";

/// An ACL user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// The user name.
    pub name: Bytes,
    /// The `on` flag: clients can authenticate as this user.
    pub is_on: bool,
    /// The `nopass` flag: any password is accepted.
    pub has_no_password: bool,
    /// The `skip-sanitize-payload` flag. It has no effect, because `RESTORE` payloads are always validated.
    skips_sanitizing: bool,
    /// The SHA-256 of each password, in hexadecimal digits.
    passwords: Vec<String>,
    /// The root selector, followed by any additional ones. A call is allowed if any one selector allows it.
    selectors: Vec<Selector>,
}

impl User {
    /// The lowest cluster version at which every node can parse this user's rules.
    pub fn version(&self) -> u16 {
        self.selectors.iter().map(Selector::version).max().unwrap_or(1)
    }

    /// Creates a disabled user with no permissions.
    pub fn new(name: &[u8]) -> Self {
        Self {
            name: Bytes::copy_from_slice(name),
            is_on: false,
            has_no_password: false,
            skips_sanitizing: false,
            passwords: Vec::new(),
            selectors: vec![Selector::default()],
        }
    }

    /// Creates the `default` user, with all permissions. An empty password means `nopass`.
    pub fn of_everybody(password: &str) -> Self {
        let mut user = Self { is_on: true, has_no_password: password.is_empty(), ..Self::new(DEFAULT) };
        user.selectors = vec![Selector::of_everything()];
        if !password.is_empty() {
            user.passwords.push(hash(password.as_bytes()));
        }
        user
    }

    /// Replaces all passwords, as `requirepass` does. An empty password means `nopass`.
    pub fn set_password(&mut self, password: &[u8]) -> Outcome<()> {
        match password {
            [] => self.set(&[b"nopass"]),
            _ => self.set(&[b"resetpass", &[b">", password].concat()]),
        }
    }

    /// Whether the user has any access to a key, and so may learn its name.
    pub fn sees(&self, key: &[u8]) -> bool {
        self.selectors.iter().any(|selector| selector.allows_key(key, Access::default()))
    }

    /// Whether the user gets the keyspace notifications of a key. Without key patterns, only its channels decide.
    pub fn hears_of(&self, key: &[u8]) -> bool {
        self.sees(key) || !self.selectors.iter().any(Selector::has_key_patterns)
    }

    /// Whether the user may learn the name of every key.
    pub fn sees_all_keys(&self) -> bool {
        self.selectors.iter().any(Selector::reads_all_keys)
    }

    /// Whether `password` authenticates this user.
    pub fn is(&self, password: &[u8]) -> bool {
        if !self.is_on || self.has_no_password {
            return self.is_on;
        }
        let given = hash(password);
        // Compare in constant time, so that timing does not reveal where the hashes differ.
        let differ = |known: &String| known.bytes().zip(given.bytes()).fold(0, |sum, (a, b)| sum | (a ^ b));
        self.passwords.iter().fold(false, |found, known| found | (std::hint::black_box(differ(known)) == 0))
    }

    /// Whether the user has all permissions, including those for future commands.
    pub fn may_do_everything(&self) -> bool {
        self.selectors.iter().any(Selector::is_everything)
    }

    /// The user's permissions, as rules that recreate them.
    pub fn rights(&self) -> Vec<u8> {
        let mut text = self.selectors[0].describe();
        for selector in &self.selectors[1..] {
            text.extend([b" (", &selector.describe()[..], b")"].concat());
        }
        text
    }

    /// The user's flags, password hashes and permissions, as rules that recreate the user.
    pub fn description(&self) -> Vec<u8> {
        let mut words: Vec<Vec<u8>> = self.flags().map(|flag| flag.as_bytes().to_vec()).collect();
        words.extend(self.passwords.iter().map(|hash| [b"#", hash.as_bytes()].concat()));
        words.push(self.rights());
        words.join(&b' ')
    }

    /// The user's line in `ACL LIST` and in an ACL file.
    pub fn line(&self) -> Vec<u8> {
        [b"user ", &self.name[..], b" ", &self.description()].concat()
    }

    fn flags(&self) -> impl Iterator<Item = &'static str> {
        let sanitizing = if self.skips_sanitizing { "skip-sanitize-payload" } else { "sanitize-payload" };
        let login = if self.is_on { "on" } else { "off" };
        [Some(login), self.has_no_password.then_some("nopass"), Some(sanitizing)].into_iter().flatten()
    }

    /// Parses the output of [`User::description`].
    pub fn parse(name: &[u8], description: &[u8]) -> Outcome<Self> {
        let words: Vec<&[u8]> = description.split(|byte| *byte == b' ').collect();
        let mut user = Self::new(name);
        user.apply_stored(&words)?;
        Ok(user)
    }

    /// The reply to `ACL GETUSER`.
    pub fn show(&self) -> Reply {
        let text = |text: &str| Reply::bulk(text.as_bytes());
        let mut fields = vec![
            (text("flags"), Reply::Set(self.flags().map(text).collect())),
            (text("passwords"), Reply::Array(self.passwords.iter().map(|hash| text(hash)).collect())),
        ];
        fields.extend(self.selectors[0].show());
        let others = self.selectors[1..].iter().map(|selector| Reply::Map(selector.show().into()));
        fields.push((text("selectors"), Reply::Array(others.collect())));
        Reply::Map(fields)
    }
}

/// The SHA-256 of a password, in the format of the `#hash` rule of `ACL SETUSER`.
pub fn hash(password: &[u8]) -> String {
    Sha256::digest(password).iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests;
