//! The changes of a run of log entries, as RESP commands that replay them on a stock Redis or Valkey.
//!
//! This is the buffer. `command::effects` decides on the commands. The buffer is part of a
//! run's [events](crate::events), so it is rolled back with a script and discarded with an abandoned run.

use bytes::Bytes;

use crate::keyspace::Kind;
use crate::keyspace::MAX_DATABASES;
use crate::reserved::RESERVED;

/// Consecutive changes of one collection share a command, up to this many arguments.
const MAX_ARGUMENTS: usize = 1024;
/// Runs the command in its arguments, and ignores an error. A replica discards a whole transaction if it does not know
/// one of its commands.
const GUARD: &[u8] = b"redis.pcall(unpack(ARGV))";
/// The script of [`Effects::push_module_command`]. The replica logs its errors.
pub const MODULE_GUARD: &[u8] = b"redis.call(unpack(ARGV))";

/// Why the effects of a run are incomplete. A replica then needs a full synchronization.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Gap {
    /// The effects exceed the listener's size limit.
    #[error("the changes of one write exceed the replica limit of limits.client_output")]
    TooLarge,
    /// A snapshot has replaced the content.
    #[error("this node has installed a snapshot")]
    Replaced,
    /// A full synchronization or an import has begun.
    #[error("the cluster loads a new copy of its data")]
    Loading,
    /// The wall clock stepped, so every expiry maps to a different Unix time.
    #[error("the wall clocks have stepped, which moves all expiry times")]
    ClockStep,
    /// Keys have appeared or disappeared with their slots.
    #[error("slots have moved between shards")]
    Resharded,
    /// No command repeats the change.
    #[error("a change cannot be expressed as commands")]
    Inexpressible,
}

/// Encoded commands. The first one that names a key follows a `SELECT`.
#[derive(Clone, Debug, Default)]
pub struct Encoded {
    bytes: Bytes,
    /// Where the commands for field deadlines begin, and their numbers of arguments.
    field_commands: Vec<(usize, usize)>,
    /// A bit for the code of each noted type.
    kinds: u32,
    has_stream_state: bool,
}

impl Encoded {
    /// The commands for Redis 7.4, Valkey 9 and later versions.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The types that were passed to [`Effects::note_kind`].
    pub fn kinds(&self) -> impl Iterator<Item = Kind> {
        Kind::all().filter(|kind| self.kinds & 1 << kind.code() != 0)
    }

    /// Whether [`Effects::note_stream_state`] was called.
    pub fn has_stream_state(&self) -> bool {
        self.has_stream_state
    }

    /// How many commands set or clear a field's deadline.
    pub fn field_commands(&self) -> usize {
        self.field_commands.len()
    }

    /// The commands for any server. One without hash field expiry skips those commands and applies the rest.
    pub fn guarded(&self) -> Bytes {
        if self.field_commands.is_empty() {
            return self.bytes.clone();
        }
        let (mut out, mut copied) = (Vec::with_capacity(self.bytes.len()), 0);
        for &(start, count) in &self.field_commands {
            out.extend_from_slice(&self.bytes[copied..start]);
            put_header(&mut out, b'*', count + 3);
            put_arguments(&mut out, &[b"EVAL", GUARD, b"0"]);
            copied = start + "*\r\n".len() + itoa::Buffer::new().format(count).len();
        }
        out.extend_from_slice(&self.bytes[copied..]);
        out.into()
    }
}

/// The commands of a run so far.
#[derive(Clone, Debug)]
pub struct Effects {
    bytes: Vec<u8>,
    field_commands: Vec<(usize, usize)>,
    open: OpenCommand,
    state: State,
    limit: usize,
}

/// The lengths of `bytes` and `field_commands`, and the state, at a savepoint.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EffectsMark(usize, usize, State);

#[derive(Clone, Copy, Debug, Default)]
struct State {
    /// A bit for the code of each noted type.
    kinds: u32,
    has_stream_state: bool,
    database: Option<u8>,
    needs_multi: bool,
    gap: Option<Gap>,
}

/// The last command, while it can take more arguments.
#[derive(Clone, Debug, Default)]
struct OpenCommand {
    name: &'static str,
    key: Vec<u8>,
    /// The arguments after the key, encoded.
    arguments: Vec<u8>,
    count: usize,
}

impl Effects {
    /// A buffer of about `limit` bytes at most, whose commands are in transactions.
    pub(crate) fn new(limit: usize) -> Self {
        Self { state: State { needs_multi: true, ..State::default() }, ..Self::without_transactions(limit) }
    }

