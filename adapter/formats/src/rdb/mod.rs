//! Reads an RDB file as a sequence of write commands, in bounded memory.
//!
//! ```text
//! file   := ("REDIS" 4 digits | "VALKEY" 3 digits) | record* | 255 | CRC64 u64 (from version 5 on; 0 for none)
//! record := opcode | operands, or type | key | value
//! ```

mod dragonfly;
mod error;
mod extensions;
mod input;
mod output;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

use adapter_commands::command::generic::rdb::long_string::LongString;
use adapter_commands::command::generic::rdb::template::{self, Templates};
use adapter_commands::command::generic::rdb::{bloom, vector_set};
use bytes::Bytes;

pub use self::error::Error;
pub use self::extensions::SkippedKey;
use self::input::Input;
use self::output::{COMMAND_BYTES, Output, word};
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::MAX_DATABASES;
use adapter_commands::command::arg::MAX_STRING;
use adapter_commands::command::generic::rdb::functions::LIBRARY;
use adapter_commands::command::generic::rdb::module::{self, ModuleType};
use adapter_commands::command::generic::rdb::reader::{Source, StringHeader};
use adapter_commands::command::generic::rdb::stream_decoder::StreamDecoder;
use adapter_commands::command::generic::rdb::value::Decoder;
use adapter_commands::command::generic::rdb::{BAD_FORMAT, Dialect, dialect, stream, types};
use adapter_commands::command::number::format_u64;

/// Valkey's opcode for a slot migration in progress. Redis uses the number for [`module::KEY_METADATA`].
const SLOT_IMPORT: u8 = 243;
const SLOT_INFO: u8 = 244;
/// Redis Enterprise's access time of a key in RAM.
const RAM_IDLE: u8 = 107;
const LIBRARY_EARLY: u8 = 246;
const MODULE_AUX: u8 = 247;
const IDLE: u8 = 248;
const FREQUENCY: u8 = 249;
const AUX: u8 = 250;
const RESIZE: u8 = 251;
const DEADLINE_MS: u8 = 252;
const DEADLINE_SECONDS: u8 = 253;
const SELECT: u8 = 254;
const END: u8 = 255;

/// The first RDB version with a checksum.
const WITH_CHECKSUM: u16 = 5;
/// The maximum number of aux fields and of warnings that are kept, and the maximum size of a kept aux field.
const MAX_KEPT: usize = 256;
/// The maximum bytes of a key that an error message quotes.
const SHOWN_KEY: usize = 100;

/// What is read next.
#[derive(Debug)]
enum State {
    Header,
    Record,
    /// The type and the value of a `DUMP` payload.
    Payload,
    /// The rest of a long string, and the command that writes its next chunk.
    String(LongString, &'static str),
    Collection(Decoder),
    Stream(Box<StreamDecoder>),
    VectorSet(vector_set::Decoder),
    Bloom(Box<bloom::Decoder>),
    /// The rest of a hash or a set of Dragonfly whose members can expire.
    Timed {
        is_hash: bool,
        left: u64,
        /// No member of a set has an expiry time in the future so far.
        is_supported: bool,
    },
    Ended,
}

/// Why reading stops.
enum Failure {
    /// The input has failed or is malformed.
    Input,
    Other(Error),
}

impl From<Stop> for Failure {
    fn from(_: Stop) -> Self {
        Self::Input
    }
}

/// The commands that recreate an RDB file in empty databases, each with the number of its database.
///
/// Large values take several commands of about 256 KiB. Deadlines are absolute and follow their data; those that have
/// passed are included. The checksum is verified at the end, so commands may precede an error, which ends the iteration.
/// Nothing is read past the checksum. Reads are small, so `R` should be buffered.
#[derive(Debug)]
pub struct Commands<R> {
    input: Input<R>,
    output: Output,
    state: State,
    /// The RDB version of a file; none for a payload.
    version: Option<u16>,
    dialect: Dialect,
    /// The deadline of the key that comes next, or is being read.
    deadline: Option<u64>,
    is_in_value: bool,
    keys: u64,
    aux: BTreeMap<Vec<u8>, Vec<u8>>,
    ignored: BTreeSet<String>,
    templates: Templates,
    /// The member whose expiry time KeyDB stores next.
    expiring_member: Option<Bytes>,
    /// `None` if a key of an unsupported type is an error.
    skipped: Option<Vec<SkippedKey>>,
    tries_newer: bool,
}

impl<'a> Commands<&'a [u8]> {
    /// The commands that recreate the value of a `DUMP` payload under a key that does not exist.
    pub fn of_payload(database: u8, key: Bytes, payload: &'a [u8]) -> Result<Self, Error> {
        let Ok((body, dialect)) = adapter_commands::command::generic::rdb::open(payload, u16::MAX) else {
            let key = shown(&key);
            return Err(Error::Unsupported(format!(
                "the payload of key {key} has a wrong version or checksum"
            )));
        };
        let mut commands = Self { state: State::Payload, dialect, ..Self::new(body) };
        (commands.output.database, commands.output.key) = (database, key);
        Ok(commands)
    }
}

impl<R: Read> Commands<R> {
    /// Creates the iterator without reading any input.
    pub fn new(reader: R) -> Self {
        Self {
            input: Input::new(reader),
            output: Output::default(),
            state: State::Header,
            version: None,
            dialect: Dialect::Redis,
            deadline: None,
            is_in_value: false,
            keys: 0,
            aux: BTreeMap::new(),
            ignored: BTreeSet::new(),
            templates: Templates::default(),
            expiring_member: None,
            skipped: None,
            tries_newer: false,
        }
    }

