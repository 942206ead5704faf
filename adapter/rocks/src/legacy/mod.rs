//! Code that only reads or converts what older releases have stored, or that replays their log entries.
//!
//! | module | contents |
//! |---|---|
//! | [`state`] | the state record in formats 2 and 3 |
//! | [`score_rows`] | sorted sets that keep their scores in rows instead of a tree |
//! | [`recount`] | the size of content that was stored without one |
//! | [`evicted_values`] | values that a standalone node has left only on Kiwi |

pub(crate) mod evicted_values;
pub(crate) mod recount;
mod score_rows;
pub(crate) mod state;
