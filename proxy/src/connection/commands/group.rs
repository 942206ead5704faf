//! Collects consecutive commands of a pipeline into a group, which needs at most one commit.
//!
//! The rule: everything up to the group's last write goes into one proposal, in order. That includes reads, read-only
//! transactions and messages. What follows the last write runs on this node, after the commit. Replies that are known
//! earlier wait for their turn. [`answers`](super::answers) runs the group.

use adapter::command::attribution::Attribution;
use adapter::command::blocking::{HANDOVER, Wait};
use adapter::command::{Flags, may_reply_at_length};
use adapter::error::Outcome;
use adapter::{Reply, Spec};
use conf::Consistency;
use smallvec::SmallVec;
use tokio::io::{AsyncRead, AsyncWrite};

use super::exec::Exec;
use super::profile::Profile;
use super::reads::ReadCall;
use crate::blocked::{KeyHash, Pop, encode_hashes};
use crate::connection::Connection;
use crate::connection::closed::{Closed, Interrupt};
use crate::connection::proposal::{MAX_DEFERRABLE_BYTES, Proposal};
use crate::local_commands::in_log::LogContext;
use crate::local_commands::info::KEY_COUNTS;
use crate::resp::Requests;
use crate::resp::lookup::Found;
use crate::session::Session;

/// A group runs once its proposal reaches this size, so that a pipeline of large values is not in memory twice.
const ENTRY_BYTES: usize = 1024 * 1024;

/// A group starts with room for its whole pipeline, up to these sizes.
const MAX_RESERVED_BYTES: usize = 16 * 1024;
pub(super) const MAX_RESERVED_STEPS: usize = 128;
/// Room for the limits, which the log has in addition to a request.
const SLACK_BYTES: usize = 64;

/// Commands that are admitted, and not answered yet.
pub(crate) struct Group<'a> {
    /// The pipeline.
    pub(super) requests: &'a Requests,
    pub(super) steps: SmallVec<Step, 1>,
    pub(super) proposal: Proposal,
    /// The number of leading steps that the proposal covers.
    covered: usize,
    /// The profile at the first step, if a later one changes it.
    pub(super) profile: Option<Box<Profile>>,
}

/// A command of a group.
pub(super) struct Step {
    pub(super) task: Task,
    /// How many commands of the proposal are its own. With none, it runs on this node.
    pub(super) logged: usize,
    /// Whether `CLIENT REPLY` lets its reply be sent.
    pub(super) is_answered: bool,
}

/// A command and the index of its request.
#[derive(Clone, Copy)]
pub(crate) struct Call {
    pub(crate) found: Found,
    pub(crate) request: usize,
}

/// What a step does.
pub(super) enum Task {
    Write(Call),
    /// A blocking command. If it finds nothing, the log defers the rest of the proposal.
    Blocking(Call, Box<Pop>),
    Read(ReadCall),
    Publish(Call),
    Exec(Box<Exec>),
    /// Lets the clients that are blocked on these keys go first. It has no reply.
    Handover(Vec<KeyHash>),
    /// Reads the numbers of keys for the `INFO` that follows. It has no reply.
    KeyCounts,
    /// One of the proxy's own commands that neither uses data nor affects other commands.
    Local(Call),
    /// Changes the profile for the steps after it. It has no reply.
    Switch(Box<Profile>),
    Reply(Reply),
}

