//! The registry of client connections, and their memory usage.
//!
//! | Module | Contents |
//! |---|---|
//! | [`usage`] | one connection's memory usage |
//! | [`mailbox`] | queued push messages |
//! | [`output_limits`] | output buffer limits |
//! | [`client`] | a connection's shared state |
//! | [`replies`] | reservations for large replies, and the commands that wait for them |
//! | [`memory`] | total client memory and its limit |
//! | [`registry`] | all connections |
//! | [`pause`] | `CLIENT PAUSE` |
//!
//! Each module imports only those listed above it.

mod client;
mod mailbox;
mod memory;
mod output_limits;
pub(crate) mod pause;
mod registry;
mod replies;
mod usage;

pub(crate) use client::{Client, Directive, TrackingInfo};
pub(crate) use registry::Clients;
pub(crate) use usage::{LARGE, MemoryUsage};
