//! Redis 7.4's Lua scripts, made deterministic and bounded.
//!
//! Every node runs each script from the replicated log, and all must produce the same bytes. So nothing here depends on
//! a clock, a memory address or system randomness, and limits are counted rather than timed: VM instructions, work done
//! by library functions, and bytes of memory.
//!
//! Start with [`Interpreter`]: it runs a [`Script`] or a function of a [`Library`] against a [`Host`], which executes
//! the script's commands. `sandbox` builds the script's environment, and `prelude.lua` is the part of it that calls
//! back into scripts. `run` does the accounting. `text`, `json`, `msgpack`, `pack` and `bits` reimplement the libraries
//! so that their work is metered. Three headers change Lua itself: `deterministic.h` removes the dependence on
//! addresses, `vm_meter.h` counts the work whose time depends on its operands, and `interning.h` prevents collisions in
//! the string table, with the hashes of `string_hash.h`. `legacy`, `meters` and `bytecode::instrument` keep the counts of
//! old log entries.
//!
//! A script first runs in a warm Lua state, which is reused across scripts and allows only a little memory growth.
//! Beyond that, the run fails with [`Failed::NeedsRoom`]. The caller then rolls back its effects and runs it again in a
//! fresh state, where the memory limit is exact.

mod api;
mod args;
mod bits;
mod bytecode;
mod convert;
mod errors;
mod fault_injection;
mod format;
mod host;
mod interpreter;
mod json;
mod legacy;
mod library;
mod limits;
mod meters;
mod msgpack;
mod number;
mod pack;
mod pattern;
mod prices;
mod random;
mod run;
mod sandbox;
mod script;
mod tables;
mod text;
#[cfg(test)]
mod thresholds;
mod vm_meter;

pub use adapter_api::Reply;
pub use api::Api;
pub use host::{Aborted, Host, LogLevel};
pub use interpreter::{Failed, Interpreter, StateKind};
pub use library::{Function, Library};
pub use limits::{CostModel, Limit, Limits};
pub use script::{Flags, Script};
