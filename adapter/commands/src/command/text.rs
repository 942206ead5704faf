//! Error messages, identical to those of Redis.

use adapter_api::error::Stop;

use super::{Group, lookup};

/// The key has the wrong type for the command.
pub const WRONG_TYPE: Stop = Stop::text("WRONGTYPE Operation against a key holding the wrong kind of value");
/// Unknown or conflicting options.
pub const SYNTAX: Stop = Stop::text("ERR syntax error");
/// Not a 64-bit integer.
pub const NOT_INTEGER: Stop = Stop::text("ERR value is not an integer or out of range");
/// Not a number.
pub const NOT_FLOAT: Stop = Stop::text("ERR value is not a valid float");
/// A key that must exist does not.
pub const NO_SUCH_KEY: Stop = Stop::text("ERR no such key");
/// An index past the end.
pub(crate) const INDEX_OUT_OF_RANGE: Stop = Stop::text("ERR index out of range");
/// A string would grow past 512 MiB.
pub(crate) const STRING_TOO_LONG: Stop =
    Stop::text("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
/// The result overflows a 64-bit integer.
pub(crate) const OVERFLOW: Stop = Stop::text("ERR increment or decrement would overflow");

/// The data exceeds its size limit.
pub const OUT_OF_MEMORY: Stop = Stop::text("OOM command not allowed when used memory > 'maxmemory'.");

/// The result is not finite.
pub(crate) const NAN_OR_INFINITY: Stop = Stop::text("ERR increment would produce NaN or Infinity");

/// How much of the arguments the error for an unknown command repeats, in bytes.
const MAX_QUOTED_BYTES: usize = 128;

/// No such command.
pub fn unknown_command(args: &[&[u8]]) -> Stop {
    let (name, rest) = args.split_first().map_or((&b""[..], args), |(name, rest)| (*name, rest));
    let mut text =
        format!("ERR unknown command '{}', with args beginning with: ", beginning(name, MAX_QUOTED_BYTES));
    let mut used = 0;
    for arg in rest {
        if used >= MAX_QUOTED_BYTES {
            break;
        }
        let piece = format!("'{}' ", beginning(arg, MAX_QUOTED_BYTES - used));
        used += piece.len();
        text.push_str(&piece);
    }
    Stop::say(one_line(text))
}

/// No such subcommand.
pub fn unknown_subcommand(command: &str, sub: &[u8]) -> Stop {
    Stop::say(one_line(format!(
        "ERR unknown subcommand '{}'. Try {} HELP.",
        beginning(sub, MAX_QUOTED_BYTES),
        command.to_ascii_uppercase()
    )))
}

/// A subcommand has unrecognized arguments.
pub fn bad_words(command: &str, sub: &[u8]) -> Stop {
    Stop::say(format!(
        "ERR unknown subcommand or wrong number of arguments for '{}'. Try {command} HELP.",
        shown(sub)
    ))
}

/// The number of arguments is wrong. `name` is `get` or `object|encoding`.
pub fn wrong_arity(name: &str) -> Stop {
    // Redis registers the commands of vector sets in upper case.
    let is_upper = lookup(name.as_bytes()).is_some_and(|spec| spec.group == Group::VectorSet);
    let name = if is_upper { &name.to_ascii_uppercase() } else { name };
    Stop::say(format!("ERR wrong number of arguments for '{name}' command"))
}

/// A client's argument, truncated and put on one line for an error message.
pub fn shown(bytes: &[u8]) -> String {
    one_line(beginning(bytes, MAX_QUOTED_BYTES))
}

fn beginning(bytes: &[u8], most: usize) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(most)]).into_owned()
}

/// An error is one line on the wire: line breaks become spaces, as in Redis.
fn one_line(text: String) -> String {
    text.replace(['\r', '\n'], " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_repeat_arguments_up_to_the_limit() {
        for len in MAX_QUOTED_BYTES - 1..=MAX_QUOTED_BYTES + 1 {
            assert_eq!(shown(&vec![b'a'; len]).len(), len.min(MAX_QUOTED_BYTES));
            // Two quotes and a space count towards the limit.
            let error = format!("{:?}", unknown_command(&[b"x", &vec![b'a'; len - 3], b"ZZ"]));
            assert_eq!(error.matches('Z').count(), usize::from(len < MAX_QUOTED_BYTES), "{error}");
        }
    }
}
