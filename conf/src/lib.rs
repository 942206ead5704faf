//! Configuration from `cluster.conf`, the environment and flags, with defaults, ranges and validation.
//!
//! | module | contents |
//! |---|---|
//! | [`output_limits`], [`keyspace_events`] | options in Redis's syntax |
//! | [`redis_parameters`] | Redis parameters without a matching option |
//! | [`member`], [`memory_bound`], [`consistency`], [`tls`] | structured values |
//! | [`plugin`] | the names and tables of plug-in storages |
//! | [`backup`] | the options of scheduled backups |
//! | [`source`] | the options of `REPLICAOF` |
//! | [`config`], [`defaults`] | the validated configuration and its defaults |
//! | [`options`] | every option, declared once: unit, default, range, one sentence |
//! | [`value`], [`expected`] | parsing and formatting of values |
//! | [`mod@load`] | the three sources in order of precedence |
//! | [`loaded`], [`origin`] | the loaded values and their origins |
//! | [`error`], [`suggestion`] | errors, and suggestions for misspelt names |
//! | [`check`] | cross-option validation and security warnings |
//! | [`lints`] | values that are valid but probably not what was meant |
//! | [`text_file`], [`syntax`] | how a file is read |
//! | [`mod@reference`] | the reference page, made from the table |
//! | [`variables`] | environment variables that look like options but match none |
//! | [`live`] | the active configuration, which can change while the node runs |
//! | [`change`] | applying a new configuration at run time |
//! | [`mod@rewrite`] | rewriting `cluster.conf` while preserving its comments |
//!
//! Nothing here opens a socket or writes a file.

pub mod backup;
pub mod change;
pub mod check;
pub mod config;
mod consistency;
mod defaults;
mod error;
mod eviction;
pub mod expected;
mod keyspace_events;
pub mod lints;
mod live;
mod load;
mod loaded;
mod member;
mod memory_bound;
pub mod options;
pub mod origin;
mod output_limits;
pub mod plugin;
pub mod redis_parameters;
pub mod reference;
pub mod rewrite;
pub mod secret_file;
mod source;
mod suggestion;
mod syntax;
pub mod text_file;
mod tls;
pub mod value;
pub mod variables;

pub use config::*;
pub use consistency::Consistency;
pub use error::ConfigError;
pub use eviction::{EvictionOrder, EvictionPolicy};
pub use keyspace_events::KeyspaceEvents;
pub use live::Live;
pub use load::load;
pub use loaded::Loaded;
pub use output_limits::{OutputLimit, OutputLimits};
pub use tls::{CertificateUser, ClientAuth, Tls, TlsMode, TlsVersion};
