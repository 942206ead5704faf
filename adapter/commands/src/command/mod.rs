//! The command table and the implementations of all commands.
//!
//! A command is declared once, as a [`Spec`] in the table of its group ([`string`], [`hash`], …). From the table
//! come arity checks, routing, `COMMAND`'s replies and the compatibility page.

pub mod acl;
pub mod adoption;
pub mod arg;
pub mod attribution;
mod bitmap;
pub mod blocking;
pub mod bloom;
mod cluster;
pub mod derived_keys;
mod dry_run;
pub mod effects;
pub mod effort;
mod entry_budget;
pub mod eviction;
pub mod follow;
pub mod generic;
mod geo;
pub mod glob;
pub mod hash;
mod hyperloglog;
mod in_batch;
mod introspection;
pub mod json;
pub mod key_spec;
pub(crate) mod legacy;
mod list;
pub mod logged;
pub mod long;
pub mod meter;
pub mod missing_keys;
mod mpop;
mod murmur;
pub mod named_data;
pub mod number;
pub mod once;
mod pubsub;
pub mod random;
pub mod replicated;
pub mod revision;
mod scan;
pub mod scripting;
pub mod selection;
mod sentinel;
pub mod server;
mod set;
pub mod shard;
pub mod slot;
pub mod spec;
mod store;
pub mod stream;
mod string;
pub mod subscribers;
pub mod syntax;
pub mod text;
mod transaction;
pub mod vector;
pub mod wall_clock;
mod wrappers;
mod zset;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{Hash, Hasher};
use std::ptr;
use std::sync::LazyLock;

pub use dry_run::dry_run;
pub use entry_budget::{DEFERRED, Deferral, held, is_declined, may_have_large_reply, may_reply_at_length};
pub use in_batch::{apply_batch, run_batch};
pub use legacy::version_of;
pub use spec::{Flags, Group, Handler, Keys, Spec};
use spec::{ReadFn, WriteFn};
pub use transaction::refusal;

use adapter_api::Reply;
use adapter_api::batch::CommandBuffer;
use adapter_api::bytes_hash::BytesHash;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{DatabaseKey, Keyspace, KeyspaceMut};
use meter::{Budget, Metering};

/// The cluster version for a check that runs before a command is proposed.
const OUTSIDE_LOG: u16 = u16::MAX;
/// Why a command cannot run inside a log entry.
const NOT_AMONG_WRITES: &str =
    "cannot run in a transaction that writes, because a later write could change its result";

/// One call of a command.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    /// The command name and arguments. The arity has been checked.
    pub args: &'a [&'a [u8]],
    /// The seed of all randomness in this call; the same on every replica.
    pub seed: u64,
}

/// All groups of the table.
pub(crate) static GROUPS: &[&[Spec]] = &[
    server::COMMANDS,
    cluster::COMMANDS,
    sentinel::COMMANDS,
    introspection::COMMANDS,
    acl::COMMANDS,
    string::COMMANDS,
    bitmap::COMMANDS,
    generic::COMMANDS,
    hash::COMMANDS,
    list::COMMANDS,
    set::COMMANDS,
    zset::COMMANDS,
    geo::COMMANDS,
    hyperloglog::COMMANDS,
    stream::COMMANDS,
    json::COMMANDS,
    vector::COMMANDS,
    bloom::COMMANDS,
    blocking::COMMANDS,
    adoption::COMMANDS,
    follow::COMMANDS,
    revision::COMMANDS,
    missing_keys::COMMANDS,
    once::COMMANDS,
    pubsub::COMMANDS,
    scripting::COMMANDS,
    attribution::COMMANDS,
    eviction::COMMANDS,
    shard::COMMANDS,
];

static BY_NAME: LazyLock<HashMap<Name<'static>, &'static Spec, BytesHash>> =
    LazyLock::new(|| all().map(|spec| (Name::of(spec.name.as_bytes()), spec)).collect());

