//! A copy that the cluster serves only once it is complete (`RAFT.IMPORT`).

use bytes::Bytes;

use super::super::failure::Failure;
use super::connection::ask;
use super::sender::{Sender, Session, Writers};
use crate::resp::client::{Call, Client, Endpoints, Value};

/// An unfinished import. If it is dropped, the cluster answers `LOADING` until another one or `RAFT.IMPORT DISCARD`.
pub(in crate::cli) struct Import {
    writers: Writers,
    /// The session of reads. They do not use up their sequence number.
    reader: Session,
}

/// Reads an unfinished import over any connection.
#[derive(Clone)]
pub(in crate::cli) struct ImportReader {
    session: Bytes,
}

impl ImportReader {
    /// Makes a read see the new copy, including keys that have expired in it.
    pub(in crate::cli) fn wrap(&self, call: Call) -> Call {
        ["RAFT.ONCE".into(), self.session.clone(), "1".into()].into_iter().chain(call).collect()
    }
}

fn step(action: &'static str, replaces: bool) -> Call {
    ["RAFT.IMPORT", action].into_iter().chain(replaces.then_some("REPLACE")).map(Into::into).collect()
}

fn take_step(client: &mut Client, call: Call) -> Result<(), Failure> {
    ask(client, &[call]).map(drop).map_err(|failure| match failure.to_string() {
        text if text.starts_with("ERR unknown command") => {
            Failure::Failed("the cluster runs an earlier release; upgrade and finalize it first".to_owned())
        }
        text => Failure::Failed(text.strip_prefix("ERR ").unwrap_or(&text).to_owned()),
    })
}

impl Import {
    /// Fails if [`Self::begin`] would, and changes nothing.
    pub(in crate::cli) fn check(cluster: &Endpoints, replaces: bool) -> Result<(), Failure> {
        take_step(&mut Client::new(cluster.clone()), step("CHECK", replaces))
    }

    /// Takes the place of an unfinished import, if there is one. Unless it `replaces` the data, there must be none.
    pub(in crate::cli) fn begin(cluster: &Endpoints, replaces: bool) -> Result<Self, Failure> {
        let import = Self { writers: Writers::open(cluster)?, reader: Session::open(cluster)? };
        let mut call = step("BEGIN", replaces);
        call.extend(["SESSIONS".into(), import.reader.id.clone()]);
        call.extend(import.writers.ids());
        take_step(&mut import.reader.client(), call)?;
        Ok(import)
    }

    /// Calls `fill`, and returns when all that it has pushed is applied.
    pub(in crate::cli) fn send(
        &self,
        fill: impl FnOnce(&mut Sender<'_>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        self.writers.send(fill)
    }

    pub(in crate::cli) fn reader(&self) -> ImportReader {
        ImportReader { session: self.reader.id.clone() }
    }

    /// The replies to reads of the new copy. An error reply is a failure.
    pub(super) fn read(
        &self,
        database: u8,
        calls: impl IntoIterator<Item = Call>,
    ) -> Result<Vec<Value>, Failure> {
        let (mut client, reader) = (self.reader.client(), self.reader());
        client.database = database.into();
        ask(&mut client, &calls.into_iter().map(|call| reader.wrap(call)).collect::<Vec<_>>())
    }

    /// Drops the old data, and serves the new.
    pub(in crate::cli) fn finish(self) -> Result<(), Failure> {
        let mut call = step("FINISH", false);
        call.push(self.reader.id.clone());
        take_step(&mut self.reader.client(), call)?;
        self.reader.close();
        self.writers.close();
        Ok(())
    }
}
