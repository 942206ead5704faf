//! A pool of threads for many short jobs that wait for a disk. The threads start on demand and end when idle.
//!
//! Tokio's blocking pool wakes each thread while it holds the lock that the thread needs next. On busy cores, that adds
//! half as many context switches again, and starts the reads one after another.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const KEEP_ALIVE: Duration = Duration::from_secs(10);

pub(super) type Job = Box<dyn FnOnce() + Send>;

pub(super) struct Pool {
    state: Mutex<State>,
    max_threads: usize,
    keep_alive: Duration,
}

struct State {
    jobs: VecDeque<Job>,
    /// The last one is woken first, so that the fewest threads are in use.
    idle: Vec<Thread>,
    threads: usize,
}

impl Pool {
    pub(super) const fn new(max_threads: usize) -> Self {
        let state = State { jobs: VecDeque::new(), idle: Vec::new(), threads: 0 };
        Self { state: Mutex::new(state), max_threads, keep_alive: KEEP_ALIVE }
    }

    /// Starts jobs in order. If the system refuses a thread, the waiting jobs are dropped.
    pub(super) fn submit(&'static self, jobs: Vec<Job>) {
        let (woken, new) = {
            let (count, mut state) = (jobs.len(), self.state.lock());
            state.jobs.extend(jobs);
            let kept = state.idle.len().saturating_sub(count);
            let woken = state.idle.split_off(kept);
            let new = (count - woken.len()).min(self.max_threads - state.threads);
            state.threads += new;
            (woken, new)
        };
        woken.iter().for_each(Thread::unpark);
        for _ in 0..new {
            if thread::Builder::new().name("disk-reader".to_owned()).spawn(|| self.work()).is_err() {
                let mut state = self.state.lock();
                state.threads -= 1;
                let dropped = std::mem::take(&mut state.jobs);
                drop((state, dropped));
            }
        }
    }

    fn work(&self) {
        while let Some(job) = self.next_job() {
            let _ = catch_unwind(AssertUnwindSafe(job));
        }
    }

    /// Waits for a job. `None` ends the thread.
    fn next_job(&self) -> Option<Job> {
        let (this, until) = (thread::current(), Instant::now() + self.keep_alive);
        let mut state = self.state.lock();
        while state.jobs.is_empty() {
            let Some(left) = until.checked_duration_since(Instant::now()) else {
                state.threads -= 1;
                return None;
            };
            state.idle.push(this.clone());
            drop(state);
            thread::park_timeout(left);
            state = self.state.lock();
            // It is still listed after a timeout or a spurious wake-up.
            state.idle.retain(|idle| idle.id() != this.id());
        }
        state.jobs.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Barrier, mpsc};

    use super::*;
    use crate::embedded::tests::around;

    const THREADS: usize = 4;

    fn new_pool(keep_alive: Duration) -> &'static Pool {
        Box::leak(Box::new(Pool { keep_alive, ..Pool::new(THREADS) }))
    }

    /// Runs jobs, of which the first `THREADS` wait for each other. Returns how many have ended.
    fn run(pool: &'static Pool, count: usize) -> usize {
        let (together, (done, ended)) = (Arc::new(Barrier::new(count.min(THREADS))), mpsc::channel());
        let job = |(number, done): (usize, mpsc::Sender<()>)| -> Job {
            let together = Arc::clone(&together);
            Box::new(move || {
                if number < THREADS {
                    together.wait();
                }
                done.send(()).unwrap();
            })
        };
        pool.submit(std::iter::repeat_n(done, count).enumerate().map(job).collect());
        ended.iter().count()
    }

    #[test]
    fn jobs_run_at_once_up_to_the_limit_and_the_others_later() {
        for count in around(THREADS) {
            let pool = new_pool(Duration::from_secs(3600));
            assert_eq!((run(pool, count), pool.state.lock().threads), (count, count.min(THREADS)));
            assert!((0..100).all(|_| run(pool, count) == count));
        }
    }

    #[test]
    fn idle_threads_end_and_are_replaced() {
        let pool = new_pool(Duration::from_micros(50));
        for _ in 0..100 {
            assert_eq!(run(pool, THREADS), THREADS);
        }
        while pool.state.lock().threads > 0 {
            thread::yield_now();
        }
        assert_eq!(run(pool, THREADS), THREADS);
    }

    #[test]
    fn a_job_that_panics_costs_no_thread() {
        let pool = new_pool(KEEP_ALIVE);
        pool.submit(vec![Box::new(|| std::panic::resume_unwind(Box::new(())))]);
        assert_eq!(run(pool, THREADS), THREADS);
    }
}
