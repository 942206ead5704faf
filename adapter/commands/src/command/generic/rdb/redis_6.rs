//! Converts the `RESTORE` payloads of replicas for Redis 6.2.

use adapter_api::error::Outcome;
use bytes::Bytes;

use super::reader::{Reader, Source};
use super::writer::{put_length, put_string};
use super::{BAD_FORMAT, open, seal_as, types};

const VERSION: u16 = 9;
const ID_BYTES: u64 = 16;
const TIME_BYTES: u64 = 8;

/// Converts a module's value, or a stream without entries.
pub fn payload(payload: &[u8]) -> Outcome<Bytes> {
    let body = match open(payload, u16::MAX)?.0 {
        body @ [types::MODULE, ..] => body.to_vec(),
        [types::STREAM_2, 0, rest @ ..] => {
            Copier { input: Reader::new(rest), out: vec![types::STREAM, 0] }.stream()?
        }
        _ => return Err(BAD_FORMAT),
    };
    Ok(seal_as(body, VERSION))
}

struct Copier<'a> {
    input: Reader<'a>,
    out: Vec<u8>,
}

impl Copier<'_> {
    /// Drops the first and the greatest deleted ID, and the counts of added and of read entries.
    fn stream(mut self) -> Outcome<Vec<u8>> {
        self.numbers(3, 5)?;
        for _group in 0..self.count()? {
            put_string(&mut self.out, &self.input.string()?);
            self.numbers(2, 1)?;
            for _pending in 0..self.count()? {
                self.bytes(ID_BYTES + TIME_BYTES)?;
                self.count()?;
            }
            for _consumer in 0..self.count()? {
                put_string(&mut self.out, &self.input.string()?);
                self.bytes(TIME_BYTES)?;
                (0..self.count()?).try_for_each(|_| self.bytes(ID_BYTES))?;
            }
        }
        Ok(self.out)
    }

    fn numbers(&mut self, copied: usize, dropped: usize) -> Outcome<()> {
        (0..copied).try_for_each(|_| self.count().map(drop))?;
        (0..dropped).try_for_each(|_| self.input.count().map(drop))
    }

    fn count(&mut self) -> Outcome<u64> {
        self.input.count().inspect(|count| put_length(&mut self.out, *count))
    }

    fn bytes(&mut self, len: u64) -> Outcome<()> {
        self.input.take(len).map(|bytes| self.out.extend_from_slice(&bytes))
    }
}
