//! `ctl compact`: compacts a node's files.

use super::call::Call;
use crate::cli::failure::Failure;

pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    call.patient_client()?.call(&["RAFT.NODE", "COMPACT"])?;
    call.show("The node's files are compacted", serde_json::json!({ "compacted": true }))
}
