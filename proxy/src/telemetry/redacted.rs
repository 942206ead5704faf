//! Redacts secrets from commands for `MONITOR`, `SLOWLOG` and the audit log.

use std::borrow::Cow;
use std::collections::HashSet;

use adapter::command::{self, Group, Handler, arg, server};

const REDACTED: &[u8] = b"(redacted)";

/// Substrings that mark an option's name as that of a secret.
const SECRETS: &[&str] = &["pass", "auth", "secret", "access_key"];

/// The ACL rules that are single words.
const ACL_KEYWORDS: &[&str] = &[
    "allchannels",
    "allcommands",
    "alldbs",
    "allkeys",
    "clearselectors",
    "nocommands",
    "nopass",
    "off",
    "on",
    "reset",
    "resetchannels",
    "resetdbs",
    "resetkeys",
    "resetpass",
    "sanitize-payload",
    "skip-sanitize-payload",
];

/// The maximum number of arguments shown in a line.
const MAX_WORDS: usize = 32;
/// The maximum number of bytes shown of each argument.
const MAX_WORD_BYTES: usize = 128;

/// The arguments of a call, without secrets.
pub(crate) fn redacted<'c, 'a>(args: &'c [&'a [u8]]) -> Cow<'c, [&'a [u8]]> {
    let Some(name) = args.first() else { return Cow::Borrowed(args) };
    if arg::is(name, "auth") {
        return hide(args, 1..args.len());
    }
    if arg::is(name, "raft.follow") && args.get(1).is_some_and(|word| arg::is(word, "replace")) {
        return hide(args, 4..args.len());
    }
    if arg::is(name, "hello") || arg::is(name, "raft.follow") {
        // AUTH may be repeated, and a client name may also be `auth`.
        let options = (1..args.len()).filter(|index| arg::is(args[*index], "auth"));
        return hide(args, options.flat_map(|auth| auth + 1..auth + 3));
    }
    if (arg::is(name, "config") || arg::is(name, "raft.config"))
        && args.get(1).is_some_and(|sub| arg::is(sub, "set"))
    {
        let names = args.iter().enumerate().skip(2).step_by(2);
        let values = names.filter(|(_, name)| is_secret(name)).map(|(index, _)| index + 1);
        return hide(args, values);
    }
    if arg::is(name, "acl") && args.get(1).is_some_and(|sub| arg::is(sub, "setuser")) {
        // If the user name was omitted, this argument is a rule.
        let is_rule =
            |name: &[u8]| name.iter().any(|byte| matches!(byte, b'>' | b'<')) || name.starts_with(b"#");
        let name = args.get(2).is_some_and(|name| is_rule(name)).then_some(2);
        let secrets = (3..args.len()).filter(|index| !is_public_rule(args[*index]));
        return hide(args, secrets.chain(name));
    }
    if arg::is(name, "migrate") {
        // Options follow the host, port, key, database and timeout.
        let (mut next, mut secrets) = (6, Vec::new());
        while let Some(option) = args.get(next).filter(|option| !arg::is(option, "keys")) {
            let values = if arg::is(option, "auth2") { 2 } else { usize::from(arg::is(option, "auth")) };
            secrets.extend(next + 1..=next + values);
            next += 1 + values;
        }
        return hide(args, secrets);
    }
    Cow::Borrowed(args)
}

/// The arguments of a call without the client's data: a data command keeps only its name, keys and channel.
pub(crate) fn without_values<'c, 'a>(args: &'c [&'a [u8]]) -> Cow<'c, [&'a [u8]]> {
    let Ok(spec) = command::resolve(args) else { return hide(args, 1..args.len()) };
    if matches!(spec.handler, Handler::Front) && spec.name != server::READ {
        return Cow::Borrowed(args);
    }
    let is_subcommand = args.first().is_some_and(|name| !arg::is(name, spec.name));
    let first = if is_subcommand || spec.group == Group::PubSub { 2 } else { 1 };
    let keys: HashSet<usize> = spec.key_indices(args).into_iter().collect();
    hide(args, (first..args.len()).filter(|index| !keys.contains(index)))
}

/// Formats a command as one line, with secrets redacted and unprintable bytes escaped.
pub(crate) fn line(args: &[&[u8]]) -> String {
    let shown = redacted(args);
    // Truncate, because an authenticated client may send a million arguments.
    let words = shown.iter().take(MAX_WORDS).map(|word| {
        let more = if word.len() > MAX_WORD_BYTES { "..." } else { "" };
        format!("{}{more}", word[..word.len().min(MAX_WORD_BYTES)].escape_ascii())
    });
    let more = if shown.len() > MAX_WORDS { " ..." } else { "" };
    words.collect::<Vec<_>>().join(" ") + more
}

/// An error's text, without a secret in the ACL rule that it quotes.
pub(crate) fn error(text: &str) -> Cow<'_, str> {
    for (opening, closing) in [("SETUSER modifier '", "': "), ("selector starting at '", "'.")] {
        if let Some((before, rest)) = text.split_once(opening)
            && let Some((rule, after)) = rest.rsplit_once(closing)
            && !is_public_rule(rule.as_bytes())
        {
            return format!("{before}{opening}(redacted){closing}{after}").into();
        }
    }
    text.into()
}

