//! The hasher of maps keyed by byte strings: fast, and seeded per map, so that clients cannot choose colliding keys.

/// Builds hashers with the same seed.
pub type BytesHash = foldhash::fast::RandomState;
