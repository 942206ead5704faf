//! The commands that follow an RDB file, for what a replica of unknown version cannot load from it.

use std::io::{self, Read};

use adapter_api::effects::{Effects, Encoded, unix_ms};
use adapter_api::error::Outcome;
use adapter_api::snapshot::{Item, SnapshotReader};
use adapter_commands::command::generic::rdb::stream_commands::StreamCommands;

use super::{Error, Plan, is_live};

/// Commands are sent in chunks of about this many bytes.
pub(super) const CHUNK: usize = 256 * 1024;

impl Plan {
    /// Produces the commands that set the field deadlines of the same snapshot.
    pub fn field_deadlines(
        &self,
        snapshot: impl Read,
        send: impl FnMut(Encoded) -> io::Result<()>,
    ) -> Result<(), Error> {
        let reader = SnapshotReader::new(snapshot)?;
        let now_ms = self.scope.cutoff(reader.header());
        self.translate(reader, send, |commands, (database, key), item| {
            if let Item::TimedField(field, _, deadline) = item
                && deadline > now_ms
            {
                commands.set_field_deadline(
                    *database,
                    key,
                    field,
                    Some(unix_ms(deadline, self.clock_offset)),
                );
            }
            Ok(())
        })
    }

    /// Produces the commands that add the entries which [`Self::revise`] has left out.
    pub fn stream_entries(
        &self,
        snapshot: impl Read,
        send: impl FnMut(Encoded) -> io::Result<()>,
    ) -> Result<(), Error> {
        let mut stream = StreamCommands::default();
        self.translate(SnapshotReader::new(snapshot)?, send, |commands, place @ (database, key), item| {
            let emit = |command: &[&[u8]]| commands.push(*database, command);
            match item {
                Item::Record(name, stored) if self.deferred.contains(place) => {
                    stream.add(key, name, stored, emit)?
                }
                Item::EndKey if self.deferred.contains(place) => stream.finish(key, emit),
                _ => {}
            }
            Ok(())
        })
    }

    /// Passes the items of each exported key to `each`, and sends the commands that it adds.
    fn translate(
        &self,
        mut reader: SnapshotReader<impl Read>,
        mut send: impl FnMut(Encoded) -> io::Result<()>,
        mut each: impl FnMut(&mut Effects, &(u8, Vec<u8>), Item<'_>) -> Outcome<()>,
    ) -> Result<(), Error> {
        let now_ms = self.scope.cutoff(reader.header());
        let empty = || Effects::without_transactions(usize::MAX);
        let (mut commands, mut database, mut place) = (empty(), 0, None);
        loop {
            let item = reader.next_item()?;
            match (item, &place) {
                (Item::Database(number), _) => database = number,
                (Item::Key { head, key }, _) => {
                    let is_exported = self.includes(database, key) && is_live(head.deadline, now_ms);
                    place = is_exported.then(|| (database, key.to_vec()));
                }
                (_, Some(place)) => each(&mut commands, place, item)?,
                (_, None) => {}
            }
            let is_last = matches!(item, Item::End(_));
            if is_last || commands.len() >= CHUNK {
                send(std::mem::replace(&mut commands, empty()).finish().map_err(io::Error::other)?)?;
            }
            if is_last {
                return Ok(());
            }
        }
    }
}
