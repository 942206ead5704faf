//! How far an unfinished [pass](super::content) has found this member equal to a majority. The next one resumes there.

use std::path::{Path, PathBuf};

use adapter::durable_file;
use adapter::snapshot::SliceStart;
use serde::{Deserialize, Serialize};

use crate::host::blocking_io;
use crate::network::wire;

pub(crate) const FILE: &str = "compared";

/// The keys before `next` were equal, at `index` or later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Bookmark {
    pub(crate) next: SliceStart,
    pub(crate) index: u64,
}

impl Bookmark {
    /// Of a member whose last pass was complete.
    pub(crate) const END: Self =
        Self { next: SliceStart { database: u8::MAX, point: u64::MAX }, index: u64::MAX };

    /// Where a pass resumes, given the bookmarks of its coordinator and of all members.
    pub(crate) fn common(own: Option<Self>, mut all: impl Iterator<Item = Option<Self>>) -> Option<Self> {
        all.try_fold(own.filter(|own| *own != Self::END)?, |common, other| {
            other
                .map(|other| Self { next: common.next.min(other.next), index: common.index.min(other.index) })
        })
    }
}

/// The file with the bookmark. Without it, a pass only starts over.
pub(crate) struct BookmarkFile(PathBuf);

impl BookmarkFile {
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self(data_dir.join(FILE))
    }

    pub(crate) async fn read(&self) -> Option<Bookmark> {
        let path = self.0.clone();
        wire::decode(&blocking_io(move || std::fs::read(path)).await.ok()?).ok()
    }

    pub(crate) async fn write(&self, bookmark: Bookmark) {
        let path = self.0.clone();
        if let Err(error) = blocking_io(move || durable_file::write(&path, &wire::encode(&bookmark))).await {
            tracing::debug!(%error, "cannot record the progress of a comparison");
        }
    }

    pub(crate) async fn remove(&self) {
        let path = self.0.clone();
        drop(blocking_io(move || std::fs::remove_file(path)).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_resumes_where_no_member_skips_a_key() {
        let at = |point, index| Some(Bookmark { next: SliceStart { database: 0, point }, index });
        let common = |all: [Option<Bookmark>; 3]| Bookmark::common(all[0], all.into_iter());
        assert_eq!(common([at(5, 20), at(9, 10), Some(Bookmark::END)]), at(5, 10));
        assert_eq!(common([at(5, 20), at(9, 10), None]), None);
        assert_eq!(common([Some(Bookmark::END), at(9, 10), at(9, 10)]), None);
    }
}
