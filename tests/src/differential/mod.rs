//! Support for differential tests, which run the same commands on a real Redis and on this project's storages.
//!
//! | module | purpose |
//! |---|---|
//! | [`grammar`] | command syntax and random call generation |
//! | [`words`] | valid and invalid keys, values and numbers |
//! | [`resp`] | lossless RESP2 and RESP3 frames |
//! | [`server`] | a `redis-server` process |
//! | [`storage`] | a synchronous command interface to an adapter |
//! | [`compare`] | the rules for comparing replies |
//! | [`content`] | the contents of a database |
//! | [`template`] | a notation for large calls |
//! | [`mirror`] | a client that sends the same pipelines to a node and to Redis |

pub mod compare;
pub mod content;
pub mod grammar;
pub mod mirror;
pub mod resp;
pub mod server;
pub mod storage;
pub mod template;
pub mod words;

/// A call: the command's name and its arguments.
pub type Call = Vec<Vec<u8>>;

/// Builds a call from byte slices.
pub fn call(args: &[&[u8]]) -> Call {
    args.iter().map(|arg| arg.to_vec()).collect()
}

/// Builds a call from space-separated arguments.
pub fn split(line: &str) -> Call {
    line.split(' ').map(Vec::from).collect()
}

/// The time of the wall clock, in Unix milliseconds.
pub fn now_ms() -> u64 {
    std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64
}

/// Formats a call for display, in syntax that `redis-cli` accepts.
pub fn show(call: &[Vec<u8>]) -> String {
    call.iter().map(|arg| format!("\"{}\"", arg.escape_ascii())).collect::<Vec<_>>().join(" ")
}
