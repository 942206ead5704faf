//! Resolves a path to the files to import, or explains why it cannot be imported.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use adapter::aof::Manifest;
use indicatif::ProgressBar;

use super::super::backup;
use super::super::failure::Failure;
use super::unpack::Packed;

/// How many leading bytes are read to detect a file's format.
const SAMPLE: u64 = 512;
/// A file of this size or more is rejected as a manifest.
const MANIFEST_BYTES_LIMIT: u64 = 1 << 20;

/// Signatures of other formats: the offset, the bytes, and the error message.
const OTHER_FORMATS: &[(usize, &[u8], &str)] = &[
    (0, b"\xfd7zXZ\0", "it is compressed with xz; decompress it first"),
    (0, b"\x04\x22\x4d\x18", "it is compressed with LZ4; decompress it first"),
    (0, b"BZh", "it is compressed with bzip2; decompress it first"),
    (0, b"PK\x03\x04", "it is a zip archive; extract it first"),
    (257, b"ustar", "it is a tar archive; extract it first"),
    (
        0,
        b"age-encryption.org/",
        "it is encrypted with age; decrypt it, or use `raft-proxy restore` for a backup",
    ),
    (0, b"KIWISNAP", "it is a backup of raft-proxy; use `raft-proxy restore`"),
];

/// One file of RDB data, AOF commands, or both.
#[derive(Debug)]
pub(super) struct Part {
    /// Its name in messages.
    pub(super) path: PathBuf,
    pub(super) file: Packed,
    /// Whether it starts with RDB data.
    pub(super) has_rdb: bool,
}

/// The files that one server has saved, in load order.
pub(super) type Shard = Vec<Part>;

/// Opens one argument. Only a tar archive can hold several shards.
pub(super) fn open(path: &Path, max_expansion: u64) -> Result<Vec<Shard>, Failure> {
    if path.is_dir() {
        return Ok(vec![open_listed(&find_manifest(path)?, max_expansion)?]);
    }
    if is_manifest(path) {
        return Ok(vec![open_listed(path, max_expansion)?]);
    }
    check_whole(path)?;
    let (file, sample) = sampled(path, max_expansion)?;
    if sample.is_empty() {
        return Err(refused(path, "the file is empty"));
    }
    if is_tar(&sample) {
        return open_archive(path, &file, max_expansion);
    }
    Ok(vec![vec![part(path, file, &sample)?]])
}

/// Checks the header's checksum too, because RDB data may have any bytes at the place of the signature.
fn is_tar(sample: &[u8]) -> bool {
    let Some(stored) = sample
        .get(..512)
        .filter(|block| block[257..].starts_with(b"ustar"))
        .map(tar::Header::from_byte_slice)
    else {
        return false;
    };
    let mut computed = stored.clone();
    computed.set_cksum();
    stored.cksum().ok() == computed.cksum().ok()
}

/// Opens the data in each directory of an archive. Like a server, it prefers an AOF to an RDB file.
fn open_archive(path: &Path, file: &Packed, max_expansion: u64) -> Result<Vec<Shard>, Failure> {
    // The files stay readable after the directory is removed.
    let directory = tempfile::tempdir().map_err(Failure::because("cannot create a directory in TMPDIR"))?;
    let mut members = file.extract(directory.path()).map_err(Failure::because(path.display()))?;
    members.sort();
    members.dedup();
    let mut chosen: Vec<&PathBuf> = Vec::new();
    for extension in ["manifest", "aof", "rdb"] {
        // A data directory also holds the AOF directory and an RDB file of the same server.
        let is_covered = |member: &Path| {
            chosen.iter().any(|other| {
                other
                    .ancestors()
                    .skip(1)
                    .take(1 + usize::from(is_manifest(other)))
                    .any(|parent| member.parent() == Some(parent))
            })
        };
        let more: Vec<_> = members
            .iter()
            .filter(|member| has_extension(member, extension) && !is_temporary(member) && !is_covered(member))
            .collect();
        chosen.extend(more);
    }
    if chosen.is_empty() {
        return Err(refused(path, "the archive has no AOF manifest, and no file that ends in .aof or .rdb"));
    }
    let open = |member: &PathBuf| {
        let member = directory.path().join(member);
        let mut shard = if is_manifest(&member) {
            open_listed(&member, max_expansion)?
        } else {
            check_whole(&member)?;
            vec![open_part(&member, max_expansion)?]
        };
        for part in &mut shard {
            part.path = path.join(part.path.strip_prefix(&directory).unwrap_or(&part.path));
        }
        Ok(shard)
    };
    chosen.into_iter().map(open).collect()
}

/// Whether a file has this extension, before that of its compression.
fn has_extension(path: &Path, wanted: &str) -> bool {
    ["", ".gz", ".zst"]
        .iter()
        .any(|suffix| path.as_os_str().as_bytes().ends_with(format!(".{wanted}{suffix}").as_bytes()))
}

/// A server writes a new file under this prefix, and then renames it.
fn is_temporary(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_bytes().starts_with(b"temp-"))
}

fn refused(path: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::because(path.display())(why)
}

fn is_manifest(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "manifest")
}

fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths =
        fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

fn find_manifest(directory: &Path) -> Result<PathBuf, Failure> {
    let entries = entries(directory).map_err(Failure::because(directory.display()))?;
    let manifests: Vec<_> = entries.iter().filter(|path| is_manifest(path) && !is_temporary(path)).collect();
    match manifests[..] {
        [manifest] => Ok(manifest.clone()),
        [] => {
            let usual = ["appendonlydir", "appendonly.aof", "dump.rdb"].map(|name| directory.join(name));
            let found = usual.iter().find(|path| entries.contains(path));
            let hint = found.map(|path| format!("; did you mean {}?", path.display())).unwrap_or_default();
            Err(refused(directory, format!("the directory has no AOF manifest{hint}")))
        }
        _ => Err(refused(directory, "the directory has several AOF manifests; pass one of them")),
    }
}

