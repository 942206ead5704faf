//! The commands that a script calls.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::EventBuffer;
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_api::reserved::RESERVED;
use adapter_api::usage::{self, Charge};
use script::{Aborted, Host, LogLevel};

use super::calls::Calls;
use super::clock::Clock;
use super::context::ScriptContext;
use super::digest::Written;
use crate::acl::User;
use crate::command::generic::{sort_for_script, sort_ro_for_script};
use crate::command::meter::{Limited, Meter};
use crate::command::random::SeededRng;
use crate::command::{
    self, Call, Flags, Group, Handler, Spec, arg, generic, legacy, lookup, shard, subscribers, text,
};

const UNKNOWN: Stop = Stop::text("ERR Unknown Redis command called from script");
const ARITY: Stop = Stop::text("ERR Wrong number of args calling Redis command from script");
pub(in crate::command) const NOT_ALLOWED: Stop =
    Stop::text("ERR This Redis command is not allowed from script");
const READ_ONLY: Stop = Stop::text("ERR Write commands are not allowed from read-only scripts.");
const RESERVED_KEY: Stop = Stop::text("ERR keys that begin with '__raft_proxy__:' are reserved");

/// `INFO` in a script: the fields that are equal on all nodes. Changing it needs a new cluster version.
const INFO: &str = "# Server\r\nredis_version:7.4.0\r\n\r\n# Replication\r\nrole:master\r\n";

/// Scripts outside the log run concurrently, but only one at a time may have a large heap.
static LARGE_READER: Mutex<()> = Mutex::new(());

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

