//! A keyspace and an [`Adapter`](adapter_api::Adapter) in memory, for simulation, models and tests.
//!
//! It shares nothing with the embedded engine on purpose: where the two agree, neither copied the other's
//! mistake. It favours plainness over speed, and keeps nothing across a restart.

mod adapter;
mod content;
mod keyspace;
mod savepoint;
mod write;

#[cfg(test)]
mod tests;

pub use adapter::MemoryAdapter;
pub use keyspace::MemoryKeyspace;
