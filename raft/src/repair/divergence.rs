//! Records that the storage [has diverged](crate::integrity::verdict), so that it stays in quarantine across a restart.

use std::io;
use std::path::Path;

use adapter::durable_file;

use crate::apply::quarantine::Fault;
use crate::start_error::StartError;
use crate::types::NodeId;

/// Marks a storage that has diverged and is not rebuilt yet. It says how that was found, and on a second line which
/// members have the right content.
pub(super) const NOTE: &str = "diverged";
/// Follows the members for [`Fault::settles_dispute`].
const SETTLES: &str = "settles";

/// Records that the storage in this data directory has diverged.
pub(super) fn note(data_dir: &Path, fault: &Fault) -> io::Result<()> {
    let mut sources: Vec<String> = fault.sources.iter().map(NodeId::to_string).collect();
    sources.extend(fault.settles_dispute.then(|| SETTLES.to_owned()));
    durable_file::write(&data_dir.join(NOTE), format!("{}\n{}", fault.detail, sources.join(" ")).as_bytes())
}

/// The divergence that is recorded.
pub(crate) fn noted(data_dir: &Path) -> Result<Option<Fault>, StartError> {
    let note = data_dir.join(NOTE);
    let text = match std::fs::read(&note) {
        Ok(text) => String::from_utf8_lossy(&text).into_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StartError::Config(format!("{}: {error}", note.display()))),
    };
    let (detail, sources) = text.split_once('\n').unwrap_or((&text, ""));
    let fault = Fault::diverged(detail.to_owned(), sources.split_whitespace().flat_map(str::parse).collect());
    Ok(Some(Fault { settles_dispute: sources.ends_with(SETTLES), ..fault }))
}

/// Removes the record, once the storage is rebuilt.
pub(super) fn forget(data_dir: &Path) -> io::Result<()> {
    match std::fs::remove_file(data_dir.join(NOTE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| durable_file::sync_directory(data_dir)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_read_as_it_was_recorded() -> Result<(), Box<dyn std::error::Error>> {
        let dir = tempfile::tempdir()?;
        for settles_dispute in [false, true] {
            let fault = Fault { settles_dispute, ..Fault::diverged("why".to_owned(), vec![2, 3]) };
            note(dir.path(), &fault)?;
            assert_eq!(noted(dir.path())?, Some(fault));
        }
        Ok(())
    }
}
