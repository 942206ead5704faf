//! Runs consecutive reads on this node's storage, behind one [read barrier](store::Store::barrier).

use std::sync::Arc;
use std::time::Instant;

use adapter::command::generic::OWN;
use adapter::keyspace::PREFETCH_KEYS;
use adapter::read_memory::{Refused, Reservation};
use adapter::{ReadOutcome, Reply, Spec};
use bytes::Bytes;
use conf::Consistency;
use futures_util::{StreamExt, stream};
use smallvec::SmallVec;
use tokio::io::{AsyncRead, AsyncWrite};

use super::time_slice::TimeSlice;
use crate::connection::closed::Closed;
use crate::connection::{Connection, script_cache, store};
use crate::resp::Requests;
use crate::resp::errors::RespError;
use crate::resp::lookup::Found;
use crate::users::SessionUser;

/// The number of concurrent reads, for a storage whose reads wait for another process or a disk.
const READS_AT_ONCE: usize = 64;

/// What each of the concurrent reads may take without a reservation.
const CONCURRENT_ALLOWANCE: usize = 16 * 1024;

/// A read command and its position in the pipeline.
#[derive(Clone, Copy)]
pub(crate) struct ReadCall {
    pub(crate) found: Found,
    /// The command itself, also inside `RAFT.READ`.
    pub(crate) spec: &'static Spec,
    pub(crate) database: u8,
    pub(crate) consistency: Consistency,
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

    /// The database and the argument that is usually the first key.
    fn likely_key(self, requests: &Requests) -> Option<(u8, &[u8])> {
        Some((self.database, requests.args_from(self.request, self.before).nth(1)?))
    }

    /// The arguments of the command itself.
    pub(super) fn borrowed_args(self, requests: &Requests) -> SmallVec<&[u8], 8> {
        requests.args_from(self.request, self.before).collect()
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
    /// Runs reads of one consistency level, and adds their replies.
    pub(super) async fn run_reads(&mut self, calls: &[ReadCall], requests: &Requests) -> Result<(), Closed> {
        let (began, consistency) = (Instant::now(), calls[0].consistency);
        for call in calls {
            self.counts.add(call.found);
        }
        self.counts.show_last(&self.caller);
        if let Err(error) = self.store.barrier(&self.caller, consistency).await {
            let reply = error.reply();
            self.counts.fail_group(&self.caller);
            self.counts.end_group(&self.caller, began.elapsed());
            for _ in calls {
                self.put(&reply).await?;
            }
            return Ok(());
        }
        let scripts = calls.iter().filter(|call| call.spec.name == "eval_ro");
        let user = self.caller.session.user.clone();
        let scripts: Vec<_> = scripts.map(|call| call.args(requests, &user)).collect();
        if !scripts.is_empty() {
            Box::pin(script_cache::add(&self.caller.shared, scripts)).await;
        }
        self.remember(calls, requests);
        let now_ms = self.caller.shared.handle.now_ms();
        let mut removal = Removal::None;
        let shared = Arc::clone(&self.caller.shared);
        let account = Arc::clone(&self.caller.account);
        let begin = |call: &ReadCall| {
            let read = shared.handle.adapter().read(call.database, call.args(requests, &user), now_ms);
            Reservation::new(Arc::clone(&account) as _, CONCURRENT_ALLOWANCE, 0).run(read)
        };
        let mut begun = (shared.handle.adapter().reads_wait())
            .then(|| Box::pin(stream::iter(calls).map(begin).buffered(READS_AT_ONCE)));
        let mut slice = TimeSlice::begin(&shared.slices).await;
        let mut args: Vec<&[u8]> = Vec::with_capacity(8);
        for (position, call) in calls.iter().enumerate() {
            slice.count_read().await;
            if position.is_multiple_of(PREFETCH_KEYS) && position + 1 < calls.len() {
                let next = calls[position..].iter().take(PREFETCH_KEYS);
                shared.handle.adapter().prefetch_keys(&mut next.filter_map(|call| call.likely_key(requests)));
            }
            let (later, now_ms) =
                (&calls[position + 1..], if matches!(removal, Removal::Done) { 0 } else { now_ms });
            let ran = match if let Some(begun) = &mut begun { begun.next().await } else { None } {
                Some(ran) => ran,
                None => {
                    args.clear();
                    args.extend(requests.args_from(call.request, call.before));
                    self.caller
                        .account
                        .empty()
                        .run(self.read_ahead(call, &args, later, requests, now_ms))
                        .await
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
            self.complete_read(call, requests, &mut outcome.reply);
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

    /// Adds to a read's reply what only the proxy knows, and counts a failure.
    pub(super) fn complete_read(&self, call: &ReadCall, requests: &Requests, reply: &mut Reply) {
        if reply.is_error() {
            self.caller.shared.eviction.answer_frequency(call.database, &call.borrowed_args(requests), reply);
            self.caller.count_failure(call.found, reply);
        }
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
            match reservation
                .run(self.read_ahead(&call, &call.borrowed_args(requests), &[], requests, now_ms))
                .await
            {
                Ok(ran) => return Ok(ran),
                Err(again) => refused = Some(again),
            }
        }
    }

    /// If the read has to wait for the disk, the data of the `later` ones is loaded meanwhile.
    async fn read_ahead(
        &self,
        call: &ReadCall,
        args: &[&[u8]],
        later: &[ReadCall],
        requests: &Requests,
        now_ms: u64,
    ) -> ReadOutcome {
        let (adapter, database) = (self.caller.shared.handle.adapter(), call.database);
        let user = &self.caller.session.user;
        if !call.finds_own_keys
            && let Some(outcome) = adapter.read_now(database, args, now_ms)
        {
            return outcome;
        }
        if !later.is_empty() && adapter.has_slow_disk() {
            let calls = std::iter::once(call).chain(later).take(READS_AT_ONCE);
            let calls =
                Vec::from_iter(calls.map(|call| adapter::ReadCall {
                    database: call.database,
                    args: call.args(requests, user),
                }));
            adapter.preload(&calls).await;
        }
        adapter.read(database, call.args(requests, user), now_ms).await
    }
}
