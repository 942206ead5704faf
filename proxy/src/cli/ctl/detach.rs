//! `ctl detach`: makes a node's storage server usable on its own.

use serde_json::{Map, Value};

use super::call::{Call, plain};
use crate::cli::failure::Failure;

pub(super) fn run(call: &Call<'_>) -> Result<(), Failure> {
    // `--timeout` bounds only the drain.
    let mut client = call.patient_client()?;
    let reply = plain(&client.call(&["RAFT.NODE", "DETACH", &call.patience.as_secs().to_string()])?);
    let pairs = reply.as_array().into_iter().flat_map(|items| items.chunks_exact(2));
    let fields: Map<String, Value> =
        pairs.filter_map(|pair| Some((pair[0].as_str()?.to_owned(), pair[1].clone()))).collect();
    let fields = Value::Object(fields);
    let mut text = format!(
        "The storage is detached at index {}: {} keys verified, {} with an expiry time",
        fields["index"], fields["keys"], fields["expiring_keys"]
    );
    if let Some(path) = fields["export_path"].as_str() {
        let count = &fields["exported_keys"];
        text += &format!("\n{count} keys that it cannot hold in full are in {path} on that node");
    }
    call.show(&text, fields)
}
