//! The random ID of a data directory, generated when the node's Raft log is created.
//!
//! It is stored in the identity file, the log, the log extent file and the membership. A node can therefore detect a
//! swapped or lost log, and the other members can detect a recreated directory.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::host;

/// The random ID of a data directory, formatted as 32 hex digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DataId(pub(crate) u128);

impl DataId {
    pub(crate) fn random() -> Self {
        Self(host::random())
    }
}

impl fmt::Display for DataId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// The error for a string that is not a valid data ID.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a data id: expected 32 hex digits")]
pub struct NoDataId(String);

impl FromStr for DataId {
    type Err = NoDataId;

    fn from_str(text: &str) -> Result<Self, NoDataId> {
        let is_hex = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let number = is_hex.then(|| u128::from_str_radix(text, 16).ok()).flatten();
        number.map(Self).ok_or_else(|| NoDataId(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_id_round_trips_and_malformed_ids_are_rejected() {
        let id = DataId(0xab);
        assert_eq!(id.to_string(), "000000000000000000000000000000ab");
        assert_eq!(id.to_string().parse::<DataId>().unwrap(), id);
        for bad in ["", "ab", "+00000000000000000000000000000ab", "000000000000000000000000000000abc"] {
            assert!(bad.parse::<DataId>().is_err(), "{bad}");
        }
    }
}
