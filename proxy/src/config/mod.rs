//! The configuration of a running node. The crate `conf` defines the options.
//!
//! | module | responsibility |
//! |---|---|
//! | [`sources`] | reads the file, the environment and the flags |
//! | [`reload`] | changes the configuration at run time |
//! | [`cluster_settings`] | the options that are set for all nodes |
//! | [`agreement`] | the options in which the majority overrules a node |
//! | [`comparison`] | the options of all nodes, side by side |

pub(crate) mod agreement;
pub(crate) mod cluster_settings;
pub(crate) mod comparison;
pub mod reload;
pub(crate) mod sources;
