//! What a connection has queued since `MULTI`.

use std::sync::Arc;

use adapter::command::by::Author;
use adapter::command::{self, Handler};
use adapter::{CommandBuffer, Reply, StorageError};
use bytes::Bytes;

use crate::eviction::data_limit;
use crate::front::in_log::{self, InLog};
use crate::resp::lookup::Found;
use crate::users::Who;

/// Commands that wait for `EXEC`.
#[derive(Default)]
pub(crate) struct Transaction {
    /// Those for the storage, in their order: they are one proposal.
    pub(crate) data: CommandBuffer,
    /// One of them may write.
    pub(crate) writes: bool,
    /// One of them may add to the data.
    pub(crate) adds_to_data: bool,
    /// All, in their order.
    pub(crate) queued: Vec<Queued>,
    /// The database that the commands queued so far select, if one does.
    pub(crate) selected: Option<u8>,
    /// On whose behalf each of those for the storage is called, if somebody needs to know.
    pub(crate) authors: Vec<Option<Author>>,
    /// One of the commands says what is tracked: from there on all is, that may be.
    pub(crate) sets_tracking: bool,
    /// A command was refused: `EXEC` runs none of them.
    pub(crate) is_refused: bool,
    /// What is shown of them once they are done, if somebody watches: each with its database.
    pub(crate) shown: Vec<(u8, String)>,
    /// Who has queued the first of them, and whether somebody with other rights has queued another.
    user: Option<Who>,
    has_other_rights: bool,
    /// Bytes that the arguments take which are kept apart.
    kept_bytes: usize,
}

/// A command that waits.
pub(crate) enum Queued {
    /// One for the storage.
    Data(Found),
    /// One that the proxy answers itself, with its arguments.
    Front(Found, Vec<Bytes>),
    /// A message, with its channel, and whether that is a shard channel.
    Message(Found, Bytes, bool),
    /// One whose answer is known already.
    Answered(Reply),
}

impl Transaction {
    /// Adds a command behind the others.
    pub(crate) fn push(&mut self, found: Found, in_log: &InLog, author: Option<Author>, args: &[&[u8]]) {
        if matches!(found.spec.handler, Handler::Front) {
            self.kept_bytes += args.iter().map(|arg| arg.len() + size_of::<Bytes>()).sum::<usize>();
            let args = args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect();
            self.sets_tracking |= says_what_is_tracked(&found);
            self.queued.push(Queued::Front(found, args));
            return;
        }
        in_log.push(&mut self.data, args);
        self.adds_to_data |= data_limit::adds(found.spec, args);
        self.authors.push(author);
        self.queued.push(match found.spec.name {
            name @ ("publish" | "spublish") => {
                self.kept_bytes += args[1].len();
                Queued::Message(found, Bytes::copy_from_slice(args[1]), name == "spublish")
            }
            _ => Queued::Data(found),
        });
        self.writes |= found.spec.handler.may_write();
    }

    /// Says who queues a command, or runs them all. Where that was not always the same, the log looks at them again.
    pub(crate) fn queued_by(&mut self, user: &Who) {
        let is_same = |known: &Who| match (known, user) {
            (None, None) => true,
            (Some(known), Some(user)) => Arc::ptr_eq(known, user) || known.rights() == user.rights(),
            _ => false,
        };
        let known = self.user.get_or_insert_with(|| user.clone());
        self.has_other_rights |= !is_same(known);
    }

    /// Whether the user had other rights when one of the commands was queued, or has now.
    pub(crate) fn has_other_rights(&self) -> bool {
        self.has_other_rights
    }

    /// Keeps what is to be shown of a command once it is done.
    pub(crate) fn show(&mut self, database: u8, args: String) {
        self.kept_bytes += args.len();
        self.shown.push((database, args));
    }

    /// Takes those for the storage as they stand in the log, each on behalf of its author, and of the user.
    pub(crate) fn take_signed(&mut self, user: &Who) -> Result<CommandBuffer, StorageError> {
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

    /// The names of the keys that its commands read and that are tracked.
    pub(crate) fn tracked_keys(&self) -> Result<Vec<Bytes>, StorageError> {
        let mut keys = Vec::new();
        if self.authors.iter().flatten().any(|author| author.tracks) {
            for ((_, args), author) in self.data.calls()?.into_iter().zip(&self.authors) {
                let borrowed: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
                if let (Some(Author { tracks: true, .. }), Ok(spec)) = (author, command::resolve(&borrowed)) {
                    keys.extend(spec.key_indices(&borrowed).into_iter().map(|index| args[index].clone()));
                }
            }
        }
        Ok(keys)
    }

    /// About how many bytes it takes.
    pub(crate) fn bytes(&self) -> usize {
        self.data.bytes().len() + self.kept_bytes + self.queued.len() * size_of::<Queued>()
    }
}

/// Whether a command of the proxy's own says which reads of the commands behind it are tracked.
pub(crate) fn says_what_is_tracked(found: &Found) -> bool {
    let is_of_client = found.parent.is_some_and(|parent| parent.name == "client");
    is_of_client && matches!(found.spec.name, "tracking" | "caching")
}
