//! What a node says of itself: in the forms of a real Redis, and true.

mod beside_redis;
mod cluster;
mod monitors;
mod truth;

use tests::raw::Client;

/// What INFO says under a name.
fn info(client: &mut Client, name: &str) -> String {
    let info = client.ask("INFO everything");
    let found = info.split("\\r\\n").find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    found.unwrap_or_else(|| panic!("INFO has no {name}: {info}")).to_owned()
}

/// A number in INFO.
fn number(client: &mut Client, name: &str) -> u64 {
    info(client, name).parse().unwrap()
}

/// A number in the line of a command: `calls`, `failed_calls`.
fn of_command(client: &mut Client, command: &str, field: &str) -> u64 {
    let line = info(client, &format!("cmdstat_{command}"));
    let found = line.split(',').find_map(|part| part.strip_prefix(field)?.strip_prefix('='));
    found.unwrap_or_else(|| panic!("{command} has no {field}: {line}")).parse().unwrap()
}
