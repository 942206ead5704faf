//! Preflight checks for a migration, which run before anything changes.

use std::collections::BTreeMap;
use std::fmt::Display;

use clap::ArgMatches;

use super::dialect::Method;
use super::fence::Fence;
use super::server::{Info, Server};
use super::{Migration, dialect, kvrocks, replication, sources};
use crate::cli::Failure;
use crate::cli::import::{Import, run_on_no_data};
use crate::resp::client::Value;

/// Modules that are built in, or whose type exists here.
const HARMLESS_MODULES: [&str; 4] = ["ReJSON", "json", "lua", "vectorset"];
/// The option that decides whether clients see a cluster.
pub(super) const MODE: &str = "listen.redis_mode";
const SHOWN_KEYS: usize = 10;
const MIB: u64 = 1 << 20;
/// The backlog has to cover the writes during a leader change, and all that the old leader had not applied.
const ADVISED_BACKLOG: u64 = 64 * MIB;
/// Redis's default hard limit for a replica's output buffer.
const ADVISED_OUTPUT_BUFFER: u64 = 256 * MIB;
const ADVISED_SKEW_MS: i64 = 1000;

/// The migration strategy that the checks selected.
pub(super) struct Plan {
    /// About how many keys are copied.
    pub(super) keys: u64,
    /// The target shows clients a cluster, and the source does not.
    pub(super) hides_cluster: bool,
    /// The target follows these sources already.
    pub(super) is_resumed: bool,
    /// The target has keys or functions of its own.
    pub(super) erases: bool,
    /// Whether the sources' writes can be paused.
    pub(super) can_pause: bool,
    pub(super) fence: Fence,
}

impl Plan {
    /// The plan for this shard and another.
    pub(super) fn and(self, other: &Self) -> Self {
        let (is_resumed, erases) = (self.is_resumed && other.is_resumed, self.erases || other.erases);
        Self { keys: self.keys + other.keys, is_resumed, erases, ..self }
    }
}

#[derive(Default)]
struct Report {
    failures: usize,
}

impl Report {
    fn ok(&self, topic: &str, text: impl Display) {
        println!("ok       {topic}: {text}");
    }

    fn warn(&self, topic: &str, text: impl Display) {
        println!("warning  {topic}: {text}");
    }

    fn fail(&mut self, topic: &str, text: impl Display) {
        self.failures += 1;
        println!("FAILED   {topic}: {text}");
    }

    fn result(&self) -> Result<(), Failure> {
        match self.failures {
            0 => Ok(()),
            count => Err(Failure::Failed(format!("{count} of the checks failed; nothing was changed"))),
        }
    }
}

pub(super) fn run(migration: &mut Migration, args: &ArgMatches) -> Result<Plan, Failure> {
    let mut report = Report::default();
    let (infos, target) = (migration.sources.infos(&[])?, migration.target.info(&[])?);
    versions(&mut report, migration, &infos, &target);
    report.result()?;
    if let Err(failure) = migration.sources.check_slots() {
        report.fail("slots", failure);
    }
    let is_resumed = replication::follows(&target, &migration.sources);
    migration.dialect.method = method(&mut report, migration, args)?;
    let uses_psync = migration.dialect.method == Method::Psync;
    let erases = !is_resumed && target_is_used(&mut report, migration, &target, args.get_flag("replace"))?;
    let is_cluster = migration.sources.is_cluster() || infos[0].text("redis_mode") == "cluster";
    if migration.is_shard && !is_cluster {
        report.warn("mode", "the target is sharded, so the applications need Redis Cluster clients");
    }
    let hides_cluster = !migration.is_shard && mode(&mut report, &mut migration.target, is_cluster, &target)?;
    memory(&report, &mut migration.target, &infos)?;
    extras(&mut report, migration)?;
    let counts =
        if !is_resumed { count_keys(&mut report, migration)? } else { sources::counts(&infos, "keys") };
    let keys = counts.values().sum();
    databases(&mut report, migration, counts)?;
    if uses_psync && !migration.sources.is_proxy {
        migration.sources.servers.iter_mut().try_for_each(|source| buffers(&report, source))?;
    } else if !uses_psync && is_resumed {
        report.fail("target", "it follows the source; send it REPLICAOF NO ONE to copy with SCAN instead");
    }
    let (can_pause, fence) = Fence::probe(&mut migration.sources)?;
    if uses_psync && !can_pause && fence == Fence::None && !args.get_flag("writers-stopped") {
        let text = "the source permits no command that stops its writes; stop its writers, then pass --writers-stopped";
        if args.get_flag("no-cutover") {
            report.warn("cut-over", text)
        } else {
            report.fail("cut-over", text)
        }
    } else {
        report.ok("cut-over", fence.plan());
    }
    report.result()?;
    Ok(Plan { keys, hides_cluster, is_resumed, erases, can_pause, fence })
}

