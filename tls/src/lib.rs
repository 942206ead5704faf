//! TLS for all ports, using rustls, with certificates that are reloaded while the node runs.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`port`] | one port's TLS settings; accepts and initiates connections |
//! | [`loaded`] | builds and validates the rustls configurations |
//! | [`renewal`] | reloads the files when they change |
//! | [`stream`] | a plaintext or TLS connection, detected from its first byte |
//! | [`shared`] | TLS from shared keys instead of certificates |
//! | [`refused`] | reports failed handshakes |
//! | [`files`] | loads PEM files |
//! | [`certificate`] | extracts a certificate's validity period and identities |
//! | [`peer`] | verifies peer certificates |
//! | [`client`] | blocking connections for the command-line tools |
//! | [`issue`] | generates a private CA and certificates |
//! | [`fuzz`] | entry points for the fuzz targets |

mod certificate;
pub mod client;
mod files;
pub mod fuzz;
pub mod issue;
mod loaded;
mod peer;
mod port;
mod refused;
mod renewal;
mod shared;
mod stream;

pub use files::TlsError;
pub use port::Port;
pub use refused::{Refused, observe};
pub use renewal::{expiries, refresh, reload};
pub use shared::{Offer, SharedKeys};
pub use stream::{Stream, Transport};
