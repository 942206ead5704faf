//! Users and their rights, as Redis has them: what `ACL SETUSER` makes of its rules, how `ACL LIST` writes them, and who
//! may call what.
//!
//! | module | what it does |
//! |---|---|
//! | [`rules`] | the rules, one after the other |
//! | [`selector`] | one set of rights: commands, keys, channels |
//! | [`permission`] | whether a user may make a call |
//!
//! A user is kept as the text that `ACL LIST` shows of it ([`User::description`]), which gives the same user again.

mod commands;
mod permission;
mod rules;
mod selector;

use bytes::Bytes;
use sha2::{Digest, Sha256};

pub use permission::{Called, Denied};
pub use rules::check_name;
use selector::Selector;

use crate::Reply;
use crate::error::Outcome;

/// The name of the user that a connection is before it says who it is.
pub const DEFAULT: &[u8] = b"default";

/// A user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// Its name.
    pub name: Bytes,
    /// Somebody can log in as it.
    pub is_on: bool,
    /// It takes any password, and needs none.
    pub has_no_password: bool,
    /// What it restores is not looked at closely: of no matter here, where all is.
    skips_sanitizing: bool,
    /// The SHA-256 of each password, in hexadecimal digits.
    passwords: Vec<String>,
    /// Its own rights first, then others that it has beside them: a call that one of them allows is allowed.
    selectors: Vec<Selector>,
}

impl User {
    /// The cluster version from which every node can read its rules.
    pub fn version(&self) -> u16 {
        self.selectors.iter().map(Selector::version).max().unwrap_or(1)
    }

    /// A new user, who may do nothing.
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

    /// The user that everybody is who does not say who he is: he may do everything. An empty password is none.
    pub fn of_everybody(password: &str) -> Self {
        let mut user = Self { is_on: true, has_no_password: password.is_empty(), ..Self::new(DEFAULT) };
        user.selectors = vec![Selector::of_everything()];
        if !password.is_empty() {
            user.passwords.push(hash(password.as_bytes()));
        }
        user
    }

    /// Whether somebody with this password is the user.
    pub fn is(&self, password: &[u8]) -> bool {
        if !self.is_on || self.has_no_password {
            return self.is_on;
        }
        let given = hash(password);
        // In a time that does not tell where two of them differ.
        let differ = |known: &String| known.bytes().zip(given.bytes()).fold(0, |sum, (a, b)| sum | (a ^ b));
        self.passwords.iter().fold(false, |found, known| found | (std::hint::black_box(differ(known)) == 0))
    }

    /// Whether it may do everything that there is, and will be.
    pub fn may_do_everything(&self) -> bool {
        self.selectors.iter().any(Selector::is_everything)
    }

    /// What it may do, in rules that give the same rights again.
    pub fn rights(&self) -> Vec<u8> {
        let mut text = self.selectors[0].describe();
        for selector in &self.selectors[1..] {
            text.extend([b" (", &selector.describe()[..], b")"].concat());
        }
        text
    }

    /// All of it but for its name, in rules that give the same user again.
    pub fn description(&self) -> Vec<u8> {
        let mut words: Vec<Vec<u8>> = self.flags().map(|flag| flag.as_bytes().to_vec()).collect();
        words.extend(self.passwords.iter().map(|hash| [b"#", hash.as_bytes()].concat()));
        words.push(self.rights());
        words.join(&b' ')
    }

    /// Its line in `ACL LIST`, and in a file of users.
    pub fn line(&self) -> Vec<u8> {
        [b"user ", &self.name[..], b" ", &self.description()].concat()
    }

    fn flags(&self) -> impl Iterator<Item = &'static str> {
        let sanitizing = if self.skips_sanitizing { "skip-sanitize-payload" } else { "sanitize-payload" };
        let login = if self.is_on { "on" } else { "off" };
        [Some(login), self.has_no_password.then_some("nopass"), Some(sanitizing)].into_iter().flatten()
    }

    /// A user by what [`User::description`] says of it.
    pub fn parse(name: &[u8], description: &[u8]) -> Outcome<Self> {
        let words: Vec<&[u8]> = description.split(|byte| *byte == b' ').collect();
        let mut user = Self::new(name);
        user.set_again(&words)?;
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

/// The SHA-256 of a password, as `ACL SETUSER` takes it behind `#`.
pub fn hash(password: &[u8]) -> String {
    Sha256::digest(password).iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]
mod tests;