fn versions(report: &mut Report, migration: &Migration, infos: &[Info], target: &Info) {
    for (source, info) in migration.sources.servers.iter().zip(infos) {
        let (address, (product, version)) = (source.address(), dialect::product(info));
        let is_target = |name: &str| !info.text(name).is_empty() && info.text(name) == target.text(name);
        if is_target("run_id") || is_target("raft_cluster_id") {
            report.fail("source", format!("{address} is the target itself"));
        } else if migration.sources.is_replica(info) {
            report.fail(
                "source",
                format!("{address} is a replica; name its primary, whose writes can be paused"),
            );
        } else {
            let used = info.text("used_memory_human");
            let uses = if used.is_empty() { "" } else { " and uses " };
            report.ok("source", format!("{address} is {product} {version}{uses}{used}"));
        }
    }
    let address = migration.target.address();
    match target.text("raft_cluster_version") {
        "" => report.fail("target", format!("{address} is not a raft-proxy")),
        "0" => report.ok("target", format!("{address} is a raft-proxy without a cluster")),
        version => report.ok("target", format!("{address} is at cluster version {version}")),
    }
}

fn target_is_used(
    report: &mut Report,
    migration: &mut Migration,
    info: &Info,
    replace: bool,
) -> Result<bool, Failure> {
    if info.number("sources") > 0 {
        report.fail("target", "it follows other servers; send it REPLICAOF NO ONE first");
        return Ok(true);
    }
    let cluster = &migration.target.client.endpoints;
    let (is_used, holds) = if migration.dialect.method != Method::Psync {
        if let Err(failure) = Import::check(cluster, true) {
            report.fail("target", failure);
            return Ok(true);
        }
        // Unlike a read, this answers after an interrupted copy, and sees the data from before that.
        (Import::check(cluster, false).is_err(), "it holds keys or function libraries".to_owned())
    } else if info.number("loading") > 0 && info.text("raft_state") != "loading" {
        report.fail("target", "it is loading; if an import was interrupted, send it RAFT.IMPORT DISCARD");
        return Ok(true);
    } else {
        // A read of data, unlike INFO, waits until the node is up to date.
        let libraries = migration.target.libraries()?.map_or(0, |libraries| libraries.len());
        migration.target.call(&["DBSIZE"])?;
        let keys: u64 = migration.target.info(&["keyspace"])?.counts("keys").values().sum();
        (keys > 0 || libraries > 0, format!("it holds {keys} keys and {libraries} function libraries"))
    };
    match (is_used, replace) {
        (false, _) => report.ok("target", "it is empty"),
        (true, true) => report.warn("target", format!("{holds}, which will be deleted")),
        (true, false) => report.fail("target", format!("{holds}; --replace deletes them")),
    }
    Ok(is_used)
}

/// Whether the target must hide its cluster mode. Some clients add hash tags to their key names in that mode, and would
/// no longer find their data.
fn mode(report: &mut Report, target: &mut Server, is_cluster: bool, info: &Info) -> Result<bool, Failure> {
    match (is_cluster, info.text("redis_mode") == "cluster") {
        (false, true) => {
            // A user who may set the option gets an error about the value.
            match target.try_call(&["CONFIG", "SET", MODE, "probe"])? {
                Value::Error(error) if error.starts_with("NOPERM") => {
                    report.fail(
                        "mode",
                        format!("the user may not set {MODE}; set it to \"standalone\" on every node"),
                    );
                }
                _ => report.ok(
                    "mode",
                    format!("standalone, as on the source; the move sets {MODE} for the cluster"),
                ),
            }
            return Ok(true);
        }
        (true, false) => report.warn(
            "mode",
            format!("clients will no longer see cluster mode, which needs a cluster with {MODE} = \"auto\""),
        ),
        _ => report.ok("mode", format!("{} on both sides", info.text("redis_mode"))),
    }
    Ok(false)
}

