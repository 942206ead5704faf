//! State that is shared with the task that applies batches, in a cluster or standalone.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`applying`] | whether the storage is busy with a long run |
//! | [`awaited`] | the batches whose replies this node needs |
//! | [`committed`] | the results of committed writes |
//! | [`parts`] | runs that the storage commits in several parts |
//! | [`checkpoint`] | the content between two runs, for backups and digests |
//! | [`active_expiry`] | the switch for background removal of expired keys |

pub mod active_expiry;
pub(crate) mod applying;
pub(crate) mod awaited;
pub mod checkpoint;
pub(crate) mod committed;
pub(crate) mod parts;
