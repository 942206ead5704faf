//! Supports linking an installed RocksDB, which `ROCKSDB_LIB_DIR` selects instead of the bundled one.
//!
//! The bindings are generated from the bundled headers, and the linker does not notice a library of another version.
//! So this script compares the versions. It also makes the binary find the library at run time.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{env, fs};

const LOCK_FILE: &str = "../Cargo.lock";

fn main() -> ExitCode {
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    println!("cargo::rerun-if-env-changed=ROCKSDB_STATIC");
    println!("cargo::rerun-if-env-changed=ROCKSDB_COMPILE");
    // librocksdb-sys gives this variable precedence.
    let is_bundled = env::var("ROCKSDB_COMPILE").is_ok_and(|on| on == "1" || on.eq_ignore_ascii_case("true"));
    let Some(dir) = env::var_os("ROCKSDB_LIB_DIR").map(PathBuf::from).filter(|_| !is_bundled) else {
        return ExitCode::SUCCESS;
    };
    match link(&dir, env::var_os("ROCKSDB_STATIC").is_some()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            println!("cargo::error={problem}. Unset ROCKSDB_LIB_DIR to compile the bundled RocksDB.");
            ExitCode::FAILURE
        }
    }
}

fn link(dir: &Path, is_static: bool) -> Result<(), String> {
    let library = dir.join(if is_static { "librocksdb.a" } else { "librocksdb.so" });
    if !dir.is_absolute() {
        return Err(format!("ROCKSDB_LIB_DIR must be an absolute path, not {}", dir.display()));
    }
    if !library.exists() {
        return Err(format!("{} does not exist", library.display()));
    }
    println!("cargo::rerun-if-changed={}", library.display());
    println!("cargo::rerun-if-changed={LOCK_FILE}");
    let required = required_version().ok_or("Cargo.lock does not name RocksDB's version")?;
    match version_in_name(&library).or_else(|| version_in_package(dir)) {
        Some(found) if found == required => {}
        Some(found) => {
            return Err(format!("{} is RocksDB {found}, but raft-proxy needs {required}", library.display()));
        }
        None => println!("cargo::warning=cannot verify that {} is RocksDB {required}", library.display()),
    }
    if !is_static {
        println!("cargo::rustc-link-arg-bins=-Wl,-rpath,{}", dir.display());
    }
    Ok(())
}

/// The version of librocksdb-sys ends in RocksDB's: `0.19.0+11.8.1`.
fn required_version() -> Option<String> {
    let lock = fs::read_to_string(LOCK_FILE).ok()?;
    let line = lock.lines().skip_while(|line| *line != "name = \"librocksdb-sys\"").nth(1)?;
    Some(line.split_once('+')?.1.trim_end_matches('"').to_owned())
}

/// `librocksdb.so` is a link to `librocksdb.so.11.8.1`.
fn version_in_name(library: &Path) -> Option<String> {
    let file = library.canonicalize().ok()?;
    Some(file.file_name()?.to_str()?.strip_prefix("librocksdb.so.")?.to_owned())
}

fn version_in_package(dir: &Path) -> Option<String> {
    let text = fs::read_to_string(dir.join("pkgconfig/rocksdb.pc")).ok()?;
    Some(text.lines().find_map(|line| line.strip_prefix("Version:"))?.trim().to_owned())
}
