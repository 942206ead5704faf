//! Commands that exceed the limits of the meter.
