//! TLS on every port.

mod clients;
mod hostile;
mod moving;
mod users;
