//! The budgets of the process.
//!
//! | module | responsibility |
//! |---|---|
//! | [`available_memory`] | finds the memory limit of the process |
//! | [`caches`] | divides the memory for caches and write buffers |
//! | [`descriptors`] | divides the file descriptors |
//! | [`freed_memory`] | decides how long the allocator keeps freed memory |
//! | [`workers`] | decides how many of the runtime's workers run |

pub(crate) mod available_memory;
pub(crate) mod caches;
pub(crate) mod descriptors;
pub(crate) mod freed_memory;
pub(crate) mod workers;
