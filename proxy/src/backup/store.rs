//! Files in a directory or a bucket. A file appears under its name only once it is complete and durable.
//!
//! All calls block. They run on a dedicated runtime, so that a hung destination does not affect clients.

use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use conf::backup::{Backup, Destination};
use futures_util::stream::{self, BoxStream, StreamExt, TryStreamExt};
use object_store::aws::AmazonS3;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{GetOptions, MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt};
use tokio::runtime::{Builder, Runtime};

use super::s3::{self, Credentials};
use super::{Error, Result};

/// How long a request may take, plus a second for every [`MIN_BYTES_PER_SECOND`] bytes that it sends.
const TIMEOUT: Duration = Duration::from_secs(30);
const MIN_BYTES_PER_SECOND: usize = 64 << 10;
/// How long a listing, or the assembly of an upload's parts, may take.
const LONG_TIMEOUT: Duration = Duration::from_secs(300);
/// How long S3 requests are retried. The scheduler repeats a small request itself, and reports the error meanwhile.
const SHORT_RETRIES: Duration = Duration::from_secs(4);
/// The same for the parts of a transfer, whose failure would discard the others.
const LONG_RETRIES: Duration = Duration::from_secs(300);
/// The pause before a download resumes.
const RESUME_PAUSE: Duration = Duration::from_millis(500);
/// The size of an upload's parts, unless that would make more of them than S3 accepts (10,000).
const PART_BYTES: usize = 8 << 20;
const MAX_PARTS: u64 = 9_000;
/// An unfinished file that has not been written to for this long was left by a crash.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);

/// A blocking client for the backup destination.
pub(super) struct Store {
    objects: Box<dyn ObjectStore>,
    /// The same bucket with [`LONG_RETRIES`]; `None` for a directory.
    retrying: Option<AmazonS3>,
    prefix: Path,
    directory: Option<PathBuf>,
    secrets: Vec<String>,
    /// `None` before `start`, and during drop.
    runtime: Option<Runtime>,
}

/// The entries of a directory.
pub(super) struct Listing {
    pub(super) directories: Vec<String>,
    /// The file names, with their sizes in bytes.
    pub(super) files: Vec<(String, u64)>,
}

impl Store {
    /// Checks the settings. Does not contact the destination.
    pub(super) fn new(config: &Backup) -> Result<Self> {
        let mut retrying = None;
        let (objects, prefix, directory, secrets): (Box<dyn ObjectStore>, _, _, _) = match config
            .destination()
        {
            None => return Err(Error::of("backup.destination is not set")),
            Some(Destination::Directory(path)) => {
                let path = path.canonicalize().or_else(|_| std::path::absolute(path)).map_err(Error::of)?;
                let prefix = Path::from_absolute_path(&path).map_err(Error::of)?;
                (Box::new(LocalFileSystem::new().with_fsync(true)), prefix, Some(path), Vec::new())
            }
            Some(Destination::S3 { bucket, prefix }) => {
                let credentials = Credentials::of(config)?;
                let secrets = credentials.secrets();
                retrying = Some(s3::client(config, bucket, credentials.clone(), LONG_RETRIES)?);
                let client = s3::client(config, bucket, credentials, SHORT_RETRIES)?;
                (Box::new(client), Path::parse(prefix).map_err(Error::of)?, None, secrets)
            }
        };
        Ok(Self { objects, retrying, prefix, directory, secrets, runtime: None })
    }

    /// Starts the runtime.
    pub(super) fn start(mut self) -> Result<Self> {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(1).max_blocking_threads(4).thread_name("backup").enable_all();
        self.runtime = Some(builder.build().map_err(Error::because("cannot start a runtime"))?);
        Ok(self)
    }

    pub(super) fn list(&self, directory: &str) -> Result<Listing> {
        let path = self.path(directory)?;
        let found = self.run(LONG_TIMEOUT, self.objects.list_with_delimiter(Some(&path)))?;
        let name = |path: &Path| path.filename().unwrap_or_default().to_owned();
        Ok(Listing {
            directories: found.common_prefixes.iter().map(name).collect(),
            files: found.objects.iter().map(|object| (name(&object.location), object.size)).collect(),
        })
    }

    pub(super) fn put(&self, name: &str, bytes: Vec<u8>) -> Result<()> {
        let path = self.path(name)?;
        self.run(timeout_for(bytes.len()), self.objects.put(&path, bytes.into()))?;
        self.share(name);
        Ok(())
    }

