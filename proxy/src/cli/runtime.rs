//! The tokio runtime of a command that opens a storage.

use std::sync::Once;
use std::time::Duration;
use std::{io, panic, thread};

use tokio::runtime::{Builder, Runtime, is_rt_shutdown_err};

use super::failure::Failure;
use crate::resources::workers;

/// How long background tasks may take to finish. A snapshot in progress is abandoned: the next start removes its file.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs `work` with a new runtime, and shuts that down.
pub(super) fn with<T>(
    builder: &mut Builder,
    work: impl FnOnce(&Runtime) -> Result<T, Failure>,
) -> Result<T, Failure> {
    static HOOK: Once = Once::new();
    let runtime = builder.enable_all().build().map_err(Failure::because("cannot start the runtime"))?;
    let supervision =
        workers::supervise(runtime.handle().clone()).map_err(Failure::because("cannot start a thread"))?;
    let result = work(&runtime);
    drop(supervision);
    HOOK.call_once(park_late_threads);
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    result
}

/// A shutdown cannot cancel a task inside `block_in_place`, or a thread that calls `block_on`. tokio panics at their next
/// timer, which would abort a process that is exiting normally. This hook stops such a thread instead.
fn park_late_threads() {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        if panic.payload_as_str().is_some_and(|text| is_rt_shutdown_err(&io::Error::other(text))) {
            loop {
                thread::park();
            }
        }
        report(panic);
    }));
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{self, RecvTimeoutError};
    use std::{env, process};

    use super::*;

    #[test]
    fn timers_fire_while_a_task_blocks_one_of_two_workers() {
        let (fire, fired) = mpsc::channel();
        let result = with(Builder::new_multi_thread().worker_threads(2), |runtime| {
            runtime.spawn(async move {
                tokio::time::sleep(Duration::from_millis(150)).await;
                fire.send(())
            });
            let blocking = runtime.spawn(async move {
                tokio::time::sleep(Duration::from_millis(50)).await;
                fired.recv_timeout(Duration::from_secs(30))
            });
            Ok(runtime.block_on(blocking))
        });
        assert!(matches!(result, Ok(Ok(Ok(())))));
    }

    #[test]
    fn a_task_that_blocks_across_the_shutdown_is_stopped_and_other_panics_are_not() {
        // The harness replaces the panic hook at its end, and would wait for the stopped thread. So a child runs this.
        const PASSED: i32 = 42;
        if env::var_os("TEST_CHILD").is_none() {
            let mut child = process::Command::new(env::current_exe().unwrap());
            child.env("TEST_CHILD", "1").args(["--nocapture", "a_task_that_blocks_across_the_shutdown"]);
            assert_eq!(child.status().unwrap().code(), Some(PASSED));
            return;
        }
        let ((progress, steps), (resume, resumed)) = (mpsc::channel(), mpsc::channel::<()>());
        let result = with(&mut Builder::new_multi_thread(), |runtime| {
            runtime.spawn(async move {
                tokio::task::block_in_place(|| {
                    progress.send(()).unwrap();
                    resumed.recv().unwrap();
                });
                tokio::time::sleep(Duration::from_secs(60)).await;
            });
            Ok(steps.recv())
        });
        assert!(result.is_ok());
        resume.send(()).unwrap();
        // Unwinding would drop the sender.
        let is_stopped = steps.recv_timeout(Duration::from_secs(1)) == Err(RecvTimeoutError::Timeout);
        let others_unwind = thread::spawn(|| panic!("a bug")).join().is_err();
        process::exit(if is_stopped && others_unwind { PASSED } else { 1 });
    }
}
