//! The options of `[backup]`.

use std::time::Duration;

use super::codec::{boolean, duration, number, optional, parsed, path, size, text};
use super::{ConfigOption, Form, GIB, Section, non_empty, secret, secs};

pub(super) static SECTION: Section = Section {
    name: "backup",
    summary: "Scheduled backups and the log archive; the same on all members. See docs/backup.md.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    option!(backup.destination: text(), "path or URL", "an existing directory, or s3://BUCKET/PREFIX; empty for no backups", Text,
        "Where the leader stores backups and the log. A directory should be shared by all members."),
    option!(backup.interval: duration(secs(1)..=secs(366 * 86_400)), "duration", "1s to 366d", Text,
        "The time between two full backups."),
    option!(backup.log_interval: duration(Duration::ZERO..=secs(3600)), "duration", "0s to 1h; 0s for no log archive", Text,
        "How often new log entries are archived. A lost cluster loses the writes of about this long."),
    option!(backup.verify_interval: duration(Duration::ZERO..=secs(366 * 86_400)), "duration", "0s to 366d; 0s for never", Text,
        "How often the leader restores the newest backup as a test. That needs disk space for a second copy of the data."),
    option!(backup.retention: duration(Duration::ZERO..=secs(3660 * 86_400)), "duration", "0s to 3660d", Text,
        "How far back a restore can go. Backups and log that are not needed for that are deleted."),
    option!(backup.min_backups: number(1..=10_000), "number", "1 to 10000", Bare,
        "The number of newest backups that are kept whatever their age."),
    option!(backup.max_log_bytes: size(0..=1024 * GIB), "size", "0 to 1024GiB", Text,
        "The extra disk space for log entries that are not archived yet. Beyond it they are purged, and the archive has a gap."),
    option!(backup.passphrase_file: optional(path()), "path", "empty for no encryption", Text,
        "The file with the passphrase that encrypts the backups and the log."),
    option!(backup.s3_endpoint: text(), "URL", "https://HOST[:PORT] or http://HOST[:PORT]; empty for Amazon S3", Text,
        "The server of an S3-compatible store."),
    option!(backup.s3_region: parsed(non_empty), "text", "any region", Text,
        "The region of the bucket."),
    secret(
        option!(backup.s3_access_key_id: text(), "text", "empty for the variable AWS_ACCESS_KEY_ID", Text,
        "The id of the access key."),
    ),
    secret_file!("backup" "s3_access_key_id_file"),
    secret(
        option!(backup.s3_secret_access_key: text(), "text", "empty for the variable AWS_SECRET_ACCESS_KEY", Text,
        "The secret of the access key."),
    ),
    secret_file!("backup" "s3_secret_access_key_file"),
    option!(backup.s3_instance_credentials: boolean(), "boolean", "true or false", Bare,
        "Whether the role of the pod, container or machine is used instead of an access key. That may contact the cloud's metadata service."),
    option!(backup.s3_virtual_hosted: boolean(), "boolean", "true or false", Bare,
        "Whether the bucket is put in front of the endpoint's host name, instead of into the path."),
    option!(backup.s3_single_deletes: boolean(), "boolean", "true or false", Bare,
        "Whether objects are deleted one by one, for providers without DeleteObjects."),
];
