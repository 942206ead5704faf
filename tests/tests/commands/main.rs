//! Command semantics, most of them compared with a real Redis.

mod blocking;
mod busy;
mod command_table;
mod cursors;
mod data_limit;
mod databases;
mod deadlines;
mod differential;
mod exact;
mod expiry;
mod field_deadlines;
mod introspection;
mod migrate;
mod mixed_pipelines;
mod notifications;
mod once;
mod one_server;
mod parameters;
mod pipeline_commits;
mod public_surface;
mod pubsub;
mod scripts;
mod tracking;
mod transactions;
mod values;
mod watch;
