//! A connection's own tracking state.

use std::collections::BTreeSet;

use adapter::Spec;
use adapter::command::attribution::Attribution;
use adapter::command::{Flags, Handler, Keys};
use bytes::Bytes;

/// The options of `CLIENT TRACKING ON`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Options {
    /// The id of the client that receives the invalidations (`REDIRECT`); 0 for none.
    pub(crate) redirect: u64,
    /// `BCAST`
    pub(crate) broadcasts: bool,
    /// `OPTIN`
    pub(crate) opts_in: bool,
    /// `OPTOUT`
    pub(crate) opts_out: bool,
    /// `NOLOOP`
    pub(crate) no_loop: bool,
}

/// The tracking state in a connection's session.
#[derive(Default)]
pub(crate) struct Tracker {
    /// `None` while tracking is off.
    pub(crate) options: Option<Options>,
    /// Whether `CLIENT CACHING` applies to the next command or transaction.
    pub(crate) is_caching: bool,
    /// The client's `BCAST` prefixes.
    pub(crate) prefixes: BTreeSet<Bytes>,
}

impl Tracker {
    /// Whether the keys that this command reads must be tracked.
    pub(crate) fn remembers(&self, spec: &Spec) -> bool {
        let Some(options) = &self.options else { return false };
        let is_left_out = match options {
            Options { broadcasts: true, .. } => true,
            Options { opts_in: true, .. } => !self.is_caching,
            Options { opts_out: true, .. } => self.is_caching,
            _ => false,
        };
        !is_left_out && reads(spec)
    }

    /// The attribution to log with a command. Only tracked reads and `NOLOOP` need one.
    pub(crate) fn author(&self, connection: u64, spec: &Spec) -> Option<Attribution> {
        let (tracks, no_loop) = (self.remembers(spec), self.options.is_some_and(|options| options.no_loop));
        (tracks || no_loop).then_some(Attribution { connection, tracks })
    }

    /// The approximate memory usage.
    pub(crate) fn bytes(&self) -> usize {
        self.prefixes.iter().map(|prefix| prefix.len() + 2 * size_of::<Bytes>()).sum()
    }
}

/// Whether a command, or one that it runs, may read keys.
pub(crate) fn reads(spec: &Spec) -> bool {
    match spec.handler {
        Handler::Nested(_) => true,
        Handler::Write(_) => false,
        Handler::Read(_) | Handler::Front => {
            spec.flags.has(Flags::READONLY) && !matches!(spec.keys, Keys::None)
        }
    }
}
