//! How a call stands in the log: with the database it is for, and with what a script may use, both as this node's
//! options and the cluster version say.

use adapter::command::by::Author;
use adapter::command::scripting::calls::origin_of;
use adapter::command::scripting::{self, SCRIPT, Terms};
use adapter::command::{self, Flags, Group, InnerCall, Spec, acl, once};
use adapter::error::Outcome;
use adapter::{CommandBuffer, Stop, StorageError};
use bytes::Bytes;

use super::EXEC_WITHOUT_MULTI;
use super::databases::{self, NOT_YET, has_several};
use crate::clients::Client;
use crate::shared::Shared;
use crate::users::Who;

/// While a program may be put back in place that knows of none.
const NOT_YET_KEPT: Stop = Stop::text(
    "ERR scripts and sessions are not available until the cluster version is 3 or later: upgrade all nodes, then call \
     RAFT.CLUSTER VERSION FINALIZE",
);

const NOT_YET_WAITING: Stop = Stop::text(
    "ERR blocking commands are not available until the cluster version is 3 or later: upgrade all nodes, then call \
     RAFT.CLUSTER VERSION FINALIZE",
);

/// Likewise.
const NOT_YET_PUBLISHED: Stop = Stop::text(
    "ERR nothing can be published in transactions and scripts until the cluster version is 3 or later: upgrade all \
     nodes, then call RAFT.CLUSTER VERSION FINALIZE",
);

/// Commands that name databases among their arguments.
const NAMING: &[&str] = &["copy", "move", "swapdb"];

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct InLog {
    /// Without need it is nothing, so that what is written before the cluster version allows for databases can be
    /// read by programs that know of none.
    database: Option<u8>,
    /// Where in the call the script's command begins, and what that may use.
    script: Option<(usize, Vec<u8>)>,
    /// On whose behalf it is called, if somebody needs to know.
    author: Option<Author>,
    /// Who has called it, if the cluster knows him.
    user: Who,
}

impl InLog {
    /// Checks a call for the log. `tracks`: the caller is to hear of changes to what it reads.
    pub(crate) fn of(
        shared: &Shared,
        database: u8,
        spec: &'static Spec,
        args: &[&[u8]],
        caller: &Client,
        user: &Who,
        tracks: bool,
    ) -> Outcome<Self> {
        if spec.flags.has(Flags::BLOCKING) && !has_several(shared) {
            return Err(NOT_YET_WAITING);
        }
        if spec.group == Group::Sessions {
            if !has_several(shared) {
                return Err(NOT_YET_KEPT);
            }
            // Behind MULTI the connection runs it.
            if once::runs_exec(args) {
                return Err(EXEC_WITHOUT_MULTI);
            }
        }
        let (spec, inner) = innermost(spec, args)?;
        databases::check_version(shared, spec, inner)?;
        if spec.group == Group::Scripting {
            return Self::of_scripting(
                shared,
                database,
                spec,
                args.len() - inner.len(),
                (caller, user, tracks),
            );
        }
        if spec.group == Group::PubSub && spec.handler.may_write() && !has_several(shared) {
            return Err(NOT_YET_PUBLISHED);
        }
        if !NAMING.contains(&spec.name) {
            return Ok(Self::of_read(database));
        }
        command::check_databases(spec.name, inner, shared.config.load().limits.databases)?;
        if has_several(shared) {
            return Ok(Self { database: Some(database), ..Self::default() });
        }
        command::check_databases(spec.name, inner, 1).map_err(|_| NOT_YET)?;
        if spec.name == "swapdb" { Err(NOT_YET) } else { Ok(Self::default()) }
    }

    fn of_scripting(
        shared: &Shared,
        database: u8,
        spec: &Spec,
        at: usize,
        (caller, user, tracks): (&Client, &Who, bool),
    ) -> Outcome<Self> {
        if !has_several(shared) {
            return Err(NOT_YET_KEPT);
        }
        let runs = scripting::is_run(spec.name) || script_reads_by_log(spec, user, tracks);
        let script = runs.then(|| (at, terms(shared, caller, user).encode()));
        Ok(Self { database: Some(database), script, ..Self::default() })
    }

