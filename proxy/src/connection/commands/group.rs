//! A group: commands of a pipeline that run together.
//!
//! Writes are one proposal, with the short reads between them ([`riding`]). Reads behind the last
//! write wait for one read barrier ([`Store::barrier`](store::Store::barrier)), and look at this node's storage.

use std::sync::Arc;
use std::time::Instant;

use adapter::command::by::Author;
use adapter::{CommandBuffer, ReadOutcome, Reply, Spec};
use bytes::Bytes;
use conf::Consistency;
use futures_util::{StreamExt, stream};
use smallvec::SmallVec;
use tokio::io::{AsyncRead, AsyncWrite};

use super::riding::{self, Rides};
use super::time_slice::TimeSlice;
use crate::connection::closed::Closed;
use crate::connection::{Connection, store};
use crate::front::in_log::InLog;
use crate::resp::Requests;
use crate::resp::errors::RespError;
use crate::resp::lookup::Found;

/// Bytes at which what goes through the log is closed, so that a pipeline of large values is not in memory twice.
const ENTRY_BYTES: usize = 1024 * 1024;

/// Reads between two writes that ride at most. More hold up others for longer than another entry does.
const MOST_RIDING: usize = 64;

/// Reads that are begun at once, where reads wait.
const READS_AT_ONCE: usize = 64;

/// Commands that run together: what goes through the log, then reads of one level.
pub(crate) struct Group<'a> {
    /// The pipeline.
    requests: &'a Requests,
    /// Writes, and the reads between them.
    entry: CommandBuffer,
    /// The request with the first of them.
    first: usize,
    /// Bytes of the replies to the reads in it, about.
    reply_bytes: usize,
    /// A write in it may make a large value of few bytes.
    grows: bool,
    /// The reads behind it.
    reads: Vec<ReadCall>,
    /// Their level.
    consistency: Consistency,
}

impl<'a> Group<'a> {
    /// An empty group of this pipeline.
    pub(crate) fn new(requests: &'a Requests) -> Self {
        let (entry, reads, consistency) = Default::default();
        Self { requests, entry, first: 0, reply_bytes: 0, grows: false, reads, consistency }
    }

    fn bytes(&self) -> usize {
        self.entry.bytes().len() + self.reply_bytes
    }

    fn push(&mut self, spec: &Spec, in_log: &InLog, args: &[&[u8]]) {
        in_log.push(&mut self.entry, args);
        self.grows |= riding::grows(spec);
    }

    /// Whether the reads may ride, as far as that can be told without a look at what they read.
    fn may_ride(&self) -> bool {
        !self.entry.is_empty()
            && self.reads.len() <= MOST_RIDING
            && self.consistency.is_linearizable()
            && (!self.grows || self.reads.iter().all(|call| call.rides.may_follow_growth()))
    }
}

/// Where a reading command stands in the pipeline.
#[derive(Clone, Copy)]
pub(crate) struct ReadCall {
    /// What the client has called.
    pub(crate) found: Found,
    /// How it may stand in a log entry.
    pub(crate) rides: Rides,
    /// The index of the request.
    pub(crate) request: usize,
    /// The arguments of the request before the command: what names the level.
    pub(crate) before: usize,
    /// The connection is to hear of changes to its keys.
    pub(crate) tracks: bool,
}

impl ReadCall {
    /// To be kept while other things happen.
    fn args(self, requests: &Requests) -> Vec<Bytes> {
        let mut args = requests.shared_args(self.request);
        args.drain(..self.before);
        args
    }

    fn borrowed_args(self, requests: &Requests) -> SmallVec<[&[u8]; 8]> {
        requests.args(self.request).skip(self.before).collect()
    }
}

