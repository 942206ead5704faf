//! `raft-proxy` with one more storage: `storage.kind = "redb"`.

fn main() -> Result<(), adapter::NameError> {
    adapter::register::<custom_storage::Redb>()?;
    raft_proxy::cli::run_and_exit()
}