    /// Whether a newer RDB version is read as the newest known one, up to its first unknown type.
    #[must_use]
    pub fn trying_newer_versions(self, tries_newer: bool) -> Self {
        Self { tries_newer, ..self }
    }

    /// An aux field that was read, such as `redis-ver` or `repl-stream-db`. They precede the keys.
    pub fn aux(&self, name: &str) -> Option<&[u8]> {
        self.aux.get(name.as_bytes()).map(Vec::as_slice)
    }

    /// Whether Dragonfly has written the file.
    pub fn is_of_dragonfly(&self) -> bool {
        self.aux("df-ver").is_some()
    }

    /// The number of keys so far.
    pub fn keys(&self) -> u64 {
        self.keys
    }

    /// The number of bytes read.
    pub fn position(&self) -> u64 {
        self.input.position
    }

    /// Descriptions of what was skipped because it has no equivalent here.
    pub fn ignored(&self) -> &BTreeSet<String> {
        &self.ignored
    }

    /// The reader, positioned after the last byte that was needed.
    pub fn into_inner(self) -> R {
        self.input.reader
    }

    fn step(&mut self) -> Result<(), Failure> {
        let (input, output) = (&mut self.input, &mut self.output);
        let has_more = match &mut self.state {
            State::Header => return self.header(),
            State::Record => return self.record(),
            State::Payload => {
                let kind = input.byte()?;
                return self.start_value(kind);
            }
            State::String(string, command) => string
                .next(input)?
                .map(|chunk| output.push_on_key(std::mem::replace(command, "APPEND"), [chunk.into()]))
                .is_some(),
            State::Collection(decoder) => decoder.step(input, &mut |item| output.add_item(item))?,
            State::Stream(decoder) => decoder.step(input, &mut |part| output.add_stream_part(part))?,
            State::VectorSet(decoder) => {
                decoder.step(input)?.map(|element| output.add_vector(&decoder.layout, &element)).is_some()
            }
            State::Bloom(decoder) => match decoder.step(input, &mut |part| output.add_bloom_part(part))? {
                false if decoder.is_too_large() => {
                    return self.retract("is a Bloom filter of more than 512 MiB");
                }
                has_more => has_more,
            },
            State::Timed { left: 0, is_supported: false, .. } => {
                return self.retract(extensions::EXPIRING_MEMBERS);
            }
            State::Timed { left: 0, .. } => false,
            &mut State::Timed { is_hash, left, is_supported } => {
                let is_supported = self.read_timed_member(is_hash)? && is_supported;
                self.state = State::Timed { is_hash, left: left - 1, is_supported };
                true
            }
            State::Ended => return Ok(()),
        };
        if !has_more {
            self.end_value();
        }
        Ok(())
    }

    fn header(&mut self) -> Result<(), Failure> {
        let header = self.input.array::<9>()?;
        let (digits, known) = match header.strip_prefix(b"VALKEY") {
            Some(digits) => (Some(digits), dialect::VALKEY..=dialect::VALKEY),
            None => (header.strip_prefix(b"REDIS"), 1..=dialect::NEWEST_REDIS),
        };
        let version = digits.and_then(|digits| std::str::from_utf8(digits).ok()?.parse().ok());
        let version: u16 = version.ok_or(Failure::Other(Error::NotRdb))?;
        let read_as = if self.tries_newer { version.min(*known.end()) } else { version };
        let dialect = Dialect::of(read_as, u16::MAX).filter(|_| known.contains(&read_as));
        if read_as < version {
            self.ignore(format!("the check of the RDB version, which is {version}"));
        }
        self.dialect = dialect.ok_or(Failure::Other(Error::Version(version)))?;
        (self.version, self.state) = (Some(version), State::Record);
        Ok(())
    }

