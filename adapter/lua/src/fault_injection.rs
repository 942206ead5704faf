//! Fault injection for divergence tests: makes `string.format` differ on one node, as another libc might.
//!
//! With debug assertions, a process with `PLANT_FORMAT` in its environment changes the last digit of formatted floats.
//! Without them, this compiles to nothing.

/// Does nothing without debug assertions.
#[cfg(not(debug_assertions))]
#[inline(always)]
pub(crate) fn differ(_text: &mut [u8]) {}

/// Changes the last digit of a formatted float if `PLANT_FORMAT` is set.
#[cfg(debug_assertions)]
pub(crate) fn differ(text: &mut [u8]) {
    use std::sync::LazyLock;

    static IS_PLANTED: LazyLock<bool> = LazyLock::new(|| std::env::var_os("PLANT_FORMAT").is_some());
    if let Some(digit) = text.last_mut().filter(|last| last.is_ascii_digit() && *IS_PLANTED) {
        // Swaps 0 with 1, 2 with 3, and so on.
        *digit ^= 1;
    }
}
