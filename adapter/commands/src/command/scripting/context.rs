//! The limits and permissions of a script. The proposing node writes its own settings into the log entry, so all nodes
//! stop a script at the same point regardless of their configuration.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::MAX_DATABASES;
use script::Limits;
use smallvec::SmallVec;

use super::calls::origin_of;
use crate::acl::User;
use crate::command::arg::parse_i64;
use crate::command::{dry_run, legacy};

const MALFORMED: Stop = Stop::text("ERR malformed raft.script");

/// The maximum number of numeric fields in the encoding. The user's name and rules follow them.
const NUMBERS: usize = 6;

/// The cluster version implied by an encoding without a version field.
const IMPLIED_VERSION: u16 = 3;

/// The limits and permissions of one run of a script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScriptContext {
    /// The number of databases that the script can select.
    pub databases: u8,
    /// The budget of Lua instructions, which also covers library functions. It bounds the steps of commands too.
    pub instructions: u64,
    /// The limit on Lua memory, in bytes.
    pub memory: u64,
    /// The cluster version, which determines the available commands.
    pub version: u16,
    /// The proposing process and client ([`origin_of`]); 0 for none. That process reports the script's calls.
    pub origin: u64,
    /// The data exceeds its size limit, so the script must not add to it.
    pub is_full: bool,
    /// The calling user, whose ACL applies to the script's commands. `None` means unrestricted.
    pub user: Option<Arc<User>>,
}

impl Default for ScriptContext {
    fn default() -> Self {
        let Limits { instructions, memory, .. } = Limits::default();
        Self {
            databases: MAX_DATABASES,
            instructions,
            memory: memory as u64,
            version: u16::MAX,
            origin: 0,
            is_full: false,
            user: None,
        }
    }
}

impl ScriptContext {
    /// Encodes the first argument of `raft.script`.
    pub fn encode(&self) -> Vec<u8> {
        let Self { databases, instructions, memory, version, origin, is_full, .. } = *self;
        let numbers = [databases.into(), instructions, memory, version.into(), origin, is_full.into()];
        let mut bytes = Vec::with_capacity(64);
        for number in &numbers[..if version > IMPLIED_VERSION { NUMBERS } else { 3 }] {
            bytes.extend_from_slice(itoa::Buffer::new().format::<u64>(*number).as_bytes());
            bytes.push(b' ');
        }
        bytes.pop();
        if let Some(user) = &self.user {
            bytes = [&bytes, &b" "[..], &user.name, b" ", &user.description()].concat();
        }
        bytes
    }

    pub(super) fn decode(text: &[u8]) -> Outcome<Self> {
        let mut words = text.splitn(NUMBERS + 2, |byte| *byte == b' ');
        let numbers = words.by_ref().take(NUMBERS).map(parse_i64);
        let numbers: Option<SmallVec<u64, NUMBERS>> =
            numbers.map(|word| word.and_then(|word| u64::try_from(word).ok())).collect();
        let user = match (words.next(), words.next()) {
            (None, _) => None,
            (Some(name), Some(description)) => Some(Arc::new(User::parse(name, description)?)),
            _ => return Err(MALFORMED),
        };
        let (databases, instructions, memory, version, origin, is_full) = match numbers.as_deref() {
            Some([databases, instructions, memory]) => {
                (databases, instructions, memory, IMPLIED_VERSION.into(), 0, 0)
            }
            Some([databases, instructions, memory, version, origin, is_full @ 0..=1]) => {
                (databases, instructions, memory, *version, *origin, *is_full)
            }
            _ => return Err(MALFORMED),
        };
        Ok(Self {
            databases: u8::try_from(*databases).map_err(|_| MALFORMED)?,
            instructions: *instructions,
            memory: *memory,
            version: u16::try_from(version).map_err(|_| MALFORMED)?,
            origin,
            is_full: is_full == 1,
            user,
        })
    }

    /// The limits in a log entry of this cluster version.
    pub(super) fn limits(&self, entry: u16) -> Limits {
        let memory = usize::try_from(self.memory).unwrap_or(usize::MAX);
        let prices = legacy::scripts::cost_model(self.version, entry);
        Limits { instructions: dry_run::budget(self.instructions), memory, prices, ..Limits::default() }
    }
}

static READ_INSTRUCTIONS: AtomicU64 = AtomicU64::new(0);
static READ_MEMORY: AtomicU64 = AtomicU64::new(0);

/// Sets the limits of read-only scripts, which run only on this node.
pub fn limit_reads(instructions: u64, memory: u64) {
    READ_INSTRUCTIONS.store(instructions, Ordering::Relaxed);
    READ_MEMORY.store(memory, Ordering::Relaxed);
}

/// The context of a read-only script on this node.
pub(super) fn of_reads() -> ScriptContext {
    let (instructions, memory) =
        (READ_INSTRUCTIONS.load(Ordering::Relaxed), READ_MEMORY.load(Ordering::Relaxed));
    match (instructions, memory) {
        (0, _) | (_, 0) => ScriptContext { origin: origin_of(0), ..ScriptContext::default() },
        _ => ScriptContext { instructions, memory, origin: origin_of(0), ..ScriptContext::default() },
    }
}
