//! The options of `[source]`.

use std::path::PathBuf;

use super::{ConfigOption, Form, GIB, Section, password, put};
use crate::value;

pub(super) static SECTION: Section = Section {
    name: "source",
    summary: "The connection to the server that REPLICAOF follows. See docs/from-redis.md.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    live!("source" "user", "text", "empty for default", Text,
        "The user at the source (Redis's masteruser). The node that receives REPLICAOF passes it to the cluster.",
        |c| c.source.user.clone(),
        |c, t| put(&mut c.source.user, Ok(t.to_owned()))),
    ConfigOption {
        secret: true,
        ..live!("source" "password", "text", "empty for none", Text,
        "The password at the source (Redis's masterauth). The node that receives REPLICAOF passes it to the cluster.",
        |c| c.source.password.clone(),
        |c, t| put(&mut c.source.password, password(t)))
    },
    secret_file!("source" "password_file"),
    live!("source" "tls", "boolean", "true or false", Bare,
        "Whether the source is reached by TLS (Redis's tls-replication). The node that receives REPLICAOF passes it to the cluster.",
        |c| c.source.tls.to_string(),
        |c, t| put(&mut c.source.tls, value::boolean(t))),
    live!("source" "ca_file", "path", "empty for tls.ca_file", Text,
        "The CAs that verify the source's certificate, in PEM. Each node uses its own while it is the leader.",
        |c| c.source.ca_file.display().to_string(),
        |c, t| put(&mut c.source.ca_file, Ok(PathBuf::from(t)))),
    live!("source" "cert_file", "path", "empty for tls.cert_file, if there is one", Text,
        "The client certificate that this node presents to the source, in PEM.",
        |c| c.source.cert_file.display().to_string(),
        |c, t| put(&mut c.source.cert_file, Ok(PathBuf::from(t)))),
    live!("source" "key_file", "path", "required with source.cert_file", Text,
        "The private key of that certificate, in PEM.",
        |c| c.source.key_file.display().to_string(),
        |c, t| put(&mut c.source.key_file, Ok(PathBuf::from(t)))),
    live!("source" "buffer_bytes", "size", "0 to 1024GiB", Text,
        "The disk space on the leader for data that is received and not yet applied; at most a quarter of the free space is used.",
        |c| value::write_size(c.source.buffer_bytes),
        |c, t| put(&mut c.source.buffer_bytes, value::size(t, 0..=1024 * GIB))),
];
