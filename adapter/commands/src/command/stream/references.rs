//! What happens to consumer groups when entries are deleted or trimmed.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use bytes::Bytes;

use super::entries::{self, Range, Trim, TrimStrategy};
use super::group::{self, OpenGroup};
use super::records::{Group, corrupt};
use super::{Head, Id};
use crate::command::arg::is;
use crate::command::meter;

/// Entries per page of a trimming scan.
pub(super) const PAGE: u64 = 256;

/// `KEEPREF`, `DELREF` or `ACKED`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Policy {
    /// A deleted entry stays pending.
    #[default]
    Keep,
    /// A deleted entry is no longer pending in any group.
    Delete,
    /// An entry is deleted only if every group has read and acknowledged it.
    Acknowledged,
}

impl Policy {
    pub(super) fn named(word: &[u8]) -> Option<Self> {
        let names = [("keepref", Self::Keep), ("delref", Self::Delete), ("acked", Self::Acknowledged)];
        names.into_iter().find(|(name, _)| is(word, name)).map(|(_, policy)| policy)
    }
}

/// The groups of a stream, under a policy.
pub(super) struct References<'a> {
    key: &'a [u8],
    policy: Policy,
    groups: Vec<(Bytes, Group)>,
}

impl<'a> References<'a> {
    pub(super) fn load(keyspace: &dyn Keyspace, key: &'a [u8], policy: Policy) -> Outcome<Self> {
        let groups = if policy == Policy::Keep { Vec::new() } else { group::groups(keyspace, key)? };
        Ok(Self { key, policy, groups })
    }

    /// The highest id that the policy could allow to be deleted.
    fn ceiling(&self) -> Id {
        let read_by_all = self.groups.iter().map(|(_, group)| group.last).min();
        read_by_all.filter(|_| self.policy == Policy::Acknowledged).unwrap_or(Id::MAX)
    }

    /// Whether, under `ACKED`, a group has yet to read or acknowledge the entry.
    pub(super) fn protect(&self, keyspace: &dyn Keyspace, id: Id) -> Outcome<bool> {
        if self.policy != Policy::Acknowledged {
            return Ok(false);
        }
        for (_, group) in &self.groups {
            let may_be_pending = group.pending > 0 && id >= group.first_pending;
            if id > group.last || may_be_pending && group::pending(keyspace, self.key, group, id)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Under `DELREF`, removes the ids from every group's pending entries list.
    pub(super) fn forget(&mut self, keyspace: &mut dyn KeyspaceMut, ids: &[Id]) -> Outcome<()> {
        if self.policy != Policy::Delete {
            return Ok(());
        }
        for (name, group) in self.groups.iter_mut().filter(|(_, group)| group.pending > 0) {
            let mut open = OpenGroup::new(self.key, name, *group);
            for id in ids {
                if let Some(pending) = open.pending(keyspace, *id)? {
                    open.remove(keyspace, *id, pending)?;
                }
            }
            if open.group.pending != group.pending {
                open.close(keyspace)?;
                *group = Group::find(keyspace, self.key, name)?.ok_or_else(corrupt)?;
            }
        }
        Ok(())
    }
}

/// Trims a stream under a policy, and returns the number of removed entries. The head is not saved.
///
/// Under `DELREF` and `ACKED`, `~` only limits that number.
pub(super) fn trim(
    keyspace: &mut dyn KeyspaceMut,
    key: &[u8],
    head: &mut Head,
    trim: Trim,
    policy: Policy,
) -> Outcome<u64> {
    if policy == Policy::Keep {
        return trim.run(keyspace, key, head);
    }
    let (excess, last) = match trim.to {
        TrimStrategy::Last(len) => (head.len.saturating_sub(len), Id::MAX),
        TrimStrategy::From(id) => (head.len, id.previous().unwrap_or(Id::MIN)),
    };
    let most = excess.min(trim.limit());
    if most == 0 {
        return Ok(0);
    }
    let mut references = References::load(keyspace, key, policy)?;
    let to = last.min(references.ceiling());
    let (mut removed, mut next) = (0, Some(Id::MIN));
    // The entries before the first one that stays are removed at the end, as one range.
    let (mut leading, mut has_skipped) = (0, false);
    while let Some(from) = next.filter(|_| removed < most) {
        // A capped stream loses one entry for each XADD, so the first page is no larger than needed.
        let count = if from == Id::MIN { most.min(PAGE) } else { PAGE };
        let range = Range { from, to, count, ..Range::ALL };
        let page = meter::transient(keyspace, || entries::ids(keyspace, key, head, &range))?;
        next = page.last().filter(|_| page.len() as u64 == count).and_then(|id| id.next());
        let mut gone = Vec::new();
        for id in page {
            if removed == most || meter::transient(keyspace, || references.protect(keyspace, id))? {
                has_skipped = true;
                continue;
            }
            if has_skipped {
                entries::remove(keyspace, key, head, id)?;
            } else {
                leading += 1;
            }
            gone.push(id);
            removed += 1;
        }
        references.forget(keyspace, &gone)?;
    }
    Trim { to: TrimStrategy::Last(head.len - leading), roughly: None, added_bytes: None }
        .run(keyspace, key, head)?;
    Ok(removed)
}
