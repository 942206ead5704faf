//! A list of names in one allocation.

use std::ops::Range;

/// Names, each with a tag. Together they must have less than 4 GiB.
#[derive(Clone)]
pub(super) struct Names<T = ()> {
    bytes: Vec<u8>,
    entries: Vec<(Range<u32>, T)>,
}

impl<T> Default for Names<T> {
    fn default() -> Self {
        Self { bytes: Vec::new(), entries: Vec::new() }
    }
}

fn slice<'b>(bytes: &'b [u8], span: &Range<u32>) -> &'b [u8] {
    &bytes[span.start as usize..span.end as usize]
}

impl<T: Copy> Names<T> {
    pub(super) fn push(&mut self, name: &[u8], tag: T) {
        let start = self.bytes.len() as u32;
        self.bytes.extend_from_slice(name);
        self.entries.push((start..self.bytes.len() as u32, tag));
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// The allocated bytes.
    pub(super) fn size(&self) -> usize {
        self.bytes.capacity() + self.entries.capacity() * size_of::<(Range<u32>, T)>()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&[u8], T)> {
        self.entries.iter().map(|(span, tag)| (slice(&self.bytes, span), *tag))
    }
}

impl Names {
    /// Sorts the names, and frees the spare capacity.
    pub(super) fn sorted(mut self) -> Self {
        self.entries.sort_by_key(|(span, ())| slice(&self.bytes, span));
        self.bytes.shrink_to_fit();
        self.entries.shrink_to_fit();
        self
    }

    /// The names with a prefix. The list must be sorted.
    pub(super) fn starting_with(&self, prefix: &[u8]) -> impl Iterator<Item = &[u8]> {
        let first = self.entries.partition_point(|(span, ())| slice(&self.bytes, span) < prefix);
        let names = self.entries[first..].iter().map(|(span, ())| slice(&self.bytes, span));
        names.take_while(move |name| name.starts_with(prefix))
    }
}

impl<'n, T: Copy> FromIterator<(&'n [u8], T)> for Names<T> {
    fn from_iter<I: IntoIterator<Item = (&'n [u8], T)>>(entries: I) -> Self {
        let mut names = Self::default();
        entries.into_iter().for_each(|(name, tag)| names.push(name, tag));
        names
    }
}
