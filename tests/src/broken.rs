//! Marks a failed assertion as a violation of one of the product's guarantees.

/// Asserts one of the product's guarantees.
///
/// # Panics
/// If `holds` is false.
pub fn promise(holds: bool, says: impl FnOnce() -> String) {
    assert!(holds, "PROMISE BROKEN: {}", says());
}
