//! A storage that has applied a command which the other members have [voided](crate::voiding) has diverged from them.

use std::io;
use std::path::PathBuf;

use super::divergence;
use crate::apply::quarantine::Fault;
use crate::host::blocking_io;

/// Records the divergence durably. Any peer can be the source, because only those that share the decision are reachable.
pub(crate) async fn note(data_dir: PathBuf, index: u64) -> io::Result<Fault> {
    let detail = format!("this node has applied a command of entry {index} that the cluster has voided");
    let fault = Fault::diverged(detail, Vec::new());
    blocking_io(move || divergence::note(&data_dir, &fault).map(|()| fault)).await
}
