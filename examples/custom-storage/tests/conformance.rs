//! The redb storage passes the conformance suite.

use adapter_conformance::{Violation, check_map, check_map_crashes, check_storage};
use custom_storage::{Redb, Settings};

#[test]
fn the_map_conforms() -> Result<(), Violation> {
    check_map(|directory| Redb::open_in(directory, &Settings::default()))
}

#[test]
fn the_map_survives_crashes() -> Result<(), Violation> {
    check_map_crashes(|directory| Redb::open_in(directory, &Settings::default()))
}

#[test]
#[ignore = "make test-all: slow"]
fn the_storage_conforms() -> Result<(), Violation> {
    check_storage::<Redb>(Settings::default)
}
