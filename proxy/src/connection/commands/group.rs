//! Batches consecutive commands of a pipeline into a group.
//!
//! The writes form one proposal, with the short reads between them inlined ([`inline_reads`]). Reads after the last write
//! share one read barrier ([`Store::barrier`](store::Store::barrier)) and run on this node's storage.

use std::sync::Arc;
use std::time::Instant;

use adapter::command::arg;
use adapter::command::attribution::Attribution;
use adapter::command::generic::OWN;
use adapter::read_memory::{Refused, Reservation};
use adapter::{CommandBuffer, ReadOutcome, Reply, Spec};
use bytes::Bytes;
use conf::Consistency;
use futures_util::{StreamExt, stream};
use smallvec::SmallVec;
use tokio::io::{AsyncRead, AsyncWrite};

use super::inline_reads::{self, InlineKind};
use super::time_slice::TimeSlice;
use crate::connection::closed::Closed;
use crate::connection::script_cache;
use crate::connection::write::MAX_DEFERRABLE_BYTES;
use crate::connection::{Connection, store};
use crate::local_commands::in_log::LogContext;
use crate::resp::Requests;
use crate::resp::errors::RespError;
use crate::resp::lookup::Found;
use crate::users::SessionUser;

/// An entry is proposed once it reaches this size, so that a pipeline of large values is not in memory twice.
const ENTRY_BYTES: usize = 1024 * 1024;

/// An entry starts with room for its whole pipeline, up to this size.
const MAX_RESERVED_BYTES: usize = 16 * 1024;

/// The maximum number of reads inlined between two writes. More would delay other clients longer than an extra entry.
const MAX_INLINE_READS: usize = 64;

/// The number of concurrent reads, for a storage whose reads wait for another process or a disk.
const READS_AT_ONCE: usize = 64;

/// What each of the concurrent reads may take without a reservation.
const CONCURRENT_ALLOWANCE: usize = 16 * 1024;

/// Commands that run together: one log entry, then reads at one consistency level.
pub(crate) struct Group<'a> {
    /// The pipeline.
    requests: &'a Requests,
    /// Writes, and the reads between them.
    entry: CommandBuffer,
    /// The index of the first request in `entry`.
    first: usize,
    /// The estimated reply size of the inlined reads.
    reply_bytes: usize,
    /// Whether a write in `entry` may create a large value from short arguments.
    grows: bool,
    /// The reads that follow `entry`.
    reads: Vec<ReadCall>,
    /// The consistency level of `reads`.
    consistency: Consistency,
}

impl<'a> Group<'a> {
    /// An empty group of this pipeline.
    pub(crate) fn new(requests: &'a Requests) -> Self {
        let (entry, reads, consistency) = Default::default();
        Self { requests, entry, first: 0, reply_bytes: 0, grows: false, reads, consistency }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entry.is_empty() && self.reads.is_empty()
    }

    fn bytes(&self) -> usize {
        self.entry.bytes().len() + self.reply_bytes
    }

    fn push(&mut self, spec: &Spec, in_log: &LogContext, args: &[&[u8]]) {
        in_log.push(&mut self.entry, args);
        self.grows |= inline_reads::grows(spec);
    }

    /// Whether the pending reads may be inlined, before their reply sizes are checked.
    fn may_inline(&self) -> bool {
        !self.entry.is_empty()
            && self.reads.len() <= MAX_INLINE_READS
            && self.consistency.is_linearizable()
            && (!self.grows || self.reads.iter().all(|call| call.rides.may_follow_growth()))
    }
}

/// A read command and its position in the pipeline.
#[derive(Clone, Copy)]
pub(crate) struct ReadCall {
    pub(crate) found: Found,
    /// Whether the read can be inlined in a log entry.
    pub(crate) rides: InlineKind,
    /// The index of the request.
    pub(crate) request: usize,
    /// The number of leading `RAFT.READ` arguments to skip.
    pub(crate) before: usize,
    /// Whether `CLIENT TRACKING` records its keys.
    pub(crate) tracks: bool,
    /// Whether it lists keys for a user with key patterns.
    pub(crate) finds_own_keys: bool,
}