/// Counts the selected keys by a scan, which also finds those that cannot be copied.
fn count_keys(report: &mut Report, migration: &mut Migration) -> Result<BTreeMap<u64, u64>, Failure> {
    let (mut counts, mut refused) = (BTreeMap::new(), 0);
    for place in migration.places()? {
        let scanned = migration.scan(place, true, |_, page| {
            if !page.keys.is_empty() {
                *counts.entry(place.database).or_default() += page.keys.len() as u64;
            }
            page.refusals
                .iter()
                .take(SHOWN_KEYS.saturating_sub(refused))
                .for_each(|text| report.fail("keys", text));
            refused += page.refusals.len();
            Ok(())
        });
        scanned.unwrap_or_else(|failure| report.fail("keys", failure));
    }
    if refused > SHOWN_KEYS {
        report.fail("keys", format!("{} more cannot be copied", refused - SHOWN_KEYS));
    }
    Ok(counts)
}

fn databases(
    report: &mut Report,
    Migration { target, selected, .. }: &mut Migration,
    counts: BTreeMap<u64, u64>,
) -> Result<(), Failure> {
    for database in counts.keys().filter_map(|number| u8::try_from(*number).ok()) {
        if let Some(other) = selected.selection.merged_with(database) {
            report.fail(
                "databases",
                format!("{database} and {other} have the same target; only import can merge databases"),
            );
        }
    }
    let counts = selected.mapped(counts);
    let limit = target.config("databases")?.and_then(|limit| limit.parse::<u64>().ok());
    match counts.keys().last().zip(limit) {
        Some((last, limit)) if *last >= limit => {
            report.fail(
                "databases",
                format!("the source uses database {last}, and limits.databases is {limit}"),
            );
        }
        _ => report
            .ok("databases", format!("{} keys in {} databases", counts.values().sum::<u64>(), counts.len())),
    }
    Ok(())
}

fn memory(report: &Report, target: &mut Server, infos: &[Info]) -> Result<(), Failure> {
    let limit = target.config("maxmemory")?.and_then(|limit| limit.parse::<u64>().ok()).unwrap_or(0);
    let used: u64 = infos.iter().map(|info| info.number("used_memory")).sum();
    if limit > 0 && used > limit {
        report.warn(
            "memory",
            format!("the source uses {} MiB, and the target's maxmemory is {} MiB", used / MIB, limit / MIB),
        );
    }
    let ours =
        target.config("maxmemory-policy")?.filter(|_| limit > 0).unwrap_or_else(|| "noeviction".to_owned());
    let policies = infos
        .iter()
        .map(|it| if it.number("maxmemory") > 0 { it.text("maxmemory_policy") } else { "noeviction" });
    match policies.into_iter().find(|theirs| *theirs != ours) {
        None => report.ok("eviction", format!("{ours} on both sides")),
        Some(theirs) => report.warn(
            "eviction",
            format!("{theirs} on the source and {ours} on the target; set maxmemory and maxmemory-policy to keep it"),
        ),
    }
    Ok(())
}

/// Namespaces, modules, users, functions and clocks.
fn extras(report: &mut Report, migration: &mut Migration) -> Result<(), Failure> {
    let servers = &mut migration.sources.servers;
    for source in servers.iter_mut().filter(|source| source.kvrocks.is_some()) {
        for what in kvrocks::uncopied(source)? {
            match migration.selected.selection.skips_unsupported {
                true => println!("Skipped: {what}"),
                false => report.fail("source", format!("it has {what}; --skip-unsupported leaves it out")),
            }
        }
    }
    let listed = servers[0].try_call(&["MODULE", "LIST"])?;
    let names = listed.items().iter().map(|module| module.field("name").text());
    // Redis's module `bf` has four more types.
    let names = names.map(|name| if name == "bf" { "bf, except for Bloom filters".to_owned() } else { name });
    let foreign: Vec<String> = names
        .filter(|name| !migration.dialect.is_proxy && !HARMLESS_MODULES.contains(&name.as_str()))
        .collect();
    match (&listed, foreign.join(", ")) {
        (Value::Error(_), _) => report.warn("modules", "the source does not list them"),
        (_, names) if names.is_empty() => report.ok("modules", "no unsupported module is loaded"),
        (_, names) => {
            report.warn("modules", format!("missing here: {names}; a key of their types stops the move"))
        }
    }
    if servers[0].try_call(&["ACL", "USERS"])?.items().len() > 1 {
        report.warn("users", "the source has ACL users, which are not copied");
    }
    let libraries = servers.iter_mut().map(Server::libraries).collect::<Result<Vec<_>, _>>()?;
    if libraries.iter().any(|own| *own != libraries[0]) {
        report.fail("functions", "the primaries have different libraries; load the same into all of them");
    }
    for (name, code) in libraries[0].iter().flatten() {
        if let Err(why) = run_on_no_data(&[b"FUNCTION", b"LOAD", code]) {
            report.fail("functions", format!("library {name:?} does not load here: {why}"));
        }
    }
    // Each reading of the source lies between two of the target, however slow the network is.
    let before = clock_ms(&mut migration.target)?;
    let (theirs, after) = (clock_ms(&mut servers[0])?, clock_ms(&mut migration.target)?);
    if let (Some(before), Some(theirs), Some(after)) = (before, theirs, after)
        && let Some(skew) = excessive_skew(before, theirs, after)
    {
        report.warn("clocks", format!("they differ by {skew} ms, which is added to or taken from every TTL"));
    }
    Ok(())
}

