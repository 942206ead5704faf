//! The options of `[limits]`.

use std::time::Duration;

use super::codec::{choice, custom, duration, number, size};
use super::{ConfigOption, Form, GIB, KIB, MIB, Section, secs};
use crate::eviction::EvictionPolicy;
use crate::value;

pub(super) static SECTION: Section =
    Section { name: "limits", summary: "Resource limits.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    option!(limits.databases: number(1..=250), "number", "1 to 250", Bare,
        "The number of databases, numbered from 0; the same on every node. Lowering it keeps the data of databases that can no longer be selected."),
    option!(limits.command_memory: size(MIB..=1024 * GIB), "size", "1MiB to 1024GiB", Text,
        "The maximum memory for what one command, script or transaction reads, writes and returns. Large arguments do not count. A command that exceeds it is rolled back and returns an error. Every node needs about three times as much. The limit is logged with each write, so it may differ between nodes."),
    option!(limits.command_work: number(100_000..=1_000_000_000_000), "number", "100000 to 1000000000000", Bare,
        "The maximum work of one command, script or transaction, in steps of one element or 256 bytes. It is enforced like limits.command_memory."),
    option!(limits.script_instructions: number(1_000_000..=1_000_000_000), "number", "1000000 to 1000000000", Bare,
        "The maximum work of a script: Lua instructions, and library calls in the same unit of about 10 ns. A script that exceeds it is rolled back and returns an error. The limit is logged with each script, so it may differ between nodes."),
    option!(limits.script_memory: size(8 * MIB..=GIB), "size", "8MiB to 1GiB", Text,
        "The maximum memory of a script. It is enforced like limits.script_instructions."),
    live!(limits.max_clients: number(1..=u64::from(u32::MAX)), "number", "1 to 4294967295", Bare,
        "The maximum number of client connections, lowered to fit the open file limit (ulimit -n). A further client gets an error and is disconnected, unless it can replace a connection that has never sent a command, or it is a local administrator."),
    live!(limits.max_clients_per_address: number(0..=u64::from(u32::MAX)), "number", "0 to 4294967295; 0 for no limit", Bare,
        "The maximum number of client connections from one address (for IPv6, one /64). Local connections are not counted."),
    live!(limits.handshake_timeout: duration(Duration::ZERO..=secs(3600)), "duration", "0s to 1h; 0s for no limit", Text,
        "How long a new client may take to authenticate, if a password is set. A client that has sent no command within this time is disconnected when another needs its slot."),
    live!(limits.max_client_memory: custom(|text| value::memory(text, 1024 * GIB), |bound| value::write_memory(*bound)), "size or percent", "0 to 1024GiB, 0 for no limit; or 1% to 100%", Text,
        "The total memory for the requests, replies and fetched values of all clients (Redis's maxmemory-clients). Large reads wait until they fit. Above it, the largest clients are disconnected, except those with CLIENT NO-EVICT. A percentage refers to the memory available to the process."),
    live!(limits.tracking_table_max_keys: number(0..=i64::MAX as u64), "number", "0 to 2^63 - 1; 0 for no limit", Bare,
        "The maximum number of keys that this node tracks for CLIENT TRACKING (Redis's tracking-table-max-keys). At the limit, other keys are dropped and their readers receive an invalidation."),
    live!(limits.max_data_bytes: size(0..=GIB << 20), "size", "0 to 1048576GiB; 0 for no limit", Text,
        "The size limit of the data (Redis's maxmemory). Above it, keys are evicted or writes return OOM, as limits.eviction_policy says."),
    live!(limits.eviction_policy: choice(EvictionPolicy::ALL), "policy", "noeviction, allkeys-lru, allkeys-lfu, allkeys-random, volatile-lru, volatile-lfu, volatile-random or volatile-ttl", Text,
        "Which keys the leader evicts above limits.max_data_bytes (Redis's maxmemory-policy)."),
    // A value changes only the classes that it names.
    ConfigOption {
        section: "limits",
        key: "client_output",
        unit: "class hard soft seconds",
        range: "for normal, replica and pubsub, as Redis's client-output-buffer-limit",
        summary: "Output buffer limits. A client is disconnected at the hard limit, or after the given seconds at the soft limit; 0 for no limit. Subscribers are in the pubsub class.",
        form: Form::Text,
        secret: false,
        live: true,
        get: |config| config.limits.client_output.to_string(),
        set: |config, text| {
            let limits = config.limits.client_output.with(text);
            config.limits.client_output = limits.map_err(|_| "as in \"normal 0 0 0 pubsub 32mb 8mb 60\"")?;
            Ok(())
        },
    },
    live!(limits.max_bulk_bytes: size(KIB..=512 * MIB), "size", "1KiB to 512MiB", Text,
        "The maximum size of one argument (Redis's proto-max-bulk-len)."),
    live!(limits.max_args: number(16..=MIB), "number", "16 to 1048576", Bare,
        "The maximum number of arguments of one command."),
    live!(limits.query_buffer_bytes: size(64 * KIB..=4 * GIB), "size", "64KiB to 4GiB", Text,
        "The maximum unparsed input of one connection (Redis's client-query-buffer-limit)."),
    live!(limits.replica_backlog_bytes: size(0..=4 * GIB), "size", "0 to 4GiB", Text,
        "How many bytes of changes a Redis replica may miss, and still reconnect without a full copy. Each replica has its own backlog."),
    live!(limits.reply_buffer_bytes: size(64 * KIB..=4 * GIB), "size", "64KiB to 4GiB", Text,
        "The maximum unsent replies of one connection. At the limit, the node stops reading from the connection until the client has read them."),
    live!(limits.max_pipeline: number(1..=MIB), "number", "1 to 1048576", Bare,
        "The maximum number of commands of one connection that are processed at once."),
    live!(limits.max_inflight_bytes: size(MIB..=64 * GIB), "size", "1MiB to 64GiB", Text,
        "The maximum size of the writes in flight over all connections. Above it, writes get BUSY."),
    live!(limits.idle_timeout: duration(Duration::ZERO..=secs(i32::MAX as u64)), "duration", "0s to 2147483647s; 0s for never", Text,
        "A client connection that is idle this long is closed (Redis's timeout). A client that is reading a reply, however slowly, is not idle."),
];
