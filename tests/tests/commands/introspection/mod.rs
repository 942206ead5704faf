//! Introspection commands: their formats match Redis, and their values are accurate.

mod beside_redis;
mod cluster;
mod monitors;
mod truth;

use tests::raw::Client;

/// The value of an `INFO` field.
fn info(client: &mut Client, name: &str) -> String {
    let info = client.ask("INFO everything");
    let found = info.split("\\r\\n").find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    found.unwrap_or_else(|| panic!("INFO has no {name}: {info}")).to_owned()
}

/// A number in INFO.
fn number(client: &mut Client, name: &str) -> u64 {
    info(client, name).parse().unwrap()
}

/// A field of a command's `cmdstat_` line, such as `calls`.
fn of_command(client: &mut Client, command: &str, field: &str) -> u64 {
    let line = info(client, &format!("cmdstat_{command}"));
    let found = line.split(',').find_map(|part| part.strip_prefix(field)?.strip_prefix('='));
    found.unwrap_or_else(|| panic!("{command} has no {field}: {line}")).parse().unwrap()
}
