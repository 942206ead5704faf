//! The fields of `INFO replication` for the servers that the cluster follows. The role stays `master`, because Sentinel
//! clients connect to no other.

use adapter::command::follow::{self, Link, Phase, Source, State};

use super::lines;
use crate::shared::Shared;

pub(super) async fn state(shared: &Shared) -> Option<State> {
    follow::read(shared.handle.adapter()).await.ok().flatten()
}

/// Whether a full synchronization or an import keeps clients from reading.
pub(super) async fn is_loading(shared: &Shared) -> bool {
    state(shared).await.is_some_and(|state| state.is_partial)
        || follow::is_importing(shared.handle.adapter()).await
}

/// The link to the first source, under the names that a Redis replica uses.
pub(super) fn write_link(State { sources, is_partial, .. }: &State, text: &mut String) {
    if let Some(first) = sources.first() {
        let is_up = !is_partial && sources.iter().all(|source| source.link == Link::Up);
        lines(
            text,
            &[
                ("master_host", &first.host),
                ("master_port", &first.port),
                ("master_link_status", &if is_up { "up" } else { "down" }),
                ("master_sync_in_progress", &u8::from(*is_partial)),
                ("slave_repl_offset", &first.offset().unwrap_or(0)),
                ("slave_read_only", &1),
            ],
        );
    }
}

pub(super) fn write(sources: &[Source], text: &mut String) {
    lines(text, &[("sources", &sources.len())]);
    for (index, source) in sources.iter().enumerate() {
        let Source { host, port, replication_id, .. } = source;
        let (state, offset) = (state_name(source), source.offset().unwrap_or(0));
        let fields = format!("host={host},port={port},state={state},replid={replication_id},offset={offset}");
        lines(text, &[(&format!("source{index}"), &fields)]);
        if let Link::Down(reason) | Link::Stopped(reason) = &source.link {
            lines(text, &[(&format!("source{index}_error"), reason)]);
        }
    }
}

fn state_name(source: &Source) -> &'static str {
    match (&source.link, source.phase) {
        (Link::Connecting, _) => "connecting",
        (Link::Down(_), _) => "down",
        (Link::Stopped(_), _) => "stopped",
        (Link::Up, Phase::Streaming) => "streaming",
        (Link::Up, _) => "loading",
    }
}
