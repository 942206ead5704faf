//! Argument parsing and number formatting shared by the geo commands.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use bytes::Bytes;

use super::grid::Coordinates;
use crate::command::arg::{self, is, parse_f64};

const BAD_UNIT: Stop = Stop::text("ERR unsupported unit provided. please use M, KM, FT, MI");

/// Parses and validates a longitude and latitude.
pub(super) fn place(longitude: &[u8], latitude: &[u8]) -> Outcome<Coordinates> {
    let place = Coordinates { longitude: arg::float(longitude)?, latitude: arg::float(latitude)? };
    if place.is_covered() {
        return Ok(place);
    }
    let Coordinates { longitude, latitude } = place;
    Err(Stop::say(format!("ERR invalid longitude,latitude pair {longitude:.6},{latitude:.6}")))
}

/// Parses a unit into its length in metres.
pub(super) fn unit(name: &[u8]) -> Outcome<f64> {
    let units = [("m", 1.0), ("km", 1000.0), ("ft", 0.3048), ("mi", 1609.34)];
    units.into_iter().find(|(unit, _)| is(name, unit)).map(|(_, metres)| metres).ok_or(BAD_UNIT)
}

/// Parses a length, or fails with `not_a_number`.
pub(super) fn length(text: &[u8], not_a_number: &'static str) -> Outcome<f64> {
    parse_f64(text).ok_or(Stop::text(not_a_number))
}

/// Formats a distance with four decimal places.
pub(super) fn distance(distance: f64) -> Reply {
    let parts = (distance * 10_000.0).round_ties_even() as u64;
    Reply::Bulk(Bytes::from(format!("{}.{:04}", parts / 10_000, parts % 10_000)))
}

/// Formats longitude and latitude with up to 17 decimal places.
pub(super) fn coordinates(place: Coordinates) -> Reply {
    let written = |degrees: f64| {
        let text = format!("{degrees:.17}");
        let text = text.trim_end_matches('0').trim_end_matches('.');
        Reply::Decimal(Bytes::copy_from_slice(if text == "-0" { b"0" } else { text.as_bytes() }))
    };
    Reply::Array(vec![written(place.longitude), written(place.latitude)])
}
