//! The commands and options of Redis 7.4, Redis 8 and Valkey 9.

mod calls;
mod cjson;
mod clients;
mod random;
mod replication;
mod surface;
mod versions;

use tests::differential::Call;
use tests::differential::resp::Frame;
use tests::raw::Client;

fn words(line: &str) -> Call {
    line.split_whitespace().map(|word| word.as_bytes().to_vec()).collect()
}

fn send(client: &mut Client, call: &Call) -> Frame {
    client.call(&call.iter().map(Vec::as_slice).collect::<Vec<_>>())
}
