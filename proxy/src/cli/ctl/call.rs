//! Connection and output helpers for `ctl` subcommands.

use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;

use clap::ArgMatches;
use raft::status::MemberStatus;
use serde_json::{Value, json};
use tabled::settings::Style;
use tabled::{Table, Tabled};

use crate::cli::client::{Client, Login};
use crate::cli::failure::Failure;
use crate::cli::{status, terminal};
use crate::resp::client::Value as Reply;

/// One invocation of `ctl`.
pub(super) struct Call<'a> {
    pub(super) args: &'a ArgMatches,
    pub(super) address: &'a str,
    pub(super) login: Login,
    pub(super) patience: Duration,
}

impl Call<'_> {
    /// The name and the call of the subcommand. clap stores the flags with the innermost one.
    pub(super) fn inner(&self) -> (&str, Call<'_>) {
        let (name, args) = self.args.subcommand().unwrap_or(("", self.args));
        (name, Call { args, address: self.address, login: self.login.clone(), patience: self.patience })
    }

    /// A connection to the node.
    pub(super) fn client(&self) -> Result<Client, Failure> {
        Client::connect(self.address, &self.login, self.patience)
    }

    /// A connection for a command that takes as long as reading all data.
    pub(super) fn patient_client(&self) -> Result<Client, Failure> {
        // A node that cannot be reached must fail within the usual time.
        self.client()?;
        Client::connect(self.address, &self.login, Duration::from_secs(7 * 86_400))
    }

    /// The status of all members.
    pub(super) fn members(&self) -> Result<Vec<MemberStatus>, Failure> {
        status::ask(self.address, &self.login, self.patience)
    }

    /// Sends one command.
    pub(super) fn ask(&self, command: &[&str]) -> Result<Reply, Failure> {
        self.client()?.call(command)
    }

    /// Sends a mutating command, and prints `done` if it succeeds.
    pub(super) fn change(&self, command: &[&str], done: impl std::fmt::Display) -> Result<(), Failure> {
        self.show_change(&self.ask(command)?, done)
    }

    /// Prints the outcome of a change.
    pub(super) fn show_change(&self, reply: &Reply, done: impl std::fmt::Display) -> Result<(), Failure> {
        self.show(&done.to_string(), json!({ "done": done.to_string(), "reply": plain(reply) }))
    }

    /// Appends `FORCE` to the command if `--force` was given.
    pub(super) fn forced<'a>(&self, command: &[&'a str]) -> Vec<&'a str> {
        let force: &[&str] = if self.args.get_flag("force") { &["FORCE"] } else { &[] };
        [command, force].concat()
    }

    /// Prints text, or JSON.
    pub(super) fn show(&self, line: &str, value: Value) -> Result<(), Failure> {
        let text = if self.args.get_flag("json") { &terminal::json(&value)? } else { line };
        println!("{text}");
        Ok(())
    }

    /// An argument; empty if it is not given.
    pub(super) fn text(&self, name: &str) -> &str {
        self.args.get_one::<String>(name).map_or("", String::as_str)
    }

    /// The subcommand's node id argument; empty if there is none.
    pub(super) fn id(&self) -> String {
        // Not every subcommand has this argument.
        self.args.try_get_one::<u64>("id").ok().flatten().map(u64::to_string).unwrap_or_default()
    }
}

/// A table whose rows begin with the id of their shard. That column is left out without sharding.
pub(super) fn table_by_shard<const N: usize>(header: [&str; N], rows: Vec<(&str, [String; N])>) -> String {
    let skipped = usize::from(rows.iter().all(|(shard, _)| shard.is_empty()));
    let rows = std::iter::once(("shard", header.map(str::to_owned))).chain(rows);
    let rows = rows.map(|(shard, cells)| std::iter::once(shard.to_owned()).chain(cells).skip(skipped));
    Table::from_iter(rows).with(Style::sharp()).to_string()
}

pub(super) fn table(rows: impl IntoIterator<Item: Tabled>) -> String {
    Table::new(rows).with(Style::sharp()).to_string()
}

/// The JSON of a cluster's only value, or an object with that of each shard.
pub(super) fn by_shard(values: &BTreeMap<String, impl Serialize>) -> Value {
    values.get("").map_or_else(|| json!({ "shards": values }), |only| json!(only))
}

/// A reply as JSON.
pub(super) fn plain(reply: &Reply) -> Value {
    match reply {
        Reply::Text(_) => reply.text().into(),
        Reply::Error(text) => text.as_str().into(),
        Reply::Integer(number) => (*number).into(),
        Reply::Array(items) => items.iter().map(plain).collect::<Vec<_>>().into(),
        Reply::Null => Value::Null,
    }
}

/// A reply of names and values as a JSON object.
pub(super) fn fields(reply: &Reply) -> Value {
    let reply = plain(reply);
    let pairs = reply.as_array().into_iter().flat_map(|items| items.as_chunks::<2>().0);
    pairs.filter_map(|pair| Some((pair[0].as_str()?, pair[1].clone()))).collect()
}
