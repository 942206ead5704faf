//! A model of a node's data directory, built from the journal.
//!
//! A sync covers one inode: syncing a file does not make its name durable, nor does syncing a directory make its
//! files durable. Renames are atomic.

use std::collections::HashMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rand::RngExt;

use super::inode::{Change, Inode};
use super::journal::{Operation, Record};

/// The node's directory. Only its entry [`DATA`] is modelled.
const ROOT: usize = 0;
const DATA: &str = "data";

#[derive(Default)]
pub(super) struct FileSystem {
    root: PathBuf,
    inodes: Vec<Inode>,
    /// Indexes into `inodes` by real inode number, which the kernel reuses.
    numbers: HashMap<u64, usize>,
    /// The position and the two directories of each rename.
    renames: Vec<(usize, [usize; 2])>,
}

impl FileSystem {
    /// Reads a node's directory, and treats all of it as durable.
    pub(super) fn load(root: &Path) -> Self {
        let mut model = Self { root: root.to_owned(), ..Self::default() };
        model.load_inode(root);
        model
    }

    fn load_inode(&mut self, path: &Path) -> usize {
        let metadata = fs::metadata(path).unwrap();
        if let Some(linked) = self.numbers.get(&metadata.ino()) {
            return *linked;
        }
        let inode = self.create(metadata.ino(), metadata.is_dir());
        if metadata.is_dir() {
            for name in names(inode, path) {
                let child = self.load_inode(&path.join(&name));
                self.inodes[inode].entries.insert(name, child);
            }
        } else {
            self.inodes[inode].data = fs::read(path).unwrap();
        }
        inode
    }

    fn create(&mut self, number: u64, is_directory: bool) -> usize {
        self.numbers.insert(number, self.inodes.len());
        self.inodes.push(Inode { is_directory, ..Inode::default() });
        self.inodes.len() - 1
    }

    pub(super) fn apply(&mut self, Record { position, path, operation }: Record) {
        match operation {
            Operation::Create { inode, is_directory } => {
                let created = self.create(inode, is_directory);
                self.set_entry(position, &path, Some(created));
            }
            Operation::Link { inode } => _ = self.set_entry(position, &path, Some(self.numbers[&inode])),
            Operation::Remove => _ = self.set_entry(position, &path, None),
            Operation::Rename { from } => {
                let moved = Some(self.resolve(&from));
                let parents = [self.set_entry(position, &from, None), self.set_entry(position, &path, moved)];
                self.renames.push((position, parents));
            }
            Operation::Write { inode, offset, data } => {
                self.numbered(inode).pending.push_back((position, Change::Write(offset, data)));
            }
            Operation::Truncate { inode, length } => {
                self.numbered(inode).pending.push_back((position, Change::Truncate(length)));
            }
            Operation::Sync { inode, covered } => self.numbered(inode).sync(covered),
        }
    }

    fn numbered(&mut self, number: u64) -> &mut Inode {
        &mut self.inodes[self.numbers[&number]]
    }

    fn resolve(&self, path: &Path) -> usize {
        path.iter().fold(ROOT, |parent, name| self.inodes[parent].visible_entries()[&name.to_owned()])
    }

    /// Returns the directory of the entry.
    fn set_entry(&mut self, position: usize, path: &Path, inode: Option<usize>) -> usize {
        let parent = self.resolve(path.parent().unwrap());
        let change = Change::Entry(path.file_name().unwrap().to_owned(), inode);
        self.inodes[parent].pending.push_back((position, change));
        parent
    }

    /// Fails if the process has changed names or lengths through a call that the shim does not record.
    pub(super) fn assert_matches_disk(&self) {
        let mut unvisited = vec![(ROOT, self.root.clone())];
        while let Some((index, path)) = unvisited.pop() {
            let inode = &self.inodes[index];
            // RocksDB writes its info log through stdio.
            let is_info_log = path.file_name().unwrap().as_encoded_bytes().starts_with(b"LOG");
            if inode.is_directory {
                let entries = inode.visible_entries();
                assert_eq!(entries.keys().copied().cloned().collect::<Vec<_>>(), names(index, &path));
                unvisited.extend(entries.into_iter().map(|(name, child)| (child, path.join(name))));
            } else if !is_info_log {
                assert_eq!(inode.visible_length() as u64, fs::metadata(&path).unwrap().len(), "{path:?}");
            }
        }
    }

    /// Makes a random part of the unsynced changes durable.
    pub(super) fn tear(&mut self, rng: &mut impl RngExt) {
        self.inodes.iter_mut().for_each(|inode| inode.tear(rng));
    }

    /// Replaces the data directory by its durable state.
    pub(super) fn store(&mut self) {
        // Newest first, because completing a rename also completes the earlier changes of its directories.
        for (position, parents) in self.renames.iter().rev() {
            let has_it =
                |parent: &usize| self.inodes[*parent].pending.front().is_none_or(|(next, _)| next > position);
            if parents.iter().any(has_it) {
                parents.iter().for_each(|parent| self.inodes[*parent].sync(position + 1));
            }
        }
        if self.root.join(DATA).exists() {
            fs::remove_dir_all(self.root.join(DATA)).unwrap();
        }
        let (mut unvisited, mut stored) = (vec![(ROOT, self.root.clone())], HashMap::new());
        while let Some((index, path)) = unvisited.pop() {
            let inode = &self.inodes[index];
            if inode.is_directory {
                fs::create_dir_all(&path).unwrap();
                unvisited.extend(inode.entries.iter().map(|(name, child)| (*child, path.join(name))));
            } else if let Some(original) = stored.insert(index, path.clone()) {
                fs::hard_link(original, path).unwrap();
            } else {
                fs::write(path, &inode.data).unwrap();
            }
        }
    }
}

/// The modelled names in a real directory, sorted.
fn names(inode: usize, path: &Path) -> Vec<std::ffi::OsString> {
    let names = fs::read_dir(path).unwrap().map(|entry| entry.unwrap().file_name());
    let mut names: Vec<_> = names.filter(|name| inode != ROOT || name == DATA).collect();
    names.sort();
    names
}
