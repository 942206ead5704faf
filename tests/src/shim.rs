//! `LD_PRELOAD` libraries that intercept the libc calls of a process under test.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Compiles a shim in `dir` with the system C compiler, and returns the library's path.
pub(crate) fn build(dir: &Path, name: &str, source: &str) -> PathBuf {
    let (file, library) = (dir.join(format!("{name}.c")), dir.join(format!("{name}.so")));
    fs::write(&file, source).unwrap();
    let compiler = std::env::var_os("CC").unwrap_or_else(|| "cc".into());
    let mut command = Command::new(compiler);
    command.args(["-shared", "-fPIC", "-O2", "-Wall", "-Werror", "-o"]).arg(&library).arg(&file);
    let status = command.arg("-ldl").status().unwrap();
    assert!(status.success(), "{name} does not compile: {status}");
    library
}