    /// The same without `MULTI`.
    pub fn without_transactions(limit: usize) -> Self {
        Self {
            bytes: Vec::new(),
            field_commands: Vec::new(),
            open: OpenCommand::default(),
            state: State::default(),
            limit,
        }
    }

    /// About how many bytes it holds.
    #[allow(clippy::len_without_is_empty, reason = "it is only compared with limits")]
    pub fn len(&self) -> usize {
        self.bytes.len() + self.open.arguments.len()
    }

    /// Whether `bytes` more fit. If not, records `Gap::TooLarge`.
    pub fn admits(&mut self, bytes: usize) -> bool {
        if self.len().saturating_add(bytes) > self.limit {
            self.fail(Gap::TooLarge);
        }
        self.state.gap.is_none()
    }

    /// Records a gap. Nothing is added after it.
    pub fn fail(&mut self, gap: Gap) {
        self.state.gap.get_or_insert(gap);
    }

    /// Adds a command that needs no database.
    pub fn push_global(&mut self, command: &[&[u8]]) {
        if self.admits(size(command)) {
            self.begin_command();
            put_command(&mut self.bytes, command);
        }
    }

    /// Adds a command, unless it concerns a hidden database or a reserved key.
    pub fn push(&mut self, database: u8, command: &[&[u8]]) {
        if is_visible(database, command.get(1).copied().unwrap_or_default()) && self.admits(size(command)) {
            self.select(database);
            put_command(&mut self.bytes, command);
        }
    }

    /// Adds a command that the replica may not know. It then fails alone, without the rest of its transaction.
    pub fn push_module_command(&mut self, database: u8, command: &[&[u8]]) {
        self.push(database, &[&[b"EVAL", MODULE_GUARD, b"0"], command].concat());
    }

    /// Adds `name key arguments`, or extends the last command if it has the same name and key.
    pub fn extend(&mut self, database: u8, name: &'static str, key: &[u8], arguments: &[&[u8]]) {
        if !is_visible(database, key) || !self.admits(size(arguments)) {
            return;
        }
        let open = &self.open;
        let is_same = self.state.database == Some(database) && open.name == name && open.key == key;
        if !is_same || !(1..MAX_ARGUMENTS).contains(&open.count) {
            self.select(database);
            self.open.name = name;
            key.clone_into(&mut self.open.key);
        }
        self.open.count += arguments.len();
        put_arguments(&mut self.open.arguments, arguments);
    }

    /// Sets the deadline of a field, in Unix milliseconds, or clears it.
    pub fn set_field_deadline(&mut self, database: u8, key: &[u8], field: &[u8], time: Option<u64>) {
        // A lagging Redis replica ignores `HPERSIST` if the field has expired by its own clock.
        let mut digits = itoa::Buffer::new();
        let digits = digits.format(time.unwrap_or(u64::MAX).min(LATEST_FIELD_DEADLINE)).as_bytes();
        self.push_field_command(database, &[b"HPEXPIREAT", key, digits, b"FIELDS", b"1", field]);
        if time.is_none() {
            self.push_field_command(database, &[b"HPERSIST", key, b"FIELDS", b"1", field]);
        }
    }

    fn push_field_command(&mut self, database: u8, command: &[&[u8]]) {
        if is_visible(database, command[1]) && self.admits(size(command)) {
            self.select(database);
            self.field_commands.push((self.bytes.len(), command.len()));
            put_command(&mut self.bytes, command);
        }
    }

    /// Adds the commands of a buffer that has no transactions.
    pub(crate) fn append(&mut self, mut other: Self) {
        other.close();
        if let Some(gap) = other.state.gap {
            self.fail(gap);
        }
        if other.bytes.is_empty() || !self.admits(other.bytes.len()) {
            return;
        }
        self.begin_command();
        let shift = self.bytes.len();
        self.field_commands.extend(other.field_commands.iter().map(|(start, count)| (start + shift, *count)));
        self.bytes.append(&mut other.bytes);
        self.state.database = other.state.database;
        self.state.kinds |= other.state.kinds;
        self.state.has_stream_state |= other.state.has_stream_state;
    }

    /// Ends the transaction, if a command has begun one.
    pub fn end_transaction(&mut self) {
        self.close();
        if !std::mem::replace(&mut self.state.needs_multi, true) {
            put_command(&mut self.bytes, &[b"EXEC"]);
        }
    }

    pub(crate) fn mark(&mut self) -> EffectsMark {
        self.close();
        EffectsMark(self.bytes.len(), self.field_commands.len(), self.state)
    }

    /// Notes that a command writes to a type that not every replica supports.
    pub fn note_kind(&mut self, kind: Kind) {
        self.state.kinds |= 1 << kind.code();
    }

