//! Large keys that a command moves or copies.
//!
//! Such a command needs every value of its key in the index. It is proposed as an upload, so that each node fetches
//! the values before the command's turn in the log, while other writes are applied.

use adapter_api::batch::Commands;
use adapter_api::keyspace::Kind;
use adapter_api::usage::Usage;
use adapter_commands::command::long;
use adapter_commands::command::meter::disk;

use super::client::{SAFE_ARGS, SAFE_BYTES};
use crate::embedded::db::names::name_of;
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::view::View;
use crate::embedded::offload::remote::ContentId;

/// These need all values of their first key.
const COMMANDS: [&str; 4] = ["copy", "move", "rename", "renamenx"];

/// The contents that the commands need whole, and that take more than one request to fetch.
pub(super) fn large_sources(store: &Store, mut commands: Commands<'_>) -> Vec<ContentId> {
    let (mut args, mut sources) = (Vec::new(), Vec::new());
    // A malformed command or record is reported when the command is applied.
    while let Ok(true) = commands.next_into(&mut args) {
        let Some([command, key, ..]) = long::innermost(&args) else { continue };
        if !COMMANDS.iter().any(|name| command.eq_ignore_ascii_case(name.as_bytes())) {
            continue;
        }
        let name = name_of(store.state().databases.id(commands.database().unwrap_or(0)), key);
        if let Ok(Some((content, len))) = store.content_of(&name)
            && len > if content.kind == Kind::String { SAFE_BYTES } else { SAFE_ARGS } as u64
            && !(command.eq_ignore_ascii_case(b"copy") && exceeds_disk(store, &name, commands.limits()))
        {
            sources.push(content);
        }
    }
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
    use crate::embedded::tests::{around, commit, new_store, put_list};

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