/// The least difference between the clocks that explains these readings, if it deserves a warning.
fn excessive_skew(before: i64, theirs: i64, after: i64) -> Option<i64> {
    Some((before - theirs).max(theirs - after)).filter(|skew| *skew >= ADVISED_SKEW_MS)
}

fn clock_ms(server: &mut Server) -> Result<Option<i64>, Failure> {
    let time = server.try_call(&["TIME"])?;
    let part = |index: usize| time.items().get(index)?.text().parse::<i64>().ok();
    Ok(part(0)
        .zip(part(1))
        .map(|(seconds, micros)| seconds.saturating_mul(1000).saturating_add(micros / 1000)))
}

fn method(report: &mut Report, migration: &mut Migration, args: &ArgMatches) -> Result<Method, Failure> {
    let asked = args.get_one::<String>("method").map_or("auto", String::as_str);
    let mut refusal = match asked {
        "scan" => Some("as requested".to_owned()),
        _ => (migration.dialect.method != Method::Psync)
            .then(|| "PSYNC needs Redis 7, Valkey or this release of raft-proxy".to_owned()),
    };
    let may_follow = refusal.is_none();
    for source in migration.sources.servers.iter_mut().filter(|_| may_follow) {
        // A server that permits the command rejects the offset, and starts nothing.
        match source.sibling(source.address())?.try_call(&["PSYNC", "?", "probe"])? {
            Value::Error(error) if !error.contains("not an integer") => {
                refusal = Some(source.refusal(b"PSYNC", &error).to_string());
            }
            _ => {}
        }
    }
    match &refusal {
        None => report.ok("method", "PSYNC"),
        Some(reason) if asked == "psync" => report.fail("method", reason),
        Some(reason) => {
            let reads = if migration.dialect.has_dump { "DUMP" } else { "the commands of each type" };
            report.warn("method", format!("SCAN and {reads} ({reason}). {}", super::scan::CAVEAT));
            let is_unattended = args.get_flag("yes") && !args.get_flag("no-cutover");
            if is_unattended && !args.get_flag("writers-stopped") {
                report.fail("method", "stop the source's writers, then pass --writers-stopped");
            }
        }
    }
    Ok(refusal.map_or(Method::Psync, |_| Method::scan(migration.dialect.has_dump)))
}

fn buffers(report: &Report, source: &mut Server) -> Result<(), Failure> {
    let backlog = source.info(&["replication"])?.number("repl_backlog_size");
    let text = format!("{} MiB on {}", backlog / MIB, source.address());
    match backlog >= ADVISED_BACKLOG {
        true => report.ok("backlog", text),
        false => report.warn(
            "backlog",
            format!("{text}; a leader change may restart the copy. Raise repl-backlog-size to a minute of writes, 64mb at least"),
        ),
    }
    let limits = source.config("client-output-buffer-limit")?.unwrap_or_default();
    let mut words = limits.split(' ').skip_while(|word| !["slave", "replica"].contains(word)).skip(1);
    match words.next().and_then(|hard| hard.parse::<u64>().ok()) {
        Some(0) => report.ok("output buffer", "unlimited for replicas"),
        Some(hard @ ADVISED_OUTPUT_BUFFER..) => report.ok("output buffer", format!("{} MiB for replicas", hard / MIB)),
        Some(hard) => report.warn(
            "output buffer",
            format!("{} MiB for replicas must hold all writes during the snapshot; raise client-output-buffer-limit", hard / MIB),
        ),
        None => report.warn("output buffer", "the source does not show client-output-buffer-limit"),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skew_of_one_second_is_reported_in_either_direction_without_the_round_trip() {
        for readings in [[4001, 4000, 3999], [7999, 8000, 8001]] {
            assert_eq!(
                readings.map(|theirs| excessive_skew(5000, theirs, 7000)),
                [None, Some(1000), Some(1001)]
            );
        }
    }
}
