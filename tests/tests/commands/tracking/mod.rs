//! Client-side caching: compared with a real Redis, across nodes, and under concurrent writes.

mod beside_redis;
mod moments;
mod nodes;
mod pause;
