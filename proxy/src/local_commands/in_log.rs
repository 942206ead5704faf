//! Encodes a command for the log, with its database, caller and script limits. These come from this node's
//! configuration and the cluster version.

use adapter::command::attribution::Attribution;
use adapter::command::generic::{OWN, shows_foreign_keys};
use adapter::command::scripting::calls::origin_of;
use adapter::command::scripting::{self, SCRIPT, ScriptContext};
use adapter::command::{self, Group, InnerCall, Spec, acl, once, revision};
use adapter::error::Outcome;
use adapter::version::WITH_OWN_KEYS;
use adapter::{CommandBuffer, Stop, StorageError};
use bytes::Bytes;
use smallvec::SmallVec;

use super::EXEC_WITHOUT_MULTI;
use crate::clients::Client;
use crate::shared::Shared;
use crate::users::SessionUser;

/// Commands that name databases among their arguments.
const NAMING: &[&str] = &["copy", "move", "swapdb"];

const NOT_NESTED: Stop =
    Stop::text("NOPERM a user with key patterns may not list keys inside another command");

/// The context that is logged with a command.
#[derive(Debug, Default)]
pub(crate) struct LogContext {
    /// Omitted for database 0, unless the command can refer to another.
    database: Option<u8>,
    /// An internal command to insert at an argument position, and its argument: a script's limits, or a user's rights.
    wrapper: Option<(usize, &'static str, Vec<u8>)>,
    /// The originating connection, if client-side caching needs it.
    author: Option<Attribution>,
    /// The calling ACL user, if its permissions must be checked on apply.
    user: SessionUser,
}

impl LogContext {
    /// Validates a command for the log. `tracks` means that `CLIENT TRACKING` records the keys that it reads.
    pub(crate) fn of(
        shared: &Shared,
        database: u8,
        spec: &'static Spec,
        args: &[&[u8]],
        caller: &Client,
        user: &SessionUser,
        tracks: bool,
    ) -> Outcome<Self> {
        // After `MULTI`, the connection handles `RAFT.ONCE … EXEC` before it gets here.
        if spec.group == Group::Sessions && once::runs_exec(args) {
            return Err(EXEC_WITHOUT_MULTI);
        }
        let outer = spec;
        let (spec, inner) = innermost(spec, args)?;
        if spec.group == Group::Scripting {
            // Every node runs a script inside `RAFT.IF`, and `RAFT.ONCE` stores its reply, so all need the same limits.
            let is_conditional = outer.name == revision::IF
                || command::nested_call(outer, args)?.is_some_and(|(nested, _)| nested.name == revision::IF);
            let runs =
                scripting::is_run(spec.name) || script_reads_by_log(spec, user, tracks || is_conditional);
            let wrapper =
                runs.then(|| (args.len() - inner.len(), SCRIPT, terms(shared, caller, user).encode()));
            return Ok(Self { database: Some(database), wrapper, ..Self::default() });
        }
        if let Some(user) = user.as_ref().filter(|user| shows_foreign_keys(user, spec)) {
            if inner.len() < args.len() {
                return Err(NOT_NESTED);
            }
            let wrapper = (shared.cluster_version() >= WITH_OWN_KEYS).then(|| (0, OWN, user.rights()));
            return Ok(Self { wrapper, ..Self::of_read(database) });
        }
        if !NAMING.contains(&spec.name) {
            return Ok(Self::of_read(database));
        }
        command::check_databases(spec.name, inner, shared.config.load().limits.databases)?;
        Ok(Self { database: Some(database), ..Self::default() })
    }

    /// The context of a command that refers to no other database.
    pub(crate) fn of_read(database: u8) -> Self {
        Self { database: (database > 0).then_some(database), ..Self::default() }
    }

    /// Attributes the command to a connection.
    pub(crate) fn by(self, author: Option<Attribution>) -> Self {
        Self { author, ..self }
    }

    /// Attributes the command to a user, whose permissions are rechecked on apply if they have changed.
    pub(crate) fn by_user(self, user: &SessionUser) -> Self {
        Self { user: user.clone(), ..self }
    }

    /// Appends the command and its context to a proposal.
    pub(crate) fn push(&self, commands: &mut CommandBuffer, args: &[&[u8]]) {
        if self.wrapper.is_none() && self.author.is_none() && self.user.is_none() {
            return commands.push_in(self.database, args);
        }
        let prefix = prefix(&self.user, false, self.author);
        let mut whole: SmallVec<&[u8], 16> = prefix.iter().map(|arg| &arg[..]).collect();
        match &self.wrapper {
            Some((at, name, argument)) => {
                let (before, inner) = args.split_at((*at).min(args.len()));
                for part in [before, &[name.as_bytes(), argument], inner] {
                    whole.extend(part);
                }
            }
            None => whole.extend(args),
        }
        // A prefixed command always names its database.
        let database = self.database.or((!prefix.is_empty()).then_some(0));
        commands.push_in(database, &whole);
    }
}

/// Whether a read-only script must go through the log. Only there are its user's permissions checked, and its tracked
/// reads ordered against writes.
pub(crate) fn script_reads_by_log(spec: &Spec, user: &SessionUser, tracks: bool) -> bool {
    (tracks || user.as_ref().is_some_and(|user| !user.may_do_everything()))
        && scripting::is_reading_run(spec.name)
}

/// The arguments that attribute a logged command to its user and connection. With `checks`, permissions are checked on
/// apply even if they have not changed.
pub(crate) fn prefix(user: &SessionUser, checks: bool, author: Option<Attribution>) -> Vec<Bytes> {
    let of_one = |user| if checks { acl::prefix_to_check(user) } else { acl::prefix(user) };
    let of_user = user.iter().flat_map(|user| of_one(user));
    of_user.chain(author.into_iter().flat_map(Attribution::prefix)).collect()
}

/// Gives this node's limits to the read-only scripts of a transaction that writes, so that every node meters them and
/// their replies alike.
pub(crate) fn with_script_limits(
    shared: &Shared,
    caller: &Client,
    commands: &CommandBuffer,
) -> Result<CommandBuffer, StorageError> {
    let (mut limited, mut commands, mut args) = (CommandBuffer::default(), commands.commands(), Vec::new());
    while commands.next_into(&mut args)? {
        let is_script = command::resolve(&args).is_ok_and(|spec| scripting::is_reading_run(spec.name));
        // The scripts of a restricted user have their limits already.
        let wrapper = is_script.then(|| (0, SCRIPT, terms(shared, caller, &None).encode()));
        LogContext { database: commands.database(), wrapper, ..LogContext::default() }
            .push(&mut limited, &args);
    }
    Ok(limited)
}

/// The limits and context for a script that is proposed now.
fn terms(shared: &Shared, caller: &Client, user: &SessionUser) -> ScriptContext {
    let limits = &shared.config.load().limits;
    ScriptContext {
        databases: limits.databases,
        instructions: limits.script_instructions,
        memory: limits.script_memory as u64,
        version: shared.cluster_version(),
        is_full: shared.eviction.is_full() || shared.handle.room() != raft::Room::Enough,
        origin: origin_of(caller.id),
        user: user.clone(),
    }
}

/// Unwraps nested commands, such as `RAFT.IF`, down to the innermost one.
pub(crate) fn innermost<'a, 'b>(
    mut spec: &'static Spec,
    mut args: &'a [&'b [u8]],
) -> Outcome<InnerCall<'a, 'b>> {
    while let Some(nested) = command::nested_call(spec, args)? {
        (spec, args) = nested;
    }
    Ok((spec, args))
}
