//! Runs `raft-proxy`'s commands, and reads the output of programs.

use std::process::{Command, Output};

use crate::cluster::binary;

/// Runs `raft-proxy` to completion, without standard input.
pub fn run(args: &[&str]) -> Output {
    Command::new(binary()).args(args).output().unwrap()
}

/// The standard error.
pub fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// The standard output, followed by the standard error.
pub fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &stderr(output)
}

/// The standard output of a program that must have succeeded.
#[track_caller]
pub fn succeeded(output: Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Like [`succeeded`], for JSON.
#[track_caller]
pub fn json(output: Output) -> serde_json::Value {
    serde_json::from_str(&succeeded(output)).unwrap()
}

/// Asserts that a program has exited with `code`, and with `reason` on its standard error.
#[track_caller]
pub fn assert_exits(output: &Output, code: i32, reason: &str) {
    assert!(output.status.code() == Some(code) && stderr(output).contains(reason), "{reason}: {output:?}");
}