/// What charges the commands of a script.
pub(super) enum Charging<'r> {
    Meter(&'r Meter),
    Legacy(legacy::ScriptMeter<'r>),
}

/// Runs the commands of one run of a script.
pub(super) struct Commands<'r, 'k> {
    data: &'r mut Data<'k>,
    charging: Charging<'r>,
    terms: ScriptContext,
    /// The script declares `no-writes`, which applies even if `data` is writable.
    is_read_only: bool,
    seed: u64,
    calls: u32,
    /// The part of Lua's memory that counts as held by each call.
    held: u64,
    large_reader: Option<MutexGuard<'static, ()>>,
    /// Values must first be fetched from a remote storage. The script continues, to discover other missing values; it
    /// is then rolled back and run again.
    pub(super) is_pending: bool,
    /// The storage error, or the refusal of a shard, that aborted the script.
    pub(super) failure: Option<Stop>,
    pub(super) written: Written,
    pub(super) clock: Clock,
    /// The script's calls, if this node reports them.
    pub(super) told: Option<Calls>,
}

impl<'r, 'k> Commands<'r, 'k> {
    pub(super) fn new(
        data: &'r mut Data<'k>,
        charging: Charging<'r>,
        terms: ScriptContext,
        is_read_only: bool,
        seed: u64,
    ) -> Self {
        let (written, told) = (Written::default(), Calls::of_run(terms.origin));
        Self {
            data,
            charging,
            terms,
            is_read_only,
            seed,
            calls: 0,
            held: 0,
            large_reader: None,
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
        if spec.flags.has(Flags::NOSCRIPT) || legacy::scripts::forbids(spec, self.terms.version) {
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
        shard::admit_call(self.data.view(), spec, args)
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
        if let Some(outcome) = legacy::scripts::intercept(self.data.view(), spec, args, self.terms.version) {
            return outcome;
        }
        let call = &Call { args, seed };
        let is_limited = |user: &&Arc<User>| generic::shows_foreign_keys(user, spec);
        if let Some(user) = self.terms.user.as_ref().filter(is_limited).cloned()
            && !legacy::finds_foreign_keys(self.terms.version)
        {
            return self.read(|keyspace| generic::find_own(&user, spec, keyspace, call));
        }
        match legacy::scripts::handler(spec, self.terms.version).unwrap_or_else(|| handler(spec)) {
            Handler::Front => self.front(spec, args),
            Handler::Read(_) if spec.flags.has(Flags::VIEW_ONLY) => Err(NOT_ALLOWED),
            Handler::Read(run) => {
                let reply = self.read(|keyspace| run(keyspace, call));
                if let Some(gathered) = self.data.gathered() {
                    gathered.script_read(|| {
                        spec.key_indices(args).into_iter().map(|index| args[index]).collect()
                    });
                }
                reply
            }
            Handler::Write(run) => {
                self.write(spec, args, |keyspace| command::run_write(keyspace, spec, run, call, None))
            }
            // The nested call would bypass the checks made for this one.
            Handler::Nested(_) => Err(NOT_ALLOWED),
        }
    }

    fn read(&mut self, run: impl FnOnce(&dyn Keyspace) -> Outcome<Reply>) -> Outcome<Reply> {
        let keyspace = self.data.view();
        match &mut self.charging {
            Charging::Meter(meter) => {
                let limited = Limited::new(keyspace, meter);
                meter.end_call(limited.charge(Charge::Hold(self.held)).and_then(|()| run(&limited)), false)
            }
            Charging::Legacy(meter) => meter.read(keyspace, run),
        }
    }

    fn write(
        &mut self,
        spec: &Spec,
        args: &[&[u8]],
        run: impl FnOnce(&mut dyn KeyspaceMut) -> Outcome<Reply>,
    ) -> Outcome<Reply> {
        let Data::Write(keyspace) = &mut *self.data else { return Err(READ_ONLY) };
        let database = keyspace.selected();
        let reply = match &mut self.charging {
            Charging::Meter(meter) => {
                let mut limited = Limited::new(&mut **keyspace, meter);
                meter
                    .end_call(limited.charge(Charge::Hold(self.held)).and_then(|()| run(&mut limited)), false)
            }
            Charging::Legacy(meter) => meter.write(&mut **keyspace, spec, args, run),
        }?;
        self.written.add(database, args);
        Ok(reply)
    }

    /// Runs the commands that the proxy normally serves locally and that make sense in a script.
    fn front(&mut self, spec: &Spec, args: &[&[u8]]) -> Outcome<Reply> {
        match (spec.name, args) {
            ("ping", [_]) => Ok(Reply::status("PONG")),
            ("ping", [_, text]) | ("echo", [_, text]) => Ok(Reply::bulk(text)),
            ("time", _) => self.clock.tick(self.data.view()).map(time),
            ("info", [name, ..]) if arg::is(name, "info") => Ok(Reply::Verbatim(INFO.into())),
            (subcommand, [_, _, rest @ ..]) if spec.group == Group::PubSub => {
                self.read(|keyspace| subscribers::pubsub(keyspace, subcommand, rest))
            }
            // In a script, `WAIT` does not block and cannot query other nodes.
            ("wait", [_, count, timeout]) => {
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

/// The handler of a command in a script. Its reads determine its writes, so they must be identical on every node.
fn handler(spec: &Spec) -> Handler {
    match spec.name {
        "sort" => Handler::Write(sort_for_script),
        "sort_ro" => Handler::Read(sort_ro_for_script),
        _ => spec.handler,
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
pub(in crate::command) fn time(now_us: u64) -> Reply {
    let texts =
        [now_us / 1_000_000, now_us % 1_000_000].map(|number| Reply::bulk(number.to_string().as_bytes()));
    Reply::Array(texts.into())
}

impl Host for Commands<'_, '_> {
    fn take_legacy_cost(&mut self) -> u64 {
        match &mut self.charging {
            Charging::Meter(_) => 0,
            Charging::Legacy(meter) => std::mem::take(&mut meter.work),
        }
    }

    fn call(&mut self, args: &[&[u8]]) -> Result<Reply, Aborted> {
        match self.run(args) {
            Ok(reply) => Ok(reply),
            // A call may have been stopped halfway, so the script must not catch this error.
            Err(stop) if usage::is_exceeded(&stop) => Err(Aborted),
            Err(stop) if matches!(stop, Stop::Storage(_)) || shard::is_refusal(&stop) => {
                self.failure = Some(stop);
                Err(Aborted)
            }
            Err(Stop::Pending) => {
                self.is_pending = true;
                Ok(Reply::Null)
            }
            Err(stop) => Ok(stop.into()),
        }
    }

    fn hold(&mut self, bytes: usize) -> Result<(), Aborted> {
        if matches!(self.data, Data::Read(_)) {
            self.large_reader
                .get_or_insert_with(|| LARGE_READER.lock().unwrap_or_else(PoisonError::into_inner));
        }
        self.held = bytes as u64;
        // An empty call checks it against the limit. The meter remembers a failure.
        self.read(|_| Ok(Reply::Null)).map(drop).map_err(|_| Aborted)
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
