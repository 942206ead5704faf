//! The body of a log entry. Commands are encoded once where they arrive and sliced, never
//! copied, everywhere else.
//!
//! ```text
//! batch    := commands | piece | last | raise | wrapped
//! commands := 1 u8 | now_ms u64 | seed u64 | count u32 | (scope? command) * count
//! scope    := 0 u32 | commands u32 | flags u8 | memory u64 | work u64 | disk u64
//!             the top bit of `commands` chains the scope to the one before it
//! command  := head u32 | (length u32 | bytes) * argc
//! head     := argc, below 2^24, and in its upper 8 bits the database: 0 for a legacy single-database
//!             command, which uses only database 0; otherwise the database number plus one
//! piece    := 2 u8 | 0 u64 | upload u64 | 0 u32 | total u64 | offset u64 | bytes
//! last     := 3 u8 | now_ms u64 | seed u64 | count u32 | upload u64 | total u64
//! raise    := 4 u8 | 0 u64 | cluster version u64 | 0 u32
//! wrapped  := 5 u8 | now_ms u64 | seed u64 | 0 u32 | length u32 | label | (commands | last)
//! ```
//! Commands that are too large for one log entry form an upload: a sequence of chunks (`piece`), so that
//! other entries need not wait for all of it. They take effect at the `last` entry, and never without it.
//!
//! All numbers are little-endian. The log store and the network add their own checksums.

mod assembly;
mod head;
mod replace;
mod scope;
mod wrapped;

use bytes::{Buf, BufMut, Bytes, BytesMut};

pub use assembly::{Assembly, LongArgument, WholeUpload};
pub use scope::Scope;

use head::Head;

use crate::error::StorageError;
use crate::position::Position;

const COMMANDS: u8 = 1;
const PIECE: u8 = 2;
const LAST: u8 = 3;
const RAISE: u8 = 4;
const WRAPPED: u8 = 5;
/// Bytes of a batch before its first command.
pub(crate) const HEADER: usize = 1 + 8 + 8 + 4;
/// Bytes of an upload chunk before its payload.
const PIECE_HEADER: usize = HEADER + 8 + 8;
/// The size of an upload's final entry.
const LAST_SIZE: usize = HEADER + 8 + 8;

/// Commands of one submitter, encoded back to back, in the order in which they take effect.
#[derive(Clone, Debug, Default)]
pub struct CommandBuffer {
    bytes: BytesMut,
    count: u32,
    args: u64,
}

impl CommandBuffer {
    /// Appends a command (name and arguments) in the legacy single-database format.
    pub fn push(&mut self, args: &[&[u8]]) {
        self.push_in(None, args);
    }

    /// Appends a command for a database; with `None`, this equals [`Self::push`]. Pass a database only if every reader
    /// of the log supports multiple databases.
    pub fn push_in(&mut self, database: Option<u8>, args: &[&[u8]]) {
        let size = 4 + args.iter().map(|arg| 4 + arg.len()).sum::<usize>();
        self.bytes.reserve(size + scope::BYTES);
        self.bytes.put_u32_le(Head { database, argc: args.len() as u32 }.encode());
        for arg in args {
            self.bytes.put_u32_le(arg.len() as u32);
            self.bytes.put_slice(arg);
        }
        self.count += 1;
        self.args += args.len() as u64;
    }

    /// Makes room for this many more bytes of encoded commands.
    pub fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve(bytes);
    }

    /// Validates and copies commands that a peer encoded.
    pub fn decode(bytes: &[u8], count: u32) -> Result<Self, StorageError> {
        let (mut commands, mut args, mut all_args) = (Commands::new(bytes, count), Vec::new(), 0);
        while commands.next_into(&mut args)? {
            all_args += args.len() as u64;
        }
        Ok(Self { bytes: BytesMut::from(bytes), count, args: all_args })
    }

    /// Appends all commands of `other`.
    pub fn append(&mut self, other: &Self) {
        self.bytes.extend_from_slice(&other.bytes);
        self.count += other.count;
        self.args += other.args;
    }

    /// The number of commands.
    pub fn count(&self) -> u32 {
        self.count
    }

    /// The total number of arguments, including command names.
    pub fn args(&self) -> u64 {
        self.args
    }

    /// Whether there is no command.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The encoded commands.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Reads the commands in order.
    pub fn commands(&self) -> Commands<'_> {
        Commands::new(&self.bytes, self.count)
    }

    /// Decodes each command into its database number (0 if unspecified) and its arguments.
    pub fn calls(&self) -> Result<Vec<(u8, Vec<Bytes>)>, StorageError> {
        let batch = Batch::new(0, 0, [self]);
        let (mut commands, mut args, mut calls) = (batch.commands(), Vec::new(), Vec::new());
        while commands.next_into(&mut args)? {
            let shared = args.iter().map(|arg| batch.raw().slice_ref(arg)).collect();
            calls.push((commands.database().unwrap_or(0), shared));
        }
        Ok(calls)
    }
}

