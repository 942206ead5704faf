//! The command line and the configuration file, which uses Kiwi's `key value` syntax.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Parser;

use crate::fault::{Fault, Faults};

/// Kiwi's default port.
const PORT: u16 = 7379;
/// Kiwi's default number of RocksDB instances.
const INSTANCES: u16 = 3;

#[derive(Debug, Default, Parser)]
#[command(
    about = "Answers as a stand-alone Kiwi does, faults included",
    long_about = "Answers as a stand-alone Kiwi does, faults included, for tests that have no Kiwi at hand.\n\n\
                  SIGUSR1 is a power cut: what was written after the last mark, of which there is one every \
                  second, is cut from the data and the process exits at once. kill -9 loses nothing that was \
                  answered. SIGUSR2 has the storage refuse everything for a while."
)]
struct Arguments {
    /// A file of `key value` lines: port, binding, data-dir, db-instance-num, requirepass; other keys are ignored.
    /// The options below win over it
    #[arg(short, long)]
    config: Option<PathBuf>,
    /// The port to listen on [default: 7379]
    #[arg(long)]
    port: Option<u16>,
    /// The address to listen on [default: 127.0.0.1]
    #[arg(long)]
    binding: Option<String>,
    /// The directory to keep the data in; without it, in memory only
    #[arg(long)]
    data_dir: Option<PathBuf>,
    /// The password that clients must give
    #[arg(long)]
    requirepass: Option<String>,
    /// How many instances the keys are spread over [default: 3]
    #[arg(long)]
    db_instance_num: Option<u16>,
    /// Faults to turn off
    #[arg(long, value_delimiter = ',')]
    without: Vec<Fault>,
    /// The probability of a storage command to be answered with a timeout, and to run later, up to three times.
    /// Off unless asked for: clients that see an error mostly give up
    #[arg(long, default_value_t = 0.0)]
    timeouts: f64,
    /// Replies are cut at so many bytes: on a loopback interface at megabytes, over a link with an MTU of 1500 at 78192
    #[arg(long, default_value_t = loopback_reply_bytes())]
    cut_replies_at: usize,
    /// Seconds for which the storage refuses everything after SIGUSR2
    #[arg(long, default_value_t = 1.0)]
    unavailable_for: f64,
    /// Seconds after which a write that was refused is given up
    #[arg(long, default_value_t = 29.9)]
    queued_for: f64,
    /// Exit before the last write of a FLUSHALL of more than 1000 keys, as if killed
    #[arg(long)]
    exit_in_flush: bool,
    /// Fail every command that names this key, as if its block could not be read
    #[arg(long)]
    unreadable_key: Option<String>,
}

/// The effective configuration.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The port to listen on.
    pub(crate) port: u16,
    /// The address to listen on.
    pub(crate) binding: String,
    /// Where the data is kept, if anywhere.
    pub(crate) data_dir: Option<PathBuf>,
    /// The password, if there is one.
    pub(crate) password: Option<String>,
    /// How many instances the keys are spread over; at least one.
    pub(crate) instances: u16,
    /// The faults that are on.
    pub(crate) faults: Faults,
    /// The probability of a timeout, 0 to 1.
    pub(crate) timeouts: f64,
    /// The length in bytes at which replies are truncated.
    pub(crate) cut_replies_at: usize,
    /// How long the storage rejects all commands after SIGUSR2.
    pub(crate) unavailable_for: Duration,
    /// The age at which a queued, rejected write is dropped.
    pub(crate) queued_for: Duration,
    /// Whether the process exits during a large FLUSHALL.
    pub(crate) exit_in_flush: bool,
    /// The key whose commands fail.
    pub(crate) unreadable_key: Option<String>,
}

impl Settings {
    /// Reads the command line, and the file that it names.
    pub(crate) fn read() -> Result<Self, String> {
        let given = Arguments::parse();
        let file = given.config.as_deref().map_or_else(|| Ok(Arguments::default()), read_file)?;
        if !(0.0..=1.0).contains(&given.timeouts) {
            return Err(format!("--timeouts {} is no probability", given.timeouts));
        }
        Ok(Self {
            port: given.port.or(file.port).unwrap_or(PORT),
            binding: given.binding.or(file.binding).unwrap_or_else(|| "127.0.0.1".to_owned()),
            data_dir: given.data_dir.or(file.data_dir),
            password: given.requirepass.or(file.requirepass),
            instances: given.db_instance_num.or(file.db_instance_num).unwrap_or(INSTANCES).max(1),
            faults: Faults { without: given.without },
            timeouts: given.timeouts,
            cut_replies_at: given.cut_replies_at,
            unavailable_for: seconds("--unavailable-for", given.unavailable_for)?,
            queued_for: seconds("--queued-for", given.queued_for)?,
            exit_in_flush: given.exit_in_flush,
            unreadable_key: given.unreadable_key,
        })
    }
}

fn seconds(option: &str, given: f64) -> Result<Duration, String> {
    Duration::try_from_secs_f64(given).map_err(|error| format!("{option} {given}: {error}"))
}

fn read_file(path: &Path) -> Result<Arguments, String> {
    let text = std::fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let mut found = Arguments::default();
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with('#')) {
        let Some((key, value)) = line.split_once(char::is_whitespace) else { continue };
        let value = value.trim();
        let number =
            || value.parse::<u16>().map_err(|error| format!("{}: {key} {value}: {error}", path.display()));
        match key {
            "port" => found.port = Some(number()?),
            "db-instance-num" => found.db_instance_num = Some(number()?),
            "binding" => found.binding = Some(value.to_owned()),
            "data-dir" => found.data_dir = Some(value.into()),
            "requirepass" => found.requirepass = Some(value.to_owned()),
            _ => {}
        }
    }
    Ok(found)
}

/// What one write to a loopback socket takes: the usual size of its send buffer, unless the system's default is larger.
fn loopback_reply_bytes() -> usize {
    let send_buffer = tokio::net::TcpSocket::new_v4().and_then(|socket| socket.send_buffer_size());
    send_buffer.unwrap_or(0).max(3_866_614) as usize
}
