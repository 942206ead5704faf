//! Redis 7.4's Lua scripts, made deterministic and bounded.
//!
//! Every node of a cluster runs each script from the replicated log, and all must get the same bytes. So nothing
//! in here asks a clock, an address or the system's randomness, and limits are counted, never timed: instructions
//! of the virtual machine, work done by library functions, bytes of memory.
//!
//! Start with [`Interpreter`]: it runs a [`Script`] or a function of a [`Library`] against a [`Host`], which runs
//! the commands that the script calls. `sandbox` builds what a script sees; `prelude.lua` is the part of it that
//! calls back into scripts; `run` holds what is counted; `text`, `json`, `msgpack`, `pack` and `bits` are the
//! libraries, written anew so that their work is counted. `bytecode` inserts calls to `meters` around the
//! instructions whose time depends on their operands.
//!
//! A script runs in a warm state first, which is kept from script to script. There memory may grow by a small
//! constant only; past it the answer is [`Failed::NeedsRoom`], and the caller, who has undone the effects, runs
//! the script again in a fresh state, where the limit on memory is exact.

mod api;
mod args;
mod bits;
mod bytecode;
mod convert;
mod format;
mod host;
mod interpreter;
mod json;
mod library;
mod limits;
mod meters;
mod msgpack;
mod number;
mod pack;
mod pattern;
mod planted;
mod random;
mod reply;
mod run;
mod sandbox;
mod script;
mod tables;
mod text;

pub use api::Api;
pub use host::{Aborted, Host, LogLevel};
pub use interpreter::{Failed, Interpreter, Room};
pub use library::{Function, Library};
pub use limits::{Limit, Limits, Prices};
pub use reply::Reply;
pub use script::{Flags, Script};
