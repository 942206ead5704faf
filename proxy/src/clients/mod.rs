//! The connections there are, and the memory that they hold.
//!
//! | module | what it says |
//! |---|---|
//! | [`usage`] | what one connection holds |
//! | [`mailbox`] | what others send to one |
//! | [`output_limits`] | how much one may leave unread |
//! | [`client`] | one connection, as others see it |
//! | [`memory`] | the sum over all connections, and the bound on it |
//! | [`registry`] | all connections |
//! | [`pause`] | `CLIENT PAUSE` |
//!
//! Each imports only what stands above it.

mod client;
mod mailbox;
mod memory;
mod output_limits;
pub(crate) mod pause;
mod registry;
mod usage;

pub use client::{Client, Directive, Shown, Tracks};
pub use memory::ClientMemory;
pub use registry::Clients;
pub use usage::{Holdings, LARGE, Usage};
