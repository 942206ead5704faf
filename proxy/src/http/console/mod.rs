//! The web console at `/ui`. Its page is in `proxy/console`.
//!
//! | module | subject |
//! |---|---|
//! | [`assets`] | the embedded files |
//! | [`view`] | `/ui/state`: what one user may see and do |

pub(super) mod assets;
pub(super) mod view;
