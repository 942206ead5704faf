//! The commands that a script calls.

use std::time::Instant;

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop, StorageError};
use adapter_api::events::EventBuffer;
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_api::reserved::RESERVED;
use adapter_api::usage;
use adapter_api::version::{WITH_ALL_BLOCKING, WITH_ORDERED_ZSCAN, WITH_SCRIPT_SORT, WITH_WAIT};
use script::{Aborted, Host, LogLevel};

use super::WITH_SHARED_STATE;
use super::calls::Calls;
use super::clock::Clock;
use super::context::ScriptContext;
use super::digest::Written;
use super::metered::Metered;
use crate::command::generic::{sort_for_script, sort_ro_for_script};
use crate::command::meter::{Limited, Meter};
use crate::command::pubsub::publish_uncounted;
use crate::command::random::SeededRng;
use crate::command::zset::zscan_in_hash_order;
use crate::command::{
    self, Call, Flags, Group, Handler, ReadBudget, Spec, arg, generic, lookup, recent, stream, subscribers,
    text,
};

const UNKNOWN: Stop = Stop::text("ERR Unknown Redis command called from script");
const ARITY: Stop = Stop::text("ERR Wrong number of args calling Redis command from script");
const NOT_ALLOWED: Stop = Stop::text("ERR This Redis command is not allowed from script");
const READ_ONLY: Stop = Stop::text("ERR Write commands are not allowed from read-only scripts.");
const RESERVED_KEY: Stop = Stop::text("ERR keys that begin with '__raft_proxy__:' are reserved");

/// The blocking commands that scripts may not call before that version.
const LEGACY_NOSCRIPT: [&str; 6] = ["blmove", "blpop", "brpop", "brpoplpush", "bzpopmax", "bzpopmin"];

/// `INFO` in a script: the fields that are equal on all nodes. Changing it needs a new cluster version.
const INFO: &str = "# Server\r\nredis_version:7.4.0\r\n\r\n# Replication\r\nrole:master\r\n";