/// The commands of one log entry, with the time and random seed that all replicas share.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Batch {
    raw: Bytes,
    /// The ID of the upload that the batch was assembled from.
    #[serde(skip)]
    upload: Option<u64>,
    /// The revision assigned to the keys that the batch modifies.
    #[serde(skip)]
    revision: u64,
    /// The cluster version at which it is applied.
    #[serde(skip)]
    version: u16,
    /// No caller on this node is waiting for the replies.
    #[serde(skip)]
    is_silent: bool,
    #[serde(skip)]
    end_position: Option<Box<Position>>,
}

impl Batch {
    fn of(raw: Bytes) -> Self {
        Self { raw, upload: None, revision: 0, version: 0, is_silent: false, end_position: None }
    }

    /// Joins commands into a batch. `now_ms` is Unix time in milliseconds; `seed` decides everything random.
    pub fn new<'a>(
        now_ms: u64,
        seed: u64,
        groups: impl IntoIterator<Item = &'a CommandBuffer> + Clone,
    ) -> Self {
        Self::after(&[], now_ms, seed, groups)
    }

    /// Encodes commands after `prefix`, in one allocation.
    fn after<'a>(
        prefix: &[u8],
        now_ms: u64,
        seed: u64,
        groups: impl IntoIterator<Item = &'a CommandBuffer> + Clone,
    ) -> Self {
        let size: usize = groups.clone().into_iter().map(|group| group.bytes.len()).sum();
        let count: u32 = groups.clone().into_iter().map(|group| group.count).sum();
        let mut raw = BytesMut::with_capacity(prefix.len() + HEADER + size);
        raw.put_slice(prefix);
        put_header(&mut raw, COMMANDS, now_ms, seed, count);
        for group in groups {
            raw.put_slice(&group.bytes);
        }
        Self::of(raw.freeze())
    }

    /// Creates one chunk of the upload with ID `upload`, whose full size is `total` bytes.
    pub fn piece(upload: u64, total: u64, offset: u64, bytes: &[u8]) -> Self {
        let mut raw = BytesMut::with_capacity(PIECE_HEADER + bytes.len());
        put_header(&mut raw, PIECE, 0, upload, 0);
        raw.put_u64_le(total);
        raw.put_u64_le(offset);
        raw.put_slice(bytes);
        Self::of(raw.freeze())
    }

    /// Creates the final entry of an upload, which applies its `count` commands.
    pub fn last(now_ms: u64, seed: u64, count: u32, upload: u64, total: u64) -> Self {
        let mut raw = BytesMut::with_capacity(LAST_SIZE);
        put_header(&mut raw, LAST, now_ms, seed, count);
        raw.put_u64_le(upload);
        raw.put_u64_le(total);
        Self::of(raw.freeze())
    }

    /// Creates an entry that raises the cluster version, which selects the stored and wire formats. The Raft layer
    /// handles it; it never reaches a storage.
    pub fn raise(version: u16) -> Self {
        let mut raw = BytesMut::with_capacity(HEADER);
        put_header(&mut raw, RAISE, 0, version.into(), 0);
        Self::of(raw.freeze())
    }

    /// Takes a batch from the log or the network. Only the header is checked here; [`Batch::commands`] checks
    /// the rest as it reads.
    pub fn decode(raw: Bytes) -> Result<Self, StorageError> {
        match (raw.first(), raw.len()) {
            (Some(&COMMANDS), HEADER..) | (Some(&PIECE), PIECE_HEADER..) | (Some(&LAST), LAST_SIZE) => {
                Ok(Self::of(raw))
            }
            (Some(&WRAPPED), _) => {
                let batch = Self::of(raw);
                batch.unwrapped().ok_or_else(|| malformed("no commands after its label"))?;
                Ok(batch)
            }
            (Some(&RAISE), HEADER) => {
                let batch = Self::of(raw);
                let is_raise = batch.count() == 0 && u16::try_from(batch.seed()).is_ok();
                if is_raise { Ok(batch) } else { Err(malformed("not a cluster version")) }
            }
            (Some(&(COMMANDS | PIECE | LAST | RAISE)), _) => {
                Err(malformed("its length differs from its header"))
            }
            (Some(other), _) => Err(malformed(&format!("unknown version {other}"))),
            (None, _) => Err(malformed("empty")),
        }
    }

    /// The kind of batch.
    pub fn form(&self) -> BatchKind<'_> {
        let number = |at: usize| (&self.raw[at..]).get_u64_le();
        match self.raw[0] {
            PIECE => BatchKind::Piece {
                upload: self.seed(),
                total: number(HEADER),
                offset: number(HEADER + 8),
                bytes: &self.raw[PIECE_HEADER..],
            },
            // `decode` has checked that it fits.
            RAISE => BatchKind::Raise { version: u16::try_from(self.seed()).unwrap_or(u16::MAX) },
            LAST => BatchKind::Last { upload: number(HEADER), total: number(HEADER + 8) },
            WRAPPED => BatchKind::Wrapped,
            _ => BatchKind::Commands,
        }
    }

    /// The upload ID, if the batch was assembled from chunks.
    pub fn upload(&self) -> Option<u64> {
        self.upload
    }

    /// Sets the revision assigned to the keys that the batch modifies.
    pub fn at_revision(self, revision: u64) -> Self {
        Self { revision, ..self }
    }

    /// The revision assigned to modified keys; 0 if revisions are not tracked.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Sets the cluster version at which the batch is applied.
    pub fn at_version(self, version: u16) -> Self {
        Self { version, ..self }
    }

    /// The cluster version at which it is applied; 0 unless [`Self::at_version`] has set it.
    pub fn version(&self) -> u16 {
        self.version
    }

    /// Marks the replies as unneeded: none are built, and read-only commands are skipped.
    pub fn silent(self) -> Self {
        Self { is_silent: true, ..self }
    }

    /// Whether the replies are unneeded.
    pub fn is_silent(&self) -> bool {
        self.is_silent
    }

    /// Lets a storage end its run after this batch, at this position.
    pub fn may_end_run_at(self, position: Position) -> Self {
        Self { end_position: Some(Box::new(position)), ..self }
    }

    /// The position that a storage may commit after this batch, if its run has grown large. It then returns replies only
    /// up to this batch, and receives the others as its next run.
    pub fn end_position(&self) -> Option<&Position> {
        self.end_position.as_deref()
    }

    /// The encoded bytes.
    pub fn raw(&self) -> &Bytes {
        &self.raw
    }

    /// The leader's clock when the batch was made, Unix milliseconds.
    pub fn now_ms(&self) -> u64 {
        (&self.raw[1..]).get_u64_le()
    }

    /// The seed of everything random in this batch.
    pub fn seed(&self) -> u64 {
        (&self.raw[9..]).get_u64_le()
    }

    /// The number of commands.
    pub fn count(&self) -> u32 {
        (&self.raw[17..]).get_u32_le()
    }

    /// Reads the commands in order.
    pub fn commands(&self) -> Commands<'_> {
        Commands::new(&self.raw[HEADER..], self.count())
    }
}

