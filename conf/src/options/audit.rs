//! The options of `[audit]`.

use super::codec::{boolean, number, optional, path, size};
use super::{ConfigOption, Form, GIB, Section};

pub(super) static SECTION: Section = Section {
    name: "audit",
    summary: "The audit log of logins, refusals and administrative changes. See docs/secrets.md.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    option!(audit.file: optional(path()), "path", "empty for none", Text,
        "The file that lines of the audit log are appended to, as JSON."),
    option!(audit.fsync: boolean(), "boolean", "true or false", Bare,
        "Whether the reply to a change waits until its audit lines are on disk. If they cannot be written, it is sent after 2 s."),
    option!(audit.max_file_bytes: size(0..=1024 * GIB), "size", "0 to 1024GiB; 0 for no limit", Text,
        "The size at which the audit log is rotated to FILE.1."),
    option!(audit.max_files: number(1..=1000), "number", "1 to 1000", Bare,
        "The maximum number of audit log files, including the current one. The oldest is deleted first."),
];