    fn record(&mut self) -> Result<(), Failure> {
        let input = &mut self.input;
        match input.byte()? {
            SLOT_IMPORT if self.dialect == Dialect::Valkey => {
                input.string()?;
                let ranges = input.count()?;
                self.skip_numbers(ranges.saturating_mul(2))?;
                self.ignore("a slot migration in progress, whose slots may be incomplete".to_owned());
            }
            module::KEY_METADATA => {
                module::skip_key_metadata(input)?;
                self.ignore("metadata that modules have attached to keys".to_owned());
            }
            SLOT_INFO => self.skip_numbers(3)?,
            LIBRARY => {
                let source = input.string()?.into_owned().into();
                self.output.push(vec![word("FUNCTION"), word("LOAD"), word("REPLACE"), source]);
            }
            LIBRARY_EARLY => {
                return Err(unsupported("functions of a release candidate of Redis 7.0 are not supported"));
            }
            MODULE_AUX => {
                let name = ModuleType::read(input)?.name;
                module::skip_fields(input)?;
                self.ignore(format!("auxiliary data of the module type {name}"));
            }
            IDLE | RAM_IDLE => self.skip_numbers(1)?,
            template::OPCODE if self.dialect == Dialect::Redis810 => self.templates.define(input)?,
            dragonfly::KEY_FLAGS if self.version == dragonfly::VERSION => self.skip_key_flags()?,
            FREQUENCY => input.byte().map(drop)?,
            AUX => self.read_aux()?,
            RESIZE => self.skip_numbers(2)?,
            DEADLINE_MS => self.deadline = deadline(input.time()?.cast_signed()),
            DEADLINE_SECONDS => {
                self.deadline = deadline(i64::from(i32::from_le_bytes(input.array()?)) * 1000)
            }
            SELECT => {
                let number = input.count()?;
                let database = u8::try_from(number).ok().filter(|number| *number < MAX_DATABASES);
                self.output.database = database.ok_or_else(|| {
                    unsupported(format!(
                        "database {number} is out of range: a cluster has at most {MAX_DATABASES}"
                    ))
                })?;
            }
            END => self.end()?,
            kind if !self.dialect.has_type(kind) && !self.is_extension(kind) => {
                let (position, place) = (self.input.position - 1, self.place());
                let hint = if self.is_of_dragonfly() { "; on Dragonfly, use SAVE RDB" } else { "" };
                return Err(unsupported(format!(
                    "the RDB data has the unknown type or opcode {kind} at byte {position}, {place}: it is corrupt, or from \
                     an unsupported server{hint}"
                )));
            }
            kind => {
                self.output.key = self.input.string()?.into_owned().into();
                self.start_value(kind)?;
            }
        }
        Ok(())
    }

    fn skip_numbers(&mut self, count: u64) -> Outcome<()> {
        (0..count).try_for_each(|_| self.input.count().map(drop))
    }

    fn ignore(&mut self, what: String) {
        if self.ignored.len() < MAX_KEPT {
            self.ignored.insert(what);
        } else if !self.ignored.contains(&what) {
            self.ignored.insert(format!("more than these {MAX_KEPT} items"));
        }
    }

    fn read_aux(&mut self) -> Result<(), Failure> {
        let (name, value) = (self.input.string()?.into_owned(), self.input.string()?.into_owned());
        // Before Redis 7, the replication stream that follows may call cached scripts by their hash.
        if name == b"lua" && self.is_of_dragonfly() {
            self.ignore("the cached scripts, which Dragonfly runs in another version of Lua".to_owned());
        } else if name == b"lua" {
            self.output.push(vec![word("SCRIPT"), word("LOAD"), value.into()]);
        } else if name == b"keydb-subexpire-key" {
            self.expiring_member = Some(value.into());
        } else if name == b"keydb-subexpire-when" {
            self.expire_member(&value)?;
        } else if self.aux.len() < MAX_KEPT && name.len() + value.len() <= MAX_KEPT {
            self.aux.insert(name, value);
        }
        Ok(())
    }

