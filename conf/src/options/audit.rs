//! The options of `[audit]`.

use std::path::PathBuf;

use super::{ConfigOption, Form, GIB, Section, put};
use crate::value;

pub(super) static SECTION: Section = Section {
    name: "audit",
    summary: "The audit log of logins, refusals and administrative changes. See docs/secrets.md.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    option!("audit" "file", "path", "empty for none", Text,
        "The file that lines of the audit log are appended to, as JSON.",
        |c| c.audit.file.as_ref().map(|p| p.display().to_string()).unwrap_or_default(),
        |c, t| put(&mut c.audit.file, Ok((!t.is_empty()).then(|| PathBuf::from(t))))),
    option!("audit" "fsync", "boolean", "true or false", Bare,
        "Whether the reply to a change waits until its audit lines are on disk. If they cannot be written, it is sent after 2 s.",
        |c| c.audit.fsync.to_string(),
        |c, t| put(&mut c.audit.fsync, value::boolean(t))),
    option!("audit" "max_file_bytes", "size", "0 to 1024GiB; 0 for no limit", Text,
        "The size at which the audit log is rotated to FILE.1.",
        |c| value::write_size(c.audit.max_file_bytes),
        |c, t| put(&mut c.audit.max_file_bytes, value::size(t, 0..=1024 * GIB))),
    option!("audit" "max_files", "number", "1 to 1000", Bare,
        "The maximum number of audit log files, including the current one. The oldest is deleted first.",
        |c| c.audit.max_files.to_string(),
        |c, t| put(&mut c.audit.max_files, value::number(t, 1..=1000).map(|n| n as u32))),
];
