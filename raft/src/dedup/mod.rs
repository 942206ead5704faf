//! Retries a write whose outcome is unknown, without applying it twice.
//!
//! The client's node gives each group of commands a [`Ticket`], which stays the same across retries and is stored in
//! the log entry. Every replica checks tickets against the replicated [`Table`] and skips duplicates. Replies are not
//! replicated: the client's node applies the entry too, and keeps the replies to its own [`Outstanding`] tickets.
//!
//! Skipping a group is always safe, because the client is then told that the outcome is unknown. So wherever the table
//! forgets a ticket to stay bounded, it also rejects that ticket from then on.

mod outstanding;
mod table;
mod ticket;

pub(crate) use outstanding::{Claim, Outstanding};
pub(crate) use table::Table;
pub(crate) use ticket::{Part, Ticket, decode_label, encode_label};