    fn end(&mut self) -> Result<(), Failure> {
        if self.version >= Some(WITH_CHECKSUM) {
            let found = self.input.checksum();
            let stored = u64::from_le_bytes(self.input.array()?);
            if stored != 0 && stored != found {
                return Err(Failure::Other(Error::Checksum { stored, found }));
            }
        }
        self.state = State::Ended;
        Ok(())
    }

    fn start_value(&mut self, kind: u8) -> Result<(), Failure> {
        (self.is_in_value, self.output.adds_by) = (true, "");
        self.keys += 1;
        match kind {
            types::STRING => self.start_string()?,
            _ if self.is_extension(kind) => self.start_extension(kind)?,
            _ if stream::is_stream(&[kind], self.dialect) => {
                self.state =
                    State::Stream(Box::new(StreamDecoder::open(kind, self.dialect, &mut self.input)?));
            }
            _ => {
                self.state = State::Collection(Decoder::with_templates(
                    kind,
                    self.dialect,
                    &mut self.input,
                    &self.templates,
                )?)
            }
        }
        Ok(())
    }

    fn start_string(&mut self) -> Result<(), Failure> {
        const LONG: u64 = COMMAND_BYTES as u64;
        let string = match self.input.string_header()? {
            StringHeader::Plain { len } | StringHeader::Compressed { len, .. } if len > MAX_STRING => {
                return Err(self.unsupported_key("is a string of more than 512 MiB"));
            }
            StringHeader::Plain { len: len @ LONG.. } => LongString::plain(len),
            StringHeader::Compressed { stored, len: len @ LONG.. } => LongString::compressed(stored, len),
            // An instruction takes at most two bytes for each that it produces.
            StringHeader::Compressed { stored, len } if stored > 2 * len => return Err(BAD_FORMAT.into()),
            header => {
                let value = self.input.string_after(header)?.into_owned().into();
                match self.deadline.take() {
                    Some(deadline) => {
                        self.output.push_on_key("SET", [value, word("PXAT"), format_u64(deadline)])
                    }
                    None => self.output.push_on_key("SET", [value]),
                }
                self.end_value();
                return Ok(());
            }
        };
        self.state = State::String(string, "SET");
        Ok(())
    }

    fn end_value(&mut self) {
        self.output.close();
        if let Some(deadline) = self.deadline.take() {
            self.output.push_on_key("PEXPIREAT", [format_u64(deadline)]);
        }
        self.is_in_value = false;
        self.state = if self.version.is_some() { State::Record } else { State::Ended };
    }

    fn current_key(&self) -> String {
        format!("key {} of database {}", shown(&self.output.key), self.output.database)
    }

    fn unsupported_key(&self, what: &str) -> Failure {
        unsupported(format!("{} {what}, which is not supported", self.current_key()))
    }

    fn place(&self) -> String {
        match self.keys {
            _ if self.is_in_value => format!("in {}", self.current_key()),
            0 => "before the first key".to_owned(),
            _ => format!("after key {}", shown(&self.output.key)),
        }
    }

    fn explain(&mut self, failure: Failure) -> Error {
        if let Failure::Other(error) = failure {
            return error;
        }
        let place = self.place();
        if self.input.has_ended() {
            return Error::Truncated { place };
        }
        self.input.failure.take().map_or(Error::Corrupt { position: self.input.position, place }, Error::Io)
    }
}

impl<R: Read> Iterator for Commands<R> {
    type Item = Result<(u8, Vec<Bytes>), Error>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.output.ready.is_empty() && !matches!(self.state, State::Ended) {
            if let Err(failure) = self.step() {
                self.state = State::Ended;
                self.output.ready.clear();
                return Some(Err(self.explain(failure)));
            }
        }
        self.output.ready.pop_front().map(Ok)
    }
}

/// Converts a stored expiry time to a positive one, as commands require. -1 means no expiry.
fn deadline(ms: i64) -> Option<u64> {
    (ms != -1).then_some(ms.max(1).unsigned_abs())
}

fn unsupported(text: impl Into<String>) -> Failure {
    Failure::Other(Error::Unsupported(text.into()))
}

/// The start of a key, quoted, with control characters and other bytes escaped.
pub fn shown(key: &[u8]) -> String {
    let more = if key.len() > SHOWN_KEY { "..." } else { "" };
    format!("\"{}\"{more}", key[..key.len().min(SHOWN_KEY)].escape_ascii())
}

#[cfg(test)]
mod tests;
