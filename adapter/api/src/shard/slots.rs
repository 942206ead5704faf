//! A set of hash slots.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// How many slots there are.
pub const SLOTS: u16 = 16384;

/// A set of slots. Its text is a list of numbers and ranges: `0-999,2000`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slots {
    /// The first and last slot of each range. The ranges ascend, and do not touch.
    pub(super) ranges: Vec<(u16, u16)>,
}

/// Why a text is not a set of slots.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSlots {
    /// A part is not a slot or an ascending range.
    #[error("'{}' is not a slot or a range of slots between 0 and 16383", .0.escape_debug())]
    Syntax(String),
    /// Ranges overlap.
    #[error("slot {0} is given twice")]
    Overlap(u16),
}

impl Slots {
    /// Every slot.
    pub fn all() -> Self {
        Self { ranges: vec![(0, SLOTS - 1)] }
    }

    /// Whether the set has this slot.
    pub fn contains(&self, slot: u16) -> bool {
        let at = self.ranges.partition_point(|(_, last)| *last < slot);
        self.ranges.get(at).is_some_and(|(first, _)| *first <= slot)
    }

    /// Whether the set has no slot.
    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// The ranges, in ascending order.
    pub fn ranges(&self) -> impl Iterator<Item = RangeInclusive<u16>> {
        self.ranges.iter().map(|(first, last)| *first..=*last)
    }

    /// The slots, in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = u16> {
        self.ranges().flatten()
    }
}

/// Numbers that are not slots are left out.
impl FromIterator<u16> for Slots {
    fn from_iter<I: IntoIterator<Item = u16>>(slots: I) -> Self {
        let mut ranges: Vec<(u16, u16)> = Vec::new();
        for slot in slots.into_iter().filter(|slot| *slot < SLOTS).collect::<BTreeSet<_>>() {
            match ranges.last_mut() {
                Some((_, last)) if *last + 1 == slot => *last = slot,
                _ => ranges.push((slot, slot)),
            }
        }
        Self { ranges }
    }
}

impl FromStr for Slots {
    type Err = InvalidSlots;

    fn from_str(text: &str) -> Result<Self, InvalidSlots> {
        let mut slots = BTreeSet::new();
        for part in text.split(',') {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let range = first.parse::<u16>().ok().zip(last.parse::<u16>().ok());
            let range = range.filter(|(first, last)| first <= last && *last < SLOTS);
            let (first, last) = range.ok_or_else(|| InvalidSlots::Syntax(part.to_owned()))?;
            if let Some(slot) = (first..=last).find(|slot| !slots.insert(*slot)) {
                return Err(InvalidSlots::Overlap(slot));
            }
        }
        Ok(slots.into_iter().collect())
    }
}

impl fmt::Display for Slots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |(first, last): &(u16, u16)| {
            if first == last { first.to_string() } else { format!("{first}-{last}") }
        };
        f.write_str(&self.ranges.iter().map(text).collect::<Vec<_>>().join(","))
    }
}
