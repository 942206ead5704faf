//! `SELECT`.

use adapter::Reply;
use adapter::command::generic::number_of_database;
use adapter::error::Outcome;

use super::context::Context;
use crate::shared::Shared;

/// `SELECT index`
pub(super) fn select(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let database = selected(context.shared, args)?;
    context.session.database = database;
    context.client.shown().database = database;
    Ok(Reply::OK)
}

/// The database that a call of SELECT selects.
pub(crate) fn selected(shared: &Shared, args: &[&[u8]]) -> Outcome<u8> {
    number_of_database(args[1], shared.config.load().limits.databases)
}
