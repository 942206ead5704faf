//! Builders and reply parsers for pipelines and transactions that span databases.

use crate::differential::resp::Frame;
use crate::harness::client::Request;

/// The number of databases that a workload uses.
pub(super) const DATABASES: usize = 3;

/// A space-separated command and the database to run it in.
pub(super) struct Command {
    pub(super) database: usize,
    pub(super) words: String,
}

/// Splits a space-separated command into a request.
pub(super) fn request(words: &str) -> Request {
    words.split(' ').map(str::to_owned).collect()
}

/// Precedes each command with a `SELECT` of its database.
pub(super) fn each(commands: &[Command]) -> Vec<Request> {
    let select = |command: &Command| request(&format!("SELECT {}", command.database % DATABASES));
    commands.iter().flat_map(|command| [select(command), request(&command.words)]).collect()
}

/// The commands as one transaction.
pub(super) fn transaction(commands: &[Command]) -> Vec<Request> {
    [vec![request("MULTI")], each(commands), vec![request("EXEC")]].concat()
}

/// The replies to the commands of [`each`].
pub(super) fn replies(frame: &Frame) -> Vec<&Frame> {
    frame.items().into_iter().skip(1).step_by(2).collect()
}

/// The replies that follow `count` `WATCH` commands, or `None` if a `WATCH` failed.
pub(super) fn read_under_watch(frame: &Frame, count: usize) -> Option<Vec<&Frame>> {
    let mut replies = replies(frame);
    let read = replies.split_off(count.min(replies.len()));
    replies.into_iter().all(|reply| matches!(reply, Frame::Status(_))).then_some(read)
}

/// Parses the `EXEC` reply of a [`transaction`]. Returns `Some(None)` if a watched key changed, and `None` if the reply
/// is invalid.
pub(super) fn executed(frame: &Frame) -> Option<Option<Vec<&Frame>>> {
    match frame.items().pop()? {
        Frame::NullArray => Some(None),
        array @ Frame::Array(_) => Some(Some(replies(array))),
        _ => None,
    }
}

/// The integers in a scalar or array reply. A null reply has none.
pub(super) fn numbers(frame: &Frame) -> Option<Vec<i64>> {
    let number = |frame: &Frame| match frame {
        Frame::Integer(number) => Some(*number),
        frame => std::str::from_utf8(frame.bytes()?).ok()?.parse().ok(),
    };
    match frame {
        Frame::Null => Some(Vec::new()),
        Frame::Array(items) => items.iter().map(number).collect(),
        frame => number(frame).map(|number| vec![number]),
    }
}
