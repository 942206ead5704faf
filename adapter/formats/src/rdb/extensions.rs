//! What modules and other servers add to the core types, and skipping the keys that have no equivalent here.

use std::io::Read;

use adapter_api::clock::unix_ms;
use adapter_api::error::{Outcome, Stop};
use adapter_commands::command::arg::parse_i64;
use adapter_commands::command::generic::rdb::module::{self, ModuleType};
use adapter_commands::command::generic::rdb::reader::Source;
use adapter_commands::command::generic::rdb::{BAD_FORMAT, bloom, json, types, vector_set};
use adapter_commands::command::hash::MAX_FIELD_DEADLINE;
use adapter_commands::command::number::format_u64;
use bytes::Bytes;

use super::output::word;
use super::{Commands, Failure, State, dragonfly};

/// KeyDB's scheduled script.
const CRON: u8 = 64;
/// In place of the command that adds to a key, after that key was left out.
const SKIPPED: &str = "skipped";
pub(super) const EXPIRING_MEMBERS: &str = "is a set or sorted set with members that expire";

/// A key that was left out, because its type is not supported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkippedKey {
    /// The number of its database.
    pub database: u8,
    /// The key.
    pub key: Bytes,
    /// A predicate, such as "is an array".
    pub reason: String,
}

impl<R: Read> Commands<R> {
    /// Leaves out keys of unsupported types, if their end can be found. See [`Self::take_skipped`].
    #[must_use]
    pub fn skipping_unsupported(self) -> Self {
        Self { skipped: Some(Vec::new()), ..self }
    }

    /// The keys that were left out since the last call.
    pub fn take_skipped(&mut self) -> Vec<SkippedKey> {
        self.skipped.as_mut().map(std::mem::take).unwrap_or_default()
    }

    pub(super) fn is_extension(&self, kind: u8) -> bool {
        matches!(kind, types::MODULE | types::MODULE_EARLY | CRON)
            || kind == types::ARRAY && self.dialect.is_redis_8()
            || dragonfly::TYPES.contains(&kind) && self.version == dragonfly::VERSION
    }

    pub(super) fn start_extension(&mut self, kind: u8) -> Result<(), Failure> {
        match kind {
            types::ARRAY => return self.skip("is an array".to_owned(), skip_array),
            CRON => return self.skip("is a cron job of KeyDB".to_owned(), skip_cron),
            _ if dragonfly::TYPES.contains(&kind) => return self.start_dragonfly_value(kind),
            _ => {}
        }
        let module = ModuleType::read(&mut self.input)?;
        let reason = || format!("has the module type {} (encoding {})", module.name, module.encoding);
        match kind {
            // Its fields have no tags.
            types::MODULE_EARLY => Err(self.unsupported_key(&reason())),
            _ if module.is_vector_set() => self.start_vector_set(),
            _ if module.is_json() => {
                let document = json::decode(&module, &json::read(&module, &mut self.input)?);
                self.add_document(document.map(|text| text.into_bytes().into()))
            }
            _ => match bloom::Decoder::open(&module, &mut self.input)? {
                Some(decoder) => {
                    self.state = State::Bloom(Box::new(decoder));
                    Ok(())
                }
                None => self.skip(reason(), module::skip_fields),
            },
        }
    }

    /// Skips a key that is read to its end, and removes what has been written of it.
    pub(super) fn retract(&mut self, reason: &str) -> Result<(), Failure> {
        self.output.push_on_key("DEL", []);
        self.skip(reason.to_owned(), |_| Ok(()))
    }

    pub(super) fn add_document(&mut self, document: Outcome<Bytes>) -> Result<(), Failure> {
        let text = match document {
            Err(Stop::Error(reason)) => {
                return self.skip(format!("is an invalid or oversized JSON document ({reason})"), |_| Ok(()));
            }
            text => text?,
        };
        self.output.push_on_key("JSON.SET", [word("$"), text]);
        self.end_value();
        Ok(())
    }

    fn start_vector_set(&mut self) -> Result<(), Failure> {
        self.state = match vector_set::Decoder::open(&mut self.input) {
            Err(Stop::Error(reason)) if reason == vector_set::OTHER_PROJECTION => {
                return self.skip(
                    "is a vector set with an unknown projection matrix".to_owned(),
                    module::skip_fields,
                );
            }
            decoder => State::VectorSet(decoder?),
        };
        Ok(())
    }

    /// Reads the rest of an unsupported value, or fails.
    pub(super) fn skip(
        &mut self,
        reason: String,
        rest: fn(&mut super::Input<R>) -> Outcome<()>,
    ) -> Result<(), Failure> {
        let Some(skipped) = &mut self.skipped else { return Err(self.unsupported_key(&reason)) };
        skipped.push(SkippedKey { database: self.output.database, key: self.output.key.clone(), reason });
        rest(&mut self.input)?;
        (self.deadline, self.output.adds_by) = (None, SKIPPED);
        self.end_value();
        Ok(())
    }

    /// Applies the time that KeyDB's `EXPIREMEMBER` has set in the previous key. Only hash fields expire here.
    pub(super) fn expire_member(&mut self, time: &[u8]) -> Result<(), Failure> {
        let (member, time) = self.expiring_member.take().zip(parse_i64(time)).ok_or(BAD_FORMAT)?;
        let time = time.max(1).unsigned_abs().min(MAX_FIELD_DEADLINE);
        match self.output.adds_by {
            "HSET" => {
                self.output.push_on_key("HPEXPIREAT", [format_u64(time), word("FIELDS"), word("1"), member])
            }
            "SADD" if time <= unix_ms() => self.output.push_on_key("SREM", [member]),
            "ZADD" if time <= unix_ms() => self.output.push_on_key("ZREM", [member]),
            SKIPPED => {}
            _ => self.retract(EXPIRING_MEMBERS)?,
        }
        Ok(())
    }
}

/// `count | 0, or 1 and the insert index | (index | tag | string or 8 bytes) * count`
fn skip_array<'a>(source: &mut impl Source<'a>) -> Outcome<()> {
    let count = source.count()?;
    if source.count()? == 1 {
        source.count()?;
    }
    (0..count).try_for_each(|_| match (source.count()?, source.count()?) {
        (_, 0 | 3) => source.string().map(drop),
        (_, 1 | 2) => source.array::<8>().map(drop),
        _ => Err(BAD_FORMAT),
    })
}

/// `script | start u64 | interval u64 | count | keys | count | arguments`
fn skip_cron<'a>(source: &mut impl Source<'a>) -> Outcome<()> {
    source.string()?;
    source.array::<16>()?;
    (0..2).try_for_each(|_| (0..source.count()?).try_for_each(|_| source.string().map(drop)))
}
