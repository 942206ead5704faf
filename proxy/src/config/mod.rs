//! The configuration of a running node. The crate `conf` defines the options.
//!
//! | module | responsibility |
//! |---|---|
//! | [`sources`] | reads the file, the environment and the flags |
//! | [`reload`] | changes the configuration at run time |
//! | [`cluster_settings`] | the options that `CONFIG SET` changes on all nodes |

pub(crate) mod cluster_settings;
pub mod reload;
pub(crate) mod sources;
