//! The interface through which scripts run commands.

use crate::Reply;

/// Executes the commands that a script calls.
pub trait Host {
    /// Runs a command that a script calls. `args` holds the command's name first and is never empty. A command's
    /// error is a [`Reply::Error`] with its code first; so are rejections: an unknown command, a wrong number of
    /// arguments, a write in a read-only script.
    fn call(&mut self, args: &[&[u8]]) -> Result<Reply, Aborted>;

    /// The instructions that the last call has cost a script before cluster version 8. The host meters later ones itself.
    fn take_legacy_cost(&mut self) -> u64 {
        0
    }

    /// Reports how much memory the script now holds beyond the first 64 MiB, in steps of 1 MiB.
    fn hold(&mut self, _bytes: usize) -> Result<(), Aborted> {
        Ok(())
    }

    /// Whether the user of the script may run the command (`redis.acl_check_cmd`); `None` if there is no such
    /// command.
    fn may_call(&mut self, args: &[&[u8]]) -> Option<bool>;

    /// The seed of `math.random`: different for each run, but the same on every node.
    fn seed(&self) -> u64;

    /// Writes a message from `redis.log`.
    fn log(&mut self, level: LogLevel, text: &[u8]);
}

/// Aborts the run, bypassing any `pcall`: the storage has failed, or data must be fetched before the script can run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aborted;

/// The level of a `redis.log` message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogLevel {
    /// `redis.LOG_DEBUG`.
    Debug,
    /// `redis.LOG_VERBOSE`.
    Verbose,
    /// `redis.LOG_NOTICE`.
    Notice,
    /// `redis.LOG_WARNING`.
    Warning,
}

scoped_tls_hkt::scoped_thread_local!(
    // Lua callbacks must be `'static`, but the host is borrowed for one run only.
    pub(crate) static mut HOST: for<'a> &'a mut (dyn Host + 'a)
);
