//! `ACL SAVE` and `ACL LOAD`, in Redis's ACL file format.

use std::path::PathBuf;
use std::sync::Arc;

use adapter::acl::DEFAULT;
use adapter::durable_file;
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use tokio::task::spawn_blocking;

use super::acl::{change, newest};
use crate::shared::Shared;
use crate::users::file::{self, FileError};

const LOCKS_OUT: Stop = Stop::text(
    "ERR the ACL file enables no user and the default user is off, so nobody could log in; nothing was changed",
);
const NO_FILE: Stop = Stop::text(
    "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER \
     command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users \
     in the Redis configuration.",
);
const NOT_SAVED: Stop = Stop::text(
    "ERR There was an error trying to save the ACLs. Please check the server logs for more information",
);

fn path(shared: &Shared) -> Outcome<PathBuf> {
    shared.config.load().listen.acl_file.clone().ok_or(NO_FILE)
}

/// `ACL SAVE`: writes the file on this node only.
pub(super) async fn save(shared: &Shared) -> Outcome<Reply> {
    let path = path(shared)?;
    let users = newest(shared).await?.all(&shared.config.load());
    let mut text = Vec::new();
    for user in users.values() {
        text.extend(user.line());
        text.push(b'\n');
    }
    let written =
        spawn_blocking(move || durable_file::write(&path, &text).map_err(|error| (path, error))).await;
    match written {
        Ok(Ok(())) => {
            shared.users.file_matches(users.into_values().map(Arc::unwrap_or_clone).collect()).await;
            Ok(Reply::OK)
        }
        Ok(Err((path, error))) => {
            tracing::warn!(%error, path = %path.display(), "the users cannot be saved");
            Err(NOT_SAVED)
        }
        Err(_) => Err(NOT_SAVED),
    }
}

/// `ACL LOAD`: replaces the cluster's users with those in this node's file, all or none. Unlike in Redis, a file without
/// `default` leaves that user as it is, instead of removing its password.
pub(super) async fn load(shared: &Shared) -> Outcome<Reply> {
    let path = path(shared)?;
    let read = spawn_blocking(move || file::read(&path)).await;
    let users = read.map_err(|error| Stop::say(format!("ERR {error}")))?.map_err(|error| match error {
        FileError::Read(..) => Stop::say(format!("ERR {error}")),
        FileError::Invalid(_) => Stop::say(format!(
            "ERR {error}. WARNING: ACL errors detected, no change to the previously active ACL rules was performed"
        )),
    })?;
    change(shared, |table| {
        let keeps_default_off =
            !users.contains_key(DEFAULT) && table.users.get(DEFAULT).is_some_and(|default| !default.is_on);
        if keeps_default_off && !users.values().any(|user| user.is_on) {
            return Err(LOCKS_OUT);
        }
        let removed = table.users.keys().filter(|name| **name != DEFAULT && !users.contains_key(*name));
        Ok((users.values().cloned().collect(), removed.cloned().collect()))
    })
    .await?;
    shared.users.file_matches(users.into_values().collect()).await;
    Ok(Reply::OK)
}
