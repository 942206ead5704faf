//! The keyspace, and the writes that each client command makes to it.
//!
//! Kiwi's deviations are built from standard Redis commands, and the journal records those. Recovery therefore does not
//! depend on which faults are enabled.

use std::collections::HashMap;
use std::io;
use std::time::{SystemTime, UNIX_EPOCH};

use adapter::command;
use adapter::command::random::{SeededRng, fresh_seed};
use adapter::error::Outcome;
use adapter::keyspace::{Kind, Meta};
use adapter::memory::MemoryKeyspace;
use adapter::{Batch, CommandBuffer, Keyspace, KeyspaceMut, Reply, Spec};
use bytes::Bytes;

use crate::costs::Costs;
use crate::fault::{Fault, Faults};
use crate::journal::Journal;
use crate::options::Settings;
use crate::quirk::{Cursors, MemberCursors};

/// The maximum number of expired keys removed per command. The rest stay hidden.
const REAP: usize = 64;

pub(crate) struct Store {
    keyspace: MemoryKeyspace,
    journal: Option<Journal>,
    /// The current command's writes, split into atomic parts. A crash can fall between two parts.
    done: Vec<CommandBuffer>,
    seed: u64,
    instances: u16,
    faults: Faults,
    /// The number of overcounted removals per set or sorted set. Not persisted.
    surplus: HashMap<Bytes, (Kind, i64)>,
    /// Whether the process exits during a large FLUSHALL.
    pub(crate) exits_in_flush: bool,
    /// The work that a Kiwi would have done.
    pub(crate) costs: Costs,
    /// The cursors that SCAN has given out.
    pub(crate) cursors: Cursors,
    /// The cursors that HSCAN has given out.
    pub(crate) member_cursors: MemberCursors,
}

impl Store {
    /// Opens the data in a directory, or an empty store in memory.
    pub(crate) fn open(settings: &Settings) -> io::Result<Self> {
        let mut keyspace = MemoryKeyspace::new(0);
        let journal = match settings.data_dir.as_deref() {
            Some(dir) => Some(Journal::open(dir, |batch| replay(&mut keyspace, &batch))?),
            None => None,
        };
        Ok(Self {
            keyspace,
            journal,
            done: vec![CommandBuffer::default()],
            seed: 0,
            instances: settings.instances,
            faults: settings.faults.clone(),
            surplus: HashMap::new(),
            exits_in_flush: settings.exit_in_flush,
            costs: Costs::default(),
            cursors: Cursors::default(),
            member_cursors: MemberCursors::default(),
        })
    }

    /// Starts a client command at the current time.
    pub(crate) fn begin(&mut self) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64);
        self.keyspace.set_now(now.max(self.keyspace.now_ms()));
        self.seed = fresh_seed();
        for key in self
            .keyspace
            .due_keys(self.keyspace.now_ms(), REAP)
            .unwrap_or_default()
            .into_iter()
            .map(|due| due.key)
        {
            self.surplus.remove(&key);
            // The in-memory keyspace cannot fail. The removal is not journaled, because the key is also expired on
            // replay.
            let _ = self.keyspace.reap(&key);
        }
    }

    /// Runs a standard Redis command as one step of the client's command.
    pub(crate) fn run(&mut self, args: &[&[u8]]) -> Outcome<Reply> {
        // A part is replayed on its own.
        let part = self.done.last().map_or(0, CommandBuffer::count);
        let reply = command::write(&mut self.keyspace, args, SeededRng::call_seed(self.seed, part))?;
        // Discard the list of expired keys that reads encountered; nothing depends on their removal.
        self.keyspace.take_hidden();
        if let Some(spec) = command::lookup(args[0]).filter(|spec| spec.handler.may_write()) {
            if let Some(part) = self.done.last_mut() {
                part.push(args);
            }
            self.forget_surplus(spec, args);
        }
        Ok(reply)
    }

    /// Starts a new atomic part. A crash can lose it while keeping the command's earlier parts.
    pub(crate) fn begin_part(&mut self) {
        self.done.push(CommandBuffer::default());
    }

    /// Journals the current command's writes, after which they survive a process crash.
    pub(crate) fn commit(&mut self) -> io::Result<()> {
        let mut done = std::mem::replace(&mut self.done, vec![CommandBuffer::default()]);
        done.retain(|part| !part.is_empty());
        let Some(journal) = &mut self.journal else { return Ok(()) };
        let (now, seed) = (self.keyspace.now_ms(), self.seed);
        journal.append(done.iter().map(|part| Batch::new(now, seed, [part])))
    }

    /// Makes what is in the journal safe from a power cut.
    pub(crate) fn mark(&mut self) -> io::Result<()> {
        self.journal.as_mut().map_or(Ok(()), Journal::mark)
    }

    /// Discards the journal's unsynced tail. The caller must exit immediately.
    pub(crate) fn cut_power(&mut self) -> io::Result<()> {
        self.journal.as_mut().map_or(Ok(()), Journal::cut_power)
    }

    pub(crate) fn meta(&self, key: &[u8]) -> Outcome<Option<Meta>> {
        self.keyspace.meta(key)
    }

    /// How many instances the keys are spread over.
    pub(crate) fn instances(&self) -> u16 {
        self.instances
    }

    /// Whether a fault is on.
    pub(crate) fn has(&self, fault: Fault) -> bool {
        self.faults.has(fault)
    }

    /// The type of a set or sorted set, and its number of overcounted removals.
    pub(crate) fn surplus(&self, key: &[u8]) -> Option<(Kind, i64)> {
        self.surplus.get(key).copied()
    }

    /// Records overcounted removals.
    pub(crate) fn add_surplus(&mut self, key: &[u8], kind: Kind, more: i64) {
        if more != 0 {
            self.surplus.entry(Bytes::copy_from_slice(key)).or_insert((kind, 0)).1 += more;
        }
    }

    /// Resets the overcount of keys that were deleted or changed type.
    fn forget_surplus(&mut self, spec: &Spec, args: &[&[u8]]) {
        match spec.name {
            _ if self.surplus.is_empty() => {}
            "del" => self.surplus.retain(|key, _| !args[1..].contains(&&key[..])),
            "flushall" | "flushdb" => self.surplus.clear(),
            _ => {
                for index in spec.key_indices(args) {
                    let kind = self.keyspace.meta(args[index]).ok().flatten().map(|meta| meta.kind);
                    if self
                        .surplus
                        .get(args[index])
                        .is_some_and(|(of, _)| kind.is_some_and(|kind| kind != *of))
                    {
                        self.surplus.remove(args[index]);
                    }
                }
            }
        }
    }
}

/// Replays a journaled batch.
fn replay(keyspace: &mut MemoryKeyspace, batch: &Batch) -> io::Result<()> {
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, format!("{error}"));
    keyspace.set_now(batch.now_ms().max(keyspace.now_ms()));
    let (mut commands, mut args, mut index) = (batch.commands(), Vec::new(), 0);
    while commands.next_into(&mut args).map_err(invalid)? {
        // Only commands that succeeded were journaled.
        let _ = command::write(keyspace, &args, SeededRng::call_seed(batch.seed(), index));
        index += 1;
    }
    keyspace.take_hidden();
    Ok(())
}
