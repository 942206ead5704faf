//! Turns the write primitives that commands call into [commands for stock replicas](adapter_api::effects).
//!
//! A replica replays results instead of commands, so scripts, randomness and time need no special care, and neither
//! does a command that the replica lacks. Apart from field deadlines and module types, only commands of Redis 7.0 are used.
//!
//! A replica keeps expired keys and fields until its primary deletes them. The storage reports these itself
//! ([`EventBuffer`](adapter_api::events::EventBuffer)), because no read shows them.

mod recorder;
mod streams;
mod vectors;

use adapter_api::keyspace::KeyspaceMut;
use recorder::Recorder;

/// Runs `work`, and records its changes if effects are being collected.
pub fn recorded<T>(keyspace: &mut dyn KeyspaceMut, work: impl FnOnce(&mut dyn KeyspaceMut) -> T) -> T {
    if keyspace.gathered().effects.is_none() {
        return work(keyspace);
    }
    let mut recorder = Recorder::new(keyspace);
    let result = work(&mut recorder);
    recorder.settle();
    result
}
