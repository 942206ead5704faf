//! The options of `[storage]`.

use super::codec::{boolean, custom, duration, number, one_of, parsed, size, text};
use super::{ConfigOption, Form, GIB, MIB, Section, millis, secret, secs};
use crate::value;

pub(super) static SECTION: Section =
    Section { name: "storage", summary: "The storage that commands are applied to.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    option!(storage.kind: custom(|text| one_of(text, &crate::plugin::kinds()), |kind| kind.name().to_owned()), "embedded | kiwi | memory", "one of the three", Text,
        "The storage: RocksDB inside the proxy, a Kiwi server, or memory only (for tests: the data is rebuilt from the log after a restart)."),
    option!(storage.block_cache_bytes: size(MIB..=1024 * GIB), "size", "1MiB to 1024GiB", Text,
        "The block cache of the embedded engine, or of the index for Kiwi."),
    option!(storage.record_cache_bytes: size(MIB..=64 * GIB), "size", "1MiB to 64GiB", Text,
        "Memory of the embedded engine, or of the index for Kiwi, for recently used keys, short strings and elements of collections, and for buffered writes."),
    option!(storage.write_buffer_bytes: size(MIB..=64 * GIB), "size", "1MiB to 64GiB", Text,
        "Memory for unflushed writes of the embedded engine, or of the index for Kiwi."),
    option!(storage.address: parsed(value::host_port), "host:port", "a host name or an IP address, and a port", Text,
        "The address of this node's Kiwi. Nothing else may use that Kiwi."),
    option!(storage.username: text(), "text", "empty for the default user", Text,
        "The user name for Kiwi."),
    secret(option!(storage.password: text(), "text", "empty for none", Text,
        "The password for Kiwi.")),
    secret_file!("storage" "password_file"),
    option!(storage.connections: number(1..=900), "number", "1 to 900", Bare,
        "The number of connections to Kiwi. Kiwi is fastest with 100 requests in flight, and accepts 1000 connections in total."),
    option!(storage.timeout: duration(millis(100)..=secs(600)), "duration", "100ms to 10m", Text,
        "The timeout for one reply from Kiwi. Kiwi itself abandons a request after 30 s."),
    option!(storage.settle_time: duration(millis(0)..=secs(3600)), "duration", "0ms to 1h", Text,
        "How long Kiwi may still execute a request whose reply was lost, unless it has restarted. Nothing new is written to it during this time."),
    option!(storage.hurry: boolean(), "boolean", "true or false", Bare,
        "Pads reads from Kiwi to 100 concurrent requests, so that Kiwi does not wait 10 ms for more. This lowers latency and uses more CPU."),
    option!(storage.keep_values: size(0..=MIB), "size", "0 to 1MiB", Text,
        "Values up to this size are also kept in the index, so that reading them needs no request to Kiwi."),
    option!(storage.cache_size: size(0..=1024 * GIB), "size", "0 to 1024GiB", Text,
        "The cache for values recently read from or written to Kiwi; 0 disables it."),
    option!(storage.max_open_files: number(32..=MIB), "number", "32 to 1048576", Bare,
        "The maximum number of open files of the embedded engine, or of the index for Kiwi. It is lowered to fit the open file limit (ulimit -n)."),
];
