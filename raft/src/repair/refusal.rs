//! A node whose data contradicts its cluster stays refused.
//!
//! The evidence may be gone at the next start: a new leader does not know how long the node's log once was. So the
//! refusal is written to the data directory, where it lasts exactly as long as the data that it is about.

use super::replacement::FENCED_MARKER;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use adapter::durable_file;
use tokio::time::timeout;

use crate::health::leave_alarm;
use crate::network::pool::Pool;
use crate::report::alarms::Kind;
use crate::start_error::StartError;

const NOTE: &str = "refused";
/// The time to deliver the alarm to the members. The node grants no vote this soon after hearing from a leader.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(300);

/// Durably records a refusal.
pub(crate) fn note(data_dir: &Path, refusal: &StartError) {
    if let Err(error) = durable_file::write(&data_dir.join(NOTE), refusal.to_string().as_bytes()) {
        tracing::error!(%error, "cannot record the refusal: do not start this node again");
    }
}

/// Sends the refusal to the other members, which show it as this node's alarm.
pub(crate) async fn announce(members: Vec<Arc<Pool>>, refusal: &StartError) {
    let _ = timeout(ANNOUNCE_TIMEOUT, leave_alarm(members, Kind::Refused.alarm(&refusal.to_string()))).await;
}

/// Fails if a refusal is recorded.
pub(crate) fn check(data_dir: &Path) -> Result<(), StartError> {
    let note = data_dir.join(NOTE);
    match std::fs::read(&note) {
        Ok(reason) => {
            Err(StartError::Refused { reason: String::from_utf8_lossy(&reason).into_owned(), note })
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(StartError::Config(format!("{}: {error}", note.display()))),
    }
}

/// Clears a refusal and a fence, for a node that founds a new cluster.
pub(crate) fn lift(data_dir: &Path) -> io::Result<()> {
    [NOTE, FENCED_MARKER].iter().try_for_each(|name| match std::fs::remove_file(data_dir.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    })
}
