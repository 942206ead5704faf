//! Tests of the storage interface that need a storage.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod effect_hash;
mod events;
mod slices;
mod snapshot;
