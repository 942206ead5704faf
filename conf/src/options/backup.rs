//! The options of `[backup]`.

use std::path::PathBuf;
use std::time::Duration;

use super::{ConfigOption, Form, GIB, Section, non_empty, put, secs};
use crate::backup::duration;
use crate::value;

pub(super) static SECTION: Section = Section {
    name: "backup",
    summary: "Scheduled backups and the log archive; the same on all members. See docs/backup.md.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    option!("backup" "destination", "path or URL", "an existing directory, or s3://BUCKET/PREFIX; empty for no backups", Text,
        "Where the leader stores backups and the log. A directory should be shared by all members.",
        |c| c.backup.destination.clone(),
        |c, t| put(&mut c.backup.destination, Ok(t.to_owned()))),
    option!("backup" "interval", "duration", "1s to 366d", Text,
        "The time between two full backups.",
        |c| value::write_duration(c.backup.interval),
        |c, t| put(&mut c.backup.interval, duration(t, secs(1)..=secs(366 * 86_400)))),
    option!("backup" "log_interval", "duration", "0s to 1h; 0s for no log archive", Text,
        "How often new log entries are archived. A lost cluster loses the writes of about this long.",
        |c| value::write_duration(c.backup.log_interval),
        |c, t| put(&mut c.backup.log_interval, duration(t, Duration::ZERO..=secs(3600)))),
    option!("backup" "verify_interval", "duration", "0s to 366d; 0s for never", Text,
        "How often the leader restores the newest backup as a test. That needs disk space for a second copy of the data.",
        |c| value::write_duration(c.backup.verify_interval),
        |c, t| put(&mut c.backup.verify_interval, duration(t, Duration::ZERO..=secs(366 * 86_400)))),
    option!("backup" "retention", "duration", "0s to 3660d", Text,
        "How far back a restore can go. Backups and log that are not needed for that are deleted.",
        |c| value::write_duration(c.backup.retention),
        |c, t| put(&mut c.backup.retention, duration(t, Duration::ZERO..=secs(3660 * 86_400)))),
    option!("backup" "min_backups", "number", "1 to 10000", Bare,
        "The number of newest backups that are kept whatever their age.",
        |c| c.backup.min_backups.to_string(),
        |c, t| put(&mut c.backup.min_backups, value::number(t, 1..=10_000).map(|n| n as usize))),
    option!("backup" "max_log_bytes", "size", "0 to 1024GiB", Text,
        "The extra disk space for log entries that are not archived yet. Beyond it they are purged, and the archive has a gap.",
        |c| value::write_size(c.backup.max_log_bytes),
        |c, t| put(&mut c.backup.max_log_bytes, value::size(t, 0..=1024 * GIB))),
    option!("backup" "passphrase_file", "path", "empty for no encryption", Text,
        "The file with the passphrase that encrypts the backups and the log.",
        |c| c.backup.passphrase_file.as_ref().map(|p| p.display().to_string()).unwrap_or_default(),
        |c, t| put(&mut c.backup.passphrase_file, Ok((!t.is_empty()).then(|| PathBuf::from(t))))),
    option!("backup" "s3_endpoint", "URL", "https://HOST[:PORT] or http://HOST[:PORT]; empty for Amazon S3", Text,
        "The server of an S3-compatible store.",
        |c| c.backup.s3_endpoint.clone(),
        |c, t| put(&mut c.backup.s3_endpoint, Ok(t.to_owned()))),
    option!("backup" "s3_region", "text", "any region", Text,
        "The region of the bucket.",
        |c| c.backup.s3_region.clone(),
        |c, t| put(&mut c.backup.s3_region, non_empty(t))),
    ConfigOption {
        secret: true,
        ..option!("backup" "s3_access_key_id", "text", "empty for the variable AWS_ACCESS_KEY_ID", Text,
        "The id of the access key.",
        |c| c.backup.s3_access_key_id.clone(),
        |c, t| put(&mut c.backup.s3_access_key_id, Ok(t.to_owned())))
    },
    secret_file!("backup" "s3_access_key_id_file"),
    ConfigOption {
        secret: true,
        ..option!("backup" "s3_secret_access_key", "text", "empty for the variable AWS_SECRET_ACCESS_KEY", Text,
        "The secret of the access key.",
        |c| c.backup.s3_secret_access_key.clone(),
        |c, t| put(&mut c.backup.s3_secret_access_key, Ok(t.to_owned())))
    },
    secret_file!("backup" "s3_secret_access_key_file"),
    option!("backup" "s3_instance_credentials", "boolean", "true or false", Bare,
        "Whether the role of the pod, container or machine is used instead of an access key. That may contact the cloud's metadata service.",
        |c| c.backup.s3_instance_credentials.to_string(),
        |c, t| put(&mut c.backup.s3_instance_credentials, value::boolean(t))),
    option!("backup" "s3_virtual_hosted", "boolean", "true or false", Bare,
        "Whether the bucket is put in front of the endpoint's host name, instead of into the path.",
        |c| c.backup.s3_virtual_hosted.to_string(),
        |c, t| put(&mut c.backup.s3_virtual_hosted, value::boolean(t))),
    option!("backup" "s3_single_deletes", "boolean", "true or false", Bare,
        "Whether objects are deleted one by one, for providers without DeleteObjects.",
        |c| c.backup.s3_single_deletes.to_string(),
        |c, t| put(&mut c.backup.s3_single_deletes, value::boolean(t))),
];
