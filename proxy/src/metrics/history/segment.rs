//! One file of the history: a sequence of frames, one for each sample.
//!
//! A frame is its length (u32), its XXH3 checksum (u64), both little-endian, and a [`Frame`] in postcard's encoding. It holds
//! only the values that changed since the frame before it. Files are not synced; a reader stops at the first corrupt frame.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, BufReader, Read};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// A metric's name and labels.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Series {
    pub(super) name: String,
    pub(super) labels: BTreeMap<String, String>,
}

/// One sample.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Frame {
    /// Unix milliseconds.
    pub(super) at: u64,
    /// The series that appear in the file for the first time. They are numbered in this order, from 0.
    pub(super) added: Vec<Series>,
    /// Values by series number. None if the series has disappeared.
    pub(super) changed: Vec<(usize, Option<f64>)>,
}

/// Encodes the frames of one file.
#[derive(Debug, Default)]
pub(super) struct Encoder {
    numbers: HashMap<Series, usize>,
    values: Vec<Option<f64>>,
}

impl Encoder {
    pub(super) fn encode(&mut self, at: u64, sample: &[(Series, f64)]) -> io::Result<Vec<u8>> {
        let (mut added, mut values) = (Vec::new(), vec![None; self.values.len()]);
        for (series, value) in sample {
            match self.numbers.get(series) {
                Some(number) => values[*number] = Some(*value),
                None => {
                    self.numbers.insert(series.clone(), values.len());
                    values.push(Some(*value));
                    added.push(series.clone());
                }
            }
        }
        let changed = values.iter().copied().enumerate();
        let changed = changed.filter(|(number, value)| self.values.get(*number) != Some(value)).collect();
        self.values = values;
        let body = postcard::to_vec(&Frame { at, added, changed }).map_err(io::Error::other)?;
        Ok([&(body.len() as u32).to_le_bytes()[..], &xxh3_64(&body).to_le_bytes(), &body].concat())
    }
}

/// The frames of a file, up to its end or to the first one that cannot be read.
pub(super) fn frames(file: impl Read) -> impl Iterator<Item = Frame> {
    let (mut file, mut body) = (BufReader::new(file), Vec::new());
    std::iter::from_fn(move || {
        let (mut length, mut checksum) = ([0; 4], [0; 8]);
        file.read_exact(&mut length).and_then(|()| file.read_exact(&mut checksum)).ok()?;
        body.clear();
        let length = u32::from_le_bytes(length);
        let read = file.by_ref().take(length.into()).read_to_end(&mut body).ok()?;
        let is_intact = read == length as usize && xxh3_64(&body) == u64::from_le_bytes(checksum);
        is_intact.then(|| postcard::from_bytes(&body).ok())?
    })
}
