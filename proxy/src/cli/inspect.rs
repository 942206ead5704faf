//! `raft-proxy snapshot inspect`: verifies a snapshot or backup file, and summarizes its contents.

use std::collections::BTreeMap;
use std::path::Path;

use adapter::keyspace::Kind;
use adapter::snapshot::Survey;
use clap::ArgMatches;
use raft::backup::{Origin, OriginMember};
use serde::Serialize;
use tabled::Tabled;
use tabled::settings::Style;

use super::failure::Failure;
use super::flags::read_passphrase;
use super::{stream, terminal};
use crate::telemetry::utc;

/// The warning for a backup that the node could not confirm to be up to date.
pub(super) const WITHOUT_QUORUM: &str = "taken without a quorum: acknowledged writes may be missing";

/// The summary of a snapshot file.
#[derive(Serialize)]
pub(super) struct Report {
    file: String,
    format: u16,
    cluster_id: String,
    #[serde(flatten)]
    origin: Origin,
    /// The time of the last write, Unix milliseconds.
    time_ms: u64,
    keys: u64,
    /// Keys that hold users, scripts, sessions and settings.
    internal_keys: u64,
    /// Key counts by the name that `TYPE` returns.
    keys_by_type: BTreeMap<&'static str, u64>,
    /// Key counts by database number.
    keys_by_database: BTreeMap<u8, u64>,
    items: u64,
    deadlines: u64,
    raw_bytes: u64,
    file_bytes: u64,
    digest: String,
}

#[derive(Tabled)]
struct Row {
    property: String,
    value: String,
}

/// Checks a file and prints what it holds.
pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    let path = Path::new(args.get_one::<String>("file").map_or("", String::as_str));
    let (survey, file_bytes) = stream::check(path, read_passphrase(args)?.as_ref())?;
    let report = Report::of(path, &survey, file_bytes)?;
    println!("{}", report.render(args)?);
    Ok(())
}

impl Report {
    /// Builds the report for a verified file.
    pub(super) fn of(path: &Path, survey: &Survey, file_bytes: u64) -> Result<Self, Failure> {
        let Survey { header, keys, databases, deadlines, raw_bytes, trailer } = survey;
        let origin = Origin::of(&header.applied.position).map_err(Failure::because(path.display()))?;
        Ok(Self {
            file: path.display().to_string(),
            format: header.version as u16,
            cluster_id: String::from_utf8_lossy(&header.cluster_id).into_owned(),
            origin,
            time_ms: header.applied.now_ms,
            keys: survey.key_count(),
            internal_keys: trailer.keys - survey.key_count(),
            keys_by_type: Kind::all()
                .map(|kind| (kind.name(), keys.get(&kind).copied().unwrap_or(0)))
                .collect(),
            keys_by_database: databases.clone(),
            items: trailer.items,
            deadlines: *deadlines,
            raw_bytes: *raw_bytes,
            file_bytes,
            digest: trailer.digest.to_string(),
        })
    }

    /// The report as a table, or as JSON with `--json`.
    pub(super) fn render(&self, args: &ArgMatches) -> Result<String, Failure> {
        if args.get_flag("json") { terminal::json(self) } else { Ok(self.table()) }
    }

    fn table(&self) -> String {
        let cluster = if self.cluster_id.is_empty() { "none" } else { &self.cluster_id };
        let by_type: Vec<String> =
            self.keys_by_type.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
        let by_database: Vec<String> =
            self.keys_by_database.iter().map(|(database, count)| format!("{database}: {count}")).collect();
        let facts = [
            ("file", self.file.clone()),
            ("format", self.format.to_string()),
            ("cluster", cluster.to_owned()),
            ("log index", self.origin.index.to_string()),
            ("term", self.origin.term.map_or_else(|| "none".to_owned(), |term| term.to_string())),
            ("members", members(&self.origin.members)),
            ("last write", if self.time_ms == 0 { "none".to_owned() } else { utc::readable(self.time_ms) }),
            ("keys", self.keys.to_string()),
            ("by type", by_type.join(", ")),
            ("by database", by_database.join(", ")),
            ("with an expiry time", self.deadlines.to_string()),
            ("internal keys", self.internal_keys.to_string()),
            ("elements, members, fields", self.items.to_string()),
            ("uncompressed bytes", self.raw_bytes.to_string()),
            ("file bytes", self.file_bytes.to_string()),
            ("digest", self.digest.clone()),
        ];
        let warning = self.origin.without_quorum.then(|| ("warning", WITHOUT_QUORUM.to_owned()));
        let rows =
            facts.into_iter().chain(warning).map(|(name, value)| Row { property: name.to_owned(), value });
        tabled::Table::new(rows).with(Style::sharp()).to_string()
    }
}

fn members(members: &[OriginMember]) -> String {
    if members.is_empty() {
        return "none".to_owned();
    }
    let listed = members.iter().map(|member| {
        let learner = if member.voter { "" } else { " (learner)" };
        format!("{}={}{learner}", member.id, member.raft)
    });
    listed.collect::<Vec<_>>().join(", ")
}
