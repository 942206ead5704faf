//! ACL: users and their rights.

mod beside_redis;
mod matrix;
mod nodes;