impl ReadCall {
    /// Owned arguments, for an asynchronous read.
    fn args(self, requests: &Requests, user: &SessionUser) -> Vec<Bytes> {
        let mut args = requests.shared_args(self.request);
        let limited = user.as_ref().filter(|_| self.finds_own_keys);
        args.splice(..self.before, limited.into_iter().flat_map(|user| [OWN.into(), user.rights().into()]));
        args
    }

    fn borrowed_args(self, requests: &Requests) -> SmallVec<&[u8], 8> {
        requests.args(self.request).skip(self.before).collect()
    }
}

/// The state of deleting the expired keys that a group of reads found. Replies must agree with the log, so a read fails
/// if its expired keys could not be deleted.
enum Removal {
    /// No read has found an expired key.
    None,
    /// The deletion was applied. Later reads use the log's clock, by which the keys may not have expired.
    Done,
    /// The log could not be written.
    Failed(Reply),
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Adds a write to the group. If the group ends in reads that cannot be inlined, runs it first.
    pub(crate) async fn add_write(
        &mut self,
        group: &mut Group<'_>,
        found: Found,
        index: usize,
        args: &[&[u8]],
    ) -> Result<(), Closed> {
        let author = self.caller.session.tracker.author(self.caller.client.number, found.spec);
        let tracks = author.is_some_and(|author| author.tracks);
        let (database, user) = (self.caller.session.database, &self.caller.session.user);
        let in_log = match self.caller.in_log(database, found.spec, args, tracks) {
            Ok(in_log) => in_log.by(author).by_user(user),
            Err(stop) => {
                self.run_group(group).await?;
                self.counts.add(found);
                return self.put(&Reply::from(stop)).await;
            }
        };
        let bytes: usize = args.iter().map(|arg| arg.len()).sum();
        let runs_alone = bytes + args.len() * size_of::<u32>() > MAX_DEFERRABLE_BYTES / 2;
        if runs_alone || !group.reads.is_empty() && !self.inline_pending_reads(group, bytes).await {
            self.run_group(group).await?;
        }
        self.counts.add(found);
        if group.entry.is_empty() {
            group.first = index;
            group.entry.reserve(group.requests.wire_bytes().min(MAX_RESERVED_BYTES));
        }
        group.push(found.spec, &in_log, args);
        if self.caller.session.skip || group.bytes() >= ENTRY_BYTES {
            self.run_group(group).await?;
        }
        Ok(())
    }

    /// Adds a read to the group. If the group has reads at another consistency level, runs it first.
    pub(crate) async fn add_read(
        &mut self,
        group: &mut Group<'_>,
        call: ReadCall,
        consistency: Consistency,
    ) -> Result<(), Closed> {
        if !group.reads.is_empty() && group.consistency != consistency {
            self.run_group(group).await?;
        }
        group.consistency = consistency;
        group.reads.push(call);
        if self.caller.session.skip {
            self.run_group(group).await?;
        }
        Ok(())
    }

    /// Inlines the group's trailing reads in its entry if all are eligible and fit, along with the next write. Returns
    /// whether it did. If any read needs a barrier, the others share it.
    async fn inline_pending_reads(&mut self, group: &mut Group<'_>, write_bytes: usize) -> bool {
        let shared = Arc::clone(&self.caller.shared);
        let adapter = shared.handle.adapter();
        // With an external storage, each cache miss would stall this entry and all later ones. Outside the log, only
        // this connection waits.
        if adapter.reads_wait() || !group.may_inline() {
            return false;
        }
        let (mut bytes, mut reply_bytes) = (group.bytes() + write_bytes, 0);
        let mut calls = Vec::with_capacity(group.reads.len());
        for call in &group.reads {
            let args = call.borrowed_args(group.requests);
            let Some(reply) = call.rides.reply_bytes(adapter, self.caller.session.database, &args).await
            else {
                return false;
            };
            reply_bytes += reply;
            bytes += reply + args.iter().map(|arg| arg.len()).sum::<usize>();
            if bytes >= ENTRY_BYTES {
                return false;
            }
            calls.push(args);
        }
        for (call, args) in std::mem::take(&mut group.reads).into_iter().zip(calls) {
            self.counts.add(call.found);
            // Reads name no other database.
            let author =
                call.tracks.then_some(Attribution { connection: self.caller.client.number, tracks: true });
            LogContext::of_read(self.caller.session.database).by(author).push(&mut group.entry, &args);
        }
        group.reply_bytes += reply_bytes;
        true
    }

