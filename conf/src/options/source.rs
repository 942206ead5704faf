//! The options of `[source]`.

use super::codec::{boolean, parsed, path, size, text};
use super::{ConfigOption, Form, GIB, Section, password, secret};

pub(super) static SECTION: Section = Section {
    name: "source",
    summary: "The connection to the server that REPLICAOF follows. See docs/from-redis.md.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    live!(source.user: text(), "text", "empty for default", Text,
        "The user at the source (Redis's masteruser). The node that receives REPLICAOF passes it to the cluster."),
    secret(live!(source.password: parsed(password), "text", "empty for none", Text,
        "The password at the source (Redis's masterauth). The node that receives REPLICAOF passes it to the cluster.")),
    secret_file!("source" "password_file"),
    live!(source.tls: boolean(), "boolean", "true or false", Bare,
        "Whether the source is reached by TLS (Redis's tls-replication). The node that receives REPLICAOF passes it to the cluster."),
    live!(source.ca_file: path(), "path", "empty for tls.ca_file", Text,
        "The CAs that verify the source's certificate, in PEM. Each node uses its own while it is the leader."),
    live!(source.cert_file: path(), "path", "empty for tls.cert_file, if there is one", Text,
        "The client certificate that this node presents to the source, in PEM."),
    live!(source.key_file: path(), "path", "required with source.cert_file", Text,
        "The private key of that certificate, in PEM."),
    live!(source.buffer_bytes: size(0..=1024 * GIB), "size", "0 to 1024GiB", Text,
        "The disk space on the leader for data that is received and not yet applied; at most a quarter of the free space is used."),
];
