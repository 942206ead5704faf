//! The commands of the entry on which a node has died.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use adapter::command::logged;
use adapter::version::WITH_WHOLE_REFUSALS;
use adapter::{Batch, durable_file};

use crate::apply::crash::Crash;
use crate::voided::decision::{Selection, Void};

/// A longer user name is truncated.
const MAX_USER_CHARS: usize = 100;

pub(super) struct Suspect {
    pub(super) index: u64,
    /// The commands that are left without the skipped retries.
    batch: Batch,
    /// The number in the entry of each of them.
    numbers: Vec<u32>,
    crash: Crash,
    /// The number, name and user of the command that was executing, or else of the slowest.
    number: u32,
    pub(super) name: String,
    pub(super) user: String,
}

impl Suspect {
    /// `None` if the entry has no command to blame.
    pub(super) fn new(crash: Crash, batch: Batch, numbers: Vec<u32>) -> Option<Self> {
        let position = crash.executing.unwrap_or(crash.slowest);
        let number = *numbers.get(position as usize)?;
        let (mut commands, mut args) = (batch.commands(), Vec::new());
        for _ in 0..=position {
            commands.next_into(&mut args).ok()?;
        }
        let name = logged::name(&args).to_ascii_uppercase();
        let user = logged::user(&args).escape_ascii().take(MAX_USER_CHARS).map(char::from).collect();
        Some(Self { index: crash.last.index, batch, numbers, crash, number, name, user })
    }

    /// Whether one command is to blame. The slowest of many may be innocent.
    fn is_one_command(&self) -> bool {
        self.crash.executing.is_some() || self.numbers.len() == 1
    }

    /// What to void, as `ctl void` takes it.
    pub(super) fn position(&self) -> String {
        if self.is_one_command() {
            format!("{}:{}", self.index, self.number)
        } else {
            format!("{}:all", self.index)
        }
    }

    pub(super) fn select(&self, selection: Selection) -> Result<Void, String> {
        let number = match selection {
            Selection::Suspect if self.is_one_command() => self.number,
            Selection::Suspect | Selection::All => 0,
            Selection::Command(number) if self.numbers.contains(&number.get()) => number.get(),
            Selection::Command(number) => {
                return Err(format!("entry {} applies no command {number}", self.index));
            }
        };
        let void = Void::new(self.index, self.batch.seed(), number);
        Ok(if self.batch.version() < WITH_WHOLE_REFUSALS { void } else { void.with_transaction() })
    }

    /// Writes the commands to void as RESP, each after a `SELECT`, and returns the file. Blocking.
    pub(super) fn save(&self, void: Void, data_dir: &Path) -> io::Result<PathBuf> {
        let (mut commands, mut args, mut out) = (self.batch.commands(), Vec::new(), Vec::new());
        let voided = void.positions(self.index, &self.batch, &self.numbers).map_err(io::Error::other)?;
        for position in 0..voided.end {
            commands.next_into(&mut args).map_err(io::Error::other)?;
            if voided.contains(&position) {
                put_command(&mut out, &[b"SELECT", commands.database().unwrap_or(0).to_string().as_bytes()]);
                put_command(&mut out, logged::call(&args));
            }
        }
        let path = std::path::absolute(data_dir.join(format!("voided-{void}.resp").replace(':', "-")))?;
        durable_file::write(&path, &out).map(|()| path)
    }
}

/// Names no key and no value.
impl fmt::Display for Suspect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { index, number, name, user, crash, .. } = self;
        let fault =
            if crash.timed_out { "exceeds raft.apply_timeout" } else { "has killed this node repeatedly" };
        let place = if self.is_one_command() { "in" } else { "outside its commands; the slowest is" };
        write!(f, "entry {index} {fault}, {place} command {index}:{number} ({name} by user {user})")
    }
}

