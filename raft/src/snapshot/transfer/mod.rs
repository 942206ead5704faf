//! Resumable snapshot transfer in bounded memory.
//!
//! ```text
//! offset:   request  := head (postcard)
//!           response := bytes received u64 (postcard)
//! files:    request  := offer (postcard)
//!           response := none, or the bytes received of each file (postcard)
//! snapshot: request  := length u32 | head (postcard) | the file, from the offset in the head to its end
//!           response := 0x00 * n | 0x01 | SnapshotResponse (postcard)
//! fetch:    request  := wanted (postcard) | none, or the head of what has arrived (postcard)
//!           response := empty, or 0x00 * n | 0x01 | length u32 | head (postcard) | the stream, from the offset
//! ```
//! The receiver keeps the data of an interrupted transfer. The sender first asks how much of the same file has arrived,
//! and resumes from there. A file is identified by its sender, log ID and *seal*: a checksum of both ends of the file,
//! which includes the content digest in the trailer. The receiver verifies all checksums and the digest before
//! installing in any case. A partial stream is discarded at a restart or after ten minutes without progress.
//!
//! A checkpoint is first offered as files. If the receiver's storage has their format, the snapshot request carries the
//! missing ends of the files, one after the other. The receiver verifies the storage's own checksums in them. After a
//! failure, it declines offers until it has installed a stream.
//!
//! Otherwise the stream is generated while it is sent, so its length is not known in advance. It is sent in several
//! requests, of which only the last states the length and triggers the installation. Its seal is a checksum of the
//! checkpoint's name. To resume, the sender generates the same bytes again and skips those that have arrived.
//!
//! A leader [sends](mod@send) its snapshot unasked. A node that rebuilds its storage [fetches](fetch) one, from any
//! member. The stream then travels in the response, after zero bytes that the sender writes while it skips to the
//! offset.
//!
//! Installation can take long, so the receiver sends a zero byte every second until it is done. In either direction,
//! ten seconds without a byte therefore mean that the peer has failed.

pub(crate) mod fetch;
pub(crate) mod protocol;
pub(crate) mod receive;
mod send;
mod spool;

#[cfg(test)]
pub(crate) use send::PART_BYTES;
pub(crate) use send::send;