/// A command's name, in any case.
#[derive(Eq)]
struct Name<'a> {
    given: &'a [u8],
    /// The last eight bytes in lower case. Most names are no longer, so they compare in a register.
    end: u64,
}

impl<'a> Name<'a> {
    fn of(given: &'a [u8]) -> Self {
        Self { given, end: given.iter().fold(0, |end, byte| end << 8 | u64::from(byte.to_ascii_lowercase())) }
    }
}

impl PartialEq for Name<'_> {
    fn eq(&self, other: &Self) -> bool {
        (self.end, self.given.len()) == (other.end, other.given.len())
            && (self.given.len() <= size_of::<u64>() || self.given.eq_ignore_ascii_case(other.given))
    }
}

impl Hash for Name<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.end);
    }
}

/// The longest name that the table may hold.
const MAX_NAME_LEN: usize = 32;

/// All commands, internal ones included.
pub fn all() -> impl Iterator<Item = &'static Spec> {
    GROUPS.iter().flat_map(|group| group.iter())
}

/// The addresses of the specs of all `RAFT.*` commands and their subcommands.
static RAFT_SPECS: LazyLock<HashSet<usize>> = LazyLock::new(|| {
    let own = all().filter(|spec| spec.name.starts_with("raft."));
    own.flat_map(|spec| std::iter::once(spec).chain(spec.subcommands))
        .map(|spec| ptr::from_ref(spec).addr())
        .collect()
});

/// Whether a command is a `RAFT.*` extension, which Redis does not have.
fn is_own(spec: &Spec) -> bool {
    RAFT_SPECS.contains(&ptr::from_ref(spec).addr())
}

/// Looks up a command by name, ignoring case. This includes internal commands, which the proxy rejects from clients.
pub fn lookup(name: &[u8]) -> Option<&'static Spec> {
    if name.len() > MAX_NAME_LEN {
        return None;
    }
    BY_NAME.get(&Name::of(name)).copied()
}

/// A command, with its parent if it is a subcommand.
pub type Named = (&'static Spec, Option<&'static Spec>);

/// Looks up a name such as `get`, `config` or `config|get`, ignoring case. Internal commands are excluded.
pub fn by_full_name(name: &[u8]) -> Option<Named> {
    let mut parts = name.splitn(2, |byte| *byte == b'|');
    let spec = lookup(parts.next()?).filter(|spec| !spec.flags.has(Flags::INTERNAL))?;
    match parts.next() {
        None => Some((spec, None)),
        Some(sub) => spec.subcommand(sub).map(|sub| (sub, Some(spec))),
    }
}

/// Finds the command, or the subcommand, that `args` calls, and checks the number of arguments.
pub fn resolve(args: &[&[u8]]) -> Outcome<&'static Spec> {
    let Some(spec) = args.first().and_then(|name| lookup(name)) else {
        return Err(text::unknown_command(args));
    };
    if !spec.arity_allows(args.len()) {
        return Err(text::wrong_arity(spec.name));
    }
    if spec.subcommands.is_empty() || args.len() < 2 {
        return Ok(spec);
    }
    let sub = spec.subcommand(args[1]).ok_or_else(|| text::unknown_subcommand(spec.name, args[1]))?;
    if sub.arity_allows(args.len()) { Ok(sub) } else { Err(text::wrong_arity(&sub.full_name(spec))) }
}

/// Builds the `raft.expire` commands that remove those of `keys` that have expired in log time.
pub fn expire_due(keys: &[DatabaseKey]) -> CommandBuffer {
    let mut by_database: BTreeMap<u8, Vec<&[u8]>> = BTreeMap::new();
    for DatabaseKey { database, key } in keys {
        by_database.entry(*database).or_insert_with(|| vec![generic::EXPIRE_DUE.as_bytes()]).push(key);
    }
    let mut commands = CommandBuffer::default();
    for (database, args) in by_database {
        commands.push_in(Some(database), &args);
    }
    commands
}

