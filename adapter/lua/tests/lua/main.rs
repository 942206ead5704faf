//! The Lua runtime.

mod behaviour;
mod crafted;
mod determinism;
mod differential;
mod heavy;
mod long_strings;
mod old_prices;
mod runaways;
mod support;
