//! Shards: the gate and moves on every storage, and both on real nodes.

mod fixture;
mod gate;
mod moves;
mod nodes;
mod random_moves;
