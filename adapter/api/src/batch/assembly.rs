//! Reassembles an upload: commands split into chunks across log entries. Long arguments are reported as they arrive.

use bytes::{BufMut, BytesMut};

use super::head::Head;
use super::{Batch, BatchKind, COMMANDS, Commands, HEADER, put_header, scope};

/// Arguments of at least this many bytes are reported as they arrive.
const LONG_ARGUMENT_BYTES: usize = 1 << 20;

/// The chunks of an upload received so far.
#[derive(Debug)]
pub struct Assembly {
    upload: u64,
    total: u64,
    /// Starts with space reserved for the batch header.
    raw: BytesMut,
    scan: Scan,
    long: Vec<Long>,
    is_announced: bool,
}

impl Assembly {
    /// Starts an empty upload that expects `total` bytes.
    pub fn new(upload: u64, total: u64) -> Self {
        let room = usize::try_from(total).unwrap_or(0).saturating_add(HEADER);
        let mut raw = BytesMut::with_capacity(room);
        raw.put_bytes(0, HEADER);
        let scan = Scan { at: HEADER, arguments: 0, commands: 0 };
        Self { upload, total, raw, scan, long: Vec::new(), is_announced: false }
    }

    /// The upload ID.
    pub fn upload(&self) -> u64 {
        self.upload
    }

    /// Appends a chunk. Returns false if it is not the next one or exceeds the total size.
    pub fn add(&mut self, offset: u64, bytes: &[u8]) -> bool {
        let there = (self.raw.len() - HEADER) as u64;
        let follows = there == offset && there + bytes.len() as u64 <= self.total;
        if follows {
            self.raw.put_slice(bytes);
            while let Some(long) = self.scan.step(&self.raw) {
                self.long.extend(long);
            }
        }
        follows
    }

    /// The bytes of long arguments that have arrived since the previous call.
    pub fn take_arrived(&mut self) -> Vec<LongArgument<'_>> {
        let (upload, raw) = (self.upload, &self.raw);
        let arrived = self.long.iter_mut().filter_map(|long| {
            let there = raw.len().min(long.place + long.length) - long.place;
            let from = std::mem::replace(&mut long.told, there);
            let bytes = &raw[long.place + from..long.place + there];
            (!bytes.is_empty()).then_some(LongArgument {
                upload,
                place: long.place,
                length: long.length,
                from,
                bytes,
            })
        });
        arrived.collect()
    }

    /// The commands, the first time that this is called after all of them have arrived.
    pub fn take_whole(&mut self, version: u16) -> Option<WholeUpload<'_>> {
        let is_whole = (self.raw.len() - HEADER) as u64 == self.total;
        let is_news = is_whole && !std::mem::replace(&mut self.is_announced, true);
        is_news.then(|| WholeUpload {
            upload: self.upload,
            version,
            raw: &self.raw,
            count: self.scan.commands,
        })
    }

    /// Returns the commands as one batch, with the time, seed and count of the upload's final entry `last`. Returns
    /// `None` if a chunk is missing.
    pub fn finish(mut self, last: &Batch) -> Option<Batch> {
        let is_whole = matches!(last.form(), BatchKind::Last { upload, total }
            if upload == self.upload && total == self.total && self.raw.len() as u64 == HEADER as u64 + total);
        if !is_whole {
            return None;
        }
        let mut header = BytesMut::with_capacity(HEADER);
        put_header(&mut header, COMMANDS, last.now_ms(), last.seed(), last.count());
        self.raw[..HEADER].copy_from_slice(&header);
        Some(Batch { raw: self.raw.freeze(), upload: Some(self.upload), ..last.clone() })
    }
}

/// A newly received part of a long argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LongArgument<'a> {
    /// The upload ID.
    pub upload: u64,
    /// The offset of the argument in the assembled batch.
    pub place: usize,
    /// The full length of the argument, in bytes.
    pub length: usize,
    /// The offset of `bytes` in the argument. Successive parts are contiguous.
    pub from: usize,
    /// The bytes.
    pub bytes: &'a [u8],
}

/// An upload that has arrived and has not taken effect yet.
#[derive(Clone, Copy, Debug)]
pub struct WholeUpload<'a> {
    /// The upload ID.
    pub upload: u64,
    /// The cluster version.
    pub version: u16,
    raw: &'a [u8],
    count: u32,
}

impl<'a> WholeUpload<'a> {
    /// Reads the commands in order.
    pub fn commands(&self) -> Commands<'a> {
        Commands::new(&self.raw[HEADER..], self.count)
    }

    /// The offset of one of the upload's arguments in the assembled batch.
    pub fn place_of(&self, argument: &[u8]) -> usize {
        argument.as_ptr().addr() - self.raw.as_ptr().addr()
    }
}

/// A long argument whose length prefix has arrived.
#[derive(Debug)]
struct Long {
    place: usize,
    length: usize,
    /// Bytes that [`Assembly::take_arrived`] has already returned.
    told: usize,
}

/// Finds the arguments of commands that are still arriving.
#[derive(Debug)]
struct Scan {
    /// The offset of the next argument count or argument length.
    at: usize,
    /// Arguments remaining in the current command.
    arguments: u32,
    /// Command headers seen so far.
    commands: u32,
}

impl Scan {
    /// Reads the next count or length, or returns `None` if it has not arrived. The inner value is set for a long
    /// argument.
    fn step(&mut self, raw: &[u8]) -> Option<Option<Long>> {
        let number = u32::from_le_bytes(*raw.get(self.at..)?.first_chunk()?);
        if self.arguments == 0 && number == 0 {
            self.at += scope::BYTES;
            return Some(None);
        }
        self.at += size_of::<u32>();
        if self.arguments == 0 {
            self.arguments = Head::decode(number).argc;
            self.commands = self.commands.saturating_add(1);
            return Some(None);
        }
        let (place, length) = (self.at, number as usize);
        self.arguments -= 1;
        self.at += length;
        Some((length >= LONG_ARGUMENT_BYTES).then_some(Long { place, length, told: 0 }))
    }
}
