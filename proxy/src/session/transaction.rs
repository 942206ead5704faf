//! The commands that a connection has queued since `MULTI`.

use std::sync::Arc;

use adapter::command::attribution::Attribution;
use adapter::command::{self, Handler};
use adapter::{CommandBuffer, Reply, StorageError};
use bytes::Bytes;
use smallvec::SmallVec;

use crate::eviction::data_limit;
use crate::local_commands::in_log::{self, LogContext};
use crate::resp::lookup::Found;
use crate::users::SessionUser;

/// A transaction starts with room for this many commands and bytes, which most do not exceed.
const USUAL_COMMANDS: usize = 4;
const USUAL_BYTES: usize = 256;

/// Commands that wait for `EXEC`.
#[derive(Default)]
pub(crate) struct Transaction {
    /// The storage commands, in order. They form one proposal.
    pub(crate) data: CommandBuffer,
    /// Whether the transaction must go through the log.
    pub(crate) writes: bool,
    /// Whether any command may grow the data.
    pub(crate) adds_to_data: bool,
    /// Whether any command may have a large reply.
    pub(crate) may_have_large_reply: bool,
    /// All commands, in order.
    pub(crate) queued: SmallVec<Queued, USUAL_COMMANDS>,
    /// The database that the commands queued so far select, if one does.
    pub(crate) selected: Option<u8>,
    /// The originating connection of each storage command, if client-side caching needs it.
    pub(crate) authors: SmallVec<Option<Attribution>, USUAL_COMMANDS>,
    /// A queued command changes the tracking mode, so all later reads are treated as tracked.
    pub(crate) sets_tracking: bool,
    /// A command was rejected, so `EXEC` aborts.
    pub(crate) is_refused: bool,
    /// The database and formatted arguments of each command, to send to `MONITOR` clients after `EXEC`.
    pub(crate) shown: Vec<(u8, String)>,
    /// The user at the time of the first command, to detect permission changes.
    user: Option<SessionUser>,
    has_other_rights: bool,
    /// The size of the arguments stored outside `data`.
    kept_bytes: usize,
}

/// A queued command.
pub(crate) enum Queued {
    /// A storage command.
    Data(Found),
    /// A command that the proxy handles itself, with its arguments.
    Front(Found, Vec<Bytes>),
    /// A command whose reply is already known.
    Answered(Reply),
}

impl Transaction {
    /// Appends a command.
    pub(crate) fn push(
        &mut self,
        found: Found,
        in_log: &LogContext,
        author: Option<Attribution>,
        args: &[&[u8]],
    ) {
        if matches!(found.spec.handler, Handler::Front) {
            self.kept_bytes += args.iter().map(|arg| arg.len() + size_of::<Bytes>()).sum::<usize>();
            let args = args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect();
            self.sets_tracking |= is_tracking_command(&found);
            self.queued.push(Queued::Front(found, args));
            return;
        }
        if self.data.is_empty() {
            self.data.reserve(USUAL_BYTES);
        }
        in_log.push(&mut self.data, args);
        self.may_have_large_reply =
            self.may_have_large_reply || command::may_reply_at_length(found.spec, args);
        self.adds_to_data |= data_limit::adds(found.spec, args);
        self.authors.push(author);
        self.queued.push(Queued::Data(found));
        self.writes |= found.spec.handler.may_write();
    }

    /// Records the current user, when queueing and at `EXEC`. If its permissions differ, they are rechecked on apply.
    pub(crate) fn queued_by(&mut self, user: &SessionUser) {
        let is_same = |known: &SessionUser| match (known, user) {
            (None, None) => true,
            (Some(known), Some(user)) => Arc::ptr_eq(known, user) || known.rights() == user.rights(),
            _ => false,
        };
        let known = self.user.get_or_insert_with(|| user.clone());
        self.has_other_rights |= !is_same(known);
    }

    /// Whether the user's permissions changed during the transaction.
    pub(crate) fn has_other_rights(&self) -> bool {
        self.has_other_rights
    }

    /// Saves a command's `MONITOR` line until `EXEC`.
    pub(crate) fn show(&mut self, database: u8, args: String) {
        self.kept_bytes += args.len();
        self.shown.push((database, args));
    }

    /// Returns the storage commands in log format, each attributed to its connection and user.
    pub(crate) fn take_signed(&mut self, user: &SessionUser) -> Result<CommandBuffer, StorageError> {
        self.queued_by(user);
        if user.is_none() && self.authors.iter().all(Option::is_none) {
            return Ok(std::mem::take(&mut self.data));
        }
        let mut signed = CommandBuffer::default();
        for ((database, args), author) in self.data.calls()?.into_iter().zip(&self.authors) {
            let prefix = in_log::prefix(user, self.has_other_rights, *author);
            let whole: Vec<&[u8]> = prefix.iter().chain(&args).map(|arg| &arg[..]).collect();
            signed.push_in(Some(database), &whole);
        }
        Ok(signed)
    }

    /// The keys of the transaction's tracked reads.
    pub(crate) fn tracked_keys(&self) -> Result<Vec<Bytes>, StorageError> {
        let mut keys = Vec::new();
        if self.authors.iter().flatten().any(|author| author.tracks) {
            for ((_, args), author) in self.data.calls()?.into_iter().zip(&self.authors) {
                let borrowed: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
                if let (Some(Attribution { tracks: true, .. }), Ok(spec)) =
                    (author, command::resolve(&borrowed))
                {
                    keys.extend(spec.key_indices(&borrowed).into_iter().map(|index| args[index].clone()));
                }
            }
        }
        Ok(keys)
    }

    /// The approximate memory usage.
    pub(crate) fn bytes(&self) -> usize {
        self.data.bytes().len() + self.kept_bytes + self.queued.len() * size_of::<Queued>()
    }
}

/// Whether this is `CLIENT TRACKING` or `CLIENT CACHING`, which determine whether later reads are tracked.
pub(crate) fn is_tracking_command(found: &Found) -> bool {
    let is_of_client = found.parent.is_some_and(|parent| parent.name == "client");
    is_of_client && matches!(found.spec.name, "tracking" | "caching")
}