impl<'a> Group<'a> {
    /// An empty group of this pipeline.
    pub(crate) fn new(requests: &'a Requests) -> Self {
        Self { requests, steps: SmallVec::new(), proposal: Proposal::default(), covered: 0, profile: None }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Appends a step, whose `logged` commands are the last of the proposal.
    pub(super) fn push(&mut self, session: &Session, task: Task, logged: usize) {
        if self.steps.len() == 1 {
            self.steps.reserve(self.requests.len().min(MAX_RESERVED_STEPS));
        }
        self.steps.push(Step { task, logged, is_answered: session.answers() });
        if logged > 0 {
            self.covered = self.steps.len();
        }
    }

    /// Whether the proposal has reached its size limit.
    pub(crate) fn is_full(&self) -> bool {
        self.proposal.bytes() >= ENTRY_BYTES
    }

    /// Whether the last step is a message that bypasses the log.
    fn ends_in_message(&self) -> bool {
        matches!(self.steps.last(), Some(Step { task: Task::Publish(_), logged: 0, .. }))
    }

    /// Whether the group needs a commit or a read barrier.
    fn uses_data(&self) -> bool {
        let reads = |step: &Step| matches!(step.task, Task::Read(_) | Task::Exec(_));
        !self.proposal.is_empty() || self.steps.iter().any(reads)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Adds a write, or a blocking command with its `wait`.
    pub(crate) async fn add_write(
        &mut self,
        group: &mut Group<'_>,
        call: Call,
        args: &[&[u8]],
        wait: Option<Wait>,
    ) -> Result<(), Interrupt> {
        let (spec, session) = (call.found.spec, &self.caller.session);
        let (author, database) = (session.tracker.author(self.caller.client.number, spec), session.database);
        let in_log = match self.caller.in_log(database, spec, args, author.is_some_and(|it| it.tracks)) {
            Ok(in_log) => in_log.by(author).by_user(&session.user),
            Err(stop) => return Ok(self.add_failure(group, call.found, stop.into()).await?),
        };
        self.begin_write(group, logged_bytes(args.iter().copied()), false).await?;
        self.counts.set_last(Some(call.found));
        if group.proposal.is_empty() {
            group
                .proposal
                .commands()
                .reserve(group.requests.wire_bytes().min(MAX_RESERVED_BYTES) + SLACK_BYTES);
        }
        push_command(&mut group.proposal, &in_log, spec, args);
        let blocking = |wait| Task::Blocking(call, Box::new(Pop { place: 0, database, wait }));
        group.push(&self.caller.session, wait.map_or(Task::Write(call), blocking), 1);
        Ok(())
    }

    /// Adds a blocking command if that saves a commit. Otherwise it runs alone, and writes nothing while its keys are empty.
    pub(crate) async fn add_blocking(
        &mut self,
        group: &mut Group<'_>,
        call: Call,
        args: &[&[u8]],
    ) -> Result<(), Interrupt> {
        let wait = match Wait::of(call.found.spec, args) {
            Ok(wait) => wait,
            Err(stop) => return Ok(self.add_failure(group, call.found, stop.into()).await?),
        };
        let (shared, session) = (&self.caller.shared, &self.caller.session);
        let has_company = group.uses_data() || call.request + 1 < group.requests.len();
        let saves = if wait.takes() { has_company } else { !group.proposal.is_empty() };
        // If it blocks, the later commands are admitted again. So they must not have used up a `WATCH`, or been shown.
        let may_repeat =
            session.watched.keys.is_empty() && !session.watched.has_failed && !shared.monitors.watch();
        let is_admitted = || !wait.takes() || shared.blocked.wind_down.admit_pop();
        if saves && may_repeat && !session.skip && shared.chains_scopes() && is_admitted() {
            return self.add_write(group, call, args, Some(wait)).await;
        }
        self.run_group(group).await?;
        Ok(self.run_blocking(call.found, args, wait, false).await?)
    }

    /// Adds a read. Messages before it go through the log, so that it need not wait for them and for a barrier.
    pub(crate) fn add_read(&mut self, group: &mut Group<'_>, call: ReadCall) {
        if group.ends_in_message() && call.consistency.is_linearizable() {
            self.log_steps(group);
        }
        self.counts.set_last(Some(call.found));
        group.push(&self.caller.session, Task::Read(call), 0);
    }

    /// Adds `PUBLISH` or `SPUBLISH`. It bypasses the log unless it would then need a round trip of its own.
    pub(crate) async fn add_publish(&mut self, group: &mut Group<'_>, call: Call) -> Result<(), Interrupt> {
        let follows_message = group.ends_in_message();
        self.counts.set_last(Some(call.found));
        group.push(&self.caller.session, Task::Publish(call), 0);
        if self.caller.session.subscribed.is_some() {
            // A subscriber receives its own message right after each reply.
            self.run_group(group).await?;
        } else if !follows_message && group.uses_data() {
            self.log_steps(group);
        }
        Ok(())
    }

    /// Adds a handover, for which the leader stops the proposal if clients are blocked on the keys.
    pub(crate) fn add_handover(&mut self, group: &mut Group<'_>, keys: Vec<KeyHash>) {
        group.push(&self.caller.session, Task::Handover(keys), 0);
        if !group.proposal.is_empty() {
            self.log_steps(group);
        }
    }

    /// Adds a reply that is already known.
    pub(crate) async fn add_reply(&mut self, group: &mut Group<'_>, reply: Reply) -> Result<(), Closed> {
        if group.is_empty() {
            return self.put(&reply).await;
        }
        group.push(&self.caller.session, Task::Reply(reply), 0);
        Ok(())
    }

    async fn add_failure(&mut self, group: &mut Group<'_>, found: Found, error: Reply) -> Result<(), Closed> {
        self.counts.add(found);
        self.caller.count_failure(found, &error);
        self.counts.end_group(&self.caller, std::time::Duration::ZERO);
        self.add_reply(group, error).await
    }

    /// Lets the proposal cover all steps, so that a write of this size can follow. If it cannot, runs the group.
    pub(super) async fn begin_write(
        &mut self,
        group: &mut Group<'_>,
        bytes: usize,
        is_transaction: bool,
    ) -> Result<(), Interrupt> {
        let continues_scope =
            !is_transaction && group.covered == group.steps.len() && !group.proposal.ends_in_transaction();
        if bytes > MAX_DEFERRABLE_BYTES / 2 || !continues_scope && !self.log_steps(group) {
            self.run_group(group).await?;
        }
        Ok(())
    }

    /// Moves the steps after the last write into the proposal, if all can run there and fit. Returns whether it did.
    pub(super) fn log_steps(&mut self, group: &mut Group<'_>) -> bool {
        let Group { requests, steps, proposal, covered, .. } = group;
        let bytes_of = |step: &Step| match &step.task {
            Task::Read(ReadCall { request, .. }) | Task::Publish(Call { request, .. }) => {
                logged_bytes(requests.args(*request))
            }
            Task::Exec(exec) => exec.bytes(),
            _ => 0,
        };
        let pending = &mut steps[*covered..];
        if !self.caller.shared.chains_scopes()
            || !pending.iter().all(|step| self.may_log(&step.task, !proposal.is_empty()))
            || proposal.bytes() + pending.iter().map(bytes_of).sum::<usize>() >= ENTRY_BYTES
        {
            return false;
        }
        for step in pending {
            match self.log_task(&mut step.task, proposal, requests) {
                Ok(logged) => step.logged = logged,
                Err(stop) => step.task = Task::Reply(stop.into()),
            }
        }
        *covered = steps.len();
        true
    }

    /// Whether a task may run in the log. What works without a majority must keep doing so.
    fn may_log(&self, task: &Task, follows_write: bool) -> bool {
        let handle = &self.caller.shared.handle;
        let is_writable = || handle.proxies().has_majority() && handle.room() == raft::Room::Enough;
        let may_read = |level: Consistency| level.is_linearizable() || follows_write && is_writable();
        match task {
            Task::Read(call) => !call.spec.flags.has(Flags::VIEW_ONLY) && may_read(call.consistency),
            Task::Exec(exec) => !exec.needs_view() && may_read(self.caller.session.consistency),
            Task::Publish(_) | Task::KeyCounts => is_writable(),
            _ => true,
        }
    }

    /// Appends a task's commands to the proposal, and returns their number.
    fn log_task(&mut self, task: &mut Task, proposal: &mut Proposal, requests: &Requests) -> Outcome<usize> {
        match task {
            Task::Read(call) => {
                let (args, connection) = (call.borrowed_args(requests), self.caller.client.number);
                // A script gets its limits as if it were tracked, so that every node meters it alike.
                let in_log = self.caller.in_log(call.database, call.spec, &args, true)?;
                let author = call.tracks.then_some(Attribution { connection, tracks: true });
                push_command(proposal, &in_log.by(author), call.spec, &args);
            }
            Task::Publish(call) => {
                let args: SmallVec<&[u8], 3> = requests.args(call.request).collect();
                proposal.commands().push(&args);
                self.publisher.note_logged_message();
            }
            Task::Handover(keys) => proposal.commands().push(&[HANDOVER.as_bytes(), &encode_hashes(keys)]),
            Task::KeyCounts => proposal.commands().push(&[KEY_COUNTS]),
            Task::Exec(exec) => {
                let commands = exec.encode(&self.caller)?;
                return Ok(exec.join(proposal, commands));
            }
            Task::Write(_) | Task::Blocking(..) | Task::Local(_) | Task::Switch(_) | Task::Reply(_) => {
                return Ok(0);
            }
        }
        Ok(1)
    }
}

/// The size of arguments in the log.
fn logged_bytes<'a>(args: impl Iterator<Item = &'a [u8]>) -> usize {
    args.map(|arg| arg.len() + size_of::<u32>()).sum()
}

fn push_command(proposal: &mut Proposal, in_log: &LogContext, spec: &Spec, args: &[&[u8]]) {
    in_log.push(proposal.commands(), args);
    proposal.may_have_large_reply = proposal.may_have_large_reply || may_reply_at_length(spec, args);
}

#[cfg(test)]
mod tests {
    use adapter::CommandBuffer;