/// The paths that a manifest lists.
fn listed(manifest: &Path) -> Result<Vec<PathBuf>, Failure> {
    let mut text = Vec::new();
    let read = File::open(manifest).and_then(|file| file.take(MANIFEST_BYTES_LIMIT).read_to_end(&mut text));
    if read.map_err(Failure::because(manifest.display()))? as u64 == MANIFEST_BYTES_LIMIT {
        return Err(refused(manifest, "the file is too large for an AOF manifest"));
    }
    let names = Manifest::parse(&text).map_err(Failure::because(manifest.display()))?.files;
    Ok(names.iter().map(|name| manifest.with_file_name(OsStr::from_bytes(name))).collect())
}

fn open_listed(manifest: &Path, max_expansion: u64) -> Result<Shard, Failure> {
    let open = |path: &PathBuf| match path.try_exists() {
        Ok(false) => {
            Err(refused(manifest, format!("the manifest lists {}, which is missing", path.display())))
        }
        _ => open_part(path, max_expansion),
    };
    listed(manifest)?.iter().map(open).collect()
}

/// Refuses a file that holds only a part of an AOF directory's data.
fn check_whole(path: &Path) -> Result<(), Failure> {
    let name = path.file_name().unwrap_or_default();
    if has_extension(path, "incr.aof") {
        let why = "an incremental AOF holds only the changes since its base file; pass the directory with the manifest";
        return Err(refused(path, why));
    }
    let directory = backup::directory(path);
    for manifest in entries(directory).unwrap_or_default().iter().filter(|path| is_manifest(path)) {
        let (own, others): (Vec<_>, Vec<_>) =
            listed(manifest).unwrap_or_default().into_iter().partition(|path| path.file_name() == Some(name));
        if !own.is_empty() && others.iter().any(|path| fs::metadata(path).is_ok_and(|meta| meta.len() > 0)) {
            let why =
                format!("it lacks the changes in the other files of its AOF; pass {}", directory.display());
            return Err(refused(path, why));
        }
    }
    Ok(())
}

fn open_part(path: &Path, max_expansion: u64) -> Result<Part, Failure> {
    let (file, sample) = sampled(path, max_expansion)?;
    part(path, file, &sample)
}

/// Opens a file, and reads the start of its uncompressed content.
fn sampled(path: &Path, max_expansion: u64) -> Result<(Packed, Vec<u8>), Failure> {
    let failed = |error: io::Error| refused(path, error);
    let (file, mut sample) = (Packed::open(path, max_expansion).map_err(failed)?, Vec::new());
    file.read(&ProgressBar::hidden())
        .and_then(|content| content.take(SAMPLE).read_to_end(&mut sample))
        .map_err(failed)?;
    Ok((file, sample))
}

fn part(path: &Path, file: Packed, sample: &[u8]) -> Result<Part, Failure> {
    let has_rdb = sample.starts_with(b"REDIS") || sample.starts_with(b"VALKEY");
    match if has_rdb { None } else { why_no_aof(sample) } {
        Some(why) => Err(refused(path, format!("not an RDB file or an AOF: {why}"))),
        None => Ok(Part { path: path.to_owned(), file, has_rdb }),
    }
}

/// What a file is, if its first bytes cannot start an AOF.
fn why_no_aof(sample: &[u8]) -> Option<&'static str> {
    let is_annotation = |line: &&[u8]| {
        line.starts_with(b"#")
            && (line.ends_with(b"\r\n") || !line.ends_with(b"\n") && sample.len() as u64 == SAMPLE)
    };
    let first = sample.split_inclusive(|byte| *byte == b'\n').find(|line| !is_annotation(line))?;
    if matches!(first, [b'*'] | [b'*', b'0'..=b'9', ..]) {
        return None;
    }
    let has = |at: usize, signature: &[u8]| sample.get(at..).is_some_and(|rest| rest.starts_with(signature));
    if let Some((_, _, why)) = OTHER_FORMATS.iter().find(|(at, signature, _)| has(*at, signature)) {
        return Some(why);
    }
    Some(if sample.iter().all(|byte| *byte == 0) {
        "it starts with zeros, as after an interrupted copy"
    } else if sample.iter().all(|byte| !byte.is_ascii_control() || byte.is_ascii_whitespace()) {
        "it is a text file; if it holds one command per line, feed it to redis-cli"
    } else {
        "its format is unknown"
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_is_rejected_from_the_size_limit_on() {
        let (file, limit) = (tempfile::NamedTempFile::new().unwrap(), MANIFEST_BYTES_LIMIT as usize);
        let entry = "\nfile a seq 1 type b\n";
        for length in limit - 1..=limit + 1 {
            fs::write(&file, "#".repeat(length - entry.len()) + entry).unwrap();
            assert_eq!(listed(file.path()).is_ok(), length < limit, "{length}");
        }
    }

    #[test]
    fn an_aof_is_recognized_wherever_its_first_annotation_ends() {
        let (file, limit) = (tempfile::NamedTempFile::new().unwrap(), SAMPLE as usize);
        for length in limit - 1..=limit + 1 {
            fs::write(&file, "#".repeat(length - 2) + "\r\n*1\r\n$8\r\nFLUSHALL\r\n").unwrap();
            assert!(open_part(file.path(), 1).is_ok(), "{length}");
        }
    }
}
