//! What an operator can set: `cluster.conf`, environment, flags; their defaults, ranges and checks.
//!
//! | module | what it says |
//! |---|---|
//! | [`output_limits`], [`keyspace_events`] | options that Redis has, in its words |
//! | [`redis_parameters`] | parameters of Redis that no option stands for |
//! | [`member`], [`memory_bound`], [`consistency`], [`tls`] | values that are more than a number or a text |
//! | [`backup`] | the options of scheduled backups |
//! | [`source`] | the options of `REPLICAOF` |
//! | [`config`], [`defaults`] | the finished configuration that the rest of the system is given |
//! | [`options`] | every option, declared once: unit, default, range, one sentence |
//! | [`value`], [`expected`] | how the text of a value is read and written, and why one is refused |
//! | [`mod@load`] | the three sources in their order of strength |
//! | [`loaded`], [`origin`] | what they have given, and where each value came from |
//! | [`error`], [`suggestion`] | what is wrong with it, and where; what a misspelt name may have meant |
//! | [`check`] | what must hold between options, and what is dangerous |
//! | [`slips`] | values that are valid but probably not what was meant |
//! | [`text_file`], [`syntax`] | how a file is read |
//! | [`mod@reference`] | the reference page, made from the table |
//! | [`variables`] | environment variables that look like options and are none |
//! | [`live`] | the configuration in force, which can change while the node runs |
//! | [`change`] | how one configuration becomes another meanwhile |
//! | [`mod@rewrite`] | values written into a `cluster.conf` that keeps its comments |
//!
//! Nothing here opens a socket or writes a file.

pub mod backup;
pub mod change;
pub mod check;
pub mod config;
pub mod consistency;
mod defaults;
pub mod error;
pub mod eviction;
pub mod expected;
pub mod keyspace_events;
pub mod live;
pub mod load;
pub mod loaded;
pub mod member;
pub mod memory_bound;
pub mod options;
pub mod origin;
pub mod output_limits;
pub mod redis_parameters;
pub mod reference;
pub mod rewrite;
pub mod slips;
pub mod source;
mod suggestion;
mod syntax;
pub mod text_file;
pub mod tls;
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
