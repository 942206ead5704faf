//! TLS on every port, by rustls, from files that may change while the node runs.
//!
//! | module | what it says |
//! |---|---|
//! | [`port`] | one port's certificate, key and authorities, and what is done with a connection there |
//! | [`loaded`] | what those files hold, and what is wrong with it |
//! | [`renewal`] | reloads them when they change |
//! | [`stream`] | a connection that may be encrypted; which it is, its first byte says |
//! | [`refused`] | handshakes that have failed |
//! | [`files`] | the files, and why one of them is none |
//! | [`certificate`] | what a certificate says: until when it is valid, and whose it is |
//! | [`peer`] | whether a certificate is that of the node that was looked for |
//! | [`client`] | connections of the command line to a node |
//! | [`issue`] | an authority and certificates of one's own, to try things out |
//! | [`fuzz`] | what is read of certificates, for the fuzz targets |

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
mod stream;

pub use files::TlsError;
pub use port::Port;
pub use refused::{Refused, observe};
pub use renewal::{expiries, refresh, reload};
pub use stream::Stream;
