//! Tests against unmodified Redis, Valkey and Kvrocks servers.

mod bloom;
mod commands;

mod eviction;

mod export;

mod follow;

mod import;

mod json;
mod moves;
mod vector_sets;