    /// Runs what is in the group, and leaves it empty.
    pub(crate) async fn run_group(&mut self, group: &mut Group<'_>) -> Result<(), Closed> {
        let Group { requests, entry, first, reads, consistency, .. } =
            std::mem::replace(group, Group::new(group.requests));
        if !entry.is_empty() {
            self.counts.show_last(&self.caller);
            self.run_entry(entry, first, requests).await?;
        }
        if !reads.is_empty() {
            for call in &reads {
                self.counts.add(call.found);
            }
            self.counts.show_last(&self.caller);
            self.run_reads(consistency, &reads, requests).await?;
        }
        Ok(())
    }

    async fn run_reads(
        &mut self,
        consistency: Consistency,
        calls: &[ReadCall],
        requests: &Requests,
    ) -> Result<(), Closed> {
        let began = Instant::now();
        if let Err(error) = self.store.barrier(&self.caller, consistency).await {
            let reply = error.reply();
            self.counts.fail_group(&self.caller);
            self.counts.end_group(&self.caller, began.elapsed());
            for _ in calls {
                self.put(&reply).await?;
            }
            return Ok(());
        }
        let scripts = calls.iter().filter(|call| {
            requests.args(call.request).nth(call.before).is_some_and(|name| arg::is(name, "eval_ro"))
        });
        let user = self.caller.session.user.clone();
        let scripts: Vec<_> = scripts.map(|call| call.args(requests, &user)).collect();
        if !scripts.is_empty() {
            Box::pin(script_cache::add(&self.caller.shared, scripts)).await;
        }
        self.remember(calls, requests);
        let now_ms = self.caller.shared.handle.now_ms();
        let mut removal = Removal::None;
        let shared = Arc::clone(&self.caller.shared);
        // SELECT ends a group.
        let database = self.caller.session.database;
        let account = Arc::clone(&self.caller.account);
        let begin = |call: &ReadCall| {
            let read = shared.handle.adapter().read(database, call.args(requests, &user), now_ms);
            Reservation::new(Arc::clone(&account) as _, CONCURRENT_ALLOWANCE, 0).run(read)
        };
        let mut begun = (shared.handle.adapter().reads_wait())
            .then(|| Box::pin(stream::iter(calls).map(begin).buffered(READS_AT_ONCE)));
        let mut slice = TimeSlice::begin(&shared.slices).await;
        for (position, call) in calls.iter().enumerate() {
            slice.count_read().await;
            let (later, now_ms) =
                (&calls[position + 1..], if matches!(removal, Removal::Done) { 0 } else { now_ms });
            let ran = match if let Some(begun) = &mut begun { begun.next().await } else { None } {
                Some(ran) => ran,
                None => {
                    self.caller.account.empty().run(self.read_ahead(*call, later, requests, now_ms)).await
                }
            };
            let (mut outcome, mut reservation) = match ran {
                Ok(ran) => ran,
                Err(refused) => {
                    // The later reads hold reservations, so they start again, one at a time.
                    begun = None;
                    Box::pin(self.read(*call, requests, now_ms, Some(refused))).await?
                }
            };
            let removes = consistency.removes_what_is_due();
            if removes && !outcome.expired.is_empty() && matches!(removal, Removal::None) {
                let mut keys = std::mem::take(&mut outcome.expired);
                // The reply is void, and the next reads may have to wait for memory.
                (begun, outcome.reply, reservation) = (None, Reply::Null, self.caller.account.empty());
                // One removal for all reads of the group, not one for each.
                for later in later {
                    slice.count_read().await;
                    keys.extend(Box::pin(self.read(*later, requests, now_ms, None)).await?.0.expired);
                }
                removal = store::expire(&shared.handle, &keys)
                    .await
                    .map_or_else(Removal::Failed, |()| Removal::Done);
                // The deletion has dropped these keys from the tracking table.
                self.remember(&calls[position..], requests);
                match &removal {
                    Removal::Done => {
                        (outcome, reservation) = Box::pin(self.read(*call, requests, 0, None)).await?
                    }
                    _ => outcome.expired = keys,
                }
            }
            self.counts.add_lookups(outcome.lookups);
            if outcome.reply.is_error() {
                shared.eviction.answer_frequency(database, &call.borrowed_args(requests), &mut outcome.reply);
            }
            if outcome.reply.is_error() {
                self.caller.shared.stats.by_command.failed(call.found.spec, 1);
            }
            if let Removal::Failed(error) = &removal
                && !outcome.expired.is_empty()
            {
                outcome.reply = error.clone();
            }
            self.socket.reservation = Some(reservation);
            self.put_owned(outcome.reply).await?;
        }
        // An upper bound on the log index that these reads observed.
        self.caller.session.saw(self.caller.shared.handle.seen_upto());
        let took = began.elapsed();
        self.caller.shared.stats.read(took);
        self.counts.end_group(&self.caller, took);
        self.caller.note_if_slow(took, || requests.args(calls[0].request).collect(), calls.len() - 1);
        Ok(())
    }

