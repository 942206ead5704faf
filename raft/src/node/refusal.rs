//! A node whose data contradicts its cluster stays refused.
//!
//! The evidence may be gone at the next start: a new leader does not know how long the node's log once was. So the
//! refusal is written to the data directory, where it lasts exactly as long as the data that it is about.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use adapter::durable_file;
use tokio::time::timeout;

use super::error::StartError;
use crate::health::alarms::Kind;
use crate::health::leave_alarm;
use crate::network::pool::Pool;

const NOTE: &str = "refused";
/// How long the members have to take the alarm. The node grants no vote so soon after it has heard a leader.
const PATIENCE: Duration = Duration::from_millis(300);

/// Durably notes a refusal.
pub(super) fn note(data_dir: &Path, refusal: &StartError) {
    if let Err(error) = durable_file::write(&data_dir.join(NOTE), refusal.to_string().as_bytes()) {
        tracing::error!(%error, "cannot record the refusal: do not start this node again");
    }
}

/// Has the other members show the refusal as this node's alarm.
pub(super) async fn announce(members: Vec<Arc<Pool>>, refusal: &StartError) {
    let _ = timeout(PATIENCE, leave_alarm(members, Kind::Refused.alarm(&refusal.to_string()))).await;
}

/// Fails if a refusal is noted.
pub(super) fn check(data_dir: &Path) -> Result<(), StartError> {
    let note = data_dir.join(NOTE);
    match std::fs::read(&note) {
        Ok(reason) => {
            Err(StartError::Refused { reason: String::from_utf8_lossy(&reason).into_owned(), note })
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(StartError::Config(format!("{}: {error}", note.display()))),
    }
}

/// Lifts a refusal, for a node that begins a cluster of its own.
pub(crate) fn lift(data_dir: &Path) -> io::Result<()> {
    match std::fs::remove_file(data_dir.join(NOTE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
