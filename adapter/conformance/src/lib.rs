//! The conformance suite for storages. Call each check from a test of its own, outside any tokio runtime.
//!
//! | Check | For | Verifies |
//! |---|---|---|
//! | [`check_map`] | a byte map | key order, batch order, atomic batches and stable views |
//! | [`check_map_crashes`] | a byte map | that a killed process leaves a prefix of whole batches |
//! | [`check_storage`] | any storage | replies, events, expiry, snapshots and restarts, against the memory storage |
//!
//! The workloads are seeded. `PROPTEST_RNG_SEED` sets another seed.
//!
//! ```
//! use adapter_api::NoSettings;
//! use adapter_memory::MemoryAdapter;
//!
//! adapter_conformance::check_storage::<MemoryAdapter>(|| NoSettings {})?;
//! # Ok::<(), adapter_conformance::Violation>(())
//! ```

mod crash;
mod map;
mod storage;
mod workload;

use std::fmt::Debug;

use rand::SeedableRng;
use rand::rngs::StdRng;

pub use crash::check_map_crashes;
pub use map::check_map;
pub use storage::{check_storage, check_storage_with};

/// A rule that the storage has broken.
#[derive(Debug, thiserror::Error)]
#[error("broken rule: {rule}: {detail}")]
pub struct Violation {
    /// The rule, such as "batches are atomic".
    pub rule: &'static str,
    /// The evidence.
    pub detail: String,
}

macro_rules! unexpected {
    ($($error:ty),*) => {$(
        impl From<$error> for Violation {
            fn from(error: $error) -> Self {
                Self { rule: "operations succeed", detail: error.to_string() }
            }
        }
    )*};
}
unexpected!(adapter_api::StorageError, adapter_api::OpenError, std::io::Error);

type Checked<T = ()> = Result<T, Violation>;

fn require(rule: &'static str, holds: bool, detail: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(Violation { rule, detail: detail() }) }
}

fn require_equal<T: PartialEq + Debug>(rule: &'static str, found: T, expected: T) -> Checked {
    require(rule, found == expected, || {
        format!(
            "found {:.2000}, expected {:.2000}",
            format!("{found:?}").as_str(),
            format!("{expected:?}").as_str()
        )
    })
}

fn seeded() -> StdRng {
    StdRng::seed_from_u64(
        std::env::var("PROPTEST_RNG_SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(1),
    )
}