    /// Registers the keys of tracked reads for invalidation, before they are read.
    fn remember(&self, calls: &[ReadCall], requests: &Requests) {
        for call in calls.iter().filter(|call| call.tracks) {
            let args: Vec<&[u8]> = requests.args(call.request).collect();
            let keys = call.found.spec.key_indices(&args).into_iter().map(|index| args[index]);
            self.caller.shared.tracking.remember(self.caller.client.number, keys);
        }
    }

    /// Runs a read, and waits for memory as often as it is refused.
    async fn read(
        &mut self,
        call: ReadCall,
        requests: &Requests,
        now_ms: u64,
        mut refused: Option<Refused>,
    ) -> Result<(ReadOutcome, Reservation), Closed> {
        loop {
            let reservation = match refused {
                Some(refused) => self.wait_for_reservation(refused).await?,
                None => self.caller.account.empty(),
            };
            match reservation.run(self.read_ahead(call, &[], requests, now_ms)).await {
                Ok(ran) => return Ok(ran),
                Err(again) => refused = Some(again),
            }
        }
    }

    /// If the read has to wait for the disk, the data of the `later` ones is loaded meanwhile.
    async fn read_ahead(
        &self,
        call: ReadCall,
        later: &[ReadCall],
        requests: &Requests,
        now_ms: u64,
    ) -> ReadOutcome {
        let (adapter, database) = (self.caller.shared.handle.adapter(), self.caller.session.database);
        let user = &self.caller.session.user;
        if !call.finds_own_keys
            && let Some(outcome) = adapter.read_now(database, &call.borrowed_args(requests), now_ms)
        {
            return outcome;
        }
        if !later.is_empty() && adapter.has_slow_disk() {
            let calls = std::iter::once(&call).chain(later).take(READS_AT_ONCE);
            let calls = Vec::from_iter(
                calls.map(|call| adapter::ReadCall { database, args: call.args(requests, user) }),
            );
            adapter.preload(&calls).await;
        }
        adapter.read(database, call.args(requests, user), now_ms).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::fixture::Fixture;

    #[tokio::test]
    async fn reads_are_inlined_up_to_the_count_limit() {
        let mut node = Fixture::start().await;
        for n in MAX_INLINE_READS - 1..=MAX_INLINE_READS + 1 {
            let replies = node.run(&format!("SET k 1;{}SET k 2", "GET k;".repeat(n))).await;
            assert_eq!(replies, format!("+OK\r\n{}+OK\r\n", "$1\r\n1\r\n".repeat(n)));
            assert_eq!(node.batches(), if n <= MAX_INLINE_READS { 1 } else { 3 }, "{n}");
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
