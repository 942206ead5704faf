//! Looks up the remote values of the keys that the [planner] names.

use adapter_api::Batch;
use adapter_api::batch::Commands;
use adapter_api::error::StorageError;
use adapter_api::keyspace::Kind;
use adapter_api::usage::Usage;
use adapter_commands::command::meter::disk;

use super::{MAX_BYTES, MAX_WINDOW};
use crate::embedded::db::names::name_of;
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::view::View;
use crate::embedded::offload::remote::{ContentId, RemoteValue};
use crate::kiwi::client::{SAFE_ARGS, SAFE_BYTES};
use crate::planner::{self, FIRST_WINDOW};

/// The first values of every key that the batches may name. A script that fails at a missing value reveals only one key
/// per attempt.
pub(crate) fn first_values(store: &Store, batches: &[Batch]) -> Result<Vec<RemoteValue>, StorageError> {
    let (databases, mut names) = (store.state().databases, Vec::new());
    for batch in batches {
        planner::visit_calls(batch.commands(), |call, _| {
            let keys = call.possible_keys().take(MAX_WINDOW as usize - names.len());
            names.extend(keys.map(|key| name_of(databases.id(call.database), key).to_vec()));
        });
    }
    names.sort_unstable();
    names.dedup();
    store.first_remote_values(&names, FIRST_WINDOW, MAX_BYTES)
}

/// The contents that the commands need whole, and that take more than one request to fetch. Such a command is proposed
/// as an upload, so that each node fetches the values before the command's turn in the log.
pub(crate) fn large_sources(store: &Store, commands: Commands<'_>) -> Vec<ContentId> {
    let mut sources = Vec::new();
    planner::visit_calls(commands, |call, limits| {
        let Some(key) = call.whole_key() else { return };
        let name = name_of(store.database_id(call.database), key);
        if let Ok(Some((content, len))) = store.content_of(&name)
            && len > if content.kind == Kind::String { SAFE_BYTES } else { SAFE_ARGS } as u64
            && !(call.spec.name == "copy" && exceeds_disk(store, &name, limits))
        {
            sources.push(content);
        }
    });
    sources
}

/// Whether a copy of the key is likely to be refused. Fetching its values would then only fill the disk.
fn exceeds_disk(store: &Store, name: &[u8], logged: Usage) -> bool {
    let read = View::pinned(store, store.now_ms(), |view| (view.record(name), disk::total(&view)));
    let (Ok(Some(record)), Ok(total)) = read else { return false };
    record.weight(name) > disk::limits_at(total, logged).disk
}

#[cfg(test)]
mod tests {
    use adapter_api::batch::CommandBuffer;

    use super::*;
    use crate::embedded::offload::value_ref::ValuePointer;
    use crate::embedded::tests::{around, commit, new_store, put_list};
    use crate::kiwi::fetcher::mock::put_remote_strings;
    use crate::planner::MAX_KEY;

    #[test]
    fn arguments_count_as_keys_up_to_the_length_limit() {
        let (_dir, store) = new_store();
        for key in around(MAX_KEY).map(|len| vec![1; len]) {
            put_remote_strings(&store, [&key], ValuePointer::of(b"v"));
            let mut commands = CommandBuffer::default();
            commands.push(&[b"GET", &key]);
            let batches = [Batch::new(0, 0, [&commands])];
            assert_eq!(first_values(&store, &batches).unwrap().len(), usize::from(key.len() <= MAX_KEY));
        }
    }

    #[test]
    fn a_source_is_prefetched_beyond_the_size_of_one_request() {
        let ((_dir, store), mut rename) = (new_store(), CommandBuffer::default());
        rename.push(&[b"RENAME", b"k", b"to"]);
        for len in around(SAFE_BYTES) {
            commit(&store, |txn| txn.put_string(b"k", &vec![0; len], None));
            assert_eq!(large_sources(&store, rename.commands()).len(), usize::from(len > SAFE_BYTES));
        }
        for count in around(SAFE_ARGS) {
            put_list(&store, count, 1);
            assert_eq!(large_sources(&store, rename.commands()).len(), usize::from(count > SAFE_ARGS));
        }
    }
}
