//! What clients and applications see, with and without a leader change.

mod applications;
mod clients;
mod cluster_clients;
mod departures;
mod jobs;
mod matrix;
mod minority;
mod routing;
mod sentinel;
mod sharding;

/// A number of repetitions, which `make failover` raises through the environment.
fn rounds(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |rounds| rounds.parse().expect("a number of rounds"))
}
