//! Client-side caching: beside a real Redis, on several nodes, and under everything at once.

mod beside_redis;
mod moments;
mod nodes;
mod pause;
