//! The unit that is copied.

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::{Family, MIDDLE, record_key, version_range};

/// Sections are below this byte, with which the lowest positions of lists begin.
const SECTIONS: u8 = (MIDDLE - 1).to_be_bytes()[0];

/// The rows of a version in one family, or a section of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) family: Family,
    pub(super) version: u64,
    /// The first byte of the names. It separates a vector set's sketches from its vectors, and a stream's entries from its
    /// groups. A list has no sections.
    pub(super) section: Option<u8>,
}

impl Part {
    /// Chunks are so long that the iterator's cost does not matter.
    pub(super) const FAMILIES: [Family; 3] = [Family::Fields, Family::Members, Family::Elements];

    /// The smallest part that contains a range; none for an empty one.
    pub(super) fn containing(family: Family, range: &KeyRange) -> Option<Self> {
        if !Self::FAMILIES.contains(&family) || range.is_empty() {
            return None;
        }
        let (version, upper) = (family.version_of(&range.lower)?, range.upper.as_ref()?);
        let narrowest = section_of(&range.lower).filter(|_| family == Family::Elements);
        let mut parts = [narrowest, None].into_iter().map(|section| Self { family, version, section });
        parts.find(|part| part.range().upper.is_some_and(|end| *upper <= end))
    }

    /// Whether it has a key of its family and version.
    pub(super) fn has(self, key: &[u8]) -> bool {
        self.section.is_none() || self.section == section_of(key)
    }

    pub(super) fn range(self) -> KeyRange {
        let Self { version, section: Some(section), .. } = self else { return version_range(self.version) };
        KeyRange::new(record_key(version, &[section]), record_key(version, &[section + 1]))
    }
}

fn section_of(key: &[u8]) -> Option<u8> {
    key.get(size_of::<u64>()).copied().filter(|section| *section < SECTIONS)
}
