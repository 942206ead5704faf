//! The polygon of `BYPOLYGON`. Its edges are straight in longitude and latitude, as in Valkey.

use adapter_api::error::{Outcome, Stop};

use super::grid::{Cell, Coordinates, FINEST, RADIAN, SCORES};
use super::read;
use super::trigonometry::{asin, cos, sin};
use crate::command::arg::parse_i64;

const TOO_FEW: Stop = Stop::text("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");

/// A closed polygon.
#[derive(Clone, Debug)]
pub(super) struct Polygon {
    vertices: Vec<Coordinates>,
    /// Distances are measured from here.
    center: Coordinates,
}

impl Polygon {
    /// Reads the number of vertices and their coordinates from the start of the arguments.
    pub(super) fn parse(count: &[u8], rest: &[&[u8]]) -> Outcome<Self> {
        let count = parse_i64(count).and_then(|count| i32::try_from(count).ok());
        let count = count.ok_or(Stop::text("ERR invalid number of vertices"))?;
        let count = usize::try_from(count).ok().filter(|count| *count >= 3).ok_or(TOO_FEW)?;
        let coordinates = rest.get(..2 * count).ok_or(TOO_FEW)?.as_chunks::<2>().0.iter();
        let vertices = coordinates.map(|pair| read::place(pair[0], pair[1])).collect::<Outcome<Vec<_>>>()?;
        Ok(Self { center: centroid(&vertices), vertices })
    }

    /// The number of vertices.
    pub(super) fn size(&self) -> usize {
        self.vertices.len()
    }

    /// The distance of a position from the center in metres, if it is inside by the even-odd rule.
    pub(super) fn distance(&self, place: Coordinates) -> Option<f64> {
        let previous = self.vertices.last().into_iter().chain(&self.vertices);
        let crossings = self.vertices.iter().zip(previous).filter(|(from, to)| {
            let (east, north) = (to.longitude - from.longitude, to.latitude - from.latitude);
            (from.latitude > place.latitude) != (to.latitude > place.latitude)
                && place.longitude < east * (place.latitude - from.latitude) / north + from.longitude
        });
        (crossings.count() % 2 == 1).then(|| self.center.distance(place))
    }

    /// At most nine cells that cover the polygon.
    pub(super) fn cells(&self) -> Vec<Cell> {
        let corner = |pick: fn(f64, f64) -> f64| {
            let corner = self.vertices.iter().copied().reduce(|one, other| Coordinates {
                longitude: pick(one.longitude, other.longitude),
                latitude: pick(one.latitude, other.latitude),
            });
            corner.unwrap_or(self.center)
        };
        let (south_west, north_east) = (corner(f64::min), corner(f64::max));
        let cover = |step| SCORES.cell(south_west, step).block_to(SCORES.cell(north_east, step), 3);
        (1..=FINEST).rev().find_map(cover).unwrap_or_default()
    }
}

/// The point on the surface above the mean of the vertices in space.
fn centroid(vertices: &[Coordinates]) -> Coordinates {
    let (x, y, z) = vertices.iter().fold((0.0, 0.0, 0.0), |(x, y, z), vertex| {
        let (longitude, latitude) = (vertex.longitude * RADIAN, vertex.latitude * RADIAN);
        (x + cos(latitude) * cos(longitude), y + cos(latitude) * sin(longitude), z + sin(latitude))
    });
    Coordinates { longitude: degrees(y, x), latitude: degrees(z, (x * x + y * y).sqrt()) }
}

/// `atan2` in degrees. It takes the arcsine of the shorter side, where that function is precise.
fn degrees(y: f64, x: f64) -> f64 {
    let length = (x * x + y * y).sqrt();
    if length == 0.0 {
        return 0.0;
    }
    let small = asin(x.abs().min(y.abs()) / length) / RADIAN;
    let acute = if y.abs() <= x.abs() { small } else { 90.0 - small };
    (if x < 0.0 { 180.0 - acute } else { acute }).copysign(y)
}
