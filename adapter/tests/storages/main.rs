//! Tests of the storage interface that need a storage.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

mod effect_hash;
mod events;
mod meter;
mod slices;
mod snapshot;
