//! What clients and applications see, with and without a leader change.

mod applications;
mod clients;
mod cluster_clients;
mod departures;
mod glide;
mod jobs;
mod matrix;
mod minority;
mod routing;
mod sentinel;
mod sites;
mod zones;
