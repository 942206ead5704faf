//! TLS on every port.

mod clients;
mod hostile;
mod members;
mod moving;
mod users;
