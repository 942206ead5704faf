//! Whether a healthy majority accepts writes while a fault lasts.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::deployment::{Deployment, ask};
use super::failure::{Failure, Result};

/// The timeout of one write.
const ATTEMPT: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(20);
/// Writes count as resumed after this many consecutive acknowledgements from one node.
const IN_A_ROW: usize = 3;

/// Writes through the unaffected nodes for `hold`, and then until writes succeed. Returns the longest outage, and fails
/// if it reaches `bound`.
pub(super) fn watch(
    deployment: &Deployment,
    struck: &[usize],
    hold: Duration,
    bound: Duration,
) -> Result<Duration> {
    let (began, is_over) = (Instant::now(), AtomicBool::new(false));
    // When writes last went through, and the longest pause before that.
    let seen = Mutex::new((began, Duration::ZERO));
    let write = |address| {
        while !is_over.load(Ordering::Relaxed) {
            let is_served = (0..IN_A_ROW).all(|_| ask(address, "SET progress made", ATTEMPT).is_ok());
            if let Some(mut seen) = seen.lock().ok().filter(|_| is_served) {
                *seen = (Instant::now(), seen.1.max(seen.0.elapsed()));
            }
            sleep(PAUSE);
        }
    };
    std::thread::scope(|scope| {
        for slot in deployment.members().into_iter().filter(|slot| !struck.contains(slot)) {
            let address = deployment.slots[slot].address();
            scope.spawn(move || write(address));
        }
        let verdict = loop {
            sleep(PAUSE);
            let (last, longest) = seen.lock().map_or((began, Duration::ZERO), |seen| *seen);
            if longest.max(last.elapsed()) >= bound {
                break Err(Failure::Broken(format!("a healthy majority accepted no writes for {bound:?}")));
            }
            if last > began + hold {
                break Ok(longest);
            }
        };
        is_over.store(true, Ordering::Relaxed);
        verdict
    })
}
