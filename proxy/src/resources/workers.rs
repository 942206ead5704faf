//! Decides how many of the runtime's workers run.
//!
//! tokio wakes a second worker whenever a task becomes ready beside another one. Replicating an entry is a chain of short
//! steps, so that worker finds nothing to do in parallel, and waking it costs more than the steps. While the workers wake
//! more often than clients send pipelines, all but one are therefore *held*: each runs a task that blocks. They are
//! released as soon as the remaining one stops pausing, because it is then saturated or blocked.
//!
//! Otherwise an idle worker is woken regularly. Only one idle worker polls sockets and timers. If it then runs a task that
//! blocks, such as a short read on a stalled disk, the others sleep on, and the node would fall silent.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, RwLock};
use std::time::Duration;
use std::{io, thread};

use tokio::runtime::Handle;

/// How often the decision is made. It is well below the election timeout.
const INTERVAL: Duration = Duration::from_millis(200);
/// How often the remaining worker is checked in each interval.
const CHECKS: u32 = 40;
/// Fewer wake-ups in an interval cost less than those checks save.
const MIN_WAKE_UPS: u64 = 4 * CHECKS as u64;

static PIPELINES: AtomicU64 = AtomicU64::new(0);

/// Counts a pipeline that a client has sent.
pub(crate) fn count_pipeline() {
    PIPELINES.fetch_add(1, Relaxed);
}

/// Supervises the workers of a runtime until the result is dropped.
pub(crate) fn supervise(runtime: Handle) -> io::Result<Sender<()>> {
    let (supervision, stop) = mpsc::channel();
    let supervisor = Supervisor { runtime, stop };
    thread::Builder::new().name("workers".to_owned()).spawn(move || supervisor.run())?;
    Ok(supervision)
}

struct Supervisor {
    runtime: Handle,
    stop: Receiver<()>,
}

impl Supervisor {
    fn run(&self) -> Option<()> {
        let totals = || (self.transitions().iter().sum::<u64>() / 2, PIPELINES.load(Relaxed));
        let has_spare = self.runtime.metrics().num_workers() > 1;
        loop {
            self.runtime.spawn(async {});
            let mut before = totals();
            self.sleep(INTERVAL)?;
            loop {
                let now = totals();
                if !(has_spare && should_hold(now.0 - before.0, now.1 - before.1) && self.hold(CHECKS)?) {
                    break;
                }
                before = now;
            }
        }
    }

    /// Holds all workers but one for this many checks. Returns false as soon as that one has not paused between two.
    fn hold(&self, checks: u32) -> Option<bool> {
        let gate = Arc::new(RwLock::new(()));
        let _closed = gate.write();
        for _ in 1..self.runtime.metrics().num_workers() {
            let gate = Arc::clone(&gate);
            self.runtime.spawn(async move {
                hand_over();
                drop(gate.read());
            });
        }
        for _ in 0..checks {
            let before = self.transitions();
            self.sleep(INTERVAL / CHECKS)?;
            let is_running = |count: &u64| count.is_multiple_of(2);
            if before.iter().all(is_running) && before == self.transitions() {
                return Some(false);
            }
        }
        Some(true)
    }

    /// How often each worker has fallen asleep or woken up.
    fn transitions(&self) -> Vec<u64> {
        let metrics = self.runtime.metrics();
        (0..metrics.num_workers()).map(|worker| metrics.worker_park_unpark_count(worker)).collect()
    }

    /// Returns `None` once the supervision has ended.
    fn sleep(&self, time: Duration) -> Option<()> {
        (self.stop.recv_timeout(time) == Err(RecvTimeoutError::Timeout)).then_some(())
    }
}

/// Whether one worker is better, given the events of an interval.
fn should_hold(wake_ups: u64, pipelines: u64) -> bool {
    wake_ups >= MIN_WAKE_UPS && wake_ups > pipelines
}

/// Leaves this worker's tasks, sockets and timers to another one.
fn hand_over() {
    // This moves the tasks that no other worker could steal into the queue. If another thread takes over as this worker
    // meanwhile, it is not held until the next interval.
    tokio::task::block_in_place(|| ());
    // The second task displaces the first from the slot for the next task, which wakes a worker.
    tokio::spawn(async {});
    tokio::spawn(async {});
}

#[cfg(test)]
mod tests {
    use tokio::runtime::Builder;

    use super::*;

    const HANG: Duration = Duration::from_secs(120);

    #[test]
    fn workers_are_held_only_if_they_wake_often_and_more_often_than_clients_send() {
        for n in MIN_WAKE_UPS - 1..=MIN_WAKE_UPS + 1 {
            assert_eq!(should_hold(n, 0), n >= MIN_WAKE_UPS);
            assert_eq!(should_hold(MIN_WAKE_UPS, n), n < MIN_WAKE_UPS);
        }
    }

    #[test]
    fn tasks_and_timers_run_while_workers_are_held_and_while_the_last_one_blocks() {
        for workers in [2, 4].repeat(5) {
            let runtime = Builder::new_multi_thread().worker_threads(workers).enable_all().build().unwrap();
            let ((supervision, stop), (finish, finished)) = (mpsc::channel::<()>(), mpsc::channel());
            let supervisor = Supervisor { runtime: runtime.handle().clone(), stop };
            let pauses = async {
                for _ in 0..20 {
                    tokio::task::yield_now().await;
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            };
            runtime.spawn(async move {
                pauses.await;
                let (unblock, unblocked) = mpsc::channel();
                tokio::spawn(async move { unblock.send(()) });
                // This makes the task above available to other workers.
                tokio::spawn(async {});
                finish.send(unblocked.recv_timeout(HANG))
            });
            // A hold ends only if no worker is available.
            let holding = thread::spawn(move || supervisor.hold(u32::MAX));
            assert_eq!(finished.recv_timeout(HANG), Ok(Ok(())));
            drop(supervision);
            assert_ne!(holding.join().unwrap(), Some(true));
        }
    }
}