/// Rejects a command that names a database index outside `0..databases`.
pub fn check_databases(name: &str, args: &[&[u8]], databases: u8) -> Outcome<()> {
    generic::check_databases(name, args, databases)
}

/// A wrapped command and its arguments.
pub type InnerCall<'a, 'b> = (&'static Spec, &'a [&'b [u8]]);

/// Extracts the command that a wrapper runs. Returns `None` if there is none or it is known only at execution time, and
/// an error if the wrapper would reject it.
pub fn nested_call<'a, 'b>(spec: &Spec, args: &'a [&'b [u8]]) -> Outcome<Option<InnerCall<'a, 'b>>> {
    match spec.name {
        revision::IF => revision::call_of_if(args, OUTSIDE_LOG).map(Some),
        once::ONCE => once::call_of_once(args).map(Some),
        server::READ => Ok(server::call_of_read(args).map(|(_, call)| call)),
        _ => Ok(None),
    }
}

/// Runs a read with `database` temporarily selected.
fn in_database<T>(keyspace: &dyn Keyspace, database: u8, look: impl FnOnce() -> Outcome<T>) -> Outcome<T> {
    let selected = keyspace.selected();
    keyspace.select(database);
    let found = look();
    keyspace.select(selected);
    found
}

/// Runs a write with `database` temporarily selected.
fn in_database_mut<T>(
    keyspace: &mut dyn KeyspaceMut,
    database: u8,
    change: impl FnOnce(&mut dyn KeyspaceMut) -> Outcome<T>,
) -> Outcome<T> {
    let selected = keyspace.selected();
    keyspace.select(database);
    let changed = change(keyspace);
    keyspace.select(selected);
    changed
}

/// Rejects client commands while data is being adopted, or loaded from another server.
fn admit(keyspace: &dyn Keyspace, spec: &Spec) -> Outcome<()> {
    let is_exempt = || spec.flags.has(Flags::INTERNAL) || spec.flags.has(Flags::LOADING);
    if keyspace.is_loading()? && !is_exempt() && !adoption::spares_selected(keyspace) {
        return Err(adoption::LOADING);
    }
    follow::admit_read(keyspace, spec)
}

/// Runs a read-only command.
pub fn read(keyspace: &dyn Keyspace, args: &[&[u8]], seed: u64) -> Outcome<Reply> {
    read_resolved(keyspace, resolve(args)?, args, seed)
}

/// Runs a read-only command that is already [`resolve`]d.
pub fn read_resolved(keyspace: &dyn Keyspace, spec: &Spec, args: &[&[u8]], seed: u64) -> Outcome<Reply> {
    read_within(&mut Budget::local(), keyspace, spec, &Call { args, seed })
}

/// Runs a read-only command without limits, for an export that must be complete.
pub fn read_unlimited(keyspace: &dyn Keyspace, args: &[&[u8]]) -> Outcome<Reply> {
    read_within(&mut Budget::unlimited(), keyspace, resolve(args)?, &Call { args, seed: 0 })
}

fn read_within(budget: &mut Budget, keyspace: &dyn Keyspace, spec: &Spec, call: &Call<'_>) -> Outcome<Reply> {
    match spec.handler {
        Handler::Read(run) => {
            admit(keyspace, spec)?;
            let reply = shard::gate_read(keyspace, |keyspace| {
                shard::admit(keyspace, spec, call.args)?;
                budget.read(keyspace, spec, run, call)
            })?;
            // Loading may have started during the read.
            admit(keyspace, spec)?;
            Ok(reply)
        }
        Handler::Write(_) | Handler::Nested(_) => Err(Stop::text("ERR a write command cannot run as a read")),
        Handler::Front => {
            Err(Stop::text("ERR this command is answered by the server and not by the storage"))
        }
    }
}

/// The maximum total size of the read replies in a log entry or transaction without a meter.
const MAX_READ_BYTES: usize = 512 << 20;

/// The resources that the commands of a transaction share.
#[derive(Debug)]
pub struct ReadBudget {
    /// The bytes that are left for replies that are not metered.
    replies: usize,
    metered: Option<Budget>,
}

impl Default for ReadBudget {
    fn default() -> Self {
        Self { replies: MAX_READ_BYTES, metered: None }
    }
}

impl ReadBudget {
    /// Runs one command of a read-only transaction, within this node's limits.
    pub fn read(&mut self, keyspace: &dyn Keyspace, args: &[&[u8]], seed: u64) -> Outcome<Reply> {
        read_within(
            self.metered.get_or_insert_with(Budget::local),
            keyspace,
            resolve(args)?,
            &Call { args, seed },
        )
    }

    /// Charges a reply to the budget and returns it, or fails if it does not fit.
    pub fn take(&mut self, reply: Reply) -> Outcome<Reply> {
        if let Some(budget) = &mut self.metered {
            return budget.take(reply);
        }
        self.fill(reply.size())?;
        Ok(reply)
    }

    /// The budget of a read. A script without logged limits runs under each node's own, so it must not affect it.
    fn of_read(&mut self, spec: &Spec) -> Option<&mut Budget> {
        self.metered.as_mut().filter(|_| !scripting::is_reading_run(spec.name))
    }

    /// The budget that a command is charged to. A wrapper leaves that to the command inside it.
    fn of_command(&mut self, spec: &Spec) -> Option<&mut Budget> {
        let is_wrapper = matches!(spec.handler, Handler::Nested(_)) && spec.group != Group::Scripting;
        if is_wrapper { None } else { self.of_read(spec) }
    }

    /// Takes the error with which a command has made its transaction fail, on every node alike.
    fn take_refusal(&mut self) -> Option<Stop> {
        self.metered.as_mut()?.take_refusal()
    }

    /// Charges `bytes` to the budget, or fails.
    fn fill(&mut self, bytes: usize) -> Outcome<()> {
        let left = self.replies.checked_sub(bytes);
        self.replies = left.ok_or(Stop::text("ERR transactions read more than 512 MB at once"))?;
        Ok(())
    }
}

/// Runs a nested command of a log entry in `database`. Read replies are charged to `room`.
pub(crate) fn run_in_entry(
    keyspace: &mut dyn KeyspaceMut,
    database: Option<u8>,
    args: &[&[u8]],
    seed: u64,
    room: &mut ReadBudget,
) -> Outcome<Reply> {
    run_resolved(keyspace, database, resolve(args)?, args, seed, room)
}

/// Runs a command of a log entry.
///
/// A command without a database index uses the legacy single-database encoding. It runs in database 0, and naming any
/// other database must remain an error, or a replay would diverge from the nodes that first applied the entry.
fn run_resolved(
    keyspace: &mut dyn KeyspaceMut,
    database: Option<u8>,
    spec: &Spec,
    args: &[&[u8]],
    seed: u64,
    room: &mut ReadBudget,
) -> Outcome<Reply> {
    if database.is_none() {
        check_databases(spec.name, args, 1)?;
    }
    keyspace.select(database.unwrap_or(0));
    if spec.flags.has(Flags::VIEW_ONLY) {
        return Err(legacy::worded(
            &format!("ERR {} {NOT_AMONG_WRITES}", spec.name),
            keyspace.cluster_version(),
        ));
    }
    let admitted = room.of_command(spec).map_or(Ok(()), |budget| budget.admit(args));
    let reply = admitted.and_then(|()| run(keyspace, spec, args, seed, room));
    let reply = reply.inspect_err(|stop| {
        // `RAFT.IF` is the only wrapper inside a transaction that uses keys itself.
        let is_gated = spec.name == revision::IF && shard::is_refusal(stop);
        let budget = if is_gated { room.metered.as_mut() } else { room.of_command(spec) };
        budget.into_iter().for_each(|budget| budget.note_failure(stop));
    })?;
    if matches!(spec.handler, Handler::Read(_)) && room.of_read(spec).is_none() {
        room.fill(reply.size())?;
    }
    Ok(reply)
}

/// Runs a read or write command.
pub fn write(keyspace: &mut dyn KeyspaceMut, args: &[&[u8]], seed: u64) -> Outcome<Reply> {
    run(keyspace, resolve(args)?, args, seed, &mut ReadBudget::default())
}

/// Runs a write command, and emits the keyspace event that its spec declares, if any.
fn run_write(
    keyspace: &mut dyn KeyspaceMut,
    spec: &Spec,
    run: WriteFn,
    call: &Call<'_>,
    budget: Option<&mut Budget>,
) -> Outcome<Reply> {
    if let Some(reply) = follow::intercept_write(keyspace, spec)? {
        return Ok(reply);
    }
    keyspace.gathered().begin_command();
    let reply = match budget.map(|budget| (budget, Metering::of(spec, call.args, keyspace.cluster_version())))
    {
        Some((budget, Metering::Full)) => budget.write(keyspace, spec, run, call)?,
        Some((budget, Metering::Counted)) => budget.count(keyspace, run, call)?,
        _ => keyspace.adopt_speculated(call.args)?.map_or_else(|| run(keyspace, call), Ok)?,
    };
    if let Some(event) = spec.event {
        keyspace.notify_of_change(spec.group.class(), event, call.key());
    }
    Ok(reply)
}

/// Runs a command. Its nested commands share the read budget `room`.
fn run(
    keyspace: &mut dyn KeyspaceMut,
    spec: &Spec,
    args: &[&[u8]],
    seed: u64,
    room: &mut ReadBudget,
) -> Outcome<Reply> {
    if !matches!(spec.handler, Handler::Front) {
        admit(keyspace, spec)?;
        shard::admit(keyspace, spec, args)?;
    }
    match spec.handler {
        Handler::Read(run) => {
            let reply = match room.of_read(spec) {
                Some(budget) => budget.read(keyspace, spec, run, &Call { args, seed }),
                None => run(keyspace, &Call { args, seed }),
            };
            keyspace.gathered().read();
            reply
        }
        Handler::Write(run) => run_write(keyspace, spec, run, &Call { args, seed }, room.metered.as_mut()),
        Handler::Nested(run) => run(keyspace, &Call { args, seed }, room),
        Handler::Front => {
            Err(Stop::text("ERR this command is answered by the server and not by the storage"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_accepted_up_to_the_read_limit() {
        for total in MAX_READ_BYTES - 1..=MAX_READ_BYTES + 1 {
            let mut room = ReadBudget::default();
            room.fill(total - Reply::OK.size()).unwrap();
            assert_eq!(room.take(Reply::OK).is_ok(), total <= MAX_READ_BYTES);
        }
    }

    #[test]
    fn every_command_fits_the_name_limit_and_names_around_it_are_unknown() {
        assert!(all().all(|spec| lookup(spec.name.as_bytes()).is_some()));
        assert!((MAX_NAME_LEN - 1..=MAX_NAME_LEN + 1).all(|len| lookup(&vec![b'X'; len]).is_none()));
    }

    #[test]
    fn a_name_matches_in_any_case_and_differs_in_any_byte() {
        for spec in all() {
            let name = spec.name.to_ascii_uppercase().into_bytes();
            assert_eq!(lookup(&name).map(|found| found.name), Some(spec.name));
            assert!(lookup(&[&[0], &name[..]].concat()).is_none(), "{}", spec.name);
            for at in 0..name.len() {
                let mut other = name.clone();
                other[at] ^= 0x80;
                assert!(lookup(&other).is_none(), "{} at {at}", spec.name);
            }
        }
    }
}
