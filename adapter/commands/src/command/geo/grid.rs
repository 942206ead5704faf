//! Conversions between coordinates, geohash cells and sorted set scores.
//!
//! The earth, without its poles, is divided into `2^step` columns and rows. A cell's number interleaves the bits of its
//! row and column. A score is the 52-bit number at step [`FINEST`], so a coarser cell is a contiguous range of scores.

use super::trigonometry::{asin, cos, sin};

/// The earth's radius in metres, as defined by Redis.
const RADIUS: f64 = 6_372_797.560_856;
/// Radians per degree.
pub(super) const RADIAN: f64 = std::f64::consts::PI / 180.0;

/// The precision of scores, in bits per axis.
pub(super) const FINEST: u32 = 26;

/// A position in degrees.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Coordinates {
    /// From -180 to 180.
    pub(super) longitude: f64,
    /// From -85.05112878 to 85.05112878.
    pub(super) latitude: f64,
}

/// The longitude and latitude ranges that a grid covers, in degrees.
#[derive(Clone, Copy, Debug)]
pub(super) struct Grid {
    longitude: (f64, f64),
    latitude: (f64, f64),
}

/// The grid of scores, with the bounds of Web Mercator (EPSG:900913).
pub(super) const SCORES: Grid =
    Grid { longitude: (-180.0, 180.0), latitude: (-85.051_128_78, 85.051_128_78) };
/// The grid of standard geohashes.
pub(super) const GEOHASHES: Grid = Grid { longitude: (-180.0, 180.0), latitude: (-90.0, 90.0) };

/// A cell of a grid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cell {
    column: u32,
    row: u32,
    step: u32,
}

/// A bounding box in degrees.
#[derive(Clone, Copy, Debug)]
pub(super) struct BoundingBox {
    pub(super) west: f64,
    pub(super) east: f64,
    pub(super) south: f64,
    pub(super) north: f64,
}

impl Coordinates {
    /// Whether the position is within the bounds that scores can encode.
    pub(super) fn is_covered(self) -> bool {
        let is_in = |value: f64, (least, greatest): (f64, f64)| least <= value && value <= greatest;
        is_in(self.longitude, SCORES.longitude) && is_in(self.latitude, SCORES.latitude)
    }

    /// The position as a 52-bit geohash score.
    pub(super) fn score(self) -> u64 {
        SCORES.cell(self, FINEST).number()
    }

    /// The center of a score's cell. An out-of-range score is converted to an integer as C does on x86.
    pub(super) fn of_score(score: f64) -> Self {
        const TOP: f64 = (1_u64 << 63) as f64;
        let number = match score {
            _ if score < TOP => score as i64 as u64,
            _ if score < 2.0 * TOP => score as u64,
            _ => 0,
        };
        let borders =
            SCORES.borders(Cell { column: even_bits(number >> 1), row: even_bits(number), step: FINEST });
        let middle = |one: f64, other: f64, (least, greatest)| ((one + other) / 2.0).clamp(least, greatest);
        Self {
            longitude: middle(borders.west, borders.east, SCORES.longitude),
            latitude: middle(borders.south, borders.north, SCORES.latitude),
        }
    }

    /// The great-circle distance to `other`, in metres.
    pub(super) fn distance(self, other: Self) -> f64 {
        let across = sin((other.longitude * RADIAN - self.longitude * RADIAN) / 2.0);
        if across == 0.0 {
            return self.distance_north(other);
        }
        let (one, two) = (self.latitude * RADIAN, other.latitude * RADIAN);
        let along = sin((two - one) / 2.0);
        let haversine = along * along + cos(one) * cos(two) * across * across;
        2.0 * RADIUS * asin(haversine.sqrt())
    }

    /// The north-south distance to `other`, in metres.
    pub(super) fn distance_north(self, other: Self) -> f64 {
        RADIUS * (other.latitude * RADIAN - self.latitude * RADIAN).abs()
    }