    /// Starts a multipart upload of about `length` bytes.
    pub(super) fn upload(&self, name: &str, length: u64) -> Result<Upload<'_>> {
        let objects = self.retrying.as_ref().map_or(&*self.objects, |bucket| bucket);
        let parts = self.run(TIMEOUT, objects.put_multipart(&self.path(name)?))?;
        self.share(name);
        let part_bytes = PART_BYTES.max((length / MAX_PARTS) as usize);
        Ok(Upload {
            store: self,
            name: name.to_owned(),
            parts,
            part: Vec::new(),
            part_bytes,
            is_complete: false,
        })
    }

    pub(super) fn download(self: &Arc<Self>, name: &str) -> Result<Download> {
        let found = self.run(TIMEOUT, self.objects.get(&self.path(name)?))?;
        Ok(Download {
            store: Arc::clone(self),
            object: found.meta.clone(),
            received: 0,
            chunks: found.into_stream(),
            chunk: Bytes::new(),
        })
    }

    pub(super) fn delete(&self, names: &[String]) -> Result<()> {
        for names in names.chunks(1000) {
            let paths: Vec<Path> = names.iter().map(|name| self.path(name)).collect::<Result<_>>()?;
            let deleting = async {
                let deleted = self.objects.delete_stream(stream::iter(paths).map(Ok).boxed());
                let unless_gone = |deleted| match deleted {
                    // The previous leader may already have deleted it.
                    Ok(_) | Err(object_store::Error::NotFound { .. }) => Ok(()),
                    Err(error) => Err(error),
                };
                deleted.map(unless_gone).try_collect::<()>().await
            };
            self.run(LONG_TIMEOUT, deleting)?;
        }
        Ok(())
    }

    /// Removes the `NAME#NUMBER` files that crashes have left in a directory, which listings do not show.
    pub(super) fn remove_abandoned(&self, directory: &str, is_ours: impl Fn(&str) -> bool) {
        let Some(root) = &self.directory else { return };
        for entry in std::fs::read_dir(root.join(directory)).into_iter().flatten().flatten() {
            let name = entry.file_name();
            let parts = name.to_str().and_then(|name| name.split_once('#'));
            let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
            if parts.is_some_and(|(name, number)| is_ours(name) && number.parse::<u64>().is_ok())
                && age().is_some_and(|age| age > ABANDONED_AFTER)
                && let Err(error) = std::fs::remove_file(entry.path())
            {
                tracing::warn!(%error, path = %entry.path().display(), "an unfinished upload cannot be removed");
            }
        }
    }

    /// If the destination's group can write to it, gives that group a file and its directories, so that the next leader can
    /// use them under another user. Otherwise makes them private.
    fn share(&self, name: &str) {
        let Some(root) = &self.directory else { return };
        for path in root.join(name).ancestors().take_while(|path| path != root) {
            if let Err(error) = inherit_group(root, path) {
                tracing::debug!(%error, path = %path.display(), "cannot pass on the group permissions");
            }
        }
    }

    /// The directory is never created: it may be on a volume that is not mounted.
    fn path(&self, name: &str) -> Result<Path> {
        if let Some(directory) = self.directory.as_ref().filter(|directory| !directory.is_dir()) {
            return Err(Error(format!("{} is not a directory", directory.display())));
        }
        Ok(name.split('/').filter(|part| !part.is_empty()).fold(self.prefix.clone(), Path::join))
    }

    fn run<T>(&self, timeout: Duration, request: impl Future<Output = object_store::Result<T>>) -> Result<T> {
        let runtime = self.runtime.as_ref().ok_or_else(|| Error::of("the destination is not open"))?;
        match runtime.block_on(async { tokio::time::timeout(timeout, request).await }) {
            Ok(done) => done.map_err(|error| Error(s3::without_secrets(&causes(&error), &self.secrets))),
            Err(_) => Err(Error(format!("the destination has not answered within {} s", timeout.as_secs()))),
        }
    }
}

impl Drop for Store {
    /// The store may be dropped in an async task, which must not block.
    fn drop(&mut self) {
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

fn inherit_group(root: &std::path::Path, path: &std::path::Path) -> io::Result<()> {
    // Other members can write to the directory, so a link must not be followed.
    let file = std::fs::File::options().read(true).custom_flags(nix::libc::O_NOFOLLOW).open(path)?;
    let (root, own) = (root.metadata()?, file.metadata()?);
    let group = match root.mode() & 0o020 {
        0 => 0,
        _ => root.mode() & if own.is_dir() { 0o070 } else { 0o060 },
    };
    // Without the set-group-ID bit, which systemd's `RestrictSUIDSGID` forbids.
    let mode = own.mode() & 0o700 | group;
    if mode != own.mode() & 0o777 {
        if group != 0 {
            fchown(&file, None, Some(root.gid()))?;
        }
        file.set_permissions(std::fs::Permissions::from_mode(mode))?;
    }
    Ok(())
}

fn timeout_for(bytes: usize) -> Duration {
    TIMEOUT + Duration::from_secs((bytes / MIN_BYTES_PER_SECOND) as u64)
}

/// An error with its root cause, such as "Connection refused".
fn causes(error: &object_store::Error) -> String {
    let chain = std::iter::successors(std::error::Error::source(error), |error| error.source());
    let (text, root) = (error.to_string(), chain.last().map(ToString::to_string).unwrap_or_default());
    if text.contains(&root) { text } else { format!("{text}: {root}") }
}

/// A file that is being written, one part at a time. Dropped before [`Self::complete`], it is discarded.
pub(super) struct Upload<'a> {
    store: &'a Store,
    name: String,
    parts: Box<dyn MultipartUpload>,
    part: Vec<u8>,
    part_bytes: usize,
    is_complete: bool,
}

impl Upload<'_> {
    pub(super) fn complete(mut self) -> Result<()> {
        self.send()?;
        self.store.run(LONG_TIMEOUT, self.parts.complete())?;
        self.is_complete = true;
        self.store.share(&self.name);
        Ok(())
    }

