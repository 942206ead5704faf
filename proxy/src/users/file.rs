//! Reads an ACL file in Redis's format.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use adapter::Stop;
use adapter::acl::{self, DEFAULT, User};
use bytes::Bytes;
use conf::config::Listen;
use conf::text_file;

use crate::telemetry::redacted;

/// The maximum size of an ACL file.
const MAX_BYTES: u64 = 16 << 20;
/// The most invalid lines that are reported.
const MAX_ERRORS: usize = 10;

/// Why an ACL file could not be loaded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileError {
    #[error("Error loading ACLs, opening file '{0}': {1}")]
    Read(String, io::Error),
    /// One message per invalid line.
    #[error("{}", .0.join(". "))]
    Invalid(Vec<String>),
}

/// The users that a file defines, by name.
pub(crate) fn read(path: &Path) -> Result<BTreeMap<Bytes, User>, FileError> {
    let text = text_file::read(path, MAX_BYTES);
    parse(path, &text.map_err(|error| FileError::Read(path.display().to_string(), error))?)
}

/// The users of `listen.acl_file`, if it is set. A file that would leave the node open against its configuration is an
/// error.
pub(crate) fn read_configured(listen: &Listen) -> Result<Option<BTreeMap<Bytes, User>>, String> {
    let Some(path) = &listen.acl_file else { return Ok(None) };
    let users = read(path).map_err(|error| error.to_string())?;
    let opens = users.get(DEFAULT).is_some_and(|default| default.is_on && default.has_no_password);
    match listen.password.is_empty() {
        true if users.is_empty() => {
            Err(format!("{} defines no user; add one, or set listen.password", path.display()))
        }
        false if opens => {
            Err("gives the default user `nopass`, which contradicts listen.password; remove one of them"
                .to_owned())
        }
        _ => Ok(Some(users)),
    }
}

fn parse(path: &Path, text: &[u8]) -> Result<BTreeMap<Bytes, User>, FileError> {
    let (mut users, mut errors) = (BTreeMap::new(), Vec::new());
    let lines =
        text.split(|byte| *byte == b'\n').flat_map(|line| line.trim_ascii_end().split(|byte| *byte == b'\r'));
    for (index, line) in lines.enumerate() {
        let reason = match user_of(line) {
            Ok(None) => continue,
            Ok(Some(user)) => match users.insert(user.name.clone(), user) {
                Some(earlier) => format!("Duplicate user '{}' found", earlier.name.escape_ascii()),
                None => continue,
            },
            Err(Stop::Error(text)) => redacted::error(text.trim_start_matches("ERR ")).into_owned(),
            Err(stop) => format!("{stop:?}"),
        };
        errors.push(format!("{}:{}: {reason}", path.display(), index + 1));
        if errors.len() == MAX_ERRORS {
            break;
        }
    }
    if errors.is_empty() { Ok(users) } else { Err(FileError::Invalid(errors)) }
}

/// None for an empty line or a comment. After the name, `#` begins a comment only as a word of its own, because
/// `#hash` is a rule.
fn user_of(line: &[u8]) -> Result<Option<User>, Stop> {
    let words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    match &words.take_while(|word| *word != b"#").collect::<Vec<_>>()[..] {
        [] | [[b'#', ..], ..] => Ok(None),
        [keyword, name, rules @ ..] if keyword.eq_ignore_ascii_case(b"user") => {
            acl::check_name(name)?;
            let mut user = User::new(name);
            user.set(rules)?;
            Ok(Some(user))
        }
        _ => Err(Stop::text("ERR the line should start with user keyword followed by the username")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_yields_all_users_or_an_error_per_invalid_line() {
        let read = |text: &str| parse(Path::new("users.acl"), text.as_bytes());
        let users = read("#c\nuser ann on >pw ~a* +get # +set\r\n  user bob off (~b +@read) \n").unwrap();
        let names: Vec<&[u8]> = users.keys().map(|name| &name[..]).collect();
        assert_eq!(names, [b"ann", b"bob"]);
        assert!(users[&b"ann"[..]].rights().ends_with(b"-@all +get"));
        let text = "user ann on\nann on\nuser ann off\nuser bob what\nuser eve (+get\nuser joe #short";
        let text = read(text).unwrap_err().to_string();
        for part in [
            "users.acl:2: the line",
            "users.acl:3: Duplicate user 'ann'",
            "users.acl:4: Error in",
            "users.acl:5: Unm",
            "users.acl:6: Error in",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }

    #[test]
    fn file_size_is_limited() {
        let file = tempfile::NamedTempFile::new().unwrap();
        // Parsing stops after these lines, which keeps the test fast.
        std::fs::write(file.path(), "invalid\n".repeat(MAX_ERRORS)).unwrap();
        for n in MAX_BYTES - 1..=MAX_BYTES + 1 {
            file.as_file().set_len(n).unwrap();
            assert_eq!(matches!(read(file.path()), Err(FileError::Read(..))), n > MAX_BYTES, "{n}");
        }
    }

    #[test]
    fn number_of_reported_errors_is_limited() {
        for n in MAX_ERRORS - 1..=MAX_ERRORS + 1 {
            let result = parse(Path::new("users.acl"), &b"invalid\n".repeat(n));
            assert!(
                matches!(result, Err(FileError::Invalid(errors)) if errors.len() == n.min(MAX_ERRORS)),
                "{n}"
            );
        }
    }
}
