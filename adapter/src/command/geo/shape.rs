//! The area that is searched.

use super::grid::{Cell, FINEST, Place, SCORES};
use super::polygon::Polygon;

/// Half of the equator, metres: what the steps of cells are counted from.
const HALF_EQUATOR: f64 = 20_037_726.37;

/// Where a search looks.
#[derive(Debug)]
pub(super) enum Area {
    /// In a circle or a box around a place.
    Around(Place, Shape),
    /// In a polygon.
    Inside(Polygon),
}

impl Area {
    /// The distance of a place from the center in metres, if it is inside.
    pub(super) fn distance(&self, place: Place) -> Option<f64> {
        match self {
            Self::Around(center, shape) => shape.distance(*center, place),
            Self::Inside(polygon) => polygon.distance(place),
        }
    }

    /// The cells that cover it.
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

    /// The number of edges that each place is tested against.
    pub(super) fn edges(&self) -> u64 {
        match self {
            Self::Around(..) => 0,
            Self::Inside(polygon) => polygon.size() as u64,
        }
    }
}

/// A shape on the earth.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Shape {
    /// Its extent.
    pub(super) extent: Extent,
    /// Metres of the unit that it is given in.
    pub(super) unit: f64,
}

/// How far a shape reaches.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Extent {
    /// So far in each direction.
    Circle(f64),
    /// From side to side.
    Box {
        /// From west to east.
        width: f64,
        /// From south to north.
        height: f64,
    },
}

impl Shape {
    /// The distance of a place from the center, metres, if it is inside.
    pub(super) fn distance(&self, center: Place, place: Place) -> Option<f64> {
        if let Extent::Box { width, height } = self.extent {
            let beside = Place { longitude: center.longitude, latitude: place.latitude };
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

    /// The cells in which all places of the shape are: that of the center first, then those around it, in the order in
    /// which Redis searches them.
    pub(super) fn cells(&self, center: Place) -> Vec<Cell> {
        /// To the east and to the north.
        const AROUND: [(i32, i32); 9] =
            [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)];
        let mut step = self.step(center);
        let mut is_needed = [true; AROUND.len()];
        // With two columns and two rows, all there are is searched.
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
            // Of two columns, the one to the east is the one to the west.
            if !cells.contains(&cell) {
                cells.push(cell);
            }
        }
        cells
    }

    /// The step of cells that are about as large as the shape.
    fn step(&self, center: Place) -> u32 {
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
