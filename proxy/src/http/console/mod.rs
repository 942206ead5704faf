//! The web console at `/ui`. Its page is in `proxy/console`.
//!
//! | module | subject |
//! |---|---|
//! | [`assets`] | the embedded files |
//! | [`commands`] | `/ui/commands`: runs commands as the request's user |
//! | [`disk`] | the space that the data directory takes |
//! | [`effect`] | which commands are refused or need confirmation |
//! | [`repeats`] | requests that a browser has resent |
//! | [`view`] | `/ui/state`: what one user may see and do |

pub(super) mod assets;
pub(super) mod commands;
mod disk;
mod effect;
pub(super) mod repeats;
pub(super) mod view;
