//! Runs a [group](super::group): commits its proposal, and answers its steps in order.

use std::time::{Duration, Instant};

use adapter::Reply;
use adapter::command::is_declined;
use tokio::io::{AsyncRead, AsyncWrite};

use super::group::{Call, Group, MAX_RESERVED_STEPS, Step, Task};
use crate::blocked::Pop;
use crate::clients::LARGE;
use crate::connection::Connection;
use crate::connection::closed::{Closed, Interrupt};
use crate::connection::proposal::Proposal;
use crate::connection::write::Retry;
use crate::local_commands::info::key_counts;
use crate::resp::Requests;

/// The steps that are not answered yet.
type Steps = <smallvec::SmallVec<Step, 1> as IntoIterator>::IntoIter;

/// The replies to a proposal that no step has taken yet, or the error that answers all steps.
type Replies = Result<std::vec::IntoIter<Reply>, Reply>;

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Runs what is in the group, and leaves it empty.
    pub(crate) async fn run_group(&mut self, group: &mut Group<'_>) -> Result<(), Interrupt> {
        if group.is_empty() {
            return Ok(());
        }
        let Group { requests, steps, proposal, profile, .. } =
            std::mem::replace(group, Group::new(group.requests));
        if let Some(profile) = profile {
            profile.restore(&mut self.caller);
        }
        let (mut steps, last) = (steps.into_iter(), self.counts.last());
        self.counts.show_last(&self.caller);
        self.commit(proposal, &mut steps, requests).await?;
        while let Some(step) = self.next_step(&mut steps) {
            self.run_here(step, &mut steps, requests).await?;
        }
        self.caller.session.answers_earlier = None;
        self.counts.set_last(last);
        Ok(())
    }

    /// Takes the step whose reply is due.
    fn next_step(&mut self, steps: &mut Steps) -> Option<Step> {
        steps.next().inspect(|step| self.caller.session.answers_earlier = Some(step.is_answered))
    }

    /// Proposes until no command is deferred, and answers the steps up to the last one that is in the log.
    async fn commit(
        &mut self,
        mut proposal: Proposal,
        steps: &mut Steps,
        requests: &Requests,
    ) -> Result<(), Interrupt> {
        let (mut retry, mut began) = (Retry::default(), Instant::now());
        while !proposal.is_empty() {
            // Reads share the error of the proposal, even for an unknown outcome. Running them on this node afterwards
            // could expose later writes of the pipeline.
            let pops = pops_of(steps.as_slice());
            let proposed = self.propose_some(&mut proposal, pops, &mut retry).await;
            let mut left = self.count_answered(steps.as_slice(), proposed.as_deref().ok(), began, requests);
            let is_large = |replies: &Vec<Reply>| replies.iter().map(Reply::size).sum::<usize>() > LARGE;
            let mut reservation =
                self.socket.reservation.take().filter(|_| proposed.as_ref().is_ok_and(is_large));
            let mut replies = proposed.map(Vec::into_iter);
            while left > 0
                && let Some(step) = self.next_step(steps)
            {
                left -= 1;
                self.socket.reservation = reservation.take_if(|_| left == 0);
                match step.logged {
                    0 => self.run_here(step, steps, requests).await?,
                    _ => self.answer(step, &mut replies, requests).await?,
                }
                if left == 0 && !proposal.is_empty() {
                    began = Instant::now();
                }
            }
        }
        Ok(())
    }

    /// Returns how many steps the `replies` answer, and counts their commands. An error answers all that are in the log.
    fn count_answered(
        &mut self,
        steps: &[Step],
        replies: Option<&[Reply]>,
        began: Instant,
        requests: &Requests,
    ) -> usize {
        let (mut answered, mut place, mut first, mut commands) = (0, 0, None, 0);
        for (position, step) in steps.iter().enumerate().filter(|(_, step)| step.logged > 0) {
            place += step.logged;
            let reply = match replies.map(|replies| replies.get(place - 1)) {
                Some(None) => break,
                reply => reply.flatten(),
            };
            answered = position + 1;
            let call = match &step.task {
                // These two are counted when they have finished.
                Task::Blocking(..) if reply.is_some_and(is_null) => continue,
                Task::Read(_) if reply.is_some_and(is_declined) => continue,
                Task::Write(call) | Task::Blocking(call, _) | Task::Publish(call) => *call,
                Task::Read(call) => Call { found: call.found, request: call.request },
                Task::Exec(exec) => {
                    commands += exec.count_queued(&mut self.counts);
                    exec.call
                }
                Task::Handover(_) | Task::KeyCounts | Task::Local(_) | Task::Switch(_) | Task::Reply(_) => {
                    continue;
                }
            };
            self.counts.add(call.found);
            (first, commands) = (first.or(Some(call.request)), commands + 1);
        }
        if let Some(first) = first {
            let took = began.elapsed();
            self.caller.shared.stats.wrote(took);
            self.end_commands(took, requests, first, commands - 1);
        }
        answered
    }

    /// Ends the counted commands: the request `first`, and `more` that ran with it.
    pub(super) fn end_commands(&mut self, took: Duration, requests: &Requests, first: usize, more: usize) {
        self.counts.end_group(&self.caller, took);
        self.caller.note_if_slow(took, || requests.args(first).collect(), more);
    }

    /// Answers a step that is in the log.
    async fn answer(
        &mut self,
        step: Step,
        replies: &mut Replies,
        requests: &Requests,
    ) -> Result<(), Interrupt> {
        if let Task::Exec(exec) = step.task {
            let own = replies.as_mut().map(|replies| replies.take(step.logged).collect());
            let outcome = own.map_err(|error| error.clone()).and_then(|own| exec.outcome_of(own));
            return Ok(self.answer_exec(exec, outcome, requests).await?);
        }
        let mut reply =
            replies.as_mut().map_or_else(|error| error.clone(), |it| it.next().unwrap_or(Reply::Null));
        match step.task {
            Task::Blocking(call, pop) if is_null(&reply) => {
                return Err(Box::pin(self.block(call, *pop, requests)).await);
            }
            Task::Handover(keys) => {
                self.socket.reservation = None;
                if is_null(&reply) {
                    Box::pin(self.await_handover(keys)).await;
                }
                return Ok(());
            }
            Task::KeyCounts => {
                self.socket.reservation = None;
                self.caller.session.key_counts = key_counts(reply);
                return Ok(());
            }
            Task::Read(call) if is_declined(&reply) => {
                self.socket.reservation = None;
                return Ok(Box::pin(self.run_reads(&[call], requests)).await?);
            }
            Task::Read(call) => self.complete_read(&call, requests, &mut reply),
            Task::Write(call) | Task::Blocking(call, _) | Task::Publish(call) => {
                self.caller.count_failure(call.found, &reply);
            }
            Task::Exec(_) | Task::Local(_) | Task::Switch(_) | Task::Reply(_) => {}
        }
        Ok(self.put_owned(reply).await?)
    }

    /// Waits for a blocking command that has found nothing. The commands after it have not run, and may have to wait for
    /// long. So their effects on the session are undone, and they are admitted again.
    async fn block(&mut self, call: Call, pop: Pop, requests: &Requests) -> Interrupt {
        let session = &mut self.caller.session;
        (session.database, session.transaction, session.tracker.is_caching) = (pop.database, None, false);
        (session.muted, session.skip, session.skip_next) = (!session.answers(), false, false);
        session.answers_earlier = None;
        self.caller.client.shown().database = pop.database;
        self.socket.reservation = None;
        let args: Vec<&[u8]> = requests.args(call.request).collect();
        match self.run_blocking(call.found, &args, pop.wait, true).await {
            Ok(()) => Interrupt::Resume(call.request + 1),
            Err(closed) => closed.into(),
        }
    }

    /// Runs a step outside the log. Reads and messages take those of the `later` steps along that are like them.
    async fn run_here(&mut self, step: Step, later: &mut Steps, requests: &Requests) -> Result<(), Closed> {
        match step.task {
            Task::Read(first) => {
                let calls = take_alike(first, step.is_answered, later, |task| match task {
                    Task::Read(call) if call.consistency == first.consistency => Some(*call),
                    _ => None,
                });
                self.run_reads(&calls, requests).await
            }
            Task::Publish(first) => {
                let alike = |task: &Task| if let Task::Publish(call) = task { Some(*call) } else { None };
                let calls = take_alike(first, step.is_answered, later, alike);
                Box::pin(self.publish_messages(&calls, requests)).await
            }
            Task::Exec(exec) => Box::pin(self.run_reading_exec(exec, requests)).await,
            Task::Handover(keys) => {
                if Box::pin(self.has_waiters(&keys)).await {
                    Box::pin(self.await_handover(keys)).await;
                }
                Ok(())
            }
            Task::Local(call) => {
                let args: Vec<&[u8]> = requests.args(call.request).collect();
                // No pushes are delivered here: an invalidation must not overtake a value that is already read.
                let reply = Box::pin(self.ask_front(call.found, &args)).await;
                self.caller.session.key_counts = None;
                self.put_owned(reply.unwrap_or(Reply::Null)).await
            }
            Task::Switch(profile) => {
                profile.restore(&mut self.caller);
                Ok(())
            }
            Task::Reply(reply) => self.put_owned(reply).await,
            // No write follows, so `INFO` counts the keys itself.
            Task::KeyCounts => Ok(()),
            // These are always in the log.
            Task::Write(_) | Task::Blocking(..) => Ok(()),
        }
    }
}

fn is_null(reply: &Reply) -> bool {
    matches!(reply, Reply::Null | Reply::NullArray)
}

/// Returns `first`, and what `alike` finds in the next steps, which are removed.
fn take_alike<T>(
    first: T,
    is_answered: bool,
    later: &mut Steps,
    alike: impl Fn(&Task) -> Option<T>,
) -> Vec<T> {
    let mut all = Vec::with_capacity(1 + later.len().min(MAX_RESERVED_STEPS));
    all.push(first);
    let steps = later.as_slice().iter().take_while(|step| step.is_answered == is_answered);
    all.extend(steps.map_while(|step| alike(&step.task)));
    later.take(all.len() - 1).for_each(drop);
    all
}

/// The blocking pops among the steps, with their places in the proposal.
fn pops_of(steps: &[Step]) -> Vec<Pop> {
    let (mut pops, mut place) = (Vec::new(), 0);
    for step in steps {
        if let Task::Blocking(_, pop) = &step.task
            && pop.wait.takes()
        {
            pops.push(Pop { place, ..Pop::clone(pop) });
        }
        place += step.logged;
    }
    pops
}