/// The kind of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchKind<'a> {
    /// Commands, to be run.
    Commands,
    /// A chunk of an upload.
    Piece {
        /// The upload ID.
        upload: u64,
        /// The size of the whole upload, in bytes.
        total: u64,
        /// The offset of this chunk in the upload.
        offset: u64,
        /// The payload.
        bytes: &'a [u8],
    },
    /// Another batch with a label: see [`Batch::unwrapped`].
    Wrapped,
    /// Raises the cluster version.
    Raise {
        /// The new version.
        version: u16,
    },
    /// The final entry of an upload, which applies its commands.
    Last {
        /// The upload ID.
        upload: u64,
        /// The size of the whole upload, in bytes.
        total: u64,
    },
}

fn put_header(raw: &mut BytesMut, form: u8, now_ms: u64, seed: u64, count: u32) {
    raw.put_u8(form);
    raw.put_u64_le(now_ms);
    raw.put_u64_le(seed);
    raw.put_u32_le(count);
}

/// A reader of a batch's commands. Not an iterator, so that one `args` vector serves all of them.
#[derive(Clone)]
pub struct Commands<'a> {
    rest: &'a [u8],
    left: u32,
    database: Option<u8>,
    current: scope::Current,
}

impl<'a> Commands<'a> {
    fn new(rest: &'a [u8], left: u32) -> Self {
        Self { rest, left, database: None, current: scope::Current::default() }
    }