    use super::*;
    use crate::connection::fixture::Fixture;

    #[tokio::test]
    async fn reads_join_the_proposal_up_to_its_size_limit() {
        let mut node = Fixture::start().await;
        let mut write = CommandBuffer::default();
        write.push(&[b"SET", b"k", b"1"]);
        for n in ENTRY_BYTES - 1..=ENTRY_BYTES + 1 {
            let key = "k".repeat(n - write.bytes().len() - "GET".len() - 2 * size_of::<u32>());
            assert_eq!(node.run(&format!("SET k 1;GET {key};SET k 2")).await, "+OK\r\n$-1\r\n+OK\r\n");
            assert_eq!(node.batches(), if n < ENTRY_BYTES { 1 } else { 3 }, "{n}");
        }
    }

    #[tokio::test]
    async fn entry_is_proposed_when_it_reaches_the_size_limit() {
        let mut node = Fixture::start().await;
        let mut empty = CommandBuffer::default();
        empty.push(&[b"SET", b"k", b""]);
        for n in ENTRY_BYTES - 1..=ENTRY_BYTES + 1 {
            let length = n - empty.bytes().len();
            let replies = node.run(&format!("SET k {};APPEND k x", "v".repeat(length))).await;
            assert_eq!(replies, format!("+OK\r\n:{}\r\n", length + 1));
            assert_eq!(node.batches(), if n < ENTRY_BYTES { 1 } else { 2 }, "{n}");
        }
    }
}
