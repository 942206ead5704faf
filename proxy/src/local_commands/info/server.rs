//! The `server`, `clients`, `replication` and `cpu` sections of `INFO`.

use adapter::clock::unix_time;
use nix::sys::resource::{Usage, UsageWho, getrusage};
use nix::sys::time::TimeVal;

use super::lines;
use super::sources;
use crate::local_commands::diagnostics::role;
use crate::local_commands::handshake::REDIS_VERSION;
use crate::local_commands::sentinel::RedisRole;
use crate::shared::Shared;

/// The mask of Redis's LRU clock, which counts seconds in 24 bits.
const LRU_CLOCK: u64 = (1 << 24) - 1;

pub(super) fn server(shared: &Shared, mode: &str, text: &mut String) {
    let (uptime, now) = (shared.started.elapsed().as_secs(), unix_time());
    let config_file =
        shared.reloader.file().map(std::path::absolute).and_then(Result::ok).unwrap_or_default();
    let listen = shared.config.load().listen.resp;
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let os = format!("Linux {} {}", kernel.trim(), std::env::consts::ARCH);
    lines(
        text,
        &[
            ("redis_version", &REDIS_VERSION),
            ("redis_git_sha1", &"00000000"),
            ("redis_git_dirty", &0),
            ("redis_build_id", &0),
            ("redis_mode", &mode),
            ("raft_proxy_version", &env!("CARGO_PKG_VERSION")),
            ("os", &os),
            ("arch_bits", &usize::BITS),
            ("monotonic_clock", &"POSIX clock_gettime"),
            ("multiplexing_api", &"epoll"),
            ("process_id", &std::process::id()),
            ("process_supervised", &"no"),
            ("run_id", &shared.run_id),
            ("tcp_port", &listen.port()),
            ("server_time_usec", &now.as_micros()),
            ("uptime_in_seconds", &uptime),
            ("uptime_in_days", &(uptime / 86_400)),
            ("hz", &10),
            ("configured_hz", &10),
            ("lru_clock", &(now.as_secs() & LRU_CLOCK)),
            ("executable", &std::env::current_exe().unwrap_or_default().display()),
            ("config_file", &config_file.display()),
            ("io_threads_active", &0),
            ("listener0", &format!("name=tcp,bind={},port={}", listen.ip(), listen.port())),
        ],
    );
    for (port, expiry) in tls::expiries() {
        lines(text, &[(&format!("tls_{port}_certificate_expiry"), &expiry)]);
    }
}

pub(super) fn clients(shared: &Shared, text: &mut String) {
    let (input, output) = shared.clients.largest_buffers();
    lines(
        text,
        &[
            ("connected_clients", &shared.clients.len()),
            ("cluster_connections", &0),
            ("maxclients", &shared.config.load().limits.max_clients),
            ("client_recent_max_input_buffer", &input),
            ("client_recent_max_output_buffer", &output),
            ("blocked_clients", &(shared.blocked.len() + shared.pause.waiting())),
            ("tracking_clients", &shared.tracking.totals().clients),
            ("pubsub_clients", &shared.clients.subscribers()),
            ("watching_clients", &shared.clients.watching()),
            ("clients_in_timeout_table", &shared.blocked.with_timeout()),
            ("total_blocking_keys", &shared.blocked.keys()),
            ("total_blocking_keys_on_nokey", &shared.blocked.keys_of_groups()),
        ],
    );
}

/// The offset is the applied index, and the backlog fields describe the Raft log.
pub(super) async fn replication(shared: &Shared, text: &mut String) {
    let status = shared.handle.status();
    let kept = status.last_log.saturating_sub(status.purged);
    let (role, followed) = (RedisRole::of(shared), sources::state(shared).await);
    lines(text, &[("role", &if matches!(role, RedisRole::Master(_)) { "master" } else { "slave" })]);
    let members = shared.handle.health_view().members;
    let silence = |id| {
        members.iter().find(|member| member.id == id)?.heard_ms.map(|millis| (millis / 1000).cast_signed())
    };
    match (&role, &followed) {
        (RedisRole::Replica(None), _) => {
            // The link has been down since this node last heard a majority.
            let voters = members.iter().filter(|member| member.voter);
            let mut silences: Vec<_> = voters
                .clone()
                .filter_map(|it| if it.id == status.id { Some(0) } else { silence(it.id) })
                .collect();
            silences.sort_unstable();
            link_to_leader(("?", 0), "down", -1, &status, text);
            lines(
                text,
                &[("master_link_down_since_seconds", silences.get(voters.count() / 2).unwrap_or(&-1))],
            );
        }
        (_, Some(followed)) => sources::write_link(followed, text),
        (RedisRole::Replica(Some(leader)), None) => {
            link_to_leader(
                (&leader.host, leader.port),
                "up",
                status.leader.and_then(silence).unwrap_or(0),
                &status,
                text,
            );
        }
        (RedisRole::Master(_), None) => {}
    }
    let replicas = if let RedisRole::Master(replicas) = role { replicas } else { Vec::new() };
    lines(text, &[("connected_slaves", &replicas.len())]);
    for (index, node) in replicas.iter().enumerate() {
        let line = format!(
            "ip={},port={},state=online,offset={},lag={}",
            node.place.host,
            node.place.port,
            node.applied,
            silence(node.id).unwrap_or(0)
        );
        lines(text, &[(&format!("slave{index}"), &line)]);
    }
    lines(
        text,
        &[
            ("master_failover_state", &"no-failover"),
            ("master_replid", &role::replication_id(shared)),
            ("master_replid2", &"0000000000000000000000000000000000000000"),
            ("master_repl_offset", &role::replication_offset(shared)),
            ("second_repl_offset", &-1),
            ("repl_backlog_active", &u8::from(shared.is_clustered())),
            ("repl_backlog_size", &kept),
            ("repl_backlog_first_byte_offset", &(status.purged + 1)),
            ("repl_backlog_histlen", &kept),
        ],
    );
    if let Some(followed) = followed {
        sources::write(&followed.sources, text);
    }
}

fn link_to_leader(
    (host, port): (&str, u16),
    state: &str,
    silence: i64,
    status: &raft::status::NodeStatus,
    text: &mut String,
) {
    lines(
        text,
        &[
            ("master_host", &host),
            ("master_port", &port),
            ("master_link_status", &state),
            ("master_last_io_seconds_ago", &silence),
            ("master_sync_in_progress", &0),
            ("slave_read_repl_offset", &status.last_log),
            ("slave_repl_offset", &status.applied),
            ("slave_priority", &100),
            ("slave_read_only", &0),
            ("replica_announced", &1),
        ],
    );
}

pub(super) fn cpu(text: &mut String) {
    let seconds = |time: TimeVal| format!("{}.{:06}", time.tv_sec(), time.tv_usec());
    for (who, suffix) in [(UsageWho::RUSAGE_SELF, ""), (UsageWho::RUSAGE_CHILDREN, "_children")] {
        let usage = getrusage(who);
        let time = |of: fn(&Usage) -> TimeVal| {
            usage.as_ref().map_or_else(|_| "0".to_owned(), |usage| seconds(of(usage)))
        };
        lines(
            text,
            &[
                (&format!("used_cpu_sys{suffix}"), &time(Usage::system_time)),
                (&format!("used_cpu_user{suffix}"), &time(Usage::user_time)),
            ],
        );
    }
}
