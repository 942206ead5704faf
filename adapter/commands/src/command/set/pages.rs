//! Iterates over a set in pages, which batches lookups of its members in other keys and bounds memory use.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Flow, Keyspace, Order, Point};
use bytes::Bytes;

/// Members per page. Members with the same hash point stay together, so a page may hold a few more.
pub(in crate::command) const PAGE: usize = 1024;

/// Passes the members of a set to `page`, one page at a time in the set's order, until it breaks.
pub(in crate::command) fn visit(
    keyspace: &dyn Keyspace,
    key: &[u8],
    mut page: impl FnMut(Vec<Bytes>) -> Outcome<Flow>,
) -> Outcome<()> {
    if keyspace.order(key)? != Order::Hash {
        let mut members = Vec::new();
        keyspace.set_visit_all(key, &mut |member| {
            members.push(Bytes::copy_from_slice(member));
            Flow::Continue(())
        })?;
        return page(members).map(drop);
    }
    let mut next = Some(Point::default());
    while let Some(from) = next.take() {
        let (mut members, mut last) = (Vec::new(), from);
        keyspace.set_visit(key, from, &mut |point, member| {
            if members.len() >= PAGE && point != last {
                next = Some(point);
                return Flow::Break(());
            }
            last = point;
            members.push(Bytes::copy_from_slice(member));
            Flow::Continue(())
        })?;
        if page(members)?.is_break() {
            break;
        }
    }
    Ok(())
}