fn put_command(out: &mut Vec<u8>, args: &[&[u8]]) {
    out.extend(format!("*{}\r\n", args.len()).bytes());
    for arg in args {
        out.extend(format!("${}\r\n", arg.len()).bytes());
        out.extend_from_slice(arg);
        out.extend_from_slice(b"\r\n");
    }
}

#[cfg(test)]
mod tests {
    use adapter::batch::Scope;
    use adapter::usage::Usage;
    use adapter::{CommandBuffer, version};

    use super::*;

    fn suspect(executing: Option<u32>) -> Suspect {
        let mut commands = CommandBuffer::default();
        for line in [
            "INCR key",
            "raft.as ann 0 raft.by 7 0 raft.script limits EVAL body 0",
            "raft.exec 1 0 key 9 0 5 raft.as bob 0 INCR key",
            "RAFT.ONCE 1 2 raft.exec 0 0 5 raft.as eve 0 INCR key",
        ] {
            commands.push(&Vec::from_iter(line.split(' ').map(str::as_bytes)));
        }
        let crash = Crash { executing, slowest: 1, ..Crash::default() };
        Suspect::new(crash, Batch::new(0, 0, [&commands]), vec![1, 3, 4, 5]).unwrap()
    }

    #[test]
    fn the_clients_command_and_user_are_named() {
        for (executing, named) in [
            (Some(0), "in command 0:1 (INCR by user default)"),
            (None, "the slowest is command 0:3 (EVAL by user ann)"),
            (Some(2), "in command 0:4 (EXEC by user bob)"),
            (Some(3), "in command 0:5 (RAFT.ONCE by user eve)"),
        ] {
            let text = suspect(executing).to_string();
            assert!(text.ends_with(named), "{text}");
        }
    }

    #[test]
    fn no_single_command_is_blamed_for_a_death_between_commands() {
        for (executing, position) in [(Some(1), "0:3"), (None, "0:all")] {
            let suspect = suspect(executing);
            assert_eq!(suspect.position(), position);
            assert_eq!(suspect.select(Selection::Suspect).unwrap().to_string(), position);
        }
    }

    #[test]
    fn the_selected_commands_are_saved() {
        let (directory, suspect) = (tempfile::tempdir().unwrap(), suspect(Some(1)));
        let saved = |selection| {
            let path = suspect.save(suspect.select(selection).unwrap(), directory.path()).unwrap();
            std::fs::read_to_string(path).unwrap().replace("\r\n", " ")
        };
        assert_eq!(saved(Selection::Suspect), "*2 $6 SELECT $1 0 *3 $4 EVAL $4 body $1 0 ");
        assert_eq!(saved(Selection::All).matches("SELECT").count(), 4);
    }

    #[test]
    fn a_command_is_voided_with_its_transaction_unless_an_earlier_release_may_apply_the_entry() {
        // A pipeline of two commands, then transactions of three and of two. Command 3 was a skipped retry.
        let groups = [(2, false), (3, true), (2, true)].map(|(count, is_transaction)| {
            let mut group = CommandBuffer::default();
            (0..count).for_each(|_| group.push(&[b"INCR", b"key"]));
            group.in_scope(Scope { is_transaction, ..Scope::new(Usage::new(1, 2, 3)) })
        });
        let numbers = [1, 2, 4, 5, 6, 7, 8];
        let voided = |version| {
            let batch = Batch::new(0, 0, &groups).at_version(version);
            let suspect = Suspect::new(Crash::default(), batch.clone(), numbers.to_vec()).unwrap();
            numbers.map(|number| {
                let void = suspect.select(Selection::Command(number.try_into().unwrap())).unwrap();
                assert_eq!(void.to_string(), format!("0:{number}"));
                void.positions(0, &batch, &numbers).unwrap()
            })
        };
        assert_eq!(voided(version::CURRENT), [0..1, 1..2, 2..5, 2..5, 2..5, 5..7, 5..7]);
        assert_eq!(voided(7), [0..1, 1..2, 2..3, 3..4, 4..5, 5..6, 6..7]);
    }
}
