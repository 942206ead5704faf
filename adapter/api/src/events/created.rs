//! A list of created keys that costs no allocation for each key.

/// The keys that commands have created, in order.
#[derive(Clone, Debug, Default)]
pub struct CreatedKeys {
    names: Vec<u8>,
    /// The database of each key, and where its name ends.
    ends: Vec<(u8, usize)>,
}

impl CreatedKeys {
    /// The database and the name of each key.
    pub fn iter(&self) -> impl Iterator<Item = (u8, &[u8])> {
        self.ends.iter().scan(0, |start, &(database, end)| {
            Some((database, &self.names[std::mem::replace(start, end)..end]))
        })
    }

    pub(super) fn push(&mut self, database: u8, key: &[u8]) {
        self.names.extend_from_slice(key);
        self.ends.push((database, self.names.len()));
    }

    pub(super) fn count(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn truncate(&mut self, count: usize) {
        self.ends.truncate(count);
        self.names.truncate(self.ends.last().map_or(0, |(_, end)| *end));
    }
}
