//! The header of an encoded command: its argument count and database.

/// The width of the argument count. Commands have at most about a million arguments.
const ARGC_BITS: u32 = 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    /// `None` in the legacy single-database format.
    pub(super) database: Option<u8>,
    /// The number of arguments, including the command name.
    pub(super) argc: u32,
}

impl Head {
    pub(super) fn encode(self) -> u32 {
        debug_assert!(self.argc >> ARGC_BITS == 0, "more arguments than a command can have");
        // Zero encodes `None`. That leaves no code for database 255, which never exists.
        let database = self.database.map_or(0, |number| number.saturating_add(1));
        u32::from(database) << ARGC_BITS | self.argc
    }

    pub(super) fn decode(encoded: u32) -> Self {
        let [.., database] = encoded.to_le_bytes();
        Self { database: database.checked_sub(1), argc: encoded & ((1 << ARGC_BITS) - 1) }
    }
}
