//! Keys reserved for internal use.

/// The prefix of reserved keys. Clients cannot write them.
pub const RESERVED: &[u8] = b"__raft_proxy__:";

/// The progress of an adoption; while this key exists, data is loading.
pub const ADOPTION: &[u8] = b"__raft_proxy__:adoption";
