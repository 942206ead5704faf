//! The program gets the allocator on which the memory budget relies, although it declares none.

use std::process::Command;

#[test]
fn mimalloc_serves_malloc() -> std::io::Result<()> {
    let program = env!("CARGO_BIN_EXE_raft-proxy-redb");
    let output = Command::new(program)
        .arg("--version")
        .env("MIMALLOC_VERBOSE", "1")
        .env("LD_DEBUG", "bindings")
        .output()?;
    let report = String::from_utf8_lossy(&output.stderr);
    assert!(report.contains("mimalloc: "), "mimalloc is not linked");
    let binding = format!("libc.so.6 [0] to {program} [0]: normal symbol `malloc'");
    assert!(report.contains(&binding), "the C library does not use the program's malloc");
    Ok(())
}