    /// Of a call that names no other database.
    pub(crate) fn of_read(database: u8) -> Self {
        Self { database: (database > 0).then_some(database), ..Self::default() }
    }

    /// The same, called on somebody's behalf.
    pub(crate) fn by(self, author: Option<Author>) -> Self {
        Self { author, ..self }
    }

    /// The same, called by a user, whose rights are looked at again if they have changed where it takes effect.
    pub(crate) fn by_user(self, user: &Who) -> Self {
        Self { user: user.clone(), ..self }
    }

    /// Adds the call to what is proposed.
    pub(crate) fn push(&self, commands: &mut CommandBuffer, args: &[&[u8]]) {
        if self.script.is_none() && self.author.is_none() && self.user.is_none() {
            return commands.push_in(self.database, args);
        }
        let prefix = prefix(&self.user, false, self.author);
        let mut whole: Vec<&[u8]> = prefix.iter().map(|arg| &arg[..]).collect();
        match &self.script {
            Some((at, terms)) => {
                let (before, script) = args.split_at((*at).min(args.len()));
                whole.extend([before, &[SCRIPT.as_bytes(), terms], script].concat());
            }
            None => whole.extend(args),
        }
        // Where authors are understood there are databases.
        let database = self.database.or((!prefix.is_empty()).then_some(0));
        commands.push_in(database, &whole);
    }
}

/// Whether a script that only reads goes through the log: there it is known who has called it, and which of its reads
/// stand before which changes.
pub(crate) fn script_reads_by_log(spec: &Spec, user: &Who, tracks: bool) -> bool {
    (user.is_some() || tracks) && scripting::is_reading_run(spec.name)
}

/// What stands in the log before a call: who has called it, as far as somebody needs to know. With `checks` his rights are
/// looked at there whether they have changed or not.
pub(crate) fn prefix(user: &Who, checks: bool, author: Option<Author>) -> Vec<Bytes> {
    let of_one = |user| if checks { acl::prefix_to_check(user) } else { acl::prefix(user) };
    let of_user = user.iter().flat_map(|user| of_one(user));
    of_user.chain(author.into_iter().flat_map(Author::prefix)).collect()
}

/// Gives this node's limits to the read-only scripts of a transaction whose reply every node stores. Each node would
/// otherwise run them under its own limits.
pub(crate) fn with_script_limits(
    shared: &Shared,
    caller: &Client,
    commands: &CommandBuffer,
) -> Result<CommandBuffer, StorageError> {
    let (mut limited, mut commands, mut args) = (CommandBuffer::default(), commands.commands(), Vec::new());
    while commands.next_into(&mut args)? {
        let is_script = command::resolve(&args).is_ok_and(|spec| scripting::is_reading_run(spec.name));
        // The scripts of a restricted user have their limits already.
        let script = is_script.then(|| (0, terms(shared, caller, &None).encode()));
        InLog { database: commands.database(), script, ..InLog::default() }.push(&mut limited, &args);
    }
    Ok(limited)
}

/// What a script may use that begins now.
fn terms(shared: &Shared, caller: &Client, user: &Who) -> Terms {
    let limits = &shared.config.load().limits;
    Terms {
        databases: limits.databases,
        instructions: limits.script_instructions,
        memory: limits.script_memory as u64,
        version: shared.cluster_version(),
        is_full: shared.eviction.is_full() || shared.handle.room() != raft::Room::Enough,
        origin: origin_of(caller.id),
        user: user.clone(),
    }
}

/// The call that a call makes in the end.
fn innermost<'a, 'b>(mut spec: &'static Spec, mut args: &'a [&'b [u8]]) -> Outcome<InnerCall<'a, 'b>> {
    while let Some(nested) = command::nested_call(spec, args)? {
        (spec, args) = nested;
    }
    Ok((spec, args))
}