    /// Notes that a command writes a stream's idempotent producers or released entries, which only Redis 8 has.
    pub fn note_stream_state(&mut self) {
        self.state.has_stream_state = true;
    }

    /// Rolls back to the savepoint set by `mark`.
    pub(crate) fn undo(&mut self, EffectsMark(bytes, field_commands, state): EffectsMark) {
        self.open = OpenCommand::default();
        self.bytes.truncate(bytes);
        self.field_commands.truncate(field_commands);
        self.state = state;
    }

    /// Returns the commands, or the reason why they are incomplete.
    pub fn finish(mut self) -> Result<Encoded, Gap> {
        self.close();
        // Queues are limited by length, so they must not hold spare capacity.
        self.bytes.shrink_to_fit();
        let encoded = Encoded {
            bytes: self.bytes.into(),
            field_commands: self.field_commands,
            kinds: self.state.kinds,
            has_stream_state: self.state.has_stream_state,
        };
        self.state.gap.map_or(Ok(encoded), Err)
    }

    fn begin_command(&mut self) {
        self.close();
        if std::mem::take(&mut self.state.needs_multi) {
            put_command(&mut self.bytes, &[b"MULTI"]);
        }
    }

    fn select(&mut self, database: u8) {
        self.begin_command();
        if self.state.database.replace(database) != Some(database) {
            put_command(&mut self.bytes, &[b"SELECT", itoa::Buffer::new().format(database).as_bytes()]);
        }
    }

    fn close(&mut self) {
        let open = &mut self.open;
        if open.count > 0 {
            put_header(&mut self.bytes, b'*', 2 + std::mem::take(&mut open.count));
            put_arguments(&mut self.bytes, &[open.name.as_bytes(), &open.key]);
            self.bytes.append(&mut open.arguments);
        }
    }
}

/// The latest deadline that Redis accepts for a field.
pub const LATEST_FIELD_DEADLINE: u64 = (1 << 46) - 1;

/// Converts log time to a positive Unix time that fits the signed integers of Redis.
pub fn unix_ms(log_ms: u64, clock_offset: i64) -> u64 {
    log_ms.saturating_add_signed(clock_offset.saturating_neg()).clamp(1, i64::MAX.unsigned_abs())
}

/// Whether a key belongs to clients.
pub fn is_visible(database: u8, key: &[u8]) -> bool {
    database < MAX_DATABASES && !key.starts_with(RESERVED)
}

fn size(arguments: &[&[u8]]) -> usize {
    arguments.iter().map(|argument| argument.len()).sum()
}

fn put_command(out: &mut Vec<u8>, command: &[&[u8]]) {
    put_header(out, b'*', command.len());
    put_arguments(out, command);
}

fn put_arguments(out: &mut Vec<u8>, arguments: &[&[u8]]) {
    for argument in arguments {
        put_header(out, b'$', argument.len());
        out.extend_from_slice(argument);
        out.extend_from_slice(b"\r\n");
    }
}

fn put_header(out: &mut Vec<u8>, kind: u8, length: usize) {
    out.push(kind);
    out.extend_from_slice(itoa::Buffer::new().format(length).as_bytes());
    out.extend_from_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commands(effects: Effects) -> Vec<Vec<Bytes>> {
        let encoded = effects.finish().unwrap();
        // The first command is a `SELECT`.
        adapter_formats::aof::Commands::new(&encoded.bytes()[..]).skip(1).map(Result::unwrap).collect()
    }

    #[test]
    fn a_merged_command_is_split_above_the_argument_limit() {
        for count in MAX_ARGUMENTS - 1..=MAX_ARGUMENTS + 1 {
            let mut effects = Effects::without_transactions(usize::MAX);
            (0..count).for_each(|_| effects.extend(0, "RPUSH", b"l", &[b"e"]));
            let sizes: Vec<usize> = commands(effects).iter().map(|command| command.len() - 2).collect();
            assert_eq!(sizes, if count > MAX_ARGUMENTS { vec![MAX_ARGUMENTS, 1] } else { vec![count] });
        }
    }

    #[test]
    fn a_field_deadline_is_clamped_to_the_latest_that_redis_accepts() {
        for time in LATEST_FIELD_DEADLINE - 1..=LATEST_FIELD_DEADLINE + 1 {
            let mut effects = Effects::without_transactions(usize::MAX);
            effects.set_field_deadline(0, b"h", b"f", Some(time));
            assert_eq!(commands(effects)[0][2], time.min(LATEST_FIELD_DEADLINE).to_string());
        }
    }
}
