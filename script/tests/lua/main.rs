//! The Lua runtime.

mod behaviour;
mod determinism;
mod differential;
mod runaways;
mod support;
