//! Every option, declared once, in its section's file. From these tables come the keys of `cluster.conf`, the flags,
//! the environment variables, the reference page and the errors.

use std::time::Duration;

use crate::config::ClusterConfig;
use crate::consistency::Consistency;
use crate::expected::Expected;

/// How a value is written in TOML.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// Bare: a number or a boolean.
    Bare,
    /// A string.
    Text,
    /// An array of strings.
    List,
}

/// One option.
pub struct ConfigOption {
    /// The section of `cluster.conf`.
    pub section: &'static str,
    /// The key within the section.
    pub key: &'static str,
    /// The unit or kind of value, as shown in the reference.
    pub unit: &'static str,
    /// The allowed values, as shown in the reference.
    pub range: &'static str,
    /// A one-sentence description.
    pub summary: &'static str,
    /// The TOML type of the value.
    pub(crate) form: Form,
    /// Never shown in logs or errors.
    pub secret: bool,
    /// Whether it can be changed while the node runs.
    pub live: bool,
    /// Formats the option's value in a configuration.
    pub get: fn(&ClusterConfig) -> String,
    /// Parses a value and stores it in a configuration.
    pub set: fn(&mut ClusterConfig, &str) -> Result<(), Expected>,
}

impl ConfigOption {
    /// `raft.heartbeat_interval`
    pub fn name(&self) -> String {
        format!("{}.{}", self.section, self.key)
    }

    /// `--raft-heartbeat-interval`, without the dashes in front.
    pub fn flag(&self) -> String {
        self.name().replace(['.', '_'], "-")
    }

    /// `RAFT_PROXY_RAFT_HEARTBEAT_INTERVAL`
    pub fn variable(&self) -> String {
        format!("RAFT_PROXY_{}", self.name().replace('.', "_").to_ascii_uppercase())
    }

    /// The option's value for display, with secrets redacted.
    pub fn shown(&self, config: &ClusterConfig) -> String {
        let value = (self.get)(config);
        if self.secret && !value.is_empty() { SHOWN_SECRET.to_owned() } else { value }
    }

    /// Why it cannot be changed while the node runs; follows "it".
    pub fn fixed_because(&self) -> &'static str {
        match self.section {
            "node" if matches!(self.key, "threads" | "cache_memory") => "is read at startup",
            "node" | "cluster" => "identifies the node",
            "listen" | "advertise" | "tls" | "tls_http" | "tls_raft" => "is advertised or bound at startup",
            "raft" => "is passed to the log and to Raft at startup",
            "storage" => "is passed to the storage at startup",
            "audit" => "must not be changed by the users it audits",
            _ => "is read at startup",
        }
    }

    /// The default, as text.
    pub fn default(&self) -> String {
        (self.get)(&ClusterConfig::default())
    }
}

/// A section of `cluster.conf`.
pub struct Section {
    /// The name in brackets.
    pub name: &'static str,
    /// A short description.
    pub summary: &'static str,
    /// Its options, in the order of the reference.
    pub options: &'static [ConfigOption],
}

/// The sections, in the order of the reference.
pub static SECTIONS: &[&Section] = &[
    &node::SECTION,
    &listen::SECTION,
    &advertise::SECTION,
    &tls::SECTION,
    &tls_http::SECTION,
    &tls_raft::SECTION,
    &cluster::SECTION,
    &raft::SECTION,
    &storage::SECTION,
    &limits::SECTION,
    &redis::SECTION,
    &log::SECTION,
    &audit::SECTION,
    &metrics::SECTION,
    &backup::SECTION,
    &source::SECTION,
];

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const fn millis(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// The placeholder for a redacted secret.
const SHOWN_SECRET: &str = "(secret)";

/// Declares an option that is read only at startup, by its field in [`ClusterConfig`] and its [`codec`].
macro_rules! option {
    ($section:ident . $key:ident : $codec:expr, $unit:literal, $range:literal, $form:ident, $summary:literal) => {
        ConfigOption {
            section: stringify!($section),
            key: stringify!($key),
            unit: $unit,
            range: $range,
            summary: $summary,
            form: Form::$form,
            secret: false,
            live: false,
            get: |config| ($codec.write)(&config.$section.$key),
            set: |config, text| ($codec.read)(text).map(|value| config.$section.$key = value),
        }
    };
}

/// Declares one option that can be changed while the node runs.
macro_rules! live {
    ($($option:tt)*) => {
        ConfigOption { live: true, ..option!($($option)*) }
    };
}

/// Declares the option that names a file with the secret of the option before it.
macro_rules! secret_file {
    ($section:literal $key:literal) => {
        ConfigOption {
            section: $section,
            key: $key,
            unit: "path",
            range: "a file with one line; empty for none",
            summary: "A file with the value of the previous option, unless that is set. A reload reads it again.",
            form: Form::Text,
            secret: false,
            live: false,
            get: |c| c.secret_files.get(concat!($section, ".", $key)).cloned().unwrap_or_default(),
            set: |c, t| {
                c.secret_files.insert(concat!($section, ".", $key), t.to_owned());
                c.secret_files.retain(|_, path| !path.is_empty());
                Ok(())
            },
        }
    };
}

// The sections follow the macros that they use.
mod advertise;
mod audit;
mod backup;
mod cluster;
mod codec;
mod limits;
mod listen;
mod log;
mod metrics;
mod node;
mod raft;
mod redis;
mod source;
mod storage;
mod tls;
mod tls_http;
mod tls_raft;

/// All options, in the order of the reference.
pub fn all() -> impl Iterator<Item = &'static ConfigOption> {
    SECTIONS.iter().flat_map(|section| section.options)
}

/// Finds an option by its name, `raft.heartbeat_interval`.
pub fn by_name(name: &str) -> Option<&'static ConfigOption> {
    name.split_once('.').and_then(|(section, key)| find(section, key))
}

/// Finds an option by section and key.
pub fn find(section: &str, key: &str) -> Option<&'static ConfigOption> {
    all().find(|option| option.section == section && option.key == key)
}

const fn secret(option: ConfigOption) -> ConfigOption {
    ConfigOption { secret: true, ..option }
}

fn consistency() -> codec::Codec<Consistency> {
    let wanted = |_| {
        "linearizable, lease, session, eventual, or bounded and a duration, as in \"bounded 500ms\"".into()
    };
    codec::custom(move |text| Consistency::parse(text).map_err(wanted), |level| level.with_unit())
}

fn non_empty(text: &str) -> Result<String, Expected> {
    if text.trim().is_empty() { Err("a non-empty string".into()) } else { Ok(text.to_owned()) }
}

/// Rejects the redaction placeholder, so that a client that replays `CONFIG GET` output cannot make it the password.
fn password(text: &str) -> Result<String, Expected> {
    if text == SHOWN_SECRET {
        return Err(format!("the password itself: {SHOWN_SECRET} only stands in its place").into());
    }
    Ok(text.to_owned())
}
