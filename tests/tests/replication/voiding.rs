//! A command that cannot be applied, and voiding it.
