//! Makes the cluster replicate from the sources, and measures its lag.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::Migration;
use super::server::Info;
use super::sources::{self, Sources};
use crate::cli::Failure;

/// The time between two lines of progress.
const REPORT: Duration = Duration::from_secs(2);
/// The minimum and maximum interval for polling the target.
const POLL: [Duration; 2] = [Duration::from_millis(2), Duration::from_millis(100)];

/// Whether a target with this `INFO` follows exactly these sources.
pub(super) fn follows(target: &Info, sources: &Sources) -> bool {
    target.number("sources") == sources.servers.len() as u64
        && sources.servers.iter().enumerate().all(|(index, source)| {
            let name = format!("source{index}");
            (target.part(&name, "host"), target.part(&name, "port")) == sources::split(source.address())
        })
}

/// Starts following. A link that is up is not disturbed.
pub(super) fn start(migration: &mut Migration) -> Result<(), Failure> {
    let servers = &migration.sources.servers;
    let login = &servers[0].client.endpoints.login;
    let [user, password] = [&login.user, &login.password].map(|text| text.as_deref().unwrap_or_default());
    let mut call = vec!["RAFT.FOLLOW", "AUTH", user, password];
    call.extend(login.tls.as_ref().map(|_| "TLS"));
    let (options, mut call): (_, Vec<&[u8]>) =
        (migration.selected.options(), call.into_iter().map(str::as_bytes).collect());
    call.extend(options.iter().map(|option| &option[..]));
    call.push(b"SOURCES");
    call.extend(
        servers
            .iter()
            .flat_map(|source| <[&str; 2]>::from(sources::split(source.address())))
            .map(str::as_bytes),
    );
    migration.target.call(&call)?;
    println!("The cluster follows the source, and refuses writes of its own clients.");
    Ok(())
}

/// The target's progress towards given source offsets.
enum Progress {
    /// A link does not work, for this reason.
    Down(String),
    Loading,
    /// A source has yet to send this many bytes, whose offsets are not known.
    Queued(u64),
    /// The lag in bytes; 0 if the target has caught up.
    Behind(u64),
}

/// Where a source's replication stream ends.
enum End {
    At(u64),
    /// After this many bytes that have no offset yet.
    Queued(u64),
}

/// The end of the stream with this id, if the source has it. Offsets under other ids are not comparable.
fn end_of_stream(source: &Info, id: &str) -> Option<End> {
    if source.text("master_replid") == id {
        return Some(End::At(source.number("master_repl_offset")));
    }
    // A raft-proxy has a stream for each replica.
    let mut lines = (0..source.number("connected_replicas")).map(|number| format!("replica{number}"));
    let line =
        lines.find(|line| source.part(line, "replid") == id && source.part(line, "state") == "online")?;
    match source.part(&line, "queued_bytes").parse().ok()? {
        0 => source.part(&line, "sent_offset").parse().ok().map(End::At),
        bytes => Some(End::Queued(bytes)),
    }
}

fn is_cut_off(target: &Info) -> bool {
    target.text("master_host") == "?"
}

fn progress(target: &Info, wanted: &[Info], sources: &Sources) -> Result<Progress, Failure> {
    if is_cut_off(target) {
        return Ok(Progress::Down("the target's node has no majority".to_owned()));
    }
    // A node that has just started may not have applied `RAFT.FOLLOW` yet.
    if !follows(target, sources) {
        return Ok(Progress::Down("the cluster does not follow the source".to_owned()));
    }
    let (mut down, mut is_loading, mut lag, mut queued) = (None, false, 0, 0);
    for (index, (info, source)) in wanted.iter().zip(&sources.servers).enumerate() {
        let (name, address) = (format!("source{index}"), source.address());
        let (offset, error) = (target.part(&name, "offset"), target.text(&format!("{name}_error")));
        match target.part(&name, "state") {
            "stopped" => {
                return Err(Failure::Failed(format!(
                    "following {address} stopped at offset {offset}: {error}"
                )));
            }
            "loading" => is_loading = true,
            "streaming" => match end_of_stream(info, target.part(&name, "replid")) {
                Some(End::At(end)) => lag += end.saturating_sub(offset.parse().unwrap_or(0)),
                Some(End::Queued(bytes)) => queued += bytes,
                None => down = Some(format!("the cluster is connecting to {address}")),
            },
            "down" => down = Some(format!("the link to {address} is down: {error}")),
            _ => down = Some(format!("the cluster is connecting to {address}")),
        }
    }
    Ok(match down {
        Some(reason) => Progress::Down(reason),
        None if is_loading => Progress::Loading,
        None if queued > 0 => Progress::Queued(queued),
        None => Progress::Behind(lag),
    })
}

/// Waits until the target reaches the source offsets in `wanted`, or later ones. Returns its `INFO`, or `None` at the deadline.
pub(super) fn drain(
    migration: &mut Migration,
    wanted: &mut Vec<Info>,
    deadline: Instant,
) -> Result<Option<Info>, Failure> {
    let began = Instant::now();
    loop {
        let target = migration.target.info(&["replication", "keyspace"])?;
        match progress(&target, wanted, &migration.sources)? {
            Progress::Behind(0) => return Ok(Some(target)),
            Progress::Behind(_) | Progress::Loading => {}
            // A source gets a new replication id with its first replica, and when it restarts.
            Progress::Down(_) | Progress::Queued(_) => *wanted = migration.sources.positions()?,
        }
        if Instant::now() >= deadline {
            return Ok(None);
        }
        sleep((began.elapsed() / 10).clamp(POLL[0], POLL[1]));
    }
}

/// Waits until the target reaches the sources' current offsets, and prints the progress.
pub(super) fn catch_up(migration: &mut Migration) -> Result<(), Failure> {
    let (mut wanted, mut working) = (migration.sources.positions()?, Instant::now());
    while drain(migration, &mut wanted, Instant::now() + REPORT)?.is_none() {
        let now = migration.sources.positions()?;
        let target = migration.target.info(&["replication", "keyspace"])?;
        let progress = progress(&target, &now, &migration.sources)?;
        match &progress {
            Progress::Down(reason) if working.elapsed() >= migration.timeout => {
                return Err(Failure::Failed(reason.clone()));
            }
            Progress::Down(reason) => println!("Waiting: {reason}"),
            Progress::Loading => {
                let [here, there] = [target.counts("keys"), sources::counts(&now, "keys")];
                println!("Loading: {} of {} keys", here.values().sum::<u64>(), there.values().sum::<u64>());
            }
            Progress::Behind(bytes) | Progress::Queued(bytes) => println!("Lag: {bytes} bytes"),
        }
        if is_cut_off(&target) {
            migration.target.client.fail_over();
        }
        if !matches!(progress, Progress::Down(_)) {
            working = Instant::now();
        }
    }
    Ok(())
}

/// Waits until a write reaches the target within `lag`.
pub(super) fn wait_until_close(migration: &mut Migration, lag: Duration) -> Result<(), Failure> {
    loop {
        let began = Instant::now();
        catch_up(migration)?;
        if began.elapsed() <= lag {
            println!("In sync: the lag is {} ms.", began.elapsed().as_millis());
            return Ok(());
        }
    }
}