/// Whether an ACL rule is known to hold no secret. An unknown word may be a password that lacks its `>`.
fn is_public_rule(rule: &[u8]) -> bool {
    let mut words = rule.split(|byte| byte.is_ascii_whitespace() || matches!(byte, b'(' | b')'));
    words.all(|word| {
        matches!(word, [] | [b'+' | b'-' | b'~' | b'%' | b'&', ..])
            || word.strip_prefix(b"db=").is_some_and(|list| list.iter().all(|it| b"0123456789,".contains(it)))
            || ACL_KEYWORDS.iter().any(|keyword| arg::is(word, keyword))
    })
}

fn is_secret(option: &[u8]) -> bool {
    let name = String::from_utf8_lossy(option).to_ascii_lowercase();
    SECRETS.iter().any(|secret| name.contains(secret))
}

fn hide<'c, 'a>(args: &'c [&'a [u8]], which: impl IntoIterator<Item = usize>) -> Cow<'c, [&'a [u8]]> {
    let mut shown = args.to_vec();
    for index in which {
        if let Some(arg) = shown.get_mut(index) {
            *arg = REDACTED;
        }
    }
    Cow::Owned(shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_truncated_and_escaped() {
        let long = vec![b'x'; 1000];
        let mut args: Vec<&[u8]> = vec![b"CONFIG", b"SET", b"requirepass", b"pw", b"a\r\n\xff", &long];
        assert_eq!(
            line(&args),
            format!("CONFIG SET requirepass (redacted) a\\r\\n\\xff {}...", "x".repeat(MAX_WORD_BYTES))
        );
        args.resize(5000, b"y");
        assert!(line(&args).ends_with(" y y ..."));
    }

    #[test]
    fn passwords_are_not_shown_and_everything_else_is() {
        for (line, shown) in [
            ("AUTH pw", "AUTH (redacted)"),
            ("auth user pw", "auth (redacted) (redacted)"),
            ("HELLO 3 AUTH user pw SETNAME me", "HELLO 3 AUTH (redacted) (redacted) SETNAME me"),
            ("HELLO 3 AUTH", "HELLO 3 AUTH"),
            ("CONFIG SET timeout 5 requirepass pw", "CONFIG SET timeout 5 requirepass (redacted)"),
            ("CONFIG SET listen.password pw", "CONFIG SET listen.password (redacted)"),
            ("CONFIG SET cluster.secret", "CONFIG SET cluster.secret"),
            ("CONFIG GET requirepass", "CONFIG GET requirepass"),
            ("ACL SETUSER ann >pw", "ACL SETUSER ann (redacted)"),
            ("ACL GETUSER ann", "ACL GETUSER ann"),
            ("SET auth pw", "SET auth pw"),
            ("ACL SETUSER app on >pw ~k* +@all", "ACL SETUSER app on (redacted) ~k* +@all"),
            (
                "acl setuser app #0f !0f <pw resetpass",
                "acl setuser app (redacted) (redacted) (redacted) resetpass",
            ),
            ("MIGRATE h 1 k 0 9 AUTH pw", "MIGRATE h 1 k 0 9 AUTH (redacted)"),
            (
                "MIGRATE h 1  0 9 COPY auth2 u pw KEYS auth",
                "MIGRATE h 1  0 9 COPY auth2 (redacted) (redacted) KEYS auth",
            ),
            ("MIGRATE h 1  0 9 KEYS auth x", "MIGRATE h 1  0 9 KEYS auth x"),
        ] {
            let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            assert_eq!(String::from_utf8_lossy(&redacted(&args).join(&b' ')), shown);
        }
    }

    #[test]
    fn a_line_is_marked_as_truncated_only_above_the_limits() {
        for (length, mark) in [(MAX_WORD_BYTES - 1, ""), (MAX_WORD_BYTES, ""), (MAX_WORD_BYTES + 1, "...")] {
            assert_eq!(line(&[&vec![b'x'; length]]), "x".repeat(length.min(MAX_WORD_BYTES)) + mark);
        }
        for (count, mark) in [(MAX_WORDS - 1, ""), (MAX_WORDS, ""), (MAX_WORDS + 1, " ...")] {
            assert_eq!(line(&vec![&b"x"[..]; count]), vec!["x"; count.min(MAX_WORDS)].join(" ") + mark);
        }
    }

    #[test]
    fn a_password_is_hidden_when_another_argument_looks_like_an_option() {
        for command in [
            "HELLO 3 SETNAME auth AUTH ann hunter2",
            "HELLO 3 AUTH ann x AUTH ann hunter2",
            "MIGRATE h 1 keys 0 9 AUTH hunter2",
            "MIGRATE h 1 k 0 9 AUTH keys AUTH2 ann hunter2",
        ] {
            let args: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
            assert!(!line(&args).contains("hunter2"), "{command}");
        }
    }
}
