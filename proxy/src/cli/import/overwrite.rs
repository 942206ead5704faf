//! Replaces keys in a cluster that is in use. Each key is replaced by one transaction, so it is never missing or incomplete.

use adapter::command;
use bytes::Bytes;

use super::super::failure::Failure;
use super::source::{Record, Source, borrowed};
use super::survey::describe;

/// The least that an argument takes in a transaction beyond its bytes.
const ARGUMENT_BYTES: u64 = 4;

/// Receives a database, and commands for one transaction.
type Replace<'r> = dyn FnMut(u8, &[Vec<Bytes>]) -> Result<(), Failure> + 'r;

/// Passes on the commands that replace each key. They may have `max_bytes`.
pub(super) fn read(
    source: &Source,
    label: &'static str,
    max_bytes: u64,
    replace: &mut Replace<'_>,
) -> Result<(), Failure> {
    let mut key = Key::default();
    source.read(label, &mut |Record { database, args, .. }| key.push(database, args, max_bytes, replace))?;
    key.end(replace)
}

/// The key that is being read. Its commands are consecutive.
#[derive(Default)]
struct Key {
    database: u8,
    /// The first one is a `DEL`.
    commands: Vec<Vec<Bytes>>,
    bytes: u64,
}

impl Key {
    fn push(
        &mut self,
        database: u8,
        args: Vec<Bytes>,
        max_bytes: u64,
        replace: &mut Replace<'_>,
    ) -> Result<(), Failure> {
        let at =
            command::resolve(&borrowed(&args)).ok().and_then(|spec| spec.key_indices(&borrowed(&args)).pop());
        // Libraries and scripts stay as they are.
        let Some(name) = at.map(|at| &args[at]) else { return Ok(()) };
        if self.commands.first().is_none_or(|first| (self.database, &first[1]) != (database, name)) {
            self.end(replace)?;
            (self.database, self.commands) = (database, vec![vec!["DEL".into(), name.clone()]]);
        }
        self.bytes += args.iter().map(|arg| ARGUMENT_BYTES + arg.len() as u64).sum::<u64>();
        if self.bytes > max_bytes {
            let command = describe(&borrowed(&args));
            return Err(Failure::Failed(format!(
                "{command}: the key does not fit into one transaction; raise limits.query_buffer_bytes"
            )));
        }
        self.commands.push(args);
        Ok(())
    }

    /// The reader ends with a `DEL` if it skips a key after all. The old one then stays.
    fn end(&mut self, replace: &mut Replace<'_>) -> Result<(), Failure> {
        let Self { database, commands, .. } = std::mem::take(self);
        if commands.last().is_some_and(|last| last[0] != "DEL") {
            replace(database, &commands)
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skipped_key_keeps_its_old_value_although_another_database_has_the_same_name() {
        let (mut key, mut sent) = (Key::default(), Vec::new());
        let replace = &mut |database, commands: &[Vec<Bytes>]| {
            sent.extend(
                commands.iter().map(|args| format!("{database} {}", args.join(&b' ').escape_ascii())),
            );
            Ok(())
        };
        for (database, line) in
            [(0, "SADD k a"), (0, "SADD k b"), (1, "DEL k"), (2, "SADD k c"), (2, "DEL k")]
        {
            key.push(database, line.split(' ').map(Bytes::from).collect(), u64::MAX, replace).unwrap();
        }
        key.end(replace).unwrap();
        assert_eq!(sent, ["0 DEL k", "0 SADD k a", "0 SADD k b"]);
    }
}