    fn send(&mut self) -> Result<()> {
        let (part, parts) = (std::mem::take(&mut self.part), &mut self.parts);
        self.store.run(timeout_for(part.len()) + LONG_RETRIES, async { parts.put_part(part.into()).await })
    }
}

impl Write for Upload<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.part.len() == self.part_bytes && !bytes.is_empty() {
            self.send().map_err(io::Error::other)?;
        }
        let count = bytes.len().min(self.part_bytes - self.part.len());
        self.part.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Upload<'_> {
    fn drop(&mut self) {
        if !self.is_complete
            && let Err(error) = self.store.run(TIMEOUT, self.parts.abort())
        {
            tracing::warn!(%error, "the parts of a failed upload remain at the backup destination");
        }
    }
}

/// A file that is being read.
pub(super) struct Download {
    store: Arc<Store>,
    object: ObjectMeta,
    received: u64,
    chunks: BoxStream<'static, object_store::Result<Bytes>>,
    chunk: Bytes,
}

impl Download {
    /// Resumes a download from S3 by range, unless the object has changed or nothing arrives for [`LONG_RETRIES`].
    fn next_chunk(&mut self) -> Result<Option<Bytes>> {
        let deadline = Instant::now() + LONG_RETRIES;
        loop {
            match (self.store.run(TIMEOUT, self.chunks.try_next()), &self.store.retrying) {
                (Err(error), Some(bucket)) if Instant::now() < deadline => {
                    tracing::warn!(%error, offset = self.received, "a download is resumed");
                    std::thread::sleep(RESUME_PAUSE);
                    let rest = GetOptions::new()
                        .with_range(Some(self.received..))
                        .with_if_match(self.object.e_tag.clone());
                    self.chunks = self
                        .store
                        .run(LONG_RETRIES + TIMEOUT, bucket.get_opts(&self.object.location, rest))?
                        .into_stream();
                }
                (chunk, _) => {
                    return chunk
                        .inspect(|chunk| self.received += chunk.as_ref().map_or(0, Bytes::len) as u64);
                }
            }
        }
    }
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            match self.next_chunk().map_err(io::Error::other)? {
                Some(chunk) => self.chunk = chunk,
                None => {
                    self.chunks = stream::empty().boxed();
                    return Ok(0);
                }
            }
        }
        let count = buffer.len().min(self.chunk.len());
        self.chunk.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store_in(directory: &tempfile::TempDir) -> Arc<Store> {
        let destination = directory.path().display().to_string();
        let config = Backup { destination, ..conf::ClusterConfig::default().backup };
        Arc::new(Store::new(&config).unwrap().start().unwrap())
    }

    #[test]
    fn an_upload_round_trips_around_the_part_limit() {
        let directory = tempfile::tempdir().unwrap();
        let (store, content) = (store_in(&directory), b"1234567".repeat(PART_BYTES / 7 + 1));
        for length in PART_BYTES - 1..=PART_BYTES + 1 {
            let mut upload = store.upload("file", length as u64).unwrap();
            upload.write_all(&content[..length]).unwrap();
            assert_eq!(upload.part.len(), if length > PART_BYTES { 1 } else { length });
            upload.complete().unwrap();
            let mut read = Vec::new();
            store.download("file").unwrap().read_to_end(&mut read).unwrap();
            assert!(read == content[..length], "{length}");
        }
    }

    #[test]
    fn files_and_directories_are_private_unless_the_group_can_write() {
        nix::sys::stat::umask(nix::sys::stat::Mode::from_bits_truncate(0o077));
        for (root, of_directory, of_file) in
            [(0o2775, 0o770, 0o660), (0o770, 0o770, 0o660), (0o755, 0o700, 0o600), (0o700, 0o700, 0o600)]
        {
            let directory = tempfile::tempdir().unwrap();
            std::fs::set_permissions(&directory, std::fs::Permissions::from_mode(root)).unwrap();
            let store = store_in(&directory);
            store.put("timeline/log/a", vec![1]).unwrap();
            store.upload("timeline/backups/b", 0).unwrap().complete().unwrap();
            let mode = |name| directory.path().join(name).metadata().unwrap().mode() & 0o7777;
            assert_eq!(["timeline", "timeline/log", "timeline/backups"].map(mode), [of_directory; 3]);
            assert_eq!(["timeline/log/a", "timeline/backups/b"].map(mode), [of_file; 2]);
        }
    }

    #[test]
    fn parts_grow_only_above_the_part_count_limit() {
        let directory = tempfile::tempdir().unwrap();
        let store = store_in(&directory);
        for parts in MAX_PARTS - 1..=MAX_PARTS + 1 {
            let upload = store.upload("file", parts * PART_BYTES as u64).unwrap();
            assert_eq!(upload.part_bytes > PART_BYTES, parts > MAX_PARTS);
        }
    }
}
