//! Tests against unmodified Redis 7, Redis 8 and Valkey 9 servers.

mod bloom;
mod commands;

mod eviction;

mod export;

mod follow;

mod import;

mod json;
mod vector_sets;