/// A script's access to the keyspace.
pub(super) enum Data<'k> {
    /// Read-only, outside the log.
    Read(&'k dyn Keyspace),
    /// Read-only, in a log entry, where reads are reported to listeners.
    ReadInLog(&'k mut dyn KeyspaceMut),
    /// Read-write.
    Write(&'k mut dyn KeyspaceMut),
}

impl Data<'_> {
    pub(super) fn view(&self) -> &dyn Keyspace {
        match self {
            Self::Read(keyspace) => *keyspace,
            Self::ReadInLog(keyspace) | Self::Write(keyspace) => &**keyspace,
        }
    }

    pub(super) fn may_be_written(&self) -> bool {
        matches!(self, Self::Write(_))
    }

    /// The event buffer of the log entry; `None` outside the log.
    pub(super) fn gathered(&mut self) -> Option<&mut EventBuffer> {
        match self {
            Self::Read(_) => None,
            Self::ReadInLog(keyspace) | Self::Write(keyspace) => Some(keyspace.gathered()),
        }
    }
}

/// Runs the commands of one run of a script.
pub(super) struct Commands<'r, 'k> {
    data: &'r mut Data<'k>,
    room: &'r mut ReadBudget,
    /// Counts all calls, from cluster version 7 on.
    meter: Option<&'r Meter>,
    terms: ScriptContext,
    /// The script declares `no-writes`, which applies even if `data` is writable.
    is_read_only: bool,
    seed: u64,
    calls: u32,
    /// The cost of the last call, in Lua instructions.
    work: u64,
    /// Values must first be fetched from a remote storage. The script continues, to discover other missing values; it
    /// is then rolled back and run again.
    pub(super) is_pending: bool,
    /// The storage error that aborted the script.
    pub(super) failure: Option<StorageError>,
    pub(super) written: Written,
    pub(super) clock: Clock,
    /// The script's calls, if this node reports them.
    pub(super) told: Option<Calls>,
}

impl<'r, 'k> Commands<'r, 'k> {
    pub(super) fn new(
        data: &'r mut Data<'k>,
        room: &'r mut ReadBudget,
        meter: Option<&'r Meter>,
        terms: ScriptContext,
        is_read_only: bool,
        seed: u64,
    ) -> Self {
        let (written, told) = (Written::default(), Calls::of_run(terms.origin));
        Self {
            data,
            room,
            meter,
            terms,
            is_read_only,
            seed,
            calls: 0,
            work: 0,
            is_pending: false,
            failure: None,
            written,
            clock: Clock::default(),
            told,
        }
    }

    fn run(&mut self, args: &[&[u8]]) -> Outcome<Reply> {
        let spec = visible(args).ok_or(UNKNOWN)?;
        if command::version_of(spec, args) > self.terms.version {
            return Err(UNKNOWN);
        }
        self.admit(spec, args).inspect_err(|stop| self.record_rejection(spec, stop))?;
        let seed = SeededRng::call_seed(self.seed, self.calls);
        self.calls += 1;
        if spec.handler.may_write() {
            self.admit_write(spec, args).inspect_err(|stop| self.record_rejection(spec, stop))?;
        }
        let began = self.told.is_some().then(|| (Instant::now(), self.data.view().selected()));
        let reply = self.run_allowed(spec, args, seed);
        if let (Some(told), Some((began, database))) = (&mut self.told, began) {
            let error = match &reply {
                Ok(Reply::Error(text)) | Err(Stop::Error(text)) => Some(&**text),
                _ => None,
            };
            told.add(spec, database, args, began, error);
        }
        reply
    }

    /// Counts a call that was refused.
    fn record_rejection(&mut self, spec: &'static Spec, stop: &Stop) {
        if let (Some(told), Stop::Error(text)) = (&mut self.told, stop) {
            told.refuse(spec, text);
        }
    }

    /// Rejects a call with the wrong arity, or one that scripts or the user may not make.
    fn admit(&mut self, spec: &'static Spec, args: &[&[u8]]) -> Outcome<()> {
        if !spec.arity_allows(args.len()) {
            return Err(ARITY);
        }
        let is_too_early = self.terms.version < WITH_ALL_BLOCKING && LEGACY_NOSCRIPT.contains(&spec.name)
            || self.terms.version < recent::VERSION && spec.name == "waitaof";
        if spec.flags.has(Flags::NOSCRIPT) || is_too_early {
            return Err(NOT_ALLOWED);
        }
        if let Some(user) = &self.terms.user {
            let parent = lookup(args[0]).filter(|parent| !std::ptr::eq(*parent, spec));
            if let Some((denied, called)) = user.denied_in_log((spec, parent, args), self.terms.version) {
                if let Some(told) = &mut self.told {
                    told.deny(user, denied, called);
                }
                let why = user.text_of(denied, called, false);
                return Err(Stop::say(format!("ERR ACL failure in script: {why}")));
            }
            user.may_sort_in_log(spec, args, self.terms.version)?;
        }
        Ok(())
    }

    /// Rejects a write that the script may not make now.
    fn admit_write(&self, spec: &Spec, args: &[&[u8]]) -> Outcome<()> {
        if self.is_read_only || !self.data.may_be_written() {
            return Err(READ_ONLY);
        }
        let is_reserved = |index: usize| args[index].starts_with(RESERVED);
        if spec.key_indices(args).into_iter().any(is_reserved) {
            return Err(RESERVED_KEY);
        }
        command::check_databases(spec.name, args, self.terms.databases)?;
        // As in Redis, a script that has already written may continue.
        if self.terms.is_full && self.written.is_nothing() && spec.flags.has(Flags::DENYOOM) {
            return Err(text::OUT_OF_MEMORY);
        }
        Ok(())
    }

    fn run_allowed(&mut self, spec: &'static Spec, args: &[&[u8]], seed: u64) -> Outcome<Reply> {
        match spec.handler {
            Handler::Front => self.front(spec, args),
            Handler::Read(_) if spec.flags.has(Flags::VIEW_ONLY) => Err(NOT_ALLOWED),
            // Since Redis 7.4, blocking stream reads in a script return at once instead.
            _ if self.terms.version < recent::VERSION && stream::waits(args, false) => {
                Err(Stop::say(format!(
                    "ERR {} command is not allowed with BLOCK option from scripts",
                    command::text::shown(args[0])
                )))
            }
            Handler::Read(run) => {
                // A script's reads determine its writes, so they must be identical on every node.
                let run = match (spec.name, self.terms.version) {
                    ("zscan", ..WITH_ORDERED_ZSCAN) => zscan_in_hash_order,
                    ("sort_ro", WITH_SCRIPT_SORT..) => sort_ro_for_script,
                    _ => run,
                };
                let reply = self.read(|keyspace| run(keyspace, &Call { args, seed }));
                if let Some(gathered) = self.data.gathered() {
                    gathered.script_read(|| {
                        spec.key_indices(args).into_iter().map(|index| args[index]).collect()
                    });
                }
                reply
            }
            Handler::Write(_) | Handler::Nested(_) => self.write(spec, args, seed),
        }
    }

    fn read(&mut self, run: impl FnOnce(&dyn Keyspace) -> Outcome<Reply>) -> Outcome<Reply> {
        let limited = self.meter.map(|meter| Limited::new(self.data.view(), meter));
        let view = limited.as_ref().map_or(self.data.view(), |limited| limited);
        let keyspace = Metered::new(view, self.terms.version);
        let reply = run(&keyspace);
        self.work = keyspace.work();
        match self.meter {
            Some(meter) => meter.end_call(reply, false),
            None => self.room.take(reply?),
        }
    }

    fn write(&mut self, spec: &Spec, args: &[&[u8]], seed: u64) -> Outcome<Reply> {
        let Data::Write(keyspace) = &mut *self.data else { return Err(READ_ONLY) };
        let keyspace = &mut **keyspace;
        match spec.handler {
            Handler::Write(run) => {
                let run = match (spec.name, self.terms.version) {
                    ("sort", WITH_SCRIPT_SORT..) => sort_for_script,
                    ("publish" | "spublish", ..WITH_SHARED_STATE) => publish_uncounted,
                    _ => run,
                };
                if spec.group == Group::PubSub && self.meter.is_none() {
                    // Like replies, messages stay in memory until the whole run is applied.
                    self.room.fill(args.iter().map(|arg| arg.len()).sum())?;
                }
                let database = keyspace.selected();
                let mut limited;
                let keyspace: &mut dyn KeyspaceMut = match self.meter {
                    Some(meter) => {
                        limited = Limited::new(keyspace, meter);
                        &mut limited
                    }
                    None => keyspace,
                };
                let mut keyspace = Metered::new(keyspace, self.terms.version);
                let reply = command::run_write(&mut keyspace, spec, run, &Call { args, seed }, None);
                self.work = keyspace.work();
                if reply.is_ok() {
                    self.written.add(database, args);
                }
                match self.meter {
                    Some(meter) => meter.end_call(reply, false),
                    None => reply,
                }
            }
            // The nested call would bypass the checks made for this one.
            _ => Err(NOT_ALLOWED),
        }
    }

    /// Runs the commands that the proxy normally serves locally and that make sense in a script.
    fn front(&mut self, spec: &Spec, args: &[&[u8]]) -> Outcome<Reply> {
        let has_shared_state = self.terms.version >= WITH_SHARED_STATE;
        match (spec.name, args) {
            ("ping", [_]) => Ok(Reply::status("PONG")),
            ("ping", [_, text]) | ("echo", [_, text]) => Ok(Reply::bulk(text)),
            ("time", _) if has_shared_state => self.clock.tick(self.data.view()).map(time),
            ("time", _) => Ok(time(self.data.view().now_ms().saturating_mul(1000))),
            ("info", [name, ..]) if has_shared_state && arg::is(name, "info") => {
                Ok(Reply::Verbatim(INFO.into()))
            }
            (subcommand, [_, _, rest @ ..]) if has_shared_state && spec.group == Group::PubSub => {
                self.read(|keyspace| subscribers::pubsub(keyspace, subcommand, rest))
            }
            // In a script, `WAIT` does not block and cannot query other nodes.
            ("wait", [_, count, timeout]) if self.terms.version >= WITH_WAIT => {
                arg::int(count).and(arg::int(timeout)).map(|_| Reply::Integer(0))
            }
            ("waitaof", [_, local, replicas, timeout]) => {
                let numbers = arg::int(local).and(arg::int(replicas)).and(arg::int(timeout));
                numbers.map(|_| Reply::Array(vec![Reply::Integer(0); 2]))
            }
            ("select", [_, number]) => {
                let database = generic::number_of_database(number, self.terms.databases)?;
                self.data.view().select(database);
                Ok(Reply::OK)
            }
            _ => Err(NOT_ALLOWED),
        }
    }
}

/// The command, or the subcommand, that a script names.
fn visible(args: &[&[u8]]) -> Option<&'static Spec> {
    let spec = lookup(args.first()?).filter(|spec| !spec.flags.has(Flags::INTERNAL))?;
    match args.get(1) {
        Some(name) if !spec.subcommands.is_empty() => spec.subcommand(name),
        _ => Some(spec),
    }
}

