//! The area that is searched.

use super::grid::{Cell, Coordinates, FINEST, SCORES};
use super::polygon::Polygon;

/// Half the length of the equator in metres, the base for estimating a geohash step.
const HALF_EQUATOR: f64 = 20_037_726.37;

/// The area of a search.
#[derive(Debug)]
pub(super) enum Area {
    /// A circle or box around a center.
    Around(Coordinates, Shape),
    /// A polygon.
    Inside(Polygon),
}

impl Area {
    /// The distance of a position from the center in metres, if it is inside the area.
    pub(super) fn distance(&self, place: Coordinates) -> Option<f64> {
        match self {
            Self::Around(center, shape) => shape.distance(*center, place),
            Self::Inside(polygon) => polygon.distance(place),
        }
    }

    /// The cells that cover the area.
    pub(super) fn cells(&self) -> Vec<Cell> {
        match self {
            Self::Around(center, shape) => shape.cells(*center),
            Self::Inside(polygon) => polygon.cells(),
        }
    }

    /// The unit of distances in replies, in metres.
    pub(super) fn unit(&self) -> f64 {
        match self {
            Self::Around(_, shape) => shape.unit,
            Self::Inside(_) => 1.0,
        }
    }

    /// The number of edges that each candidate is tested against.
    pub(super) fn edges(&self) -> u64 {
        match self {
            Self::Around(..) => 0,
            Self::Inside(polygon) => polygon.size() as u64,
        }
    }
}

/// A circle or box, with its unit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Shape {
    pub(super) extent: Extent,
    /// The length of the extent's unit, in metres.
    pub(super) unit: f64,
}

/// The dimensions of a shape.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Extent {
    /// `BYRADIUS`: the radius.
    Circle(f64),
    /// `BYBOX`: the full side lengths.
    Box {
        /// From west to east.
        width: f64,
        /// From south to north.
        height: f64,
    },
}

impl Shape {
    /// The distance of a position from the center in metres, if it is inside the shape.
    pub(super) fn distance(&self, center: Coordinates, place: Coordinates) -> Option<f64> {
        if let Extent::Box { width, height } = self.extent {
            let beside = Coordinates { longitude: center.longitude, latitude: place.latitude };
            if center.distance_north(place) > height * self.unit / 2.0
                || place.distance(beside) > width * self.unit / 2.0
            {
                return None;
            }
        }
        let distance = center.distance(place);
        match self.extent {
            Extent::Circle(radius) if distance > radius * self.unit => None,
            _ => Some(distance),
        }
    }

    /// The cells that cover the shape, in Redis's search order: the center's cell, then its neighbours.
    pub(super) fn cells(&self, center: Coordinates) -> Vec<Cell> {
        /// The `(east, north)` offsets of a cell and its neighbours.
        const AROUND: [(i32, i32); 9] =
            [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)];
        let mut step = self.step(center);
        let mut is_needed = [true; AROUND.len()];
        // At step 1 the grid has only four cells, and all are searched.
        if step > 1 {
            let (north, east) = match self.extent {
                Extent::Circle(radius) => (radius, radius),
                Extent::Box { width, height } => (height / 2.0, width / 2.0),
            };
            let shape = center.borders_around(self.unit * north, self.unit * east);
            let borders = |cell: Cell, (east, north)| SCORES.borders(cell.neighbour(east, north));
            let middle = SCORES.cell(center, step);
            let is_covered = borders(middle, (0, 1)).north >= shape.north
                && borders(middle, (0, -1)).south <= shape.south
                && borders(middle, (1, 0)).east >= shape.east
                && borders(middle, (-1, 0)).west <= shape.west;
            step -= u32::from(!is_covered);
            if step > 1 {
                let middle = SCORES.borders(SCORES.cell(center, step));
                is_needed = AROUND.map(|(east, north)| {
                    !(north < 0 && middle.south < shape.south
                        || north > 0 && middle.north > shape.north
                        || east < 0 && middle.west < shape.west
                        || east > 0 && middle.east > shape.east)
                });
            }
        }
        let middle = SCORES.cell(center, step);
        let mut cells = Vec::with_capacity(AROUND.len());
        for ((east, north), _) in AROUND.into_iter().zip(is_needed).filter(|(_, is_needed)| *is_needed) {
            let cell = middle.neighbour(east, north);
            // With only two columns or rows, opposite neighbours are the same cell.
            if !cells.contains(&cell) {
                cells.push(cell);
            }
        }
        cells
    }

    /// The step of cells that are about as large as the shape.
    fn step(&self, center: Coordinates) -> u32 {
        let reach = match self.extent {
            Extent::Circle(radius) => radius,
            Extent::Box { width, height } => {
                ((width / 2.0) * (width / 2.0) + (height / 2.0) * (height / 2.0)).sqrt()
            }
        };
        let mut reach = reach * self.unit;
        if reach == 0.0 {
            return FINEST;
        }
        let mut step = -1;
        while reach < HALF_EQUATOR {
            reach *= 2.0;
            step += 1;
        }
        // Cells are narrower near the poles.
        let narrow = [66.0, 80.0].into_iter().filter(|latitude| center.latitude.abs() > *latitude).count();
        (step - narrow as i32).clamp(1, FINEST as i32).unsigned_abs()
    }
}
