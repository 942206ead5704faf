//! An [`Adapter`](adapter_api::Adapter) on an unchanged Kiwi.
//!
//! Kiwi takes about 11 ms per request, has no transactions, and gets some replies wrong (see `docs/kiwi.md`). So it is
//! used for what it is good at, storing values. A RocksDB of our own beside it, the *index*, decides everything else:
//! the names, types, lengths, deadlines and order of all data, and the log position. Values are applied to the index
//! first, flushed to Kiwi asynchronously, and then replaced in the index by *value pointers*. A pointer holds the length
//! and the hash of its value, so a stale or wrong value is detected. See [`offload`](crate::embedded::offload) for the
//! index's half of this.
//!
//! | module | contents |
//! |---|---|
//! | [`adapter`] | the adapter: applying and reading over the index, fetching missing values |
//! | [`read_context`], [`value_cache`] | the remote values available to a command, and the cache behind them |
//! | [`fetcher`], [`queries`] | batched fetching |
//! | [`read_ahead`] | fetching values that are likely to be needed |
//! | [`list_locks`] | keeping fetches away from lists that a flush shifts |
//! | [`write_behind`] | the write-behind worker: flushing changes to Kiwi in batches |
//! | [`snapshot_gate`], [`snapshot_values`] | snapshots: the scans in progress, and their values |
//! | [`compatibility`] | what this Kiwi can do, checked on every connect |
//! | [`instances`] | Kiwi's RocksDB instances |
//! | [`ownership`], [`lineage`] | ownership and fencing markers: whose data Kiwi holds, and how much of it |
//! | [`import`] | importing the data of a Kiwi that no node owns yet |
//! | [`direct_clients`] | finding the clients that use Kiwi without the sidecar |
//! | [`client`] | the connection pool, requests, size limits |
//! | [`connection_state`], [`progress`] | the state of the connection, and the progress of long operations |

mod adapter;
mod client;
mod compatibility;
mod connection_state;
mod direct_clients;
mod fetcher;
mod import;
mod instances;
mod lineage;
mod list_locks;
mod ownership;
mod progress;
mod queries;
mod read_ahead;
mod read_context;
mod snapshot_gate;
mod snapshot_values;
mod value_cache;
mod write_behind;

pub use adapter::KiwiAdapter;
pub(crate) use fetcher::Fetcher;
