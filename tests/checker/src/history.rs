//! Client operation histories: each call with its node, timing and outcome.

use std::fmt::Debug;
use std::io::{self, Write};
use std::time::Duration;

/// How a call ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome<R> {
    /// The call returned a reply.
    Ok(R),
    /// The call was rejected and will never take effect.
    Fail,
    /// The outcome is unknown: the call may have taken effect or may do so later, at most once.
    Unknown,
}

/// One call of one client. Times count from the beginning of the run.
#[derive(Clone, Debug)]
pub struct Operation<C, R> {
    /// The calling client. Each makes one call at a time.
    pub client: u32,
    /// The zero-based index of the node that received the call.
    pub node: usize,
    /// The key.
    pub key: String,
    /// The command.
    pub call: C,
    /// The time just before the request was sent.
    pub invoked: Duration,
    /// The time just after the reply arrived or the client stopped waiting.
    pub completed: Duration,
    /// The call's outcome.
    pub outcome: Outcome<R>,
}

impl<C, R> Operation<C, R> {
    /// The reply, if there was one.
    pub fn reply(&self) -> Option<&R> {
        match &self.outcome {
            Outcome::Ok(reply) => Some(reply),
            Outcome::Fail | Outcome::Unknown => None,
        }
    }

    /// Whether the call may have taken effect.
    pub fn may_be_done(&self) -> bool {
        !matches!(self.outcome, Outcome::Fail)
    }
}

impl<C: Debug, R: Debug> Operation<C, R> {
    /// Formats the operation as one human-readable line.
    pub fn line(&self) -> String {
        format!(
            "{:>12.6} {:>12.6} client {:<4} node {} {} {:?} -> {:?}",
            self.invoked.as_secs_f64(),
            self.completed.as_secs_f64(),
            self.client,
            self.node + 1,
            self.key,
            self.call,
            self.outcome
        )
    }
}

/// A history of any workload, for reporting.
pub trait History {
    /// The numbers of successful calls, rejected calls, and calls with an unknown outcome.
    fn count(&self) -> [usize; 3];

    /// Writes one call per line, in invocation order.
    fn write(&self, out: &mut dyn Write) -> io::Result<()>;
}

impl<C: Debug, R: Debug> History for Vec<Operation<C, R>> {
    fn count(&self) -> [usize; 3] {
        let mut counts = [0; 3];
        for operation in self {
            let place = match operation.outcome {
                Outcome::Ok(_) => 0,
                Outcome::Fail => 1,
                Outcome::Unknown => 2,
            };
            counts[place] += 1;
        }
        counts
    }

    fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut operations: Vec<_> = self.iter().collect();
        operations.sort_by_key(|operation| operation.invoked);
        operations.iter().try_for_each(|operation| writeln!(out, "{}", operation.line()))
    }
}
