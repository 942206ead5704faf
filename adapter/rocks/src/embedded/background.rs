//! A background thread that is stopped and joined when its owner is dropped.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle, Thread};

use parking_lot::Mutex;

/// Dropping this sets the stop flag, and unparks and joins the thread.
#[derive(Default)]
pub(crate) struct Background {
    thread: Mutex<Option<JoinHandle<()>>>,
    is_stopping: Arc<AtomicBool>,
}

impl Background {
    /// Runs `work` on a new thread. Any previous work must have finished. `work` must poll the stop flag that it
    /// receives.
    pub(crate) fn run(
        &self,
        name: &str,
        work: impl FnOnce(&AtomicBool) + Send + 'static,
    ) -> io::Result<Thread> {
        let is_stopping = Arc::clone(&self.is_stopping);
        let thread = thread::Builder::new().name(name.to_owned()).spawn(move || work(&is_stopping))?;
        Ok(self.thread.lock().insert(thread).thread().clone())
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.is_stopping.store(true, Ordering::Release);
        if let Some(thread) = self.thread.lock().take() {
            thread.thread().unpark();
            // A panic has already been reported by the thread.
            let _ = thread.join();
        }
    }
}
