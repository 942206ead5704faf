//! The export file: `SELECT` and `RESTORE` commands for `redis-cli --pipe`.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use adapter_api::keyspace::Keyspace;
use adapter_api::{Reply, durable_file};
use adapter_commands::command;

use super::inventory::Export;
use crate::kiwi::client::Request;

/// Writes these keys to a file, durably.
pub(super) fn write(keyspace: &dyn Keyspace, exports: &[Export], path: &Path) -> io::Result<()> {
    let unfinished = durable_file::unfinished(path);
    let mut file = BufWriter::new(File::create(&unfinished)?);
    let mut selected = None;
    for Export { database, key, deadline, .. } in exports {
        if selected.replace(*database) != Some(*database) {
            keyspace.select(*database);
            file.write_all(&Request::new(&[b"SELECT", database.to_string().as_bytes()]).encode())?;
        }
        let payload = match command::read_unlimited(keyspace, &[b"dump", key]).unwrap_or_else(Reply::from) {
            Reply::Bulk(payload) => payload,
            other => {
                return Err(io::Error::other(format!("cannot dump key '{}': {other:?}", key.escape_ascii())));
            }
        };
        let deadline = deadline.unwrap_or(0).to_string();
        let restore = Request::new(&[b"RESTORE", key, deadline.as_bytes(), &payload, b"REPLACE", b"ABSTTL"]);
        file.write_all(&restore.encode())?;
    }
    file.into_inner()?.sync_all()?;
    durable_file::rename(&unfinished, path)
}
