//! ACL users and their permissions.

mod beside_redis;
mod matrix;
mod nodes;
