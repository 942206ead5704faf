//! Shards: the gate and moves on every storage, and whole clusters of real nodes.

mod clients;
mod copies;
mod fixture;
mod gate;
mod libraries;
mod moves;
mod nodes;
mod operator;
mod random_moves;
mod restore;
mod shards;
mod walkthrough;
