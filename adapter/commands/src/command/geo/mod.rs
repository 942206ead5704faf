//! The geo commands, which store positions as sorted set scores.
//!
//! A score is the geohash of a position ([`grid`]). Each grid cell is a contiguous score range, so a search reads
//! a few ranges of scores.
//!
//! | module | what it holds |
//! |---|---|
//! | [`places`] | GEOADD, GEODIST, GEOHASH, GEOPOS |
//! | [`search`] | GEOSEARCH, GEORADIUS and their variants |
//! | [`query`] | the parser of search arguments |
//! | [`grid`] | coordinates, cells and scores |
//! | [`shape`] | the area that is searched: a circle, a box or a polygon |
//! | [`polygon`] | `BYPOLYGON` |
//! | [`trigonometry`] | deterministic trigonometric functions |
//! | [`read`] | shared argument parsing and number formatting |

mod grid;
mod places;
mod polygon;
mod query;
mod read;
mod search;
mod shape;
#[cfg(test)]
mod tests;
mod trigonometry;

use crate::command::{Flags, Group, Keys, Spec};

const G: Group = Group::Geo;

const SEARCH_COST: &str = "O(N+log(M)) where N is the number of elements in the grid-aligned bounding box area around \
    the shape provided as the filter and M is the number of items inside the shape";
const RADIUS_COST: &str = "O(N+log(M)) where N is the number of elements inside the bounding box of the circular area \
    delimited by center and radius and M is the number of items inside the index.";

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    Spec::write("geoadd", -5, G, places::geoadd)
        .with(
            Flags::DENYOOM,
            "3.2.0",
            "O(log(N)) for each item added, where N is the number of elements in the sorted set.",
            "Adds one or more members to a geospatial index. The key is created if it doesn't exist.",
        )
        .syntax("key [condition(NX | XX)@6.2.0] [change=CH@6.2.0] data(longitude latitude member)...")
        .key("RW update")
        .history(&[("6.2.0", "Added the `CH`, `NX` and `XX` options.")]),
    Spec::read("geodist", -4, G, places::geodist)
        .doc("3.2.0", "Returns the distance between two members of a geospatial index.")
        .syntax("key member1 member2 [unit(M | KM | FT | MI)]"),
    Spec::read("geohash", -2, G, places::geohash)
        .doc("3.2.0", "Returns members from a geospatial index as geohash strings.")
        .costs("O(1) for each member requested.")
        .syntax("key [member...]"),
    Spec::read("geopos", -2, G, places::geopos)
        .doc("3.2.0", "Returns the longitude and latitude of members from a geospatial index.")
        .costs("O(1) for each member requested.")
        .syntax("key [member...]"),
    Spec::read("geosearch", -7, G, search::geosearch)
        .with(
            Flags::SLOW,
            "6.2.0",
            SEARCH_COST,
            "Queries a geospatial index for members inside an area of a box or a circle.",
        )
        .syntax(
            "key [from(FROMMEMBER member | FROMLONLAT(longitude latitude))] by(circle(BYRADIUS radius \
             unit(M | KM | FT | MI)) | box(BYBOX width height unit(M | KM | FT | MI)) \
             | polygon(BYPOLYGON num-vertices:integer vertices(longitude latitude)...)@9.0.0) \
             [order(ASC | DESC)] [count-block(COUNT count [ANY])] [WITHCOORD] [WITHDIST] [WITHHASH]",
        )
        .history(&[("7.0.0", "Added support for uppercase unit names.")]),
    Spec::write("geosearchstore", -8, G, search::geosearchstore)
        .keys(Keys::TWO)
        .with(
            Flags::DENYOOM,
            "6.2.0",
            SEARCH_COST,
            "Queries a geospatial index for members inside an area of a box or a circle, optionally \
             stores the result.",
        )
        .syntax(
            "destination source [from(FROMMEMBER member | FROMLONLAT(longitude latitude))] \
             by(circle(BYRADIUS radius unit(M | KM | FT | MI)) | box(BYBOX width height unit(M | KM \
             | FT | MI)) | polygon(BYPOLYGON num-vertices:integer vertices(longitude latitude)...)@9.0.0) \
             [order(ASC | DESC)] [count-block(COUNT count [ANY])] [STOREDIST]",
        )
        .key("OW update")
        .key("RO access")
        .history(&[("7.0.0", "Added support for uppercase unit names.")]),
    Spec::write("georadius", -6, G, search::georadius)
        .keys(Keys::Found(query::keys_of_radius))
        .with(
            Flags::DENYOOM.or(Flags::MOVABLE_KEYS),
            "3.2.0",
            RADIUS_COST,
            "Queries a geospatial index for members within a distance from a coordinate, optionally \
             stores the result.",
        )
        .syntax(
            "key longitude latitude radius unit(M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] \
             [count-block(COUNT count [ANY@6.2.0])] [order(ASC | DESC)] [store(STORE storekey/key | \
             STOREDIST storedistkey/key)]",
        )
        .key("RO access")
        .key_behind("STORE", 6, "OW update")
        .key_behind("STOREDIST", 6, "OW update")
        .history(&[
            ("6.2.0", "Added the `ANY` option for `COUNT`."),
            ("7.0.0", "Added support for uppercase unit names."),
        ])
        .deprecated("6.2.0", "`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` argument"),
    Spec::write("georadiusbymember", -5, G, search::georadiusbymember)
        .keys(Keys::Found(query::keys_of_radius))
        .with(
            Flags::DENYOOM.or(Flags::MOVABLE_KEYS),
            "3.2.0",
            RADIUS_COST,
            "Queries a geospatial index for members within a distance from a member, optionally \
             stores the result.",
        )
        .syntax(
            "key member radius unit(M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] \
             [count-block(COUNT count [ANY])] [order(ASC | DESC)] [store(STORE storekey/key | \
             STOREDIST storedistkey/key)]",
        )
        .key("RO access")
        .key_behind("STORE", 5, "OW update")
        .key_behind("STOREDIST", 5, "OW update")
        .history(&[("7.0.0", "Added support for uppercase unit names.")])
        .deprecated(
            "6.2.0",
            "`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` and `FROMMEMBER` arguments",
        ),
    Spec::read("georadius_ro", -6, G, search::georadius_ro)
        .with(
            Flags::SLOW,
            "3.2.10",
            RADIUS_COST,
            "Returns members from a geospatial index that are within a distance from a coordinate.",
        )
        .syntax(
            "key longitude latitude radius unit(M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] \
             [count-block(COUNT count [ANY@6.2.0])] [order(ASC | DESC)]",
        )
        .history(&[("6.2.0", "Added the `ANY` option for `COUNT`.")])
        .deprecated("6.2.0", "`GEOSEARCH` with the `BYRADIUS` argument"),
    Spec::read("georadiusbymember_ro", -5, G, search::georadiusbymember_ro)
        .with(
            Flags::SLOW,
            "3.2.10",
            RADIUS_COST,
            "Returns members from a geospatial index that are within a distance from a member.",
        )
        .syntax(
            "key member radius unit(M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] \
             [count-block(COUNT count [ANY])] [order(ASC | DESC)]",
        )
        .deprecated("6.2.0", "`GEOSEARCH` with the `BYRADIUS` and `FROMMEMBER` arguments"),
];