    /// Puts the next command's name and arguments into `args`; false after the last one.
    pub fn next_into(&mut self, args: &mut Vec<&'a [u8]>) -> Result<bool, StorageError> {
        if self.left == 0 {
            return if self.rest.is_empty() {
                Ok(false)
            } else {
                Err(malformed("bytes after the last command"))
            };
        }
        self.current.advance(&mut self.rest, self.left)?;
        self.left -= 1;
        self.database = read_command(&mut self.rest, args)?;
        Ok(true)
    }

    /// The database of the last command read; `None` in the legacy single-database format.
    pub fn database(&self) -> Option<u8> {
        self.database
    }
}

fn read_command<'a>(rest: &mut &'a [u8], args: &mut Vec<&'a [u8]>) -> Result<Option<u8>, StorageError> {
    args.clear();
    let head = Head::decode(read_u32(rest)?);
    // The count is not validated yet, but every argument takes at least its length.
    args.reserve((head.argc as usize).min(rest.len() / size_of::<u32>()));
    for _ in 0..head.argc {
        let length = read_u32(rest)? as usize;
        let (arg, tail) =
            rest.split_at_checked(length).ok_or_else(|| malformed("an argument is truncated"))?;
        args.push(arg);
        *rest = tail;
    }
    if args.is_empty() {
        return Err(malformed("a command without a name"));
    }
    Ok(head.database)
}

fn read_u32(rest: &mut &[u8]) -> Result<u32, StorageError> {
    rest.try_get_u32_le().map_err(|_| malformed("a length is truncated"))
}

