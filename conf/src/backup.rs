//! The options of scheduled backups.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::error::ConfigError;
use crate::loaded::Loaded;

/// `[backup]`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    /// A directory or an S3 URL; empty for no scheduled backups.
    pub destination: String,
    /// The time between two full backups.
    pub interval: Duration,
    /// How often the log is archived; zero for never.
    pub log_interval: Duration,
    /// How far back a restore can go.
    pub retention: Duration,
    /// How many backups are kept whatever their age.
    pub min_backups: usize,
    /// The extra disk space for log that is not archived yet, bytes.
    pub max_log_bytes: u64,
    /// The file with the passphrase; none for no encryption.
    pub passphrase_file: Option<PathBuf>,
    /// The URL of the S3 server; empty for Amazon's.
    pub s3_endpoint: String,
    /// The bucket's region.
    pub s3_region: String,
    /// The access key id; empty to read it from the environment.
    pub s3_access_key_id: String,
    /// The secret access key.
    pub s3_secret_access_key: String,
    /// Whether to use the platform's instance credentials instead of an access key.
    pub s3_instance_credentials: bool,
    /// Whether the bucket is a part of the host name, instead of the path.
    pub s3_virtual_hosted: bool,
    /// Whether each object is deleted with a request of its own.
    pub s3_single_deletes: bool,
    /// How often the newest backup is restored as a test; zero for never.
    pub verify_interval: Duration,
}

impl Default for Backup {
    fn default() -> Self {
        Self {
            destination: String::new(),
            interval: Duration::from_secs(86_400),
            log_interval: Duration::from_secs(30),
            retention: Duration::from_secs(7 * 86_400),
            min_backups: 2,
            max_log_bytes: 4 << 30,
            passphrase_file: None,
            s3_endpoint: String::new(),
            s3_region: "us-east-1".to_owned(),
            s3_access_key_id: String::new(),
            s3_secret_access_key: String::new(),
            s3_instance_credentials: false,
            s3_virtual_hosted: false,
            s3_single_deletes: false,
            verify_interval: Duration::ZERO,
        }
    }
}

/// Where backups are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination<'a> {
    /// In a directory.
    Directory(&'a Path),
    /// In an S3 bucket.
    S3 {
        /// The bucket's name.
        bucket: &'a str,
        /// The prefix of all object keys; may be empty.
        prefix: &'a str,
    },
}

impl Backup {
    /// The destination; none if backups are off.
    pub fn destination(&self) -> Option<Destination<'_>> {
        match self.destination.strip_prefix("s3://") {
            Some(rest) => {
                let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
                Some(Destination::S3 { bucket, prefix })
            }
            None if self.destination.is_empty() => None,
            None => Some(Destination::Directory(Path::new(&self.destination))),
        }
    }
}

/// Checks the section. The errors do not quote URLs, which may have been given with credentials.
pub(crate) fn check(loaded: &Loaded) -> Result<(), ConfigError> {
    let backup = &loaded.config.backup;
    let refuse = |key: &str, reason: &str| Err(loaded.error(&format!("backup.{key}"), reason));
    let consists_of = |text: &str, others: &[u8]| {
        !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || others.contains(&byte))
    };
    let host = ["https://", "http://"].iter().find_map(|scheme| backup.s3_endpoint.strip_prefix(scheme));
    if !backup.s3_endpoint.is_empty() && !host.is_some_and(|host| consists_of(host, b"-._:[]/")) {
        return refuse(
            "s3_endpoint",
            "must be https://HOST[:PORT] or http://HOST[:PORT], without credentials",
        );
    }
    if !consists_of(&backup.s3_region, b"-_") {
        return refuse("s3_region", "must be a name such as us-east-1");
    }
    if backup.s3_instance_credentials && !backup.s3_access_key_id.is_empty() {
        return refuse("s3_instance_credentials", "contradicts backup.s3_access_key_id; remove one of them");
    }
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    match backup.destination() {
        _ if backup.destination.contains(char::is_control) => {
            refuse("destination", "has a control character")
        }
        Some(Destination::S3 { bucket, .. }) if !consists_of(bucket, b"-._") => {
            refuse("destination", "must be s3://BUCKET/PREFIX, without credentials")
        }
        Some(Destination::Directory(_)) if backup.destination.contains(":/") => {
            refuse("destination", "must be a directory or s3://BUCKET/PREFIX")
        }
        Some(Destination::Directory(path))
            if absolute(path).starts_with(absolute(&loaded.config.node.data_dir)) =>
        {
            refuse("destination", "is inside node.data_dir, and would be lost with it")
        }
        _ => Ok(()),
    }
}
