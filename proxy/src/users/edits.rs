//! Carries edits of `listen.acl_file` and `listen.password` to the cluster's users, at a start or a reload.
//!
//! Each node records what it has last seen of both, and commits only the difference. So an unchanged line never undoes a
//! later `ACL SETUSER` or `ACL DELUSER`, and a node that joins changes nothing.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use adapter::acl::{self, DEFAULT, User};
use adapter::durable_file;
use adapter::error::Outcome;
use bytes::Bytes;
use conf::{ClusterConfig, Consistency};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

use super::{Users, file};
use crate::cluster::version::require;
use crate::resp::errors::RespError;

/// The file in the data directory that holds [`Seen`].
const RECORD: &str = "access-seen";

/// What a node has last seen in its configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Seen {
    /// The hash of `listen.password`.
    password: String,
    /// The hash of each user's rules in the ACL file.
    users: BTreeMap<Bytes, String>,
}

impl Seen {
    fn read(directory: &Path) -> Option<Self> {
        postcard::from_bytes(&fs::read(directory.join(RECORD)).ok()?).ok()
    }

    /// If this fails, the next start repeats the same edits.
    async fn write(&self, directory: &Path) {
        // Writing to memory does not fail.
        let (path, bytes) = (directory.join(RECORD), postcard::to_vec(self).unwrap_or_default());
        if let Ok(Err(error)) = spawn_blocking(move || durable_file::write(&path, &bytes)).await {
            tracing::warn!(%error, "the state of listen.acl_file and listen.password cannot be recorded");
        }
    }
}

/// The difference between the configuration and what the node has seen.
#[derive(Default)]
struct Edits {
    put: BTreeMap<Bytes, User>,
    removed: Vec<Bytes>,
    password: Option<String>,
}

impl Edits {
    /// The users to store and to delete in this table. A `default` user that is not stored needs no new password: it takes
    /// each node's own.
    fn change_of(&self, stored: &[User]) -> Outcome<(Vec<User>, Vec<&[u8]>)> {
        let mut put = self.put.clone();
        let default = put.get(DEFAULT).or_else(|| stored.iter().find(|user| user.name == DEFAULT));
        if let (Some(password), Some(mut default)) = (&self.password, default.cloned()) {
            default.set_password(password.as_bytes())?;
            put.insert(default.name.clone(), default);
        }
        let removed = self.removed.iter().filter(|name| stored.iter().any(|user| user.name == **name));
        let put = put.into_values().filter(|user| !stored.contains(user));
        Ok((put.collect(), removed.map(|name| &name[..]).collect()))
    }
}

impl Users {
    /// Commits the edits since the last call or run, and waits until this node has applied them.
    pub(super) async fn commit_edits(&self) -> Outcome<()> {
        let Some(reloader) = self.reloader.get() else { return Ok(()) };
        let _turn = self.committing.lock().await;
        let (config, password) = (self.config.load_full(), reloader.saved_password());
        let (before, mut users) = (Seen::read(&config.node.data_dir), users_of_file(&config));
        let mut now = before.clone().unwrap_or_default();
        if let Some(users) = &users {
            now.users = hashes_of(users.values());
        }
        if let Some(password) = &password {
            now.password = acl::hash(password.as_bytes());
        }
        let mut edits = Edits::default();
        // A lost variable or a truncated file must not open the cluster.
        let password = password.filter(|password| !password.is_empty());
        if let Some(before) = &before {
            edits.put = users.take().unwrap_or_default();
            edits.put.retain(|name, _| before.users.get(name) != now.users.get(name));
            let gone = before.users.keys().filter(|name| **name != DEFAULT && !now.users.contains_key(*name));
            edits.removed = gone.cloned().collect();
            edits.password = password.filter(|_| before.password != now.password);
        } else if self.now().await?.is_open(&config) {
            edits.password = password;
        }
        self.commit_change(&edits).await?;
        if before.as_ref() != Some(&now) {
            now.write(&config.node.data_dir).await;
        }
        self.report_unused(&config, users.is_some_and(|users| !users.is_empty())).await
    }

    async fn commit_change(&self, edits: &Edits) -> Outcome<()> {
        loop {
            let (version, stored) = self.stored().await?;
            let (put, removed) = edits.change_of(&stored)?;
            if put.is_empty() && removed.is_empty() {
                return Ok(());
            }
            require(&self.handle, put.iter().map(User::version).max().unwrap_or(0)).await?;
            let index = self.commit(version, &put.iter().collect::<Vec<_>>(), &removed).await?;
            self.handle.read_barrier(Consistency::Linearizable, 0).await.map_err(|error| error.stop())?;
            if let Some(index) = index {
                let (changed, removed) = (put.len(), removed.len());
                tracing::info!(
                    index,
                    changed,
                    removed,
                    "edits of listen.acl_file or listen.password are committed"
                );
                return Ok(());
            }
        }
    }

    /// Warns if the cluster's users override the configuration. `is_file_new` means that the node has not seen it before.
    async fn report_unused(&self, config: &ClusterConfig, is_file_new: bool) -> Outcome<()> {
        let (table, password) = (self.now().await?, config.listen.password.as_bytes());
        if is_file_new && table.version == 0 {
            tracing::warn!(
                "the users of listen.acl_file are not in effect in this existing cluster; run ACL LOAD"
            );
        }
        let differs = |default: &User| default.has_no_password || !default.is(password);
        if !password.is_empty() && table.users.get(DEFAULT).is_some_and(|default| differs(default)) {
            tracing::warn!(
                "listen.password is not in effect, because the default user was changed since it was set"
            );
        }
        Ok(())
    }

    /// Records that `CONFIG REWRITE` has saved the password of a `CONFIG SET`, which is no edit.
    pub(crate) async fn password_saved(&self) {
        let password = acl::hash(self.config.load().listen.password.as_bytes());
        self.record(|seen| Seen { password, ..seen }).await;
    }

    /// Records that `ACL SAVE` has written these users or `ACL LOAD` has committed them, which leaves no edit.
    pub(crate) async fn file_matches(&self, users: Vec<User>) {
        self.record(|seen| Seen { users: hashes_of(&users), ..seen }).await;
    }

    async fn record(&self, change: impl FnOnce(Seen) -> Seen) {
        let _turn = self.committing.lock().await;
        let directory = self.config.load().node.data_dir.clone();
        if let Some(seen) = Seen::read(&directory) {
            change(seen).write(&directory).await;
        }
    }
}

fn hashes_of<'a>(users: impl IntoIterator<Item = &'a User>) -> BTreeMap<Bytes, String> {
    users.into_iter().map(|user| (user.name.clone(), acl::hash(&user.line()))).collect()
}

/// `None` without a usable file, which changes no user.
fn users_of_file(config: &ClusterConfig) -> Option<BTreeMap<Bytes, User>> {
    file::read_configured(&config.listen)
        .inspect_err(|reason| {
            tracing::error!(reason, "listen.acl_file is not loaded, and the users stay as they are")
        })
        .ok()?
}