fn malformed(reason: &str) -> StorageError {
    StorageError::Malformed { what: "batch", reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_round_trips() {
        let mut first = CommandBuffer::default();
        first.push(&[b"SET", b"k", b"\r\n\0\xff"]);
        first.push(&[b"PING"]);
        let mut second = CommandBuffer::default();
        second.push(&[b"GET", b""]);
        let batch = Batch::decode(Batch::new(7, 9, [&first, &second]).raw().clone()).unwrap();
        assert_eq!((batch.now_ms(), batch.seed(), batch.count()), (7, 9, 3));
        let (mut commands, mut args, mut seen) = (batch.commands(), Vec::new(), Vec::new());
        while commands.next_into(&mut args).unwrap() {
            seen.push(args.iter().map(|arg| arg.to_vec()).collect::<Vec<_>>());
        }
        assert_eq!(seen[0], [b"SET".to_vec(), b"k".to_vec(), b"\r\n\0\xff".to_vec()]);
        assert_eq!(seen[1], [b"PING".to_vec()]);
        assert_eq!(seen[2], [b"GET".to_vec(), b"".to_vec()]);
    }

    #[test]
    fn a_command_carries_its_database_except_in_the_legacy_format() {
        let mut group = CommandBuffer::default();
        group.push(&[b"GET", b"k"]);
        for database in [0, 1, 254] {
            group.push_in(Some(database), &[b"GET", b"k"]);
        }
        let group = CommandBuffer::decode(group.bytes(), group.count()).unwrap();
        assert_eq!(group.args(), 8);
        let batch = Batch::new(7, 9, [&group]);
        let (mut commands, mut args, mut seen) = (batch.commands(), Vec::new(), Vec::new());
        while commands.next_into(&mut args).unwrap() {
            assert_eq!(args, [b"GET", &b"k"[..]]);
            seen.push(commands.database());
        }
        assert_eq!(seen, [None, Some(0), Some(1), Some(254)]);
        assert_eq!(batch.raw()[HEADER..HEADER + 4], 2_u32.to_le_bytes());
    }

    #[test]
    fn a_long_argument_in_a_database_is_reported_as_it_arrives() {
        let mut group = CommandBuffer::default();
        group.push_in(Some(3), &[b"SET", b"k", &vec![7; 2 << 20]]);
        let mut assembly = Assembly::new(1, group.bytes().len() as u64);
        assert!(assembly.add(0, group.bytes()));
        let arrived = assembly.take_arrived();
        assert_eq!((arrived.len(), arrived[0].bytes.len()), (1, 2 << 20));
    }

    #[test]
    fn chunked_commands_round_trip() {
        let mut group = CommandBuffer::default();
        group.push(&[b"SET", b"k", &[7; 1000]]);
        group.push(&[b"GET", b"k"]);
        assert_eq!(group.args(), 5);
        let (total, mut assembly) = (group.bytes().len() as u64, None);
        let pieces: Vec<&[u8]> = group.bytes().chunks(300).collect();
        for (number, piece) in pieces.iter().enumerate() {
            let piece = Batch::piece(42, total, number as u64 * 300, piece);
            let decoded = Batch::decode(piece.raw().clone()).unwrap();
            let BatchKind::Piece { upload, total, offset, bytes } = decoded.form() else {
                panic!("{decoded:?}")
            };
            assert!(decoded.commands().next_into(&mut Vec::new()).is_err(), "a piece is no commands");
            assert!(assembly.get_or_insert_with(|| Assembly::new(upload, total)).add(offset, bytes));
        }
        let last = Batch::decode(Batch::last(7, 9, 2, 42, total).raw().clone()).unwrap();
        assert_eq!(last.form(), BatchKind::Last { upload: 42, total });
        let whole = assembly.unwrap().finish(&last).unwrap();
        assert_eq!(whole.raw(), Batch::new(7, 9, [&group]).raw());
        assert_eq!(whole.upload(), Some(42));
        assert_eq!(whole.form(), BatchKind::Commands);
    }

    #[test]
    fn an_upload_with_a_gap_or_wrong_length_is_rejected() {
        let mut assembly = Assembly::new(1, 10);
        assert!(assembly.add(0, b"01234"));
        assert!(!assembly.add(6, b"6789"));
        assert!(!assembly.add(5, b"56789x"));
        assert!(Assembly::new(1, 10).finish(&Batch::last(0, 0, 0, 1, 10)).is_none());
        assert!(assembly.add(5, b"56789"));
        assert!(assembly.finish(&Batch::last(0, 0, 0, 1, 0)).is_none());
    }

    #[test]
    fn a_version_raise_round_trips_and_has_no_commands() {
        let raise = Batch::raise(7);
        let read = Batch::decode(raise.raw().clone()).unwrap();
        assert_eq!((read.form(), read.count()), (BatchKind::Raise { version: 7 }, 0));
        assert!(!read.commands().next_into(&mut Vec::new()).unwrap());
        for length in 0..raise.raw().len() {
            assert!(Batch::decode(raise.raw().slice(..length)).is_err(), "cut at {length}");
        }
        let mut strange = raise.raw().to_vec();
        strange[12] = 1;
        assert!(Batch::decode(strange.into()).is_err());
    }

    #[test]
    fn a_batch_cut_anywhere_is_an_error_and_not_a_panic() {
        let mut group = CommandBuffer::default();
        group.push(&[b"SET", b"key", b"value"]);
        let whole = Batch::new(1, 2, [&group]).raw().clone();
        for length in 0..whole.len() {
            let Ok(batch) = Batch::decode(whole.slice(..length)) else { continue };
            assert!(batch.commands().next_into(&mut Vec::new()).is_err(), "cut at {length}");
        }
    }

    #[test]
    fn each_kind_of_batch_is_checked_around_its_header_size() {
        for (tag, size, has_body) in [
            (COMMANDS, HEADER, true),
            (PIECE, PIECE_HEADER, true),
            (LAST, LAST_SIZE, false),
            (RAISE, HEADER, false),
        ] {
            let decodes = |size: usize| Batch::decode([vec![tag], vec![0; size - 1]].concat().into()).is_ok();
            assert_eq!([size - 1, size, size + 1].map(decodes), [false, true, has_body], "{tag}");
        }
    }
}
