//! Marks a failed assertion as a violation of one of the product's guarantees.

/// Fails the test if a promise of the product does not hold.
///
/// # Panics
/// If it does not.
pub fn promise(holds: bool, says: impl FnOnce() -> String) {
    assert!(holds, "PROMISE BROKEN: {}", says());
}