/// How far the removal of due keys that a group of reads has met is. While it is done or was not needed, a read's
/// answer is what the log says; a read that met due keys which could not be removed answers why.
enum Removal {
    /// No read has met one.
    None,
    /// The log has removed them. Reads go by the log's time from here on: it may have decided otherwise.
    Done,
    /// The log could not be written.
    Failed(Reply),
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Adds a write to the group, or to a new one if reads stand at the end of it that do not ride.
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
        if !group.reads.is_empty() {
            let bytes = args.iter().map(|arg| arg.len()).sum();
            if !self.ride(group, bytes).await {
                self.run_group(group).await?;
            }
        }
        self.counts.add(found);
        if group.entry.is_empty() {
            group.first = index;
        }
        group.push(found.spec, &in_log, args);
        if self.caller.session.skip || group.bytes() >= ENTRY_BYTES {
            self.run_group(group).await?;
        }
        Ok(())
    }

    /// Adds a read to the group, if the reads in that are of this level, or to a new one.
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

    /// Puts the reads at the end of the group into its entry, if they may ride and there is room for them and the
    /// write behind them; whether it did. One that does not ride keeps those beside it from riding: they share a
    /// barrier.
    async fn ride(&mut self, group: &mut Group<'_>, write_bytes: usize) -> bool {
        let shared = Arc::clone(&self.caller.shared);
        let adapter = shared.handle.adapter();
        // Where the storage waits for another process, an entry would wait for each value that is not in memory, and
        // with it everybody's entries behind it. There a connection waits for its own reads alone.
        if adapter.reads_wait() || !group.may_ride() {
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
                call.tracks.then_some(Author { connection: self.caller.client.number, tracks: true });
            InLog::of_read(self.caller.session.database).by(author).push(&mut group.entry, &args);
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

    async fn run_entry(
        &mut self,
        entry: CommandBuffer,
        first: usize,
        requests: &Requests,
    ) -> Result<(), Closed> {
        let (count, began) = (entry.count() as usize, Instant::now());
        // A read that rides is answered as the writes around it are, also if their outcome is unknown: by a look at
        // the storage afterwards it could see those behind it.
        let replies = self
            .store
            .propose(&mut self.caller, entry, None)
            .await
            .unwrap_or_else(|reply| vec![reply; count]);
        let took = began.elapsed();
        self.caller.shared.stats.wrote(took);
        self.counts.add_failures(&self.caller, &replies);
        self.counts.end_group(&self.caller, took);
        self.caller.note_if_slow(took, || requests.args(first).collect(), count.saturating_sub(1));
        for reply in replies {
            self.put(&reply).await?;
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
        self.remember(calls, requests);
        let now_ms = self.caller.shared.handle.now_ms();
        let mut removal = Removal::None;
        let shared = Arc::clone(&self.caller.shared);
        // SELECT ends a group.
        let database = self.caller.session.database;
        let begin = |call: &ReadCall| shared.handle.adapter().read(database, call.args(requests), now_ms);
        let mut begun = (shared.handle.adapter().reads_wait())
            .then(|| Box::pin(stream::iter(calls).map(begin).buffered(READS_AT_ONCE)));
        let mut slice = TimeSlice::begin();
        for (position, call) in calls.iter().enumerate() {
            slice.count_read(&shared.slices).await;
            let begun = if let Some(begun) = &mut begun { begun.next().await } else { None };
            let mut outcome = match (begun, &removal) {
                (_, Removal::Done) => self.read(*call, requests, 0).await,
                (Some(outcome), _) => outcome,
                (None, _) => self.read(*call, requests, now_ms).await,
            };
            let removes = consistency.removes_what_is_due();
            if removes && !outcome.expired.is_empty() && matches!(removal, Removal::None) {
                let mut keys = std::mem::take(&mut outcome.expired);
                // One removal for all reads of the group, not one for each.
                for later in &calls[position + 1..] {
                    slice.count_read(&shared.slices).await;
                    keys.extend(self.read(*later, requests, now_ms).await.expired);
                }
                removal = store::expire(&shared.handle, &keys)
                    .await
                    .map_or_else(Removal::Failed, |()| Removal::Done);
                // The table has forgotten what was removed.
                self.remember(&calls[position..], requests);
                outcome = match &removal {
                    Removal::Done => self.read(*call, requests, 0).await,
                    _ => ReadOutcome { expired: keys, ..outcome },
                };
            }
            self.counts.add_lookups(outcome.lookups);
            if outcome.reply.is_error() {
                self.caller.shared.stats.by_command.failed(call.found.spec, 1);
            }
            match &removal {
                Removal::Failed(error) if !outcome.expired.is_empty() => {
                    let error = error.clone();
                    self.put(&error).await?;
                }
                _ => self.put(&outcome.reply).await?,
            }
        }
        // They have seen no more than this.
        self.caller.session.saw(self.caller.shared.handle.seen_upto());
        let took = began.elapsed();
        self.caller.shared.stats.read(took);
        self.counts.end_group(&self.caller, took);
        self.caller.note_if_slow(took, || requests.args(calls[0].request).collect(), calls.len() - 1);
        Ok(())
    }

    /// Has the connection hear of changes to what it is about to read here, if it wants to.
    fn remember(&self, calls: &[ReadCall], requests: &Requests) {
        for call in calls.iter().filter(|call| call.tracks) {
            let args: Vec<&[u8]> = requests.args(call.request).collect();
            let keys = call.found.spec.key_indices(&args).into_iter().map(|index| args[index]);
            self.caller.shared.tracking.remember(self.caller.client.number, keys);
        }
    }

    async fn read(&self, call: ReadCall, requests: &Requests, now_ms: u64) -> ReadOutcome {
        let (adapter, database) = (self.caller.shared.handle.adapter(), self.caller.session.database);
        match adapter.read_now(database, &call.borrowed_args(requests), now_ms) {
            Some(outcome) => outcome,
            None => adapter.read(database, call.args(requests), now_ms).await,
        }
    }
}
