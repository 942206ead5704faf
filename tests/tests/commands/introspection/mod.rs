//! Introspection commands: their formats match Redis, and their values are accurate.

mod beside_redis;
mod cluster;
mod monitors;
mod truth;

use tests::raw::Client;

/// A number in INFO.
fn number(client: &mut Client, name: &str) -> u64 {
    client.info(name).parse().unwrap()
}

/// A field of a command's `cmdstat_` line, such as `calls`.
fn of_command(client: &mut Client, command: &str, field: &str) -> u64 {
    let line = client.info(&format!("cmdstat_{command}"));
    let found = line.split(',').find_map(|part| part.strip_prefix(field)?.strip_prefix('='));
    found.unwrap_or_else(|| panic!("{command} has no {field}: {line}")).parse().unwrap()
}
