//! What a script may use. Who proposes it says so in the log, as its own options are: so all nodes stop a script at
//! the same point, whatever theirs are.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use script::{Limits, Prices};
use smallvec::SmallVec;

use super::calls::origin_of;
use crate::acl::User;
use crate::command::arg::parse_i64;
use crate::error::{Outcome, Stop};
use crate::keyspace::MOST_DATABASES;

const MALFORMED: Stop = Stop::text("ERR malformed raft.script");

/// How many numbers terms have at most; the name and the rules of a user stand behind them.
const NUMBERS: usize = 6;

/// The cluster version of which terms say nothing.
const UNSAID: u16 = 3;

/// The cluster version from which on long strings and lists are paid for where they are used.
const WITH_CURRENT_PRICES: u16 = 5;

/// What one run may use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Terms {
    /// Databases that it can select.
    pub databases: u8,
    /// Instructions, and the work of library functions in the same unit.
    pub instructions: u64,
    /// Bytes of Lua's memory.
    pub memory: u64,
    /// The cluster version, which decides which commands there are.
    pub version: u16,
    /// The process that has proposed it, and the client ([`origin_of`]): it tells what the script calls. 0 for none.
    pub origin: u64,
    /// The data takes more than it may: it must not add to it.
    pub is_full: bool,
    /// Who has called it, if not everybody may do everything: it may do no more than he.
    pub user: Option<Arc<User>>,
}

impl Default for Terms {
    fn default() -> Self {
        let Limits { instructions, memory, .. } = Limits::default();
        Self {
            databases: MOST_DATABASES,
            instructions,
            memory: memory as u64,
            version: u16::MAX,
            origin: 0,
            is_full: false,
            user: None,
        }
    }
}

impl Terms {
    /// As the log has them.
    pub fn encode(&self) -> Vec<u8> {
        let Self { databases, instructions, memory, version, origin, is_full, .. } = *self;
        let numbers = [databases.into(), instructions, memory, version.into(), origin, is_full.into()];
        let mut bytes = Vec::with_capacity(64);
        for number in &numbers[..if version > UNSAID { NUMBERS } else { 3 }] {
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
        let numbers: Option<SmallVec<[u64; NUMBERS]>> =
            numbers.map(|word| word.and_then(|word| u64::try_from(word).ok())).collect();
        let user = match (words.next(), words.next()) {
            (None, _) => None,
            (Some(name), Some(description)) => Some(Arc::new(User::parse(name, description)?)),
            _ => return Err(MALFORMED),
        };
        let (databases, instructions, memory, version, origin, is_full) = match numbers.as_deref() {
            Some([databases, instructions, memory]) => (databases, instructions, memory, UNSAID.into(), 0, 0),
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

    pub(super) fn limits(&self) -> Limits {
        let memory = usize::try_from(self.memory).unwrap_or(usize::MAX);
        let prices = if self.version < WITH_CURRENT_PRICES { Prices::Legacy } else { Prices::Current };
        Limits { instructions: self.instructions, memory, prices, ..Limits::default() }
    }
}

static READ_INSTRUCTIONS: AtomicU64 = AtomicU64::new(0);
static READ_MEMORY: AtomicU64 = AtomicU64::new(0);

/// Says what scripts may use that only read, on this node: nobody else runs them.
pub fn limit_reads(instructions: u64, memory: u64) {
    READ_INSTRUCTIONS.store(instructions, Ordering::Relaxed);
    READ_MEMORY.store(memory, Ordering::Relaxed);
}

/// What they may use.
pub(super) fn of_reads() -> Terms {
    let (instructions, memory) =
        (READ_INSTRUCTIONS.load(Ordering::Relaxed), READ_MEMORY.load(Ordering::Relaxed));
    match (instructions, memory) {
        (0, _) | (_, 0) => Terms { origin: origin_of(0), ..Terms::default() },
        _ => Terms { instructions, memory, origin: origin_of(0), ..Terms::default() },
    }
}