/// The reply to `TIME`.
fn time(now_us: u64) -> Reply {
    let texts =
        [now_us / 1_000_000, now_us % 1_000_000].map(|number| Reply::bulk(number.to_string().as_bytes()));
    Reply::Array(texts.into())
}

impl Host for Commands<'_, '_> {
    fn work(&self) -> u64 {
        self.work
    }

    fn call(&mut self, args: &[&[u8]]) -> Result<Reply, Aborted> {
        self.work = 0;
        match self.run(args) {
            Ok(reply) => Ok(reply),
            // A call may have been stopped halfway, so the script must not catch this error.
            Err(stop) if usage::is_exceeded(&stop) => Err(Aborted),
            Err(Stop::Error(text)) => Ok(Reply::Error(text)),
            Err(Stop::Pending) => {
                self.is_pending = true;
                Ok(Reply::Null)
            }
            Err(Stop::Storage(error)) => {
                self.failure = Some(error);
                Err(Aborted)
            }
        }
    }

    fn may_call(&mut self, args: &[&[u8]]) -> Option<bool> {
        let spec = visible(args).filter(|spec| spec.version <= self.terms.version)?;
        let parent = lookup(args[0]).filter(|parent| !std::ptr::eq(*parent, spec));
        Some(
            self.terms
                .user
                .as_ref()
                .is_none_or(|user| user.denied_in_log((spec, parent, args), self.terms.version).is_none()),
        )
    }

    fn seed(&self) -> u64 {
        self.seed
    }

    fn log(&mut self, level: LogLevel, text: &[u8]) {
        if self.is_pending || command::dry_run::is_active() {
            return;
        }
        let text = String::from_utf8_lossy(text);
        match level {
            LogLevel::Debug => tracing::debug!(target: "script", "{text}"),
            LogLevel::Verbose | LogLevel::Notice => tracing::info!(target: "script", "{text}"),
            LogLevel::Warning => tracing::warn!(target: "script", "{text}"),
        }
    }
}