    /// The bounding box that extends `north` metres to the north and south, and `east` metres to the east and west.
    pub(super) fn borders_around(self, north: f64, east: f64) -> BoundingBox {
        let latitude = north / RADIUS / RADIAN;
        // Use the poleward edge, where degrees of longitude are shortest.
        let edge = if self.latitude < 0.0 { self.latitude - latitude } else { self.latitude + latitude };
        let longitude = east / RADIUS / cos(edge * RADIAN) / RADIAN;
        BoundingBox {
            west: self.longitude - longitude,
            east: self.longitude + longitude,
            south: self.latitude - latitude,
            north: self.latitude + latitude,
        }
    }
}

impl Grid {
    /// The cell that contains a position, which must be within the grid.
    pub(super) fn cell(&self, place: Coordinates, step: u32) -> Cell {
        let index = |value: f64, (least, greatest): (f64, f64)| {
            ((value - least) / (greatest - least) * (1_u64 << step) as f64) as u32
        };
        Cell {
            column: index(place.longitude, self.longitude),
            row: index(place.latitude, self.latitude),
            step,
        }
    }

    /// The bounding box of a cell.
    pub(super) fn borders(&self, cell: Cell) -> BoundingBox {
        let border = |index: u32, (least, greatest): (f64, f64)| {
            least + f64::from(index) / (1_u64 << cell.step) as f64 * (greatest - least)
        };
        BoundingBox {
            west: border(cell.column, self.longitude),
            east: border(cell.column.wrapping_add(1), self.longitude),
            south: border(cell.row, self.latitude),
            north: border(cell.row.wrapping_add(1), self.latitude),
        }
    }
}

impl Cell {
    /// The interleaved bits of the row and column.
    pub(super) fn number(self) -> u64 {
        spread(self.row) | spread(self.column) << 1
    }

    /// The half-open range of the scores in this cell.
    pub(super) fn scores(self) -> (f64, f64) {
        let shift = 2 * (FINEST - self.step);
        ((self.number() << shift) as f64, ((self.number() + 1) << shift) as f64)
    }

    /// The cells from this one to `last` in the north-east. Returns `None` if they span more than `side` columns or
    /// rows.
    pub(super) fn block_to(self, last: Self, side: u32) -> Option<Vec<Self>> {
        let row = |row| (self.column..=last.column).map(move |column| Self { column, row, step: self.step });
        let is_small = last.column - self.column < side && last.row - self.row < side;
        is_small.then(|| (self.row..=last.row).flat_map(row).collect())
    }

    /// The cell at the given column and row offsets, wrapping around at the edges of the grid.
    pub(super) fn neighbour(self, east: i32, north: i32) -> Self {
        let moved = |index: u32, by: i32| match by {
            // A position exactly on the upper bound has an index one past the last, which must not wrap.
            0 => index,
            _ => index.wrapping_add_signed(by) & ((1 << self.step) - 1),
        };
        Self { column: moved(self.column, east), row: moved(self.row, north), step: self.step }
    }
}

/// The masks of [`spread`] and [`even_bits`]: groups of 1, 2, 4, 8 and 16 bits, with as much space between them.
const GROUPS: [(u32, u64); 5] = [
    (1, 0x5555_5555_5555_5555),
    (2, 0x3333_3333_3333_3333),
    (4, 0x0f0f_0f0f_0f0f_0f0f),
    (8, 0x00ff_00ff_00ff_00ff),
    (16, 0x0000_ffff_0000_ffff),
];

/// Spreads the bits of a number to the even bit positions.
fn spread(number: u32) -> u64 {
    GROUPS.iter().rev().fold(u64::from(number), |bits, (size, mask)| (bits | bits << size) & mask)
}

/// Extracts the even bits of a number; the inverse of `spread`.
fn even_bits(number: u64) -> u32 {
    let bits = GROUPS.iter().fold(number, |bits, (size, mask)| {
        let bits = bits & mask;
        bits | bits >> size
    });
    bits as u32
}
